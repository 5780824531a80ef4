package monitor

import (
	"slices"
	"testing"
	"time"
)

func TestCountExpired(t *testing.T) {
	day := func(n int) time.Time { return time.Date(2030, 1, n, 0, 0, 0, 0, time.UTC) }
	event := func(n int) Event { return Event{Type: Outage, At: day(n), VIP: "vip"} }
	gap := func(from, to int) Event { return Event{Type: Gap, At: day(to), StartedAt: new(day(from))} }
	vipGap := gap(35, 55)
	vipGap.VIP = "vip"
	for _, tt := range []struct {
		name           string
		events, queued []Event
		want           int
	}{
		{name: "no gaps", events: []Event{event(1), event(29), event(30)}, want: 2},
		{name: "stopped monitor", events: []Event{event(9), event(11), gap(35, 55)}, want: 1},
		{name: "gap of one VIP", events: []Event{event(9), event(11), vipGap}, want: 2},
		{name: "unwritten gap", events: []Event{event(1)}, queued: []Event{gap(2, 60)}},
		{name: "clock is behind", events: []Event{event(1), gap(2, 500)}},
		{name: "clock was behind recently", events: []Event{event(1), event(-400), event(50)}, want: 1},
		{name: "clock was behind long ago", events: []Event{event(1), event(-400), event(2)}, want: 3},
		{name: "clock was unset", events: []Event{event(-9000), event(50)}},
		{name: "clock was ahead", events: []Event{event(1), gap(2, 400), event(401), gap(3, 3), event(50)}, want: 4},
	} {
		if got := CountExpired(slices.Values(tt.events), tt.queued, day(60), 30*24*time.Hour); got != tt.want {
			t.Errorf("%s: CountExpired() = %d; want %d", tt.name, got, tt.want)
		}
	}
}
