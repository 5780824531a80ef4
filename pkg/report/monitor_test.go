package report

import (
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/monitor"
)

// The cause of an outage can be recorded after later events. Its line must still sort after them.
func TestMonitorLinesAreInOrder(t *testing.T) {
	started := time.Date(2026, 3, 2, 9, 0, 0, 0, time.Local)
	events := []monitor.Event{
		{Type: monitor.Watching, At: started.Add(time.Second), VIP: "10.5.0.50"},
		{Type: monitor.Down, At: started.Add(5 * time.Second), VIP: "10.5.0.50", StartedAt: &started},
		{Type: monitor.Down, At: started.Add(time.Minute), VIP: "10.5.0.51", StartedAt: new(started.Add(55 * time.Second))},
		{Type: monitor.CauseUpdate, At: started.Add(2 * time.Minute), VIP: "10.5.0.50", StartedAt: &started, Seconds: new(9.0)},
	}
	previous := ""
	for _, e := range events {
		doc := NewMonitorEvent(e, false)
		stamp, message, _ := strings.Cut(doc.Line(), "  ")
		if stamp <= previous {
			t.Errorf("timestamp %s follows %s", stamp, previous)
		}
		if e.StartedAt != nil && !strings.Contains(message, e.StartedAt.Format(time.TimeOnly)) {
			t.Errorf("%q lacks the start time %v", message, e.StartedAt)
		}
		previous = stamp
	}
}
