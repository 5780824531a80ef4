package watch

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/monitor"
)

// powerCycleAll cuts the power of all nodes, and boots the given nodes after a while.
func (w *simulation) powerCycleAll(off time.Duration, boot []string) {
	w.owner = ""
	for _, name := range w.nodes() {
		w.poweredOff[name] = w.now
	}
	w.run(w.now + off/2)
	w.tracker.vips[theVIP].suspect.compactAt = 0 // as in a long outage
	w.run(w.now + off/2)
	for _, name := range boot {
		w.boot(name)
	}
}

// The order in which the nodes, the VIP and kube-apiserver return must not affect the result.
func TestPowerLossOfAllNodesIsOneOutage(t *testing.T) {
	const s = time.Second
	for _, recovery := range []struct{ off, untilOwned, untilReady time.Duration }{
		{off: 40 * s},
		{off: 40 * s, untilOwned: s},
		{off: 40 * s, untilOwned: s, untilReady: 5 * s},
		{off: 40 * s, untilOwned: 6 * s, untilReady: s},
	} {
		for _, boot := range [][]string{{"cp-1", "cp-2", "cp-3"}, {"cp-2", "cp-1", "cp-3"}, {"cp-2", "cp-3"}} {
			t.Run(fmt.Sprint(recovery.off, recovery.untilOwned, recovery.untilReady, boot), func(t *testing.T) {
				w, newOwner := newSimulation(), boot[0]
				w.run(10500 * time.Millisecond)
				w.powerCycleAll(recovery.off, boot)
				w.run(w.now + recovery.untilOwned)
				w.owner, w.unready[newOwner] = newOwner, true
				w.run(w.now + recovery.untilReady)
				clear(w.unready)
				w.run(w.now + time.Minute)

				events := slices.DeleteFunc(w.events[1:], monitor.Event.IsUnexplained)
				if len(events) != 2 || events[1].Type != monitor.Outage || events[0].ID != events[1].ID {
					t.Fatalf("published %q; want the start and the end of one outage", w.messages[1:])
				}
				got, downtime := events[1], (recovery.off + recovery.untilOwned + recovery.untilReady).Seconds()
				if got.NewOwner != newOwner || strings.Contains(got.Reason, "cp-") || got.UpperSeconds == nil {
					t.Fatalf("got %q; want a bounded outage that blames no single node and ends on %s", got.Sentence(), newOwner)
				}
				if lower, upper := *got.LowerSeconds, *got.UpperSeconds; lower > downtime || upper < downtime || upper-lower > 3 {
					t.Errorf("got %q; want close bounds around %gs", got.Sentence(), downtime)
				}
			})
		}
	}
}

func TestBootsLongBeforeReconnectionProveNoDowntime(t *testing.T) {
	w := newSimulation()
	w.run(10 * time.Second)
	w.isDisconnected = true
	for _, name := range w.nodes() {
		w.run(w.now + 30*time.Second)
		w.boot(name)
	}
	w.run(w.now + 10*time.Second)
	w.isDisconnected = false
	w.run(w.now + time.Minute)
	for _, e := range w.events {
		if e.LowerSeconds != nil && *e.LowerSeconds > 0 {
			t.Errorf("got %q; want no proven downtime for a rolling reboot that was not observed", e.Sentence())
		}
	}
}

func TestGapIsRecordedWithoutPoll(t *testing.T) {
	w := newSimulation()
	w.run(10 * time.Second)
	w.isDisconnected = true
	w.run(20 * time.Second)
	w.isDisconnected = false
	for w.tracker.vips[theVIP].suspect != nil {
		w.run(w.now + time.Millisecond)
	}
	w.send(shutdown{})
	w.compareEvents(t, []publishedEvent{{Second: 15, Type: monitor.Down}, {Second: 24, Type: monitor.Gap}})
}
