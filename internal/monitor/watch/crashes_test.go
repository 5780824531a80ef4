package watch

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/vipctl/vipctl/internal/monitor"
)

// The next owner also crashes, at any time after acquiring the VIP. Each crash must be attributed to one
// outage, whether the node boots before the VIP moves or long after.
func TestTwoOwnersCrash(t *testing.T) {
	const ms = time.Millisecond
	want := []recordedOutage{
		{From: "cp-1", To: "cp-2", Cause: monitor.Crashed},
		{From: "cp-2", To: "cp-3", Cause: monitor.Crashed},
	}
	for _, crash := range []time.Duration{30100 * ms, 30400 * ms, 30900 * ms} { // between two probes
		for _, downtime := range []time.Duration{200 * ms, 800 * ms, 3 * time.Second} {
			for _, ownedFor := range []time.Duration{1200 * ms, 2 * time.Second, 4 * time.Second, 7 * time.Second} {
				for _, boot := range []time.Duration{700 * ms, 30 * time.Second} {
					w := newSimulation()
					changes := map[time.Duration]change{}
					for i, at := range []time.Duration{crash, crash + downtime + ownedFor} {
						old, next := w.nodes()[i], w.nodes()[i+1]
						changes[at] = func(w *simulation) { w.owner, w.poweredOff[old] = "", w.now }
						changes[at+downtime] = func(w *simulation) { w.owner = next }
						changes[at+boot+20*ms] = func(w *simulation) { w.boot(old) }
					}
					for at := time.Duration(0); at < 90*time.Second; at += 20 * ms {
						if change := changes[at]; change != nil {
							change(w)
						}
						w.run(at + 20*ms)
					}
					if diff := cmp.Diff(want, w.outages()); diff != "" {
						t.Errorf("crash at %v, downtime %v, next crash after %v, boot after %v (-want +got):\n%s",
							crash, downtime, ownedFor, boot, diff)
					}
				}
			}
		}
	}
}

// The owner crashes and boots between two probes, so its watch disconnects before the outage is detected. A poll may already
// find the new boot time.
func TestOwnerCrashesBetweenTwoProbes(t *testing.T) {
	const ms = time.Millisecond
	for _, pollsFrom := range []time.Duration{0, 32 * time.Second} {
		w := newSimulation()
		w.run(30100 * ms)
		w.owner, w.poweredOff["cp-1"] = "", w.now
		w.run(30500 * ms)
		w.pollsFrom = pollsFrom
		w.boot("cp-1")
		w.unreachableNode = "cp-1" // the watch has not reconnected yet
		w.run(30900 * ms)
		w.owner = "cp-2"
		w.run(31500 * ms)
		w.unreachableNode = ""
		w.run(time.Minute)

		want := []recordedOutage{{From: "cp-1", To: "cp-2", Cause: monitor.Crashed}}
		if diff := cmp.Diff(want, w.outages()); diff != "" {
			t.Errorf("polls from %v (-want +got):\n%s", pollsFrom, diff)
		}
	}
}

// recordedOutage holds the owners and the cause of an outage.
type recordedOutage struct {
	From, To string
	Cause    monitor.Cause
}

// outages returns a summary of the last event recorded for each outage.
func (w *simulation) outages() (all []recordedOutage) {
	last := map[string]monitor.Event{}
	var ids []string
	for _, e := range w.events {
		if e.Type == monitor.Outage || e.Type == monitor.CauseUpdate {
			if _, known := last[e.ID]; !known {
				ids = append(ids, e.ID)
			}
			last[e.ID] = e
		}
	}
	for _, id := range ids {
		all = append(all, recordedOutage{From: last[id].OldOwner, To: last[id].NewOwner, Cause: last[id].Cause})
	}
	return all
}
