package monitor

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/golden"
)

func TestEventText(t *testing.T) {
	started := time.Date(2026, 3, 2, 9, 0, 0, 0, time.UTC)
	crash := Event{
		Type: Outage, At: started.Add(time.Minute), VIP: "10.5.0.50", StartedAt: &started,
		Seconds: new(52.4), LowerSeconds: new(52.3), UpperSeconds: new(52.5),
		OldOwner: "cp-1", NewOwner: "cp-2", Cause: Crashed, Reason: "REASON",
	}
	down := func(e *Event) { e.Type, e.Seconds, e.NewOwner = Down, nil, "" }
	var out strings.Builder
	for _, tt := range []struct {
		name   string
		change func(*Event)
	}{
		{"watching", func(e *Event) { *e = Event{Type: Watching, VIP: e.VIP, NewOwner: "cp-1"} }},
		{"down", down},
		{"down, with the reason text that every release stores", func(e *Event) { down(e); e.Reason = "no node can be reached from here, either" }},
		{"down, not moved by fast failover", func(e *Event) { down(e); e.NotRevoked = "OBSTACLE" }},
		{"gap", func(e *Event) { e.Type = Gap }},
		{"long gap for all VIPs", func(e *Event) { e.Type, e.VIP, e.Seconds = Gap, "", new(3.2*3600) }},
		{"ongoing gap", func(e *Event) { e.Type, e.Seconds = Gap, nil }},
		{"losses", func(e *Event) { e.Type, e.Lost, e.Connections = Losses, 16, 60 }},
		{"split brain", func(e *Event) { e.Type, e.Seconds = SplitBrain, nil }},
		{"end of a split brain", func(e *Event) { e.Type = SplitBrain }},
		{"outage", func(*Event) {}},
		{"outage without a move", func(e *Event) { e.NewOwner, e.LowerSeconds, e.UpperSeconds = "cp-1", new(0.0), new(0.11) }},
		{"outage with equal bounds", func(e *Event) { e.LowerSeconds, e.UpperSeconds = e.Seconds, e.Seconds }},
		{"outage of unknown length", func(e *Event) { e.LowerSeconds, e.UpperSeconds = new(0.0), nil }},
		{"VIP removed", func(e *Event) { e.Cause, e.NewOwner = Released, "" }},
		{"cause learned on the next day", func(e *Event) { e.Type, e.At = CauseUpdate, started.AddDate(0, 0, 1) }},
		{"fast failover", func(e *Event) { e.RevokedAfterSeconds = new(0.5) }},
		{"fast failover without an upper bound", func(e *Event) { e.RevokedAfterSeconds, e.UpperSeconds = new(0.5), nil }},
		{"fast failover to announce the VIP", func(e *Event) { e.RevokedAfterSeconds, e.Cause = new(0.5), Revoked }},
		{"agent", func(e *Event) { e.MovedByAgentAfterSeconds = new(0.357) }},
	} {
		e := crash
		tt.change(&e)
		fmt.Fprintf(&out, "%s\n  log:     %s\n  message: %s\n", tt.name, e.LogMessage(), e.Message())
	}
	golden.Compare(t, "testdata/events.txt", out.String())
}

func TestLengthOfOngoingOutage(t *testing.T) {
	if got := (Event{Type: Down, StartedAt: new(at(50))}).LengthBy(at(60)); !strings.HasPrefix(got, "600s") {
		t.Errorf("LengthBy = %q; want 600s", got)
	}
}
