package vip

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/golden"
)

// parseWitnesses parses observations. "cp-1 has", "cp-1 free" and "cp-1 silent" are a node's own address
// list. "won", "static" and "leftover" give the origin of the address. "arp cp-1", "election nobody" and
// "certificate silent" are other sources, and "arp !02:99" names a foreign host.
func parseWitnesses(t testing.TB, text string) []Witness {
	t.Helper()
	var witnesses []Witness
	for part := range strings.SplitSeq(text, ",") {
		who, what, ok := strings.Cut(strings.TrimSpace(part), " ")
		if !ok {
			t.Fatalf("witness %q: want two words", part)
		}
		witnesses = append(witnesses, parseWitness(who, what))
	}
	return witnesses
}

func parseWitness(who, what string) Witness {
	c := Witness{Source: Address, From: who}
	if slices.Contains(Sources, Source(who)) {
		c = Witness{Source: Source(who), From: "here"}
	}
	origins := map[string]Origin{"has": "", "won": ByElection, "static": ByConfig, "leftover": ByNobody}
	by, has := origins[what]
	stranger, strange := strings.CutPrefix(what, "!")
	switch {
	case what == "silent":
		c.Silence, c.Error = NoAnswer, "deadline exceeded"
	case has:
		c.Owner, c.By = who, by
	case strange:
		c.Stranger = stranger
	case what != "free" && what != "nobody":
		c.Owner = what
	}
	return c
}

// formatFindings formats the kind and node of each finding.
func formatFindings(findings []Finding) string {
	var words []string
	for _, f := range findings {
		words = append(words, strings.TrimSuffix(string(f.Kind)+":"+f.Node, ":"))
	}
	return strings.Join(words, " ")
}

func TestEvaluate(t *testing.T) {
	for _, tt := range []struct {
		name, witnesses  string
		want             Ownership
		owners, findings string
	}{
		// The nodes' address lists.
		{"one has it and the others have not", "cp-1 free, cp-2 has, cp-3 free", Owned, "cp-2", ""},
		{"one has it and another is silent", "cp-1 has, cp-2 silent, cp-3 free", Owned, "cp-1", ""},
		{"two have it", "cp-1 has, cp-2 free, cp-3 has", SplitBrain, "cp-1 cp-3", "twoOwners"},
		{"none has it", "cp-1 free, cp-2 free, cp-3 free", Unowned, "", "noOwner"},
		{"none has it and one is silent", "cp-1 free, cp-2 silent, cp-3 free", Unknown, "", ""},
		{"all are silent", "cp-1 silent, cp-2 silent", Unknown, "", ""},

		// The origin of the address.
		{"it was elected", "cp-1 won, cp-2 free", Owned, "cp-1", ""},
		{"nothing of Talos wants it there", "cp-1 leftover, cp-2 free", Disputed, "cp-1", "leftoverAddress:cp-1"},
		{"the configuration wants it there", "cp-1 static, cp-2 free", Disputed, "cp-1", "staticAddress:cp-1"},
		{"a leftover beside the owner", "cp-1 leftover, cp-2 won", SplitBrain, "cp-1 cp-2", "twoOwners leftoverAddress:cp-1"},

		// ARP replies.
		{"all sources agree", "cp-1 has, cp-2 free, certificate cp-1, arp cp-1, neighbour cp-1, election cp-1", Owned, "cp-1", ""},
		{"the segment has the former owner", "cp-1 free, cp-2 has, arp cp-1", Disputed, "cp-2", "staleARP:cp-1"},
		{"a node answers beside the owner", "cp-1 free, cp-2 has, arp cp-1, arp cp-2", Disputed, "cp-2", "proxyARP:cp-1"},
		{"a stranger answers", "cp-1 has, cp-2 free, arp cp-1, arp !02:99", Disputed, "cp-1", "foreignHost"},
		{"a stranger answers twice", "cp-1 has, arp !02:99, arp !02:99", Disputed, "cp-1", "foreignHost"},
		{"a stranger answers, with a certificate of its own", "cp-1 has, arp !02:99, certificate !0123", Disputed, "cp-1", "foreignHost"},
		{"a stranger answers, and no node holds it", "cp-1 free, cp-2 free, arp !02:99", Disputed, "", "foreignHost"},
		{"a node that says it has not answers", "cp-1 free, cp-2 free, arp cp-1", Disputed, "", "staleARP:cp-1"},
		{"a silent node answers beside the owner", "cp-1 has, cp-2 silent, arp cp-2", SplitBrain, "cp-1 cp-2", "twoOwners"},
		{"a silent node answers, and no other holds it", "cp-1 free, cp-2 silent, arp cp-2", Unknown, "", ""},
		{"nothing answers on the segment", "cp-1 has, cp-2 free, arp silent", Owned, "cp-1", ""},
		{"the gravest finding comes first", "cp-1 has, cp-2 free, arp cp-2, arp !02:99", Disputed, "cp-1", "foreignHost staleARP:cp-2"},

		// This machine's neighbor table, which caches the previous owner.
		{"it has the former owner", "cp-1 free, cp-2 has, neighbour cp-1", Disputed, "cp-2", "staleARP:cp-1"},
		{"it has a silent node beside the owner", "cp-1 has, cp-2 silent, neighbour cp-2", Disputed, "cp-1", "staleARP:cp-2"},
		{"it has a stranger, which need not be there any more", "cp-1 has, neighbour !02:99", Disputed, "cp-1", "staleARP"},
		{"it has a stranger that answers", "cp-1 has, arp !02:99, neighbour !02:99", Disputed, "cp-1", "foreignHost"},
		{"it has a stranger, and no node holds it", "cp-1 free, cp-2 free, neighbour !02:99", Unowned, "", "noOwner"},
		{"it has a node, and no node holds it", "cp-1 free, cp-2 free, neighbour cp-1", Unowned, "", "noOwner"},

		// The serving certificate.
		{"another node's server answers", "cp-1 has, cp-2 free, certificate cp-2", Disputed, "cp-1", "answeredElsewhere:cp-2"},
		{"a silent node's server answers, and it may be the owner", "cp-1 free, cp-2 silent, certificate cp-2", Unknown, "", ""},
		{"a strange server answers", "cp-1 has, certificate !0123", Disputed, "cp-1", "foreignHost"},
		{"the server of a node that says it has not", "cp-1 free, cp-2 free, certificate cp-1", Disputed, "", "answeredElsewhere:cp-1"},

		// The election.
		{"no node was elected", "cp-1 has, cp-2 free, election nobody", Disputed, "cp-1", "ownerWithoutKey:cp-1"},
		{"another was elected", "cp-1 has, cp-2 free, election cp-2", Disputed, "cp-1", "ownerWithoutKey:cp-1"},
		{"of two owners one was elected", "cp-1 has, cp-2 has, election cp-2", SplitBrain, "cp-1 cp-2", "twoOwners ownerWithoutKey:cp-1"},
		{"a node was elected, and no node holds it", "cp-1 free, cp-2 free, election cp-1", Disputed, "", "keyWithoutOwner:cp-1"},
		{"a strange host was elected, and no node holds it", "cp-1 free, cp-2 free, election !old", Disputed, "", "keyWithoutOwner"},
		{"a silent node was elected", "cp-1 free, cp-2 silent, election cp-2", Unknown, "", ""},
		{"no node was elected, and no node holds it", "cp-1 free, cp-2 free, election nobody", Unowned, "", "noOwner"},
		{"etcd does not answer", "cp-1 has, cp-2 free, election silent", Owned, "cp-1", ""},
	} {
		got := Evaluate(parseWitnesses(t, tt.witnesses))
		if got.Ownership != tt.want || strings.Join(got.Owners, " ") != tt.owners || formatFindings(got.Findings) != tt.findings {
			t.Errorf("%s: Evaluate(%s) = %v [%s] with findings %v; want %v [%s] with %q",
				tt.name, tt.witnesses, got.Ownership, strings.Join(got.Owners, " "), got.Findings, tt.want, tt.owners, tt.findings)
		}
	}
}

// TestReason checks the human-readable explanations.
func TestReason(t *testing.T) {
	var messages strings.Builder
	for _, witnesses := range []string{
		"cp-1 has, cp-2 free",
		"cp-1 has, cp-2 silent",
		"cp-1 has, cp-2 silent, cp-3 silent",
		"cp-1 has, cp-2 has, cp-3 has",
		"cp-1 free, cp-2 free",
		"cp-1 silent, certificate cp-1, arp cp-1, election silent",
		"cp-1 silent",
		"cp-1 has, arp !02:99",
		"cp-1 has, certificate !0123456789abcdef0",
		"cp-1 has, certificate !0123456789abcdef",
		"cp-1 has, neighbour !02:99",
		"cp-1 free, cp-2 free, arp cp-1",
		"cp-1 has, cp-2 free, election nobody",
		"cp-1 has, election !old",
		"cp-1 free, election cp-1",
	} {
		fmt.Fprintf(&messages, "%s\n  %s\n", witnesses, Evaluate(parseWitnesses(t, witnesses)).Reason)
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
		witnesses := append(parseWitnesses(t, "cp-1 has, cp-2 silent, cp-3 silent"), Witness{Source: source, Stranger: "02:99", Perhaps: []string{"cp-2", "cp-3"}})
		if got := Evaluate(witnesses).Findings[0]; got.Kind != want || !strings.Contains(got.Text, "02:99") || !strings.Contains(got.Text, "cp-2 or cp-3") {
			t.Errorf("by %s: %+v; want %s naming the unknown host and both nodes", source, got, want)
		}
	}
}

func TestUnreachableNodes(t *testing.T) {
	if got := Evaluate(parseWitnesses(t, "cp-1 has, cp-2 silent, arp silent, election silent")).Silent; !slices.Equal(got, []string{"cp-2"}) {
		t.Errorf("Silent = %v; want cp-2 alone, for the others hide no owner", got)
	}
}
