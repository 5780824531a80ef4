package failover

import (
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// downtime is a period in which the kube-apiserver of a node refuses connections.
type downtime struct {
	node     string
	from, to time.Duration
}

// crashLoop returns the downtimes of a kube-apiserver that serves for 4s of every 12s, for five minutes.
func crashLoop(node string, start time.Duration) (all []downtime) {
	for from := start; from < 5*time.Minute; from += 12 * time.Second {
		all = append(all, downtime{node: node, from: from, to: from + 8*time.Second})
	}
	return all
}

// restartInTurn returns the downtimes of an upgrade, which restarts each kube-apiserver after the previous one is ready.
func restartInTurn(start time.Duration, nodes ...string) (all []downtime) {
	for i, node := range nodes {
		from := start + time.Duration(i)*14*time.Second
		all = append(all, downtime{node: node, from: from, to: from + 12*time.Second})
	}
	return all
}

// replayDowntimes probes a cluster like a monitor and carries out the controller's decisions. It returns the successive
// owners, and the longest time for which the VIP refused connections.
func replayDowntimes(downtimes []downtime) (owners []string, longestOutage time.Duration) {
	const tcpInterval, readinessInterval = 100 * time.Millisecond, time.Second
	s, ctl := newHealthyObservation(), Controller{}
	owners = []string{s.Queue[0].Hostname}
	for elapsed := time.Duration(0); elapsed < 6*time.Minute; elapsed += tcpInterval {
		s.Now, s.Time = s.Now+tcpInterval, s.Time.Add(tcpInterval)
		isServing := func(node string) bool {
			return !slices.ContainsFunc(downtimes, func(d downtime) bool { return d.node == node && d.from <= elapsed && elapsed < d.to })
		}
		s.Listening.Add(s.Now, isServing(s.Queue[0].Hostname))
		if elapsed%readinessInterval == 0 {
			s.Ready.Add(s.Now, isServing(s.Queue[0].Hostname))
			for i := range s.Nodes {
				n := &s.Nodes[i]
				n.Ready.Add(s.Now, isServing(n.Name))
				if !isServing(n.Name) {
					n.APIServerRefusedAt = s.Now
				}
			}
		}
		longestOutage = max(longestOutage, s.Listening.FailingFor())
		if ctl.Decide(s).Lease != "" { // the former owner rejoins at the end of the queue
			s.Queue = slices.Concat(s.Queue[1:], []cluster.Candidate{s.Queue[0]})
			owners = append(owners, s.Queue[0].Hostname)
		}
	}
	return owners, longestOutage
}

func TestDecideWhenAPIServersRefuseConnections(t *testing.T) {
	const start, maxOutage = 2300 * time.Millisecond, 2 * time.Second
	for _, tt := range []struct {
		name       string
		downtimes  []downtime
		wantOwners []string
		mayBeDown  bool // whether an outage may exceed maxOutage
	}{
		{
			name:       "upgrade follows the queue",
			downtimes:  restartInTurn(start, "cp-1", "cp-2", "cp-3"),
			wantOwners: []string{"cp-1", "cp-2", "cp-3", "cp-1"},
		},
		{
			name:       "upgrade restarts the owner last",
			downtimes:  restartInTurn(start, "cp-3", "cp-2", "cp-1"),
			wantOwners: []string{"cp-1", "cp-2"},
		},
		{
			name:       "second upgrade begins during the cooldown",
			downtimes:  append(restartInTurn(start, "cp-1", "cp-2", "cp-3"), restartInTurn(start+time.Minute, "cp-1", "cp-2", "cp-3")...),
			wantOwners: []string{"cp-1", "cp-2", "cp-3", "cp-1", "cp-2", "cp-3", "cp-1"},
		},
		{
			name:       "port is closed only briefly",
			downtimes:  []downtime{{node: "cp-1", from: 2900 * time.Millisecond, to: 3100 * time.Millisecond}},
			wantOwners: []string{"cp-1"},
		},
		{
			name:       "all servers stop together",
			downtimes:  slices.Concat(restartInTurn(start, "cp-1"), restartInTurn(start, "cp-2"), restartInTurn(start, "cp-3")),
			wantOwners: []string{"cp-1"},
			mayBeDown:  true,
		},
		{
			name: "standby servers stop just after the owner",
			downtimes: []downtime{
				{node: "cp-1", from: start, to: time.Hour},
				{node: "cp-2", from: 3100 * time.Millisecond, to: time.Hour},
				{node: "cp-3", from: 3100 * time.Millisecond, to: time.Hour},
			},
			wantOwners: []string{"cp-1", "cp-2"},
			mayBeDown:  true,
		},
		{
			name:       "owner crash-loops",
			downtimes:  crashLoop("cp-1", start),
			wantOwners: []string{"cp-1", "cp-2"},
		},
		{
			name:       "all servers crash-loop",
			downtimes:  slices.Concat(crashLoop("cp-1", start), crashLoop("cp-2", start+4*time.Second), crashLoop("cp-3", start+8*time.Second)),
			wantOwners: []string{"cp-1", "cp-2", "cp-3", "cp-1"},
			mayBeDown:  true,
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			owners, longestOutage := replayDowntimes(tt.downtimes)
			if diff := cmp.Diff(tt.wantOwners, owners); diff != "" {
				t.Errorf("owners (-want +got):\n%s", diff)
			}
			if longestOutage > maxOutage && !tt.mayBeDown {
				t.Errorf("the VIP refused connections for %v of simulated time; want at most %v", longestOutage, maxOutage)
			}
		})
	}
}

func TestCooldownAfterAnotherControllerMovedTheVIP(t *testing.T) {
	s, ctl := newHealthyObservation(), Controller{}
	ctl.Decide(s)
	s.Listening, s.Queue = failing, newQueue("cp-2/b1 cp-3/c1 cp-1/a2") // no readiness probe has failed yet
	ctl.Decide(s)
	if got := ctl.historyOf("cp-1").moves.times; !slices.Equal(got, []time.Duration{now}) {
		t.Errorf("the cooldown of cp-1 began at %v; want %v", got, now)
	}
}
