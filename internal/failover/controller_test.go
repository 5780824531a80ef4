package failover

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/golden"
	"github.com/vipctl/vipctl/pkg/cluster"
)

const (
	now = time.Hour
	// longAgo precedes the start of the etcd members that granted the leases returned by newQueue.
	longAgo = 100_000 * time.Hour
)

var (
	succeeding = ProbeHistory{LastSuccess: now}
	// failing has been failing for 0.3s, and unready for 11s.
	failing    = ProbeHistory{LastSuccess: now - 400*time.Millisecond, FailingSince: now - 300*time.Millisecond, LastFailure: now}
	unready    = ProbeHistory{LastSuccess: now - 12*time.Second, FailingSince: now - 11*time.Second, LastFailure: now}
	failedOnce = ProbeHistory{LastFailure: now}
)

// newQueue returns one candidate for each word of the form hostname/lease, such as "cp-1/a1". The first
// letter of the lease identifies the etcd member that granted it.
func newQueue(words string) (all []cluster.Candidate) {
	for word := range strings.FieldsSeq(words) {
		host, lease, _ := strings.Cut(word, "/")
		all = append(all, cluster.Candidate{Hostname: host, Lease: lease[:1] + strings.Repeat("0", 11) + lease[1:]})
	}
	return all
}

// newRestartedCandidate returns the key of a node whose etcd member has restarted since it granted the leases
// returned by newQueue.
func newRestartedCandidate(host, member string) cluster.Candidate {
	return cluster.Candidate{Hostname: host, Lease: member + "100000000002"}
}

// newHealthyObservation returns a healthy three-node cluster in which cp-1 owns the VIP.
func newHealthyObservation() Observation {
	s := Observation{Now: now, Time: time.UnixMilli(1 << 38), TCP: succeeding, Ready: succeeding, Queue: newQueue("cp-1/a1 cp-2/b1 cp-3/c1")}
	for _, name := range []string{"cp-1", "cp-2", "cp-3"} {
		s.Nodes = append(s.Nodes, Node{Name: name, TCP: succeeding, Ready: succeeding, Etcd: succeeding})
	}
	return s
}

// action is a Decision without its reason. Reasons are compared with golden files.
type action struct {
	Verb  string
	Host  string
	Lease string // as passed to newQueue
}

var (
	nothing = action{}
	wait    = action{Verb: "wait"}
)

func revoke(host, lease string) action { return action{Verb: "revoke", Host: host, Lease: lease} }

func restartKubelet(host string) action { return action{Verb: "restart kubelet", Host: host} }

func actionOf(d Decision) action {
	switch {
	case d.Restart:
		return restartKubelet(d.Host)
	case d.Lease != "":
		return revoke(d.Host, strings.ReplaceAll(d.Lease, "0", ""))
	case d.Reason != "":
		return wait
	}
	return nothing
}

// compareReasons compares the reasons of each case's steps with the test's golden file.
func compareReasons(t *testing.T, reasons map[string][]string) {
	t.Helper()
	var out strings.Builder
	for _, name := range slices.Sorted(maps.Keys(reasons)) {
		out.WriteString(name + "\n")
		for _, reason := range reasons[name] {
			out.WriteString("  " + cmp.Or(reason, "-") + "\n")
		}
	}
	golden.Compare(t, "testdata/"+t.Name()+".txt", out.String())
}

func markDown(n *Node) { n.TCP, n.Ready, n.Etcd, n.Indirect = failing, failing, failing, failedOnce }

// setStatus sets a node's self-reported uptime and whether it has the VIP.
func setStatus(s *Observation, node int, uptime time.Duration, hasVIP bool) {
	s.Nodes[node].Status = NodeStatus{At: s.Now, HasVIP: hasVIP, Uptime: uptime, Booted: s.Time.Add(-uptime)}
}

func TestDecideForSingleObservations(t *testing.T) {
	reasons := map[string][]string{}
	for _, tt := range []struct {
		name   string
		change func(*Observation)
		want   action
	}{
		{name: "healthy cluster", change: func(*Observation) {}, want: nothing},
		{
			name: "owner is down",
			change: func(s *Observation) {
				s.TCP = failing
				markDown(&s.Nodes[0])
			},
			want: revoke("cp-1", "a1"),
		},
		{
			name: "one connection was lost",
			change: func(s *Observation) {
				s.TCP = ProbeHistory{LastSuccess: now - 1, FailingSince: now, LastFailure: now}
			},
			want: nothing,
		},
		{
			name: "another host refuses connections to the VIP, and one probe of the owner times out",
			change: func(s *Observation) {
				s.Listening = failing
				s.Nodes[0].Ready = ProbeHistory{LastSuccess: now - time.Second, FailingSince: now, LastFailure: now}
			},
			want: wait,
		},
		{name: "standby node is down", change: func(s *Observation) { markDown(&s.Nodes[1]) }, want: nothing},
		{
			name: "monitor is disconnected",
			change: func(s *Observation) {
				s.TCP = failing
				for i := range s.Nodes {
					markDown(&s.Nodes[i])
				}
			},
			want: wait,
		},
		{
			name: "two of three nodes are down",
			change: func(s *Observation) {
				s.TCP = failing
				markDown(&s.Nodes[0])
				markDown(&s.Nodes[1])
			},
			want: wait,
		},
		{
			name: "other nodes reach the owner",
			change: func(s *Observation) {
				s.TCP = failing
				markDown(&s.Nodes[0])
				s.Nodes[0].Indirect = succeeding
			},
			want: wait,
		},
		{
			name: "other nodes reached the owner until it failed",
			change: func(s *Observation) {
				s.TCP = failing
				markDown(&s.Nodes[0])
				s.Nodes[0].Indirect = ProbeHistory{
					LastSuccess:  now - 280*time.Millisecond,
					FailingSince: now - 250*time.Millisecond,
					LastFailure:  now,
				}
			},
			want: revoke("cp-1", "a1"),
		},
		{
			name: "no indirect probe of the owner yet",
			change: func(s *Observation) {
				s.TCP = failing
				markDown(&s.Nodes[0])
				s.Nodes[0].Indirect = ProbeHistory{}
			},
			want: wait,
		},
		{
			name: "etcd has no leader yet",
			change: func(s *Observation) {
				s.TCP, s.Queue = failing, nil
				markDown(&s.Nodes[0])
			},
			want: wait,
		},
		{
			name: "no standby node is serving",
			change: func(s *Observation) {
				s.TCP = failing
				markDown(&s.Nodes[0])
				s.Nodes[1].Ready, s.Nodes[2].Ready = unready, ProbeHistory{}
			},
			want: wait,
		},
		{
			name: "standby nodes are unready while etcd elects a leader",
			change: func(s *Observation) {
				s.TCP = failing
				markDown(&s.Nodes[0])
				s.Nodes[1].Ready = failing
				s.Nodes[2].Ready = failing
			},
			want: revoke("cp-1", "a1"),
		},
		{
			name: "no other candidate in the election",
			change: func(s *Observation) {
				s.TCP = failing
				markDown(&s.Nodes[0])
				s.Queue = s.Queue[:1]
			},
			want: wait,
		},
		{
			name: "stale key behind the owner",
			change: func(s *Observation) {
				s.Queue = append(newQueue("cp-1/a1 cp-2/b1 cp-3/c1"), newRestartedCandidate("cp-2", "b"))
			},
			want: revoke("cp-2", "b1"),
		},
		{
			name:   "each node has the VIP on two interfaces",
			change: func(s *Observation) { s.Queue = newQueue("cp-1/a1 cp-1/a2 cp-2/b1 cp-2/b2") },
			want:   nothing,
		},
		{
			name: "stale key wins the election after all nodes lost power",
			change: func(s *Observation) {
				s.TCP = failing
				s.Queue = newQueue("cp-1/a1 cp-2/b1")
				s.Queue = append(s.Queue, newRestartedCandidate("cp-2", "b"), newRestartedCandidate("cp-1", "a"))
			},
			want: revoke("cp-1", "a1"),
		},
		{
			name:   "two nodes with the same hostname",
			change: func(s *Observation) { s.Queue = newQueue("cp-1/a1 cp-1/b1 cp-3/c1") },
			want:   nothing,
		},
		{
			name:   "owner's kube-apiserver is down",
			change: func(s *Observation) { s.Ready, s.Nodes[0].Ready = unready, unready },
			want:   revoke("cp-1", "a1"),
		},
		{
			name:   "owner's kube-apiserver restarts",
			change: func(s *Observation) { s.Ready, s.Nodes[0].Ready = failing, failing },
			want:   nothing,
		},
		{
			name: "every kube-apiserver is down",
			change: func(s *Observation) {
				s.Ready = unready
				for i := range s.Nodes {
					s.Nodes[i].Ready = unready
				}
			},
			want: wait,
		},
		{
			name:   "only the network path to the VIP is broken",
			change: func(s *Observation) { s.TCP, s.Ready = unready, unready },
			want:   wait,
		},
		{
			name:   "owner's etcd hangs",
			change: func(s *Observation) { s.Ready, s.Nodes[0].Ready, s.Nodes[0].Etcd = unready, unready, unready },
			want:   restartKubelet("cp-1"),
		},
		{
			name: "owner is not serving and its etcd fails intermittently",
			change: func(s *Observation) {
				s.Ready, s.Nodes[0].Ready = unready, unready
				s.Nodes[0].Etcd = ProbeHistory{LastSuccess: now, LastFailure: now - time.Second}
			},
			want: revoke("cp-1", "a1"),
		},
		{
			name:   "owner is not serving and its etcd has just failed",
			change: func(s *Observation) { s.Ready, s.Nodes[0].Ready, s.Nodes[0].Etcd = unready, unready, failing },
			want:   wait,
		},
		{
			name: "election winner is not a known node",
			change: func(s *Observation) {
				s.TCP = failing
				s.Queue = newQueue("old/d1 cp-2/b1")
			},
			want: wait,
		},
	} {
		s, ctl := newHealthyObservation(), Controller{}
		tt.change(&s)
		decision := ctl.Decide(s)
		if got := actionOf(decision); got != tt.want {
			t.Errorf("%s: %+v; want %+v", tt.name, got, tt.want)
		}
		reasons[tt.name] = []string{decision.Reason}
	}
	compareReasons(t, reasons)
}

// Each scenario is a sequence of steps. A step has a time offset, the change since the previous step, and the
// expected decision.
func TestDecideOverTime(t *testing.T) {
	reasons := map[string][]string{}
	type scenarioStep struct {
		after  time.Duration
		change func(*Observation) // nil if nothing changes
		want   action
	}
	const ms = time.Millisecond
	ownerFails := scenarioStep{
		change: func(s *Observation) {
			s.TCP = failing
			markDown(&s.Nodes[0])
		},
		want: revoke("cp-1", "a1"),
	}
	replaced := scenarioStep{
		after: 100 * ms,
		change: func(s *Observation) {
			s.TCP = succeeding
			s.Queue = newQueue("cp-2/b1 cp-3/c1")
		},
		want: nothing,
	}
	// reconnect makes the former owner reachable with the VIP still assigned. releaseVIP removes the VIP.
	reconnect := func(s *Observation) { s.Nodes[0].TCP = succeeding; setStatus(s, 0, longAgo, true) }
	releaseVIP := func(s *Observation) { setStatus(s, 0, longAgo, false) }
	reannounce := revoke("cp-2", "b1")
	ownerNotServing := scenarioStep{
		change: func(s *Observation) { s.Ready, s.Nodes[0].Ready = unready, unready },
		want:   revoke("cp-1", "a1"),
	}
	for name, steps := range map[string][]scenarioStep{
		"revocation is retried until it succeeds": {
			ownerFails,
			{after: 20 * ms, want: ownerFails.want},
		},
		"former owner reconnects and releases the VIP": {
			ownerFails,
			replaced,
			{after: 5000 * ms, change: reconnect, want: nothing},
			{after: 5200 * ms, change: releaseVIP, want: reannounce},
			{after: 5300 * ms, change: func(s *Observation) { s.Queue = newQueue("cp-3/c1 cp-2/b2") }, want: nothing},
		},
		"former owner reconnects and keeps the VIP": {
			ownerFails,
			replaced,
			{after: 5000 * ms, change: reconnect, want: nothing},
			{after: 5200 * ms, change: reconnect, want: nothing},
			{after: 5300 * ms, change: reconnect, want: restartKubelet("cp-1")},
			{after: 5400 * ms, change: reconnect, want: nothing},
			{after: 5500 * ms, change: releaseVIP, want: reannounce},
		},
		"monitor sends VIP traffic to the former owner": {
			ownerFails,
			replaced,
			{
				after: 5000 * ms,
				change: func(s *Observation) {
					reconnect(s)
					s.TCP = failing
				},
				want: wait,
			},
			{after: 5300 * ms, change: reconnect, want: restartKubelet("cp-1")},
			{after: 5500 * ms, change: releaseVIP, want: reannounce},
		},
		"another monitor announced the VIP before this one saw the former owner reconnect": {
			ownerFails,
			replaced,
			{after: 5000 * ms, change: func(s *Observation) { s.Queue = newQueue("cp-3/c1 cp-2/b2 cp-1/a2") }, want: nothing},
			{after: 5100 * ms, change: reconnect, want: nothing},
			{after: 5300 * ms, change: releaseVIP, want: nothing},
		},
		"two probes of a healthy owner time out while another monitor moves the VIP": {
			{want: nothing},
			{
				after: 100 * ms,
				change: func(s *Observation) {
					s.Nodes[0].TCP = ProbeHistory{LastSuccess: now - 100*ms, FailingSince: now, LastFailure: now + 100*ms}
					s.Queue = newQueue("cp-2/b1 cp-3/c1")
				},
				want: nothing,
			},
			{after: 200 * ms, change: func(s *Observation) { s.Nodes[0].TCP.Add(s.Now, true) }, want: nothing},
			{after: 300 * ms, change: releaseVIP, want: nothing},
		},
		"VIP moves again while the former owner is still partitioned": {
			ownerFails,
			replaced,
			{after: 2000 * ms, change: func(s *Observation) { s.Queue = newQueue("cp-3/c1 cp-2/b2") }, want: nothing},
			{after: 5000 * ms, change: reconnect, want: nothing},
			{after: 5200 * ms, change: releaseVIP, want: revoke("cp-3", "c1")},
		},
		"former owner has rebooted": {
			ownerFails,
			replaced,
			{
				after: 5000 * ms,
				change: func(s *Observation) {
					reconnect(s)
					setStatus(s, 0, 2*time.Second, false)
				},
				want: nothing,
			},
			{after: 6000 * ms, want: nothing},
		},
		"former owner removed the VIP during a long partition": {
			ownerFails,
			replaced,
			{
				after: 100 * time.Second,
				change: func(s *Observation) {
					reconnect(s)
					releaseVIP(s)
				},
				want: nothing,
			},
			{after: 101 * time.Second, want: nothing},
		},
		"former owner removed the VIP 60s into a 70s partition": {
			ownerFails,
			replaced,
			{
				after: 70 * time.Second,
				change: func(s *Observation) {
					reconnect(s)
					releaseVIP(s)
				},
				want: nothing,
			},
			{after: 71 * time.Second, want: nothing},
		},
		"new owner has a second interface that can announce the VIP": {
			ownerFails,
			{
				after: 100 * ms,
				change: func(s *Observation) {
					s.TCP = succeeding
					s.Queue = newQueue("cp-2/b1 cp-2/b2 cp-3/c1")
				},
				want: nothing,
			},
			{after: 1000 * ms, change: reconnect, want: nothing},
			{after: 1100 * ms, change: releaseVIP, want: reannounce},
			{after: 1200 * ms, change: func(s *Observation) { s.Queue = s.Queue[1:] }, want: nothing},
		},
		"another monitor has announced the VIP again": {
			ownerFails,
			replaced,
			{after: 5000 * ms, change: reconnect, want: nothing},
			{
				after: 5200 * ms,
				change: func(s *Observation) {
					releaseVIP(s)
					s.Queue = newQueue("cp-3/c1 cp-2/b2")
				},
				want: nothing,
			},
			{after: 6000 * ms, want: nothing},
		},
		"another monitor moves the VIP before the former owner reports the release": {
			ownerFails,
			replaced,
			{after: 5000 * ms, change: func(s *Observation) { s.Nodes[0].TCP = succeeding }, want: nothing},
			{after: 6000 * ms, change: func(s *Observation) { s.Queue = newQueue("cp-3/c1 cp-2/b2") }, want: nothing},
			{after: 15 * time.Second, change: releaseVIP, want: nothing},
			{after: 16 * time.Second, want: nothing},
		},
		"another monitor has replaced the owner": {
			{want: nothing},
			{
				after: 100 * ms,
				change: func(s *Observation) {
					markDown(&s.Nodes[0])
					s.Queue = newQueue("cp-2/b1 cp-3/c1")
				},
				want: nothing,
			},
			{after: 5000 * ms, change: reconnect, want: nothing},
			{after: 5300 * ms, change: releaseVIP, want: reannounce},
		},
		"owner released the VIP while the monitor was disconnected": {
			{want: nothing},
			{
				after: 60 * time.Second,
				change: func(s *Observation) {
					markDown(&s.Nodes[0])
					s.Queue = newQueue("cp-2/b1 cp-3/c1 cp-1/a2")
				},
				want: nothing,
			},
			{
				after: 60100 * ms,
				change: func(s *Observation) {
					reconnect(s)
					releaseVIP(s)
				},
				want: nothing,
			},
			{after: 60500 * ms, want: nothing},
		},
		"next candidate is unreachable when the former owner releases the VIP": {
			ownerFails,
			replaced,
			{after: 5000 * ms, change: reconnect, want: nothing},
			{
				after: 6000 * ms,
				change: func(s *Observation) {
					releaseVIP(s)
					markDown(&s.Nodes[2])
				},
				want: nothing,
			},
		},
		"cloud provider takes several seconds to move the address": {
			ownerFails,
			{
				after: 100 * ms,
				change: func(s *Observation) {
					s.Queue = newQueue("cp-2/b1 cp-3/c1")
					setStatus(s, 1, longAgo, false)
				},
				want: wait,
			},
			{after: 5000 * ms, change: func(s *Observation) { setStatus(s, 1, longAgo, false) }, want: wait},
			{
				after: 6000 * ms,
				change: func(s *Observation) {
					s.TCP = succeeding
					setStatus(s, 1, longAgo, true)
				},
				want: nothing,
			},
		},
		"election winner never acquires the VIP": {
			{change: func(s *Observation) { s.TCP = failing }, want: wait},
			{after: 29 * time.Second, change: func(s *Observation) { setStatus(s, 0, longAgo, false) }, want: wait},
			{
				after:  30 * time.Second,
				change: func(s *Observation) { setStatus(s, 0, longAgo, false) },
				want:   revoke("cp-1", "a1"),
			},
		},
		"first key predates a power loss on all nodes": {
			{change: func(s *Observation) { s.TCP = failing }, want: wait},
			{
				after:  100 * ms,
				change: func(s *Observation) { setStatus(s, 0, time.Minute, false) },
				want:   revoke("cp-1", "a1"),
			},
		},
		"owner has one key for each of two interfaces": {
			{
				change: func(s *Observation) { s.Queue = newQueue("cp-1/a1 cp-1/a2 cp-2/b1 cp-2/b2 cp-3/c1 cp-3/c2") },
				want:   nothing,
			},
			{
				after:  100 * ms,
				change: func(s *Observation) { s.Ready, s.Nodes[0].Ready = unready, unready },
				want:   revoke("cp-1", "a1"),
			},
			{after: 200 * ms, change: func(s *Observation) { s.Queue = s.Queue[1:] }, want: revoke("cp-1", "a2")},
			{
				after: 300 * ms,
				change: func(s *Observation) {
					s.Queue = s.Queue[1:]
					s.Ready = succeeding
				},
				want: nothing,
			},
		},
		"VIP does not flap between two nodes that are not serving": {
			ownerNotServing,
			{after: 100 * ms, change: func(s *Observation) { s.Queue = newQueue("cp-2/b1 cp-3/c1") }, want: wait},
			{
				after: 60 * time.Second,
				change: func(s *Observation) {
					s.Queue = newQueue("cp-1/a2 cp-2/b2")
					s.Nodes[1].Ready.LastFailure = s.Now - 5*time.Second
				},
				want: wait,
			},
			{after: 90 * time.Second, want: wait}, // cp-2 has become stable, but may fail again as the owner
			{after: 601 * time.Second, want: revoke("cp-1", "a2")},
		},
		"owner hangs and cannot release the VIP": {
			{
				change: func(s *Observation) { s.Ready, s.Nodes[0].Ready, s.Nodes[0].Etcd = unready, unready, unready },
				want:   restartKubelet("cp-1"),
			},
			{after: 9 * time.Second, want: wait},
			{after: 10 * time.Second, want: revoke("cp-1", "a1")},
		},
		"owner's etcd hangs": {
			{
				change: func(s *Observation) { s.Ready, s.Nodes[0].Ready, s.Nodes[0].Etcd = unready, unready, unready },
				want:   restartKubelet("cp-1"),
			},
			{after: 100 * ms, want: wait},
			{after: 900 * ms, change: func(s *Observation) { s.TCP = failing }, want: revoke("cp-1", "a1")},
		},
	} {
		s, ctl := newHealthyObservation(), Controller{}
		for _, step := range steps {
			s.Now, s.Time = now+step.after, time.UnixMilli(1<<38).Add(step.after)
			if step.change != nil {
				step.change(&s)
			}
			for i := range s.Nodes { // reachable nodes stay reachable
				if s.Nodes[i].TCP.IsUp() {
					s.Nodes[i].TCP.LastSuccess = s.Now
				}
				if s.Nodes[i].Ready.IsUp() {
					s.Nodes[i].Ready.LastSuccess = s.Now
				}
			}
			decision := ctl.Decide(s)
			if got := actionOf(decision); got != step.want {
				t.Errorf("%s, after %v: %+v; want %+v", name, step.after, got, step.want)
			}
			reasons[name] = append(reasons[name], decision.Reason)
		}
	}
	compareReasons(t, reasons)
}

// A partitioned node reconnects while the new owner announces the VIP repeatedly.
func TestFormerOwnerIsIgnoredWhenOwnerAnnounces(t *testing.T) {
	s, ctl := newHealthyObservation(), Controller{Announces: true}
	ctl.Decide(s)
	markDown(&s.Nodes[0])
	s.Queue = newQueue("cp-2/b1 cp-2/b2 cp-3/c1")
	ctl.Decide(s)
	for _, ago := range []time.Duration{time.Second, 2 * time.Second} {
		s.Now = now + ago
		s.Nodes[0].TCP = succeeding
		setStatus(&s, 0, longAgo, false)
		if got := actionOf(ctl.Decide(s)); got != nothing {
			t.Errorf("after %v: %+v; want the VIP left where it is", ago, got)
		}
	}
}

// A partitioned owner reconnects after its lease was revoked, but before the next read of the election.
func TestFormerOwnerReconnectsBeforeElectionIsRead(t *testing.T) {
	for _, tt := range []struct {
		name      string
		nextOwner time.Duration // how long after the revocation the next owner is observed
		want      action
	}{
		{name: "the revocation moved the VIP", nextOwner: time.Second, want: restartKubelet("cp-1")},
		{name: "the revocation failed, and the VIP moved later", nextOwner: 30 * time.Second, want: nothing},
	} {
		s, ctl := newHealthyObservation(), Controller{}
		s.TCP = failing
		markDown(&s.Nodes[0])
		if got := actionOf(ctl.Decide(s)); got != revoke("cp-1", "a1") {
			t.Fatalf("%s: %+v; want a revocation", tt.name, got)
		}
		s = newHealthyObservation()
		s.Now += tt.nextOwner
		s.Queue = newQueue("cp-2/b1 cp-3/c1")
		ctl.Decide(s)
		s.Now += time.Second
		setStatus(&s, 0, longAgo, true)
		if got := actionOf(ctl.Decide(s)); got != tt.want {
			t.Errorf("%s: %+v; want %+v", tt.name, got, tt.want)
		}
	}
}

// An owner that released the address after a kubelet restart is not a new owner that has yet to acquire it.
func TestRevokesOnceOwnerReportsRelease(t *testing.T) {
	s, ctl := newHealthyObservation(), Controller{}
	s.Ready, s.Nodes[0].Ready, s.Nodes[0].Etcd = unready, unready, unready
	if got := actionOf(ctl.Decide(s)); got != restartKubelet("cp-1") {
		t.Fatalf("%+v; want a kubelet restart", got)
	}
	s.Now += time.Second
	s.TCP = failing
	setStatus(&s, 0, longAgo, false)
	if got := ctl.Decide(s); actionOf(got) != revoke("cp-1", "a1") || got.Fault != NotServing {
		t.Errorf("%+v; want a revocation because the owner was not serving", got)
	}
}

// This machine loses contact with all nodes. When it reconnects, the owner is the last node to respond.
func TestMonitorReconnectsToOwnerLast(t *testing.T) {
	s, ctl := newHealthyObservation(), Controller{}
	vip := Node{TCP: succeeding, Ready: succeeding}
	all := []*Node{&vip, &s.Nodes[0], &s.Nodes[1], &s.Nodes[2]}
	for range 30 {
		s.Now += time.Second
		for _, n := range all {
			n.RecordTCPProbe(s.Now, false)
			n.Ready.Add(s.Now, false)
			n.Etcd.Add(s.Now, false)
		}
	}
	s.Now += time.Second
	for i, n := range all {
		n.RecordTCPProbe(s.Now, true)
		if i > 1 {
			n.Ready.Add(s.Now, true)
		}
	}
	s.TCP, s.Ready = vip.TCP, vip.Ready
	if got := actionOf(ctl.Decide(s)); got != nothing {
		t.Errorf("%+v; want the VIP left where it is", got)
	}
}

// The owner's etcd member hangs. An agent cannot make the node release the VIP, and afterwards waits for its
// kube-apiserver to recover.
func TestWaitsForAPIServerAfterEtcdRecovers(t *testing.T) {
	reasons := map[string][]string{}
	s, ctl := newHealthyObservation(), Controller{CannotRestart: true}
	s.Ready, s.Nodes[0].Ready = unready, unready
	for _, tt := range []struct {
		after time.Duration
		etcd  ProbeHistory
		want  action
	}{
		{after: 0, etcd: unready, want: wait},
		{after: time.Second, etcd: ProbeHistory{LastSuccess: now + time.Second}, want: wait},
		{
			after: apiServerRecoveryTimeout,
			etcd:  ProbeHistory{LastSuccess: now + apiServerRecoveryTimeout},
			want:  revoke("cp-1", "a1"),
		},
	} {
		s.Now, s.Nodes[0].Etcd = now+tt.after, tt.etcd
		s.Nodes[0].RecordTCPProbe(s.Now, true)
		s.Nodes[1].Ready, s.Nodes[2].Ready = ProbeHistory{LastSuccess: s.Now}, ProbeHistory{LastSuccess: s.Now}
		decision := ctl.Decide(s)
		if got := actionOf(decision); got != tt.want {
			t.Errorf("after %v: %+v; want %+v", tt.after, got, tt.want)
		}
		reasons["after "+tt.after.String()] = []string{decision.Reason}
	}
	compareReasons(t, reasons)
}

func TestLeasesToRevoke(t *testing.T) {
	for _, tt := range []struct {
		name      string
		queue     string
		fault     Fault
		wantCount int // number of leases, from the head of the queue
	}{
		{
			name:      "owner's second key is behind another node",
			queue:     "cp-1/a1 cp-2/b1 cp-1/a2",
			fault:     Unreachable,
			wantCount: 1,
		},
		{
			name:      "owner has two keys at the head",
			queue:     "cp-1/a1 cp-1/a2 cp-2/b1 cp-2/b2",
			fault:     Unreachable,
			wantCount: 2,
		},
		{name: "stale lease", queue: "cp-1/a1 cp-1/a2 cp-2/b1 cp-2/b2", fault: LeftoverLease, wantCount: 1},
		{name: "owner is the only candidate", queue: "cp-1/a1 cp-1/a2", fault: NotServing, wantCount: 2},
		{name: "VIP is announced again", queue: "cp-1/a1 cp-1/a2 cp-2/b1", fault: StaleNeighbors, wantCount: 1},
	} {
		all := newQueue(tt.queue)
		var want []string
		for _, c := range all[:tt.wantCount] {
			want = append(want, c.Lease)
		}
		if got := (Decision{Lease: all[0].Lease, Fault: tt.fault}).LeasesToRevoke(all); !slices.Equal(got, want) {
			t.Errorf("%s: LeasesToRevoke() = %q; want %q", tt.name, got, want)
		}
	}
}

func TestProbeHistoryTracksFailures(t *testing.T) {
	for _, tt := range []struct {
		name           string
		attempts       string // probes 100ms apart: + succeeded, - failed
		order          []int  // completion order, or nil for the order of sending
		wantFailingFor time.Duration
		wantUp         bool
	}{
		{name: "no probes"},
		{name: "one success", attempts: "+", wantUp: true},
		{name: "one failure", attempts: "+-"},
		{name: "three failures", attempts: "+---", wantFailingFor: 200 * time.Millisecond},
		{name: "no success yet", attempts: "---", wantFailingFor: 200 * time.Millisecond},
		{name: "recovery", attempts: "---+", wantUp: true},
		{name: "success between failures", attempts: "--+--", wantFailingFor: 100 * time.Millisecond},
		{
			name:           "failures complete in reverse order",
			attempts:       "+---",
			order:          []int{0, 3, 2, 1},
			wantFailingFor: 200 * time.Millisecond,
		},
		{name: "success completes before earlier failures", attempts: "--+", order: []int{2, 0, 1}, wantUp: true},
		{name: "success completes after a later failure", attempts: "-+-", order: []int{0, 2, 1}},
	} {
		var p ProbeHistory
		order := tt.order
		for i := range tt.attempts {
			if tt.order == nil {
				order = append(order, i)
			}
		}
		for _, i := range order {
			p.Add(time.Duration(i)*100*time.Millisecond, tt.attempts[i] == '+')
		}
		if got := p.FailingFor().Round(time.Millisecond); got != tt.wantFailingFor {
			t.Errorf("%s: FailingFor() = %v; want %v", tt.name, got, tt.wantFailingFor)
		}
		if got := p.IsUp(); got != tt.wantUp {
			t.Errorf("%s: IsUp() = %t; want %t", tt.name, got, tt.wantUp)
		}
	}
}

// Talos removes the address when etcd exits, but the owner's key stays in the election.
func TestDecideWhenOwnerEtcdHasExited(t *testing.T) {
	for _, tt := range []struct {
		name   string
		change func(*Observation, *Node)
		want   bool
	}{
		{name: "agent", change: func(_ *Observation, owner *Node) { owner.TrustLocalProbes = true }, want: true},
		{
			name:   "monitor, confirmed by the owner",
			change: func(s *Observation, _ *Node) { setStatus(s, 0, longAgo, false) },
			want:   true,
		},
		{name: "monitor, not confirmed yet", change: func(*Observation, *Node) {}, want: false},
		{
			name:   "monitor behind a firewall",
			change: func(s *Observation, _ *Node) { setStatus(s, 0, longAgo, true) },
			want:   false,
		},
		{
			name:   "the VIP still responds",
			change: func(s *Observation, owner *Node) { owner.TrustLocalProbes, s.TCP = true, succeeding },
			want:   false,
		},
		{
			name: "etcd hangs",
			change: func(_ *Observation, owner *Node) {
				owner.TrustLocalProbes, owner.EtcdRefusedAt, owner.Etcd = true, 0, unready
			},
			want: false,
		},
		{
			name: "the refusal predates the outage",
			change: func(_ *Observation, owner *Node) {
				owner.TrustLocalProbes, owner.EtcdRefusedAt = true, now-time.Second
			},
			want: false,
		},
	} {
		s, ctl := newHealthyObservation(), Controller{}
		s.Now -= 5 * time.Second
		ctl.Decide(s)
		s.Now, s.TCP, s.Nodes[0].EtcdRefusedAt = now, failing, now
		tt.change(&s, &s.Nodes[0])
		if got := ctl.Decide(s); (got.Lease != "") != tt.want || (got.Fault == EtcdDown) != tt.want {
			t.Errorf("%s: Decide() = %+v; want a revocation: %t", tt.name, got, tt.want)
		}
	}
}
