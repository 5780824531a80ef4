package vip

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/vipctl/vipctl/internal/testutil/golden"
)

// findingsByKindAndNode compares findings without their text.
var findingsByKindAndNode = cmp.Options{cmpopts.IgnoreFields(Finding{}, "Text"), cmpopts.EquateEmpty()}

func TestEvaluate(t *testing.T) {
	for _, tt := range []struct {
		name         string
		witnesses    []Witness
		want         Ownership
		wantOwners   []string
		wantFindings []Finding
	}{
		// The nodes' address lists.
		{
			name:       "one owner",
			witnesses:  []Witness{lacksVIP("cp-1"), hasVIP("cp-2"), lacksVIP("cp-3")},
			want:       Owned,
			wantOwners: []string{"cp-2"},
		},
		{
			name:       "one owner and an unreachable node",
			witnesses:  []Witness{hasVIP("cp-1"), unreachable("cp-2"), lacksVIP("cp-3")},
			want:       Owned,
			wantOwners: []string{"cp-1"},
		},
		{
			name:         "two owners",
			witnesses:    []Witness{hasVIP("cp-1"), lacksVIP("cp-2"), hasVIP("cp-3")},
			want:         SplitBrain,
			wantOwners:   []string{"cp-1", "cp-3"},
			wantFindings: []Finding{{Kind: TwoOwners}},
		},
		{
			name:         "no owner",
			witnesses:    []Witness{lacksVIP("cp-1"), lacksVIP("cp-2"), lacksVIP("cp-3")},
			want:         Unowned,
			wantFindings: []Finding{{Kind: NoOwner}},
		},
		{
			name:      "no owner and an unreachable node",
			witnesses: []Witness{lacksVIP("cp-1"), unreachable("cp-2"), lacksVIP("cp-3")},
			want:      Unknown,
		},
		{
			name:      "all nodes are unreachable",
			witnesses: []Witness{unreachable("cp-1"), unreachable("cp-2")},
			want:      Unknown,
		},

		// The origin of the address.
		{
			name:       "an elected owner",
			witnesses:  []Witness{hasVIPFrom("cp-1", ByElection), lacksVIP("cp-2")},
			want:       Owned,
			wantOwners: []string{"cp-1"},
		},
		{
			name:         "a leftover address",
			witnesses:    []Witness{hasVIPFrom("cp-1", ByNobody), lacksVIP("cp-2")},
			want:         Disputed,
			wantOwners:   []string{"cp-1"},
			wantFindings: []Finding{{Kind: LeftoverAddress, Node: "cp-1"}},
		},
		{
			name:         "a static address",
			witnesses:    []Witness{hasVIPFrom("cp-1", ByConfig), lacksVIP("cp-2")},
			want:         Disputed,
			wantOwners:   []string{"cp-1"},
			wantFindings: []Finding{{Kind: StaticAddress, Node: "cp-1"}},
		},
		{
			name:         "a leftover address and an elected owner",
			witnesses:    []Witness{hasVIPFrom("cp-1", ByNobody), hasVIPFrom("cp-2", ByElection)},
			want:         SplitBrain,
			wantOwners:   []string{"cp-1", "cp-2"},
			wantFindings: []Finding{{Kind: TwoOwners}, {Kind: LeftoverAddress, Node: "cp-1"}},
		},

		// ARP replies.
		{
			name: "all sources agree",
			witnesses: []Witness{
				hasVIP("cp-1"), lacksVIP("cp-2"), reportsOwner(Certificate, "cp-1"), reportsOwner(ARP, "cp-1"),
				reportsOwner(Neighbour, "cp-1"), reportsOwner(Election, "cp-1"),
			},
			want:       Owned,
			wantOwners: []string{"cp-1"},
		},
		{
			name:         "ARP reply from the previous owner",
			witnesses:    []Witness{lacksVIP("cp-1"), hasVIP("cp-2"), reportsOwner(ARP, "cp-1")},
			want:         Disputed,
			wantOwners:   []string{"cp-2"},
			wantFindings: []Finding{{Kind: StaleARP, Node: "cp-1"}},
		},
		{
			name: "ARP replies from the owner and another node",
			witnesses: []Witness{
				lacksVIP("cp-1"), hasVIP("cp-2"), reportsOwner(ARP, "cp-1"), reportsOwner(ARP, "cp-2"),
			},
			want:         Disputed,
			wantOwners:   []string{"cp-2"},
			wantFindings: []Finding{{Kind: ProxyARP, Node: "cp-1"}},
		},
		{
			name: "ARP replies from the owner and a foreign host",
			witnesses: []Witness{
				hasVIP("cp-1"), lacksVIP("cp-2"), reportsOwner(ARP, "cp-1"), reportsForeignHost(ARP, "02:99"),
			},
			want:         Disputed,
			wantOwners:   []string{"cp-1"},
			wantFindings: []Finding{{Kind: ForeignHost}},
		},
		{
			name:         "two ARP replies from a foreign host",
			witnesses:    []Witness{hasVIP("cp-1"), reportsForeignHost(ARP, "02:99"), reportsForeignHost(ARP, "02:99")},
			want:         Disputed,
			wantOwners:   []string{"cp-1"},
			wantFindings: []Finding{{Kind: ForeignHost}},
		},
		{
			name: "ARP reply and certificate from a foreign host",
			witnesses: []Witness{
				hasVIP("cp-1"),
				reportsForeignHost(ARP, "02:99"),
				reportsForeignHost(Certificate, "0123"),
			},
			want:         Disputed,
			wantOwners:   []string{"cp-1"},
			wantFindings: []Finding{{Kind: ForeignHost}},
		},
		{
			name:         "ARP reply from a foreign host, and no owner",
			witnesses:    []Witness{lacksVIP("cp-1"), lacksVIP("cp-2"), reportsForeignHost(ARP, "02:99")},
			want:         Disputed,
			wantFindings: []Finding{{Kind: ForeignHost}},
		},
		{
			name:         "ARP reply from a node without the address",
			witnesses:    []Witness{lacksVIP("cp-1"), lacksVIP("cp-2"), reportsOwner(ARP, "cp-1")},
			want:         Disputed,
			wantFindings: []Finding{{Kind: StaleARP, Node: "cp-1"}},
		},
		{
			name:         "ARP reply from an unreachable node, and another owner",
			witnesses:    []Witness{hasVIP("cp-1"), unreachable("cp-2"), reportsOwner(ARP, "cp-2")},
			want:         SplitBrain,
			wantOwners:   []string{"cp-1", "cp-2"},
			wantFindings: []Finding{{Kind: TwoOwners}},
		},
		{
			name:      "ARP reply from an unreachable node, and no other owner",
			witnesses: []Witness{lacksVIP("cp-1"), unreachable("cp-2"), reportsOwner(ARP, "cp-2")},
			want:      Unknown,
		},
		{
			name:       "no ARP reply",
			witnesses:  []Witness{hasVIP("cp-1"), lacksVIP("cp-2"), timedOut(ARP)},
			want:       Owned,
			wantOwners: []string{"cp-1"},
		},
		{
			name: "the most severe finding comes first",
			witnesses: []Witness{
				hasVIP("cp-1"), lacksVIP("cp-2"), reportsOwner(ARP, "cp-2"), reportsForeignHost(ARP, "02:99"),
			},
			want:         Disputed,
			wantOwners:   []string{"cp-1"},
			wantFindings: []Finding{{Kind: ForeignHost}, {Kind: StaleARP, Node: "cp-2"}},
		},

		// This machine's neighbor table, which caches the previous owner.
		{
			name:         "neighbor entry for the previous owner",
			witnesses:    []Witness{lacksVIP("cp-1"), hasVIP("cp-2"), reportsOwner(Neighbour, "cp-1")},
			want:         Disputed,
			wantOwners:   []string{"cp-2"},
			wantFindings: []Finding{{Kind: StaleARP, Node: "cp-1"}},
		},
		{
			name:         "neighbor entry for an unreachable node, and another owner",
			witnesses:    []Witness{hasVIP("cp-1"), unreachable("cp-2"), reportsOwner(Neighbour, "cp-2")},
			want:         Disputed,
			wantOwners:   []string{"cp-1"},
			wantFindings: []Finding{{Kind: StaleARP, Node: "cp-2"}},
		},
		{
			name:         "neighbor entry for a foreign host that may have left",
			witnesses:    []Witness{hasVIP("cp-1"), reportsForeignHost(Neighbour, "02:99")},
			want:         Disputed,
			wantOwners:   []string{"cp-1"},
			wantFindings: []Finding{{Kind: StaleARP}},
		},
		{
			name: "neighbor entry for a foreign host that replies to ARP",
			witnesses: []Witness{
				hasVIP("cp-1"),
				reportsForeignHost(ARP, "02:99"),
				reportsForeignHost(Neighbour, "02:99"),
			},
			want:         Disputed,
			wantOwners:   []string{"cp-1"},
			wantFindings: []Finding{{Kind: ForeignHost}},
		},
		{
			name:         "neighbor entry for a foreign host, and no owner",
			witnesses:    []Witness{lacksVIP("cp-1"), lacksVIP("cp-2"), reportsForeignHost(Neighbour, "02:99")},
			want:         Unowned,
			wantFindings: []Finding{{Kind: NoOwner}},
		},
		{
			name:         "neighbor entry for a node, and no owner",
			witnesses:    []Witness{lacksVIP("cp-1"), lacksVIP("cp-2"), reportsOwner(Neighbour, "cp-1")},
			want:         Unowned,
			wantFindings: []Finding{{Kind: NoOwner}},
		},

		// The serving certificate.
		{
			name:         "certificate of another node",
			witnesses:    []Witness{hasVIP("cp-1"), lacksVIP("cp-2"), reportsOwner(Certificate, "cp-2")},
			want:         Disputed,
			wantOwners:   []string{"cp-1"},
			wantFindings: []Finding{{Kind: AnsweredElsewhere, Node: "cp-2"}},
		},
		{
			name:      "certificate of an unreachable node, which may be the owner",
			witnesses: []Witness{lacksVIP("cp-1"), unreachable("cp-2"), reportsOwner(Certificate, "cp-2")},
			want:      Unknown,
		},
		{
			name:         "certificate of a foreign host",
			witnesses:    []Witness{hasVIP("cp-1"), reportsForeignHost(Certificate, "0123")},
			want:         Disputed,
			wantOwners:   []string{"cp-1"},
			wantFindings: []Finding{{Kind: ForeignHost}},
		},
		{
			name:         "certificate of a node without the address",
			witnesses:    []Witness{lacksVIP("cp-1"), lacksVIP("cp-2"), reportsOwner(Certificate, "cp-1")},
			want:         Disputed,
			wantFindings: []Finding{{Kind: AnsweredElsewhere, Node: "cp-1"}},
		},

		// The election.
		{
			name:         "no node was elected",
			witnesses:    []Witness{hasVIP("cp-1"), lacksVIP("cp-2"), reportsNoOwner(Election)},
			want:         Disputed,
			wantOwners:   []string{"cp-1"},
			wantFindings: []Finding{{Kind: OwnerWithoutKey, Node: "cp-1"}},
		},
		{
			name:         "another node was elected",
			witnesses:    []Witness{hasVIP("cp-1"), lacksVIP("cp-2"), reportsOwner(Election, "cp-2")},
			want:         Disputed,
			wantOwners:   []string{"cp-1"},
			wantFindings: []Finding{{Kind: OwnerWithoutKey, Node: "cp-1"}},
		},
		{
			name:         "one of two owners was elected",
			witnesses:    []Witness{hasVIP("cp-1"), hasVIP("cp-2"), reportsOwner(Election, "cp-2")},
			want:         SplitBrain,
			wantOwners:   []string{"cp-1", "cp-2"},
			wantFindings: []Finding{{Kind: TwoOwners}, {Kind: OwnerWithoutKey, Node: "cp-1"}},
		},
		{
			name:         "a node was elected, and there is no owner",
			witnesses:    []Witness{lacksVIP("cp-1"), lacksVIP("cp-2"), reportsOwner(Election, "cp-1")},
			want:         Disputed,
			wantFindings: []Finding{{Kind: KeyWithoutOwner, Node: "cp-1"}},
		},
		{
			name:         "an unknown host was elected, and there is no owner",
			witnesses:    []Witness{lacksVIP("cp-1"), lacksVIP("cp-2"), reportsForeignHost(Election, "old")},
			want:         Disputed,
			wantFindings: []Finding{{Kind: KeyWithoutOwner}},
		},
		{
			name:      "an unreachable node was elected",
			witnesses: []Witness{lacksVIP("cp-1"), unreachable("cp-2"), reportsOwner(Election, "cp-2")},
			want:      Unknown,
		},
		{
			name:         "no node was elected, and there is no owner",
			witnesses:    []Witness{lacksVIP("cp-1"), lacksVIP("cp-2"), reportsNoOwner(Election)},
			want:         Unowned,
			wantFindings: []Finding{{Kind: NoOwner}},
		},
		{
			name:       "etcd is unreachable",
			witnesses:  []Witness{hasVIP("cp-1"), lacksVIP("cp-2"), timedOut(Election)},
			want:       Owned,
			wantOwners: []string{"cp-1"},
		},
	} {
		got := Evaluate(tt.witnesses)
		if got.Ownership != tt.want {
			t.Errorf("%s: Ownership = %q; want %q", tt.name, got.Ownership, tt.want)
		}
		if !slices.Equal(got.Owners, tt.wantOwners) {
			t.Errorf("%s: Owners = %q; want %q", tt.name, got.Owners, tt.wantOwners)
		}
		if diff := cmp.Diff(tt.wantFindings, got.Findings, findingsByKindAndNode); diff != "" {
			t.Errorf("%s: Findings (-want +got):\n%s", tt.name, diff)
		}
	}
}

// TestReason checks the human-readable explanations.
func TestReason(t *testing.T) {
	var messages strings.Builder
	for _, tt := range []struct {
		name      string
		witnesses []Witness
	}{
		{name: "one owner", witnesses: []Witness{hasVIP("cp-1"), lacksVIP("cp-2")}},
		{name: "one owner and an unreachable node", witnesses: []Witness{hasVIP("cp-1"), unreachable("cp-2")}},
		{
			name:      "one owner and two unreachable nodes",
			witnesses: []Witness{hasVIP("cp-1"), unreachable("cp-2"), unreachable("cp-3")},
		},
		{name: "three owners", witnesses: []Witness{hasVIP("cp-1"), hasVIP("cp-2"), hasVIP("cp-3")}},
		{name: "no owner", witnesses: []Witness{lacksVIP("cp-1"), lacksVIP("cp-2")}},
		{
			name: "other sources name an unreachable node",
			witnesses: []Witness{
				unreachable("cp-1"), reportsOwner(Certificate, "cp-1"), reportsOwner(ARP, "cp-1"), timedOut(Election),
			},
		},
		{name: "the only node is unreachable", witnesses: []Witness{unreachable("cp-1")}},
		{name: "ARP reply from a foreign host", witnesses: []Witness{hasVIP("cp-1"), reportsForeignHost(ARP, "02:99")}},
		{
			name:      "a foreign certificate whose fingerprint is truncated",
			witnesses: []Witness{hasVIP("cp-1"), reportsForeignHost(Certificate, "0123456789abcdef0")},
		},
		{
			name:      "a foreign certificate whose fingerprint is not truncated",
			witnesses: []Witness{hasVIP("cp-1"), reportsForeignHost(Certificate, "0123456789abcdef")},
		},
		{
			name:      "neighbor entry for a foreign host",
			witnesses: []Witness{hasVIP("cp-1"), reportsForeignHost(Neighbour, "02:99")},
		},
		{
			name:      "ARP reply from a node without the address",
			witnesses: []Witness{lacksVIP("cp-1"), lacksVIP("cp-2"), reportsOwner(ARP, "cp-1")},
		},
		{name: "no node was elected", witnesses: []Witness{hasVIP("cp-1"), lacksVIP("cp-2"), reportsNoOwner(Election)}},
		{
			name:      "an unknown host was elected",
			witnesses: []Witness{hasVIP("cp-1"), reportsForeignHost(Election, "old")},
		},
		{
			name:      "a node was elected, and there is no owner",
			witnesses: []Witness{lacksVIP("cp-1"), reportsOwner(Election, "cp-1")},
		},
	} {
		fmt.Fprintf(&messages, "%s\n  %s\n", tt.name, Evaluate(tt.witnesses).Reason)
	}
	golden.Compare(t, "testdata/reasons.txt", messages.String())
}

// The identifiers of an unreachable node are unknown, so an unknown host may be that node.
func TestUnknownHostMayBeANode(t *testing.T) {
	for source, want := range map[Source]Trouble{
		Election:    OwnerWithoutKey,
		ARP:         ForeignHost,
		Certificate: ForeignHost,
		Neighbour:   StaleARP,
	} {
		unknownHost := Witness{Source: source, Stranger: "02:99", Perhaps: []string{"cp-2", "cp-3"}}
		got := Evaluate([]Witness{hasVIP("cp-1"), unreachable("cp-2"), unreachable("cp-3"), unknownHost}).Findings[0]
		if got.Kind != want || !strings.Contains(got.Text, "02:99") || !strings.Contains(got.Text, "cp-2 or cp-3") {
			t.Errorf("by %s: %+v; want %s naming the unknown host and both nodes", source, got, want)
		}
	}
}

func TestUnreachableNodes(t *testing.T) {
	witnesses := []Witness{hasVIP("cp-1"), unreachable("cp-2"), timedOut(ARP), timedOut(Election)}
	if got := Evaluate(witnesses).Silent; !slices.Equal(got, []string{"cp-2"}) {
		t.Errorf("Silent = %v; want only cp-2, because the other sources cannot hide an owner", got)
	}
}
