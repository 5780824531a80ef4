package vip

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/vipctl/vipctl/internal/testutil/property"
)

// anyWitnesses are the address observations of three nodes, and a few observations from other sources.
var anyWitnesses = rapid.Custom(func(t *rapid.T) []Witness {
	var witnesses []Witness
	for _, node := range []string{"cp-1", "cp-2", "cp-3"} {
		choices := []Witness{
			hasVIP(node),
			hasVIPFrom(node, ByElection),
			hasVIPFrom(node, ByConfig),
			hasVIPFrom(node, ByNobody),
			lacksVIP(node),
			lacksVIP(node), // twice as likely
			unreachable(node),
		}
		witnesses = append(witnesses, rapid.SampledFrom(choices).Draw(t, node))
	}
	for range rapid.IntRange(0, 5).Draw(t, "others") {
		source := rapid.SampledFrom(Sources[1:]).Draw(t, "source")
		choices := []Witness{
			reportsOwner(source, "cp-1"),
			reportsOwner(source, "cp-2"),
			reportsOwner(source, "cp-3"),
			reportsNoOwner(source),
			timedOut(source),
			reportsForeignHost(source, "02:99"),
		}
		witnesses = append(witnesses, rapid.SampledFrom(choices).Draw(t, "result"))
	}
	return witnesses
})

// nodesWithAddress returns the nodes that report having the address.
func nodesWithAddress(witnesses []Witness) (names []string) {
	for _, c := range witnesses {
		if c.Source == Address && c.Owner != "" {
			names = append(names, c.From)
		}
	}
	return names
}

func TestVerdictMatchesNodeAddresses(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		witnesses := anyWitnesses.Draw(t, "witnesses")
		got, withAddress := Evaluate(witnesses), nodesWithAddress(witnesses)
		for _, name := range withAddress {
			if !slices.Contains(got.Owners, name) {
				t.Fatalf("%s has the address, and is not among the owners: %+v", name, got)
			}
		}
		switch {
		case len(withAddress) > 1 && got.Ownership != SplitBrain,
			got.Ownership == Owned && !slices.Equal(withAddress, got.Owners),
			got.Ownership == Unowned && len(withAddress)+len(got.Silent) > 0,
			got.Ownership == Unknown && (len(withAddress) > 0 || len(got.Silent) == 0),
			(got.Ownership == Owned || got.Ownership == Unknown) != (len(got.Findings) == 0):
			t.Fatalf("%v have the address; Evaluate = %+v", withAddress, got)
		}
	})
}

// A node that stops responding neither makes another node the owner nor makes the VIP unowned.
func TestInconclusiveObservationsProveNothing(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		witnesses := anyWitnesses.Draw(t, "witnesses")
		before := Evaluate(witnesses)
		i := rapid.IntRange(0, 2).Draw(t, "node")
		witnesses[i] = unreachable(witnesses[i].From)
		now := Evaluate(witnesses)
		if now.Ownership == Unowned || (now.Ownership == Owned && before.Ownership == Unowned) {
			t.Fatalf("after %s became unreachable, the verdict is %+v; before, it was %+v", witnesses[i].From, now, before)
		}
	})
}

func TestObservationOrderDoesNotMatter(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		witnesses := anyWitnesses.Draw(t, "witnesses")
		got := Evaluate(witnesses)
		again := Evaluate(rapid.Permutation(witnesses).Draw(t, "in another order"))
		if again.Ownership != got.Ownership {
			t.Fatalf("in another order: %+v; want %+v", again, got)
		}
		if diff := cmp.Diff(got.Findings, again.Findings, findingsByKindAndNode); diff != "" {
			t.Fatalf("findings in another order (-want +got):\n%s", diff)
		}
	})
}
