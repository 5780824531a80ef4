package vip

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/util/text"
)

// Evaluate decides who has a VIP from what the sources said at one moment.
//
// What a node says of its own addresses counts most. Two holders are a split brain. One holder is the owner unless
// another source contradicts. If every node says that it does not hold the address, there is no owner. A node whose
// Talos API is silent also counts as a holder if it answers for the address on the segment beside another holder.
//
// Silence proves nothing: if no node says that it holds the address but some are silent, the verdict is Unknown, unless
// another source names a stranger, or a node that says it does not hold the address.
//
// Two holders, none, or a contradiction may be a handover: see NeedsConfirmation.
func Evaluate(witnesses []Witness) Verdict {
	holders, free, silent := addressWitnesses(witnesses)
	owners := slices.Clone(holders)
	for _, w := range witnesses {
		if len(holders) > 0 && w.Source == ARP && slices.Contains(silent, w.Owner) {
			owners = text.Add(owners, w.Owner)
		}
	}
	v := Verdict{Owners: owners, Silent: silent, Findings: contradictions(witnesses, owners, silent)}
	switch {
	case len(owners) > 1:
		v.Ownership, v.Reason = SplitBrain, hold(owners)
	case len(v.Findings) > 0:
		v.Ownership, v.Reason = Disputed, v.Findings[0].Text
		others := slices.DeleteFunc(slices.Clone(witnesses), func(w Witness) bool { return w.Source == Neighbour })
		v.OldEntry = len(contradictions(others, owners, silent)) == 0
	case len(owners) == 1:
		v.Ownership, v.Reason = Owned, hold(owners)
	case len(free) > 0 && len(silent) == 0:
		v.Ownership, v.Reason = Unowned, "all nodes are reachable, but none owns the VIP"
		v.Findings = []Finding{{Kind: NoOwner, Text: v.Reason}}
	default:
		v.Ownership, v.Reason = Unknown, "no node reports owning the VIP"
		if named := named(witnesses); named != "" {
			v.Reason += "; " + named
		}
	}
	if len(silent) > 0 {
		v.Reason += "; " + text.List(silent) + " did not respond"
	}
	return v
}

// NeedsConfirmation reports whether a verdict may come from a handover, during which two nodes or none can hold the
// address for up to a second. Then look again after ResampleAfter and pass both verdicts to Confirm. An old neighbour
// entry of this machine needs no second look: the first one has refreshed it.
func NeedsConfirmation(v Verdict) bool {
	return v.Ownership == SplitBrain || v.Ownership == Unowned || v.Ownership == Disputed && !v.OldEntry
}

// addressWitnesses sorts the nodes by what they say of their own addresses.
func addressWitnesses(witnesses []Witness) (holders, free, silent []string) {
	for _, w := range witnesses {
		switch {
		case w.Source != Address:
		case w.Silence != "":
			silent = text.Add(silent, w.From)
		case w.Owner == w.From:
			holders = text.Add(holders, w.From)
		default:
			free = text.Add(free, w.From)
		}
	}
	return holders, free, silent
}

// named lists the nodes that the other sources name, for a VIP that no node says it holds.
func named(witnesses []Witness) string {
	var words []string
	for _, w := range witnesses {
		if w.Source != Address && w.Owner != "" {
			words = text.Add(words, fmt.Sprintf("%s: %s", w.Source, w.Owner))
		}
	}
	return strings.Join(words, ", ")
}

// contradictions are what the witnesses show to be wrong, given who has the address.
func contradictions(witnesses []Witness, owners, silent []string) []Finding { //nolint:gocyclo // one case for each kind
	var found []Finding
	note := func(kind Trouble, node, format string, args ...any) {
		found = append(found, Finding{kind, node, fmt.Sprintf(format, args...)})
	}
	if len(owners) > 1 {
		note(TwoOwners, "", "%s", hold(owners))
	}
	ownerAnswersARP := slices.ContainsFunc(witnesses, func(w Witness) bool { return w.Source == ARP && slices.Contains(owners, w.Owner) })
	strangerAnswersARP := func(stranger string) bool {
		return stranger != "" && slices.ContainsFunc(witnesses, func(w Witness) bool { return w.Source == ARP && w.Stranger == stranger })
	}
	anyStrangerAnswersARP := slices.ContainsFunc(witnesses, func(w Witness) bool { return w.Source == ARP && w.Stranger != "" })
	answersBesideOwner := func(node string) bool {
		return ownerAnswersARP && slices.ContainsFunc(witnesses, func(w Witness) bool { return w.Source == ARP && w.Owner == node })
	}
	for _, w := range witnesses {
		// If no owner is known, it may be a silent node, so a source that names that node contradicts nothing. This
		// machine's neighbour table then only remembers the last owner, and a node whose certificate answers may just
		// have taken the address over from a silent one.
		hasTakenOver := w.Source == Certificate && w.Owner != "" && len(silent) > 0
		excused := len(owners) == 0 && (slices.Contains(silent, w.Owner) || w.Source == Neighbour || hasTakenOver)
		switch {
		case w.Silence != "":
		case w.Source == Address && w.By == ByNobody:
			note(LeftoverAddress, w.From, "leftover address: %s has the VIP on an interface, but Talos did not assign the address", w.From)
		case w.Source == Address && w.By == ByConfig:
			note(StaticAddress, w.From, "static address: %s has the VIP configured as a static address and keeps it regardless of the VIP election", w.From)
		case w.Source == Address:
		case w.Source == Election:
			found = append(found, keyContradictions(w, owners, excused)...)
		case w.Stranger != "" && w.Source == Certificate && anyStrangerAnswersARP: // it is the same machine
		case w.Stranger != "" && w.Source == Certificate:
			note(ForeignHost, "", "foreign host: %s, but the VIP presents certificate %s, which %s", hold(owners), text.Short(w.Stranger, 16), whose(w))
		case w.Stranger != "" && w.Source == ARP:
			note(ForeignHost, "", "foreign host: %s, but an ARP reply came from %s, which %s", hold(owners), w.Stranger, whose(w))
		case slices.Contains(owners, w.Owner): // they agree
		case excused:
		case strangerAnswersARP(w.Stranger): // ARP has already shown it
		case w.Stranger != "": // it is in this machine's neighbour table, and did not answer by ARP
			note(StaleARP, "", "stale ARP: %s, but this host's ARP cache still points to %s, which %s", hold(owners), w.Stranger, whose(w))
		case w.Source == Certificate:
			note(AnsweredElsewhere, w.Owner, "wrong destination: %s, but connections from this host reach %s", hold(owners), w.Owner)
		case w.Source == ARP && ownerAnswersARP:
			note(ProxyARP, w.Owner, "proxy ARP: %s reply to ARP requests for the VIP, but %s does not own the VIP", text.List(append(slices.Clone(owners), w.Owner)), w.Owner)
		case w.Source == ARP:
			note(StaleARP, w.Owner, "stale ARP: %s, but ARP replies carry the MAC address of %s", hold(owners), w.Owner)
		case w.Source == Neighbour && answersBesideOwner(w.Owner): // ARP has already shown it
		case w.Source == Neighbour:
			note(StaleARP, w.Owner, "stale ARP: %s, but this host's ARP cache still points to %s", hold(owners), w.Owner)
		}
	}
	slices.SortFunc(found, func(a, b Finding) int { // the gravest first
		return cmp.Or(slices.Index(Troubles, a.Kind)-slices.Index(Troubles, b.Kind),
			cmp.Compare(a.Node, b.Node), cmp.Compare(a.Text, b.Text))
	})
	return slices.Compact(found)
}

// whose says whether the thing that a stranger showed may belong to a silent node.
func whose(w Witness) string {
	if len(w.Perhaps) > 0 {
		return "may belong to " + strings.Join(w.Perhaps, " or ")
	}
	return "does not belong to a control plane node"
}

// keyContradictions compares the elected node, whose key is first in etcd's queue, with the nodes that hold the address.
// excused means that the elected node did not answer and no other holds the address.
func keyContradictions(w Witness, owners []string, excused bool) (found []Finding) {
	elected := w.Owner
	switch {
	case len(w.Perhaps) > 0:
		elected = w.Stranger + ", which may be " + strings.Join(w.Perhaps, " or ")
	case w.Stranger != "":
		elected = w.Stranger + ", which is not a control plane node"
	case elected == "":
		elected = "no node"
	}
	for _, owner := range owners {
		if owner != w.Owner {
			found = append(found, Finding{OwnerWithoutKey, owner,
				fmt.Sprintf("election mismatch: %s owns the VIP, but the VIP election in etcd was won by %s", owner, elected)})
		}
	}
	if len(owners) == 0 && elected != "no node" && !excused {
		found = append(found, Finding{KeyWithoutOwner, w.Owner, fmt.Sprintf("election mismatch: the VIP election in etcd was won by %s, but %s", elected, hold(nil))})
	}
	return found
}

// hold says who holds the address.
func hold(owners []string) string {
	if len(owners) == 0 {
		return "no reachable node owns the VIP"
	}
	return text.List(owners) + text.Verb(owners, " owns", " own") + " the VIP"
}
