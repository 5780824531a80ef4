package chaos

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vipctl/vipctl/pkg/outage"
)

func TestMeasureWatchStall(t *testing.T) {
	const s = time.Second
	opened := func(at time.Duration) Moment { return Moment{What: WatchOpen, At: at} }
	ended := func(at time.Duration) Moment { return Moment{What: WatchEnded, At: at} }
	acquired := func(node string, at time.Duration) Moment { return Moment{What: AddressAdded, Node: node, At: at} }
	released := Moment{What: AddressGone, Node: "cp-1", At: 11 * s}
	failingUntil := func(end time.Duration, result outage.Result) (samples []outage.Sample) {
		for at := time.Duration(0); at <= 60*s; at += testInterval {
			sample := outage.Sample{Sent: at, Done: at + time.Millisecond, Result: outage.OK}
			if at >= 11*s && at < end {
				sample.Result = result
			}
			samples = append(samples, sample)
		}
		return samples
	}
	noLoss, down, stillDown := failingUntil(0, ""), failingUntil(15*s, outage.Timeout), failingUntil(99*s, outage.Timeout)
	recovered := func(end time.Duration) WatchStall { return WatchStall{State: outage.Closed, Start: 11 * s, End: end} }
	stillStalled, unknown := WatchStall{State: outage.Open, Start: 11 * s, End: 60 * s}, WatchStall{State: outage.Inconclusive}

	// The fault is at 10s, and the drill ends at 60s.
	for _, tt := range []struct {
		name     string
		tcp      []outage.Sample
		newOwner string
		reboots  bool
		events   []Moment
		want     WatchStall
	}{
		{
			name:     "planned move without a lost probe",
			tcp:      noLoss,
			newOwner: "cp-2",
			reboots:  true,
			events:   []Moment{opened(s), released, acquired("cp-2", 12*s), ended(40 * s), opened(41 * s)},
			want:     recovered(41 * s),
		},
		{
			name:     "crash",
			tcp:      down,
			newOwner: "cp-2",
			reboots:  true,
			events:   []Moment{opened(s), acquired("cp-2", 15*s), ended(40 * s), opened(41 * s)},
			want:     recovered(41 * s),
		},
		{
			name:     "reset before Talos reports the new owner",
			tcp:      down,
			newOwner: "cp-2",
			reboots:  true,
			events:   []Moment{opened(s), ended(15 * s), opened(15 * s), acquired("cp-2", 17*s)},
			want:     recovered(15 * s),
		},
		{
			name:     "drill ends before the ping",
			tcp:      noLoss,
			newOwner: "cp-2",
			events:   []Moment{opened(s), released, acquired("cp-2", 12*s)},
			want:     stillStalled,
		},
		{
			name:     "drill ends before the watch reopens",
			tcp:      down,
			newOwner: "cp-1",
			events:   []Moment{opened(s), ended(55 * s)},
			want:     stillStalled,
		},
		{name: "VIP stays down", tcp: stillDown, events: []Moment{opened(s)}, want: stillStalled},
		{
			name:     "watch reopens on the old owner",
			tcp:      noLoss,
			newOwner: "cp-2",
			events:   []Moment{opened(s), ended(11 * s), opened(12 * s), acquired("cp-2", 13*s)},
			want:     WatchStall{State: outage.Open, Start: 13 * s, End: 60 * s},
		},
		{
			name:     "the kube-apiserver closes its port, and serves its watches for another 30s",
			tcp:      failingUntil(55*s, outage.Refused),
			newOwner: "cp-1",
			events:   []Moment{opened(s), ended(41 * s), opened(55 * s)},
			want:     WatchStall{State: outage.Closed, Start: 41 * s, End: 55 * s},
		},
		{
			name:     "VIP moves again",
			tcp:      down,
			newOwner: "cp-3",
			reboots:  true,
			events: []Moment{
				opened(s),
				acquired("cp-2", 15*s),
				ended(16 * s),
				opened(16 * s),
				acquired("cp-3", 40*s),
			},
			want: stillStalled,
		},
		{
			name:     "owner reboots and keeps the VIP",
			tcp:      down,
			newOwner: "cp-1",
			reboots:  true,
			events:   []Moment{opened(s)},
			want:     stillStalled,
		},
		{
			name:     "owner reacquires the VIP without a reboot",
			tcp:      down,
			newOwner: "cp-1",
			events:   []Moment{opened(s), released, acquired("cp-1", 15*s)},
			want:     unknown,
		},
		{
			name:     "only the watch ends",
			tcp:      noLoss,
			newOwner: "cp-1",
			events:   []Moment{opened(s), ended(11 * s), opened(13 * s)},
			want:     recovered(13 * s),
		},
		{
			name:     "no disruption",
			tcp:      noLoss,
			newOwner: "cp-1",
			events:   []Moment{opened(s)},
			want:     WatchStall{State: outage.None},
		},
		{
			name:     "inconclusive probes",
			tcp:      noLoss[:200],
			newOwner: "cp-1",
			events:   []Moment{opened(s)},
			want:     unknown,
		},
		{name: "watch never opens", tcp: down, newOwner: "cp-2", reboots: true, want: unknown},
		{
			name:     "watch is closed at the fault",
			tcp:      down,
			newOwner: "cp-2",
			reboots:  true,
			events:   []Moment{opened(s), ended(9 * s), opened(15 * s)},
			want:     unknown,
		},
	} {
		o := Outcome{
			Mode: Mode{Reboots: tt.reboots}, Target: "cp-1", Owner: "cp-1", NewOwner: tt.newOwner,
			FaultAt: 10 * s, AckAt: 10 * s, EndAt: 60 * s, Probes: []Probe{{Samples: tt.tcp}},
			Moments: slices.DeleteFunc(slices.Clone(tt.events), func(m Moment) bool { return m.At < 10*s }),
		}
		Measure(o.Probes, o.Target, outage.Config{Fault: o.FaultAt, End: o.EndAt, Settle: s, Interval: testInterval, Timeout: testTimeout})
		got := measureWatchStall(o, tt.events)
		if hasReason := got.Reason != ""; hasReason != (got.State == outage.Inconclusive) {
			t.Errorf("%s: state %s has the reason %q", tt.name, got.State, got.Reason)
		}
		if got.Reason = ""; got != tt.want {
			t.Errorf("%s: stall = %+v; want %+v", tt.name, got, tt.want)
		}
	}
}

// A drill restarts the ping timer immediately before the fault, and does not wait for the watch to recover.
func TestDrillReportsAStalledWatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := &fakeEnv{takeover: 2 * time.Second}
		d := w.drill()
		var refreshedAt time.Duration
		d.World.Observe = func(ctx context.Context, before State, target string) Observation {
			observation := w.observe(ctx, before, target)
			ownership := observation.Moments
			observation.Moments = func() []Moment { return append([]Moment{{What: WatchOpen}}, ownership()...) }
			observation.RefreshWatch = func(context.Context) { refreshedAt = w.now() }
			return observation
		}
		out := d.Run(t.Context())
		if refreshedAt != out.FaultAt {
			t.Errorf("the watch was refreshed at %s; want the time of the fault, %s", refreshedAt, out.FaultAt)
		}
		want := WatchStall{State: outage.Open, Start: out.FaultAt, End: out.EndAt}
		if out.Result != ResultPass || out.IdleWatch != want {
			t.Errorf("result %s, stall %+v; want a pass and %+v", out.Result, out.IdleWatch, want)
		}
	})
}
