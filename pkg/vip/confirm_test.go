package vip

import (
	"fmt"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/golden"
)

func TestNeedsConfirmation(t *testing.T) {
	for _, tt := range []struct {
		name      string
		witnesses []Witness
		want      bool
	}{
		{name: "one owner", witnesses: []Witness{hasVIP("cp-1"), lacksVIP("cp-2")}, want: false},
		{
			name:      "no owner and an unreachable node",
			witnesses: []Witness{lacksVIP("cp-1"), unreachable("cp-2")},
			want:      false,
		},
		{name: "no owner", witnesses: []Witness{lacksVIP("cp-1"), lacksVIP("cp-2")}, want: true},
		{name: "two owners", witnesses: []Witness{hasVIP("cp-1"), hasVIP("cp-2")}, want: true},
		{
			name:      "ARP reply from another node",
			witnesses: []Witness{hasVIP("cp-1"), lacksVIP("cp-2"), reportsOwner(ARP, "cp-2")},
			want:      true,
		},
		{
			name:      "neighbor entry for another node, which the first check refreshes",
			witnesses: []Witness{hasVIP("cp-1"), lacksVIP("cp-2"), reportsOwner(Neighbour, "cp-2")},
			want:      false,
		},
		{
			name: "neighbor entry and ARP reply for another node",
			witnesses: []Witness{
				hasVIP("cp-1"), lacksVIP("cp-2"), reportsOwner(Neighbour, "cp-2"), reportsOwner(ARP, "cp-2"),
			},
			want: true,
		},
		{
			name: "neighbor entry and certificate of another node",
			witnesses: []Witness{
				hasVIP("cp-1"), lacksVIP("cp-2"), reportsOwner(Neighbour, "cp-2"), reportsOwner(Certificate, "cp-2"),
			},
			want: true,
		},
		{
			name: "neighbor entry for a foreign host, and the owner's certificate",
			witnesses: []Witness{
				hasVIP("cp-1"),
				lacksVIP("cp-2"),
				reportsForeignHost(Neighbour, "02:99"),
				reportsOwner(Certificate, "cp-1"),
			},
			want: false,
		},
	} {
		got := NeedsConfirmation(Evaluate(tt.witnesses))
		if got != tt.want {
			t.Errorf("%s: NeedsConfirmation() = %t; want %t", tt.name, got, tt.want)
		}
	}
}

func TestConfirm(t *testing.T) {
	var (
		one        = []Witness{lacksVIP("cp-1"), hasVIP("cp-2"), lacksVIP("cp-3")}
		two        = []Witness{hasVIP("cp-1"), hasVIP("cp-2"), lacksVIP("cp-3")}
		unowned    = []Witness{lacksVIP("cp-1"), lacksVIP("cp-2"), lacksVIP("cp-3")}
		arp        = []Witness{lacksVIP("cp-1"), hasVIP("cp-2"), reportsOwner(ARP, "cp-1")}
		staleEntry = []Witness{lacksVIP("cp-1"), hasVIP("cp-2"), reportsOwner(Neighbour, "cp-1")}
	)
	var messages strings.Builder
	for _, tt := range []struct {
		name          string
		first, second []Witness
		want          Ownership
	}{
		{name: "the same two owners both times", first: two, second: two, want: SplitBrain},
		{
			name:   "two owners, then three",
			first:  two,
			second: []Witness{hasVIP("cp-1"), hasVIP("cp-2"), hasVIP("cp-3")},
			want:   SplitBrain,
		},
		{
			name:   "a different pair of owners",
			first:  two,
			second: []Witness{lacksVIP("cp-1"), hasVIP("cp-2"), hasVIP("cp-3")},
			want:   Disputed,
		},
		{name: "one owner, then two", first: one, second: two, want: Disputed},
		{name: "one of two owners released the VIP", first: two, second: one, want: Owned},
		{name: "no owner, both times", first: unowned, second: unowned, want: Unowned},
		{name: "no owner, then the elected node", first: unowned, second: one, want: Owned},
		{name: "one owner, then none", first: one, second: unowned, want: Unowned},
		{name: "a contradiction, both times", first: arp, second: arp, want: Disputed},
		{
			name:   "a different contradiction the second time",
			first:  arp,
			second: []Witness{lacksVIP("cp-1"), hasVIP("cp-2"), reportsOwner(ARP, "cp-2"), reportsOwner(ARP, "cp-1")},
			want:   Disputed,
		},
		{name: "a contradiction, then none", first: arp, second: one, want: Owned},
		{name: "a stale neighbor entry that the first check refreshed", first: staleEntry, second: one, want: Disputed},
		{
			name:   "a stale neighbor entry, and the VIP moved",
			first:  staleEntry,
			second: []Witness{hasVIP("cp-1"), lacksVIP("cp-2")},
			want:   Owned,
		},
		{name: "a stale neighbor entry, both times", first: staleEntry, second: staleEntry, want: Disputed},
		{name: "one owner, both times", first: one, second: one, want: Owned},
	} {
		got := Confirm(Evaluate(tt.first), Evaluate(tt.second))
		if got.Ownership != tt.want {
			t.Errorf("%s: Confirm() = %v, %q; want %v", tt.name, got.Ownership, got.Reason, tt.want)
		}
		fmt.Fprintf(&messages, "%s\n  %s\n", tt.name, got.Reason)
	}
	golden.Compare(t, "testdata/confirmations.txt", messages.String())
}
