package chaos

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/outage"
	"github.com/vipctl/vipctl/pkg/vip"
)

func TestCause(t *testing.T) {
	const fault = 10 * time.Second
	at := func(what, node string, seconds float64) Moment {
		return Moment{What: what, Node: node, At: fault + time.Duration(seconds*float64(time.Second))}
	}
	refusedAt := func(seconds float64) []outage.Sample {
		sent := at("", "", seconds).At
		return []outage.Sample{{Sent: sent, Done: sent + time.Millisecond, Result: outage.Refused}}
	}
	added, connects := at(AddressAdded, "cp-2", 4), at(TCPConnects, "", 6)
	for _, tt := range []struct {
		name      string
		moments   []Moment
		unwatched map[string]string
		samples   []outage.Sample
		want      string
	}{
		{name: "VIP reachable immediately", moments: []Moment{added, at(TCPConnects, "", 4.1)}},
		{
			name:    "no gratuitous ARP observed",
			moments: []Moment{added, connects},
			want: "cp-2 acquired the VIP after 4s, but this host reached the VIP only 2s later. " +
				"No gratuitous ARP was observed. Likely cause: the ARP packet was lost.",
		},
		{
			name:    "another node received the gratuitous ARP",
			moments: []Moment{added, at(Announced, "cp-2", 4), connects},
			want: "cp-2 acquired the VIP after 4s, but this host reached the VIP only 2s later. " +
				"Another node received the gratuitous ARP. Likely cause: this host missed the ARP packet.",
		},
		{
			name:      "ARP capture unavailable",
			moments:   []Moment{added, connects},
			unwatched: map[string]string{Announced: "not authorized"},
			want:      "cp-2 acquired the VIP after 4s, but this host reached the VIP only 2s later.",
		},
		{
			name:    "the old owner forwards traffic until the neighbor entry changes",
			moments: []Moment{added, connects, at(NeighbourMoved, "cp-2", 12)},
			want: "cp-2 acquired the VIP after 4s, but this host reached the VIP only 8s later. " +
				"No gratuitous ARP was observed. Likely cause: the ARP packet was lost.",
		},
		{
			name:    "neighbor entry updated immediately, slow kube-apiserver",
			moments: []Moment{added, at(NeighbourMoved, "cp-2", 4), connects},
		},
		{name: "the new owner refuses connections", moments: []Moment{added, connects}, samples: refusedAt(4.1)},
		{
			name:    "the old owner refused connections",
			moments: []Moment{added, connects},
			samples: refusedAt(3),
			want: "cp-2 acquired the VIP after 4s, but this host reached the VIP only 2s later. " +
				"No gratuitous ARP was observed. Likely cause: the ARP packet was lost.",
		},
		{
			name:    "another node acquired the VIP first",
			moments: []Moment{at(AddressAdded, "cp-3", 1), added, at(TCPConnects, "", 4.1)},
		},
		{name: "no outage observed", moments: []Moment{added, at(NeighbourMoved, "cp-2", 12)}},
	} {
		o := Outcome{NewOwner: "cp-2", FaultAt: fault, Moments: tt.moments, Unwatched: tt.unwatched, Probes: []Probe{{Samples: tt.samples}}}
		if got := o.Cause(); got != tt.want {
			t.Errorf("%s: Cause = %q; want %q", tt.name, got, tt.want)
		}
	}
}

// TestCauseOfAShortOutage checks that only an agent's log counts as evidence of a revoked lease.
func TestCauseOfAShortOutage(t *testing.T) {
	outageOf := func(downtime time.Duration) []Probe {
		return []Probe{{Name: "tcp", State: outage.Closed, Outage: outage.Window{Lower: downtime, Upper: downtime}}}
	}
	for _, interrupted := range []bool{false, true} {
		o := Outcome{
			Mode: Modes[slices.Index(ModeNames(), "hard")], Owner: "cp-1", OwnerLeads: vip.OwnerLeads, NewOwner: "cp-2",
			AckAt: 1, Interrupted: interrupted, Probes: outageOf(8 * time.Second),
			Predicted: vip.Prediction{Lower: 62 * time.Second, Upper: 66 * time.Second},
		}
		if got := o.Cause(); got != "" || o.Length() != Shorter {
			t.Errorf("interrupted %t: Cause = %q, Length = %q; want no cause for a shorter outage", interrupted, got, o.Length())
		}
	}
	o := Outcome{
		Mode: Modes[slices.Index(ModeNames(), "hard")], Owner: "cp-1", NewOwner: "cp-2",
		AckAt: 1, Probes: outageOf(400 * time.Millisecond),
		Predicted: vip.Prediction{Upper: time.Second},
		Agent:     &AgentMove{Node: "cp-3", Gone: 357 * time.Millisecond, Reason: "cp-1 was dead or cut off"},
	}
	if got := o.Cause(); !strings.Contains(got, "agent on cp-3") || !strings.Contains(got, "0.36s") || !strings.Contains(got, o.Agent.Reason) {
		t.Errorf("with an agent: Cause = %q; want the agent's node, downtime and reason", got)
	}
}

// After a slow boot, a drill can end as soon as the target is reachable, because the VIP has long been stable
// by then.
func TestTimelineRecordsTargetReachable(t *testing.T) {
	var samples []outage.Sample
	for second := range 70 {
		at, result := time.Duration(second)*time.Second, outage.OK
		if second > 10 && second < 69 {
			result = outage.Timeout
		}
		samples = append(samples, outage.Sample{Sent: at, Done: at, Result: result})
	}
	for count, want := range map[int]time.Duration{70: 69 * time.Second, 69: 0} {
		out := Outcome{Target: "cp-1", FaultAt: 10 * time.Second}
		cfg := outage.Config{Fault: out.FaultAt, Settle: 15 * time.Second, Interval: time.Second, Timeout: time.Second}
		out.Probes = []Probe{{Name: "tcp"}, {Name: HTTPS}, {Name: "tcp cp-1", Node: "cp-1", Samples: samples[:count]}}
		Measure(out.Probes, "cp-1", cfg)
		var got time.Duration
		for _, m := range out.buildTimeline(nil, cfg) {
			if m.What == TargetAnswers {
				got = m.At
			}
		}
		if got != want {
			t.Errorf("with %d samples, the node is reachable again after %v; want %v", count, got, want)
		}
	}
}

func TestNewOwner(t *testing.T) {
	released := func(node string) Moment { return Moment{What: AddressGone, Node: node} }
	added := func(node string) Moment { return Moment{What: AddressAdded, Node: node} }
	for _, tt := range []struct {
		moments []Moment
		want    string
	}{
		{nil, ""},
		{[]Moment{released("cp-1")}, ""},
		{[]Moment{released("cp-1"), added("cp-2"), {What: LeadsEtcd, Node: "cp-3"}}, "cp-2"},
		{[]Moment{added("cp-2"), added("cp-1"), released("cp-1")}, "cp-2"}, // the old owner briefly reacquired the VIP
		{[]Moment{added("cp-2"), released("cp-2")}, ""},
	} {
		r := run{observation: Observation{Moments: func() []Moment { return tt.moments }}}
		if got := r.observation.latestOwner(); got != tt.want {
			t.Errorf("after %v, latestOwner = %q; want %q", tt.moments, got, tt.want)
		}
	}
}

func TestLength(t *testing.T) {
	between := func(lower, upper time.Duration) Outcome {
		return Outcome{
			AckAt: 1, Predicted: vip.Prediction{Lower: 40 * time.Second, Upper: 60 * time.Second},
			Probes: []Probe{{State: outage.Closed, Outage: outage.Window{Lower: lower, Upper: upper}}},
		}
	}
	for want, o := range map[Length]Outcome{
		Shorter: between(1*time.Second, 39*time.Second), Longer: between(61*time.Second, 62*time.Second),
		AsExpected: between(59*time.Second, 61*time.Second), "": {},
	} {
		if got := o.Length(); got != want {
			t.Errorf("Length = %q; want %q", got, want)
		}
	}
}

func TestTargetIsBackAfterItsLongestOutage(t *testing.T) {
	stall := outage.Window{End: 3 * time.Second, Value: time.Second, Lost: 5}
	for _, isOpen := range []bool{false, true} {
		reboot := outage.Window{End: time.Minute, Value: 50 * time.Second, Lost: 500, Open: isOpen}
		target := Probe{Node: "cp-1", Outage: stall, Later: []outage.Window{reboot}}
		moments := Outcome{Target: "cp-1", Probes: []Probe{{}, {}, target}}.buildTimeline(nil, outage.Config{})
		i := slices.IndexFunc(moments, func(m Moment) bool { return m.What == TargetAnswers })
		if isOpen != (i < 0) || (i >= 0 && moments[i].At != time.Minute) {
			t.Errorf("still down: %t, moments = %+v; want the end of the reboot, if it has ended", isOpen, moments)
		}
	}
}
