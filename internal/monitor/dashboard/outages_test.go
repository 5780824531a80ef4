package dashboard

import (
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/monitor"
	"github.com/vipctl/vipctl/internal/monitor/watch"
)

func newOutage(reason string, started time.Time) monitor.Event {
	return monitor.Event{
		ID: reason, Type: monitor.Outage, Context: "prod", VIP: "10.5.0.50", Reason: reason,
		At: started.Add(9 * time.Second), StartedAt: &started, Seconds: new(4.7), LowerSeconds: new(4.2), UpperSeconds: new(5.9),
	}
}

func TestOutageHasOneDowntime(t *testing.T) {
	state, now := loadState(t, "healthy", "prod", watch.VIP{Reachability: watch.Up})
	m := newTestModel(80, 24, []watch.State{state}, newOutage("drill", now.Add(-time.Minute)))
	for _, lastRun := range []string{"5.6s", ""} { // a later run does not cover the outage
		m.DrillDowntime = func(string, time.Time) string { return lastRun }
		if screen := m.render(now); strings.Count(screen, "5.6s") != 2 || strings.Contains(screen, "4.7s") {
			t.Errorf("want the drill's downtime in the summary and in the list:\n%s", screen)
		}
	}
}

func TestCauseUpdateKeepsOrderOfOutages(t *testing.T) {
	state, now := loadState(t, "healthy", "prod", watch.VIP{Reachability: watch.Up})
	older, newer := newOutage("older", now.Add(-5*time.Minute)), newOutage("newer", now.Add(-time.Minute))
	update := older
	update.Type, update.At = monitor.CauseUpdate, now
	screen := newTestModel(80, 24, []watch.State{state}, older, newer, update).render(now)
	if strings.Index(screen, "older") < strings.LastIndex(screen, "newer") {
		t.Errorf("want the newer outage first:\n%s", screen)
	}
	if started := newer.StartedAt.Local().Format(time.TimeOnly); strings.Count(screen, started) != 2 {
		t.Errorf("want the time %s in the summary and in the list:\n%s", started, screen)
	}
}

func TestNoLastOutageWhileVIPIsDown(t *testing.T) {
	state, now := loadState(t, "healthy", "prod", watch.VIP{Reachability: watch.Down})
	screen := newTestModel(80, 24, []watch.State{state}, newOutage("older", now.Add(-time.Minute))).render(now)
	if strings.Count(screen, "older") != 1 {
		t.Errorf("want the older outage only in the list:\n%s", screen)
	}
}
