package watch

import (
	"time"

	"github.com/vipctl/vipctl/internal/monitor"
)

// eventLog collects the events that result from one input.
type eventLog struct {
	context string // talosconfig context
	records []monitor.Event

	clock *trackerClock
}

func (el *eventLog) record(e monitor.Event) {
	e.At, e.Context = el.clock.wall.Round(time.Millisecond), el.context
	el.records = append(el.records, e)
}
