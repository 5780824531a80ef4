package report

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"sigs.k8s.io/yaml"

	"github.com/vipctl/vipctl/internal/testutil/golden"
	"github.com/vipctl/vipctl/pkg/vip"
)

// sampleEvents returns the events of a failover, of a node that becomes unreachable and recovers, and of a
// split brain.
func sampleEvents(t *testing.T) []OwnershipEvent {
	t.Helper()
	const addr = "10.5.0.50"
	at := func(ms int) time.Time { return sampleTime.Add(time.Duration(ms) * time.Millisecond) }
	owned := func(by string) vip.Verdict {
		return vip.Verdict{Ownership: vip.Owned, Owners: []string{by}, Reason: by + " holds the address"}
	}
	unowned := vip.Verdict{Ownership: vip.Unowned, Reason: "every node answered and none holds the address"}
	splitBrain := vip.Verdict{Ownership: vip.SplitBrain, Owners: []string{"cp-1", "cp-2"}, Reason: "cp-1 and cp-2 hold the address; seen twice"}
	gap := NewNodeEvent(EventGap, at(3000), "cp-3", 1500*time.Millisecond)
	gap.Error, gap.HeardAt = "connection refused", new(at(1500))
	neverReached := NewNodeEvent(EventGap, at(3000), "cp-3", 0)
	neverReached.Error = "connection refused"
	joined := NewNodeEvent(EventJoined, at(7000), "cp-4", 0)
	joined.Address = "10.5.0.5"
	return append(NewInitialEvents(ownershipOf(loadSnapshot(t, "healthy"))),
		NewSighted(at(0), addr, owned("cp-1")),
		NewChange(addr, vip.Change{At: at(1000), Before: owned("cp-1"), After: unowned}),
		NewChange(addr, vip.Change{At: at(1012), Before: unowned, After: owned("cp-2"), Lasted: 12 * time.Millisecond}),
		gap, neverReached,
		NewNodeEvent(EventSeen, at(5000), "cp-3", 3500*time.Millisecond),
		NewNodeEvent(EventSeen, at(5000), "cp-3", 0),
		NewChange(addr, vip.Change{At: at(6000), Before: owned("cp-2"), After: splitBrain, Lasted: 4988 * time.Millisecond}),
		joined,
		NewVIPEvent(at(8000), addr, "connection refused", at(4000)),
		NewVIPEvent(at(9000), addr, "", at(4000)),
		NewVIPEvent(at(9000), addr, "connection refused", time.Time{}),
		NewVIPEvent(at(9500), addr, "", time.Time{}),
	)
}

// TestEvents checks the events of a watch in human-readable and machine-readable formats.
func TestEvents(t *testing.T) {
	var screen, lines, documents bytes.Buffer
	events := sampleEvents(t)
	table := NewEventTable(Style{Width: 80}, events[0].Ownership, false)
	for _, e := range events {
		if err := table.Write(&screen, e); err != nil {
			t.Fatal(err)
		}
		if err := (Style{}).WriteLine(&lines, JSON, e); err != nil {
			t.Fatal(err)
		}
		if err := (Style{}).WriteLine(&documents, YAML, e); err != nil {
			t.Fatal(err)
		}
	}
	all := "$ vipctl owner --watch\n" + screen.String() + "\n$ vipctl owner --watch -o json\n"
	for i, line := range strings.Split(strings.TrimSuffix(lines.String(), "\n"), "\n") {
		var e OwnershipEvent
		if err := json.Unmarshal([]byte(line), &e); err != nil || e.Type != events[i].Type || e.Kind != KindEvent {
			t.Errorf("line %d: %s: %v; want the event %s", i, line, err, events[i].Type)
		}
		if err := validateSchema(t, "ownershipevent", events[i]); err != nil {
			t.Errorf("%s: %v", line, err)
		}
		if i > 0 { // the first event contains the full state
			all += line + "\n"
		}
	}
	golden.Compare(t, "testdata/watch.txt", all)
	parts := strings.Split(documents.String(), "---\n")[1:]
	if len(parts) != len(events) {
		t.Fatalf("%d YAML documents; want %d", len(parts), len(events))
	}
	for i, part := range parts {
		var e OwnershipEvent
		if err := yaml.Unmarshal([]byte(part), &e); err != nil || e.Type != events[i].Type {
			t.Errorf("%s: %v; want the event %s", part, err, events[i].Type)
		}
	}
}

// Each VIP gets an initial event that contains only its own state.
func TestInitialEvents(t *testing.T) {
	doc := ownershipOf(loadSnapshot(t, "healthy"))
	doc.VIPs = append(doc.VIPs, doc.VIPs[0])
	doc.VIPs[1].Owner = "cp-9"
	got := NewInitialEvents(doc)
	if len(got) != 2 {
		t.Fatalf("NewInitialEvents() = %+v; want one event for each of two VIPs", got)
	}
	if got[0].Owner != "cp-3" {
		t.Errorf("owner of the first event = %q; want cp-3", got[0].Owner)
	}
	for i, wantOwner := range []string{"cp-3", "cp-9"} {
		if vips := got[i].Ownership.VIPs; len(vips) != 1 || vips[0].Owner != wantOwner {
			t.Errorf("VIPs of event %d = %+v; want one that %s owns", i, vips, wantOwner)
		}
	}
}

func TestEventTableRepeatsItsHeaderForALongerName(t *testing.T) {
	var screen bytes.Buffer
	table := NewEventTable(Style{}, &Ownership{}, false)
	for _, owner := range []string{"cp-1", "control-plane-4"} {
		if err := table.Write(&screen, NewSighted(sampleTime, "10.5.0.50", vip.Verdict{Ownership: vip.Owned, Owners: []string{owner}})); err != nil {
			t.Fatal(err)
		}
	}
	lines := strings.Split(strings.TrimSpace(screen.String()), "\n")
	if len(lines) != 4 || strings.Index(lines[2], "EVENT") != strings.Index(lines[3], "Failed over") {
		t.Errorf("want each row below a header that fits:\n%s", &screen)
	}
}
