package vip

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/util/text"
)

// Evaluate determines the owner of a VIP from observations that were made at one time.
//
// A node's own address list has the most weight. If two nodes have the address, the verdict is SplitBrain. If
// one node has it, that node is the owner unless another source contradicts. If all nodes report that they do
// not have it, the VIP is Unowned. A node with an unreachable Talos API also counts as an owner if it replies
// to ARP for the VIP while another node has the address.
//
// A missing response proves nothing. If no node reports the address and some nodes are unreachable, the
// verdict is Unknown, unless another source names a foreign host or a node that reports not having the
// address.
//
// Two owners, no owner or a contradiction can be transient during a handover (see NeedsConfirmation).
func Evaluate(witnesses []Witness) Verdict {
	holders, free, silent := classifyNodes(witnesses)
	owners := slices.Clone(holders)
	for _, w := range witnesses {
		if len(holders) > 0 && w.Source == ARP && slices.Contains(silent, w.Owner) {
			owners = text.AppendUnique(owners, w.Owner)
		}
	}
	v := Verdict{Owners: owners, Silent: silent, Findings: findContradictions(witnesses, owners, silent)}
	switch {
	case len(owners) > 1:
		v.Ownership, v.Reason = SplitBrain, describeOwners(owners)
	case len(v.Findings) > 0:
		v.Ownership, v.Reason = Disputed, v.Findings[0].Text
		others := slices.DeleteFunc(slices.Clone(witnesses), func(w Witness) bool { return w.Source == Neighbour })
		v.OldEntry = len(findContradictions(others, owners, silent)) == 0
	case len(owners) == 1:
		v.Ownership, v.Reason = Owned, describeOwners(owners)
	case len(free) > 0 && len(silent) == 0:
		v.Ownership, v.Reason = Unowned, "all nodes are reachable, but none owns the VIP"
		v.Findings = []Finding{{Kind: NoOwner, Text: v.Reason}}
	default:
		v.Ownership, v.Reason = Unknown, "no node reports owning the VIP"
		if named := describeOtherSources(witnesses); named != "" {
			v.Reason += "; " + named
		}
	}
	if len(silent) > 0 {
		v.Reason += "; " + text.List(silent) + " did not respond"
	}
	return v
}

// NeedsConfirmation reports whether a verdict may be the transient result of a handover, during which two
// nodes or no node can have the address for up to a second. If so, collect again after ResampleAfter and pass
// both verdicts to Confirm. An outdated neighbor entry on this machine needs no confirmation, because the
// first check has refreshed it.
func NeedsConfirmation(v Verdict) bool {
	return v.Ownership == SplitBrain || v.Ownership == Unowned || (v.Ownership == Disputed && !v.OldEntry)
}

// classifyNodes groups the nodes into those that have the address, those that do not, and those that did not
// respond.
func classifyNodes(witnesses []Witness) (holders, free, silent []string) {
	for _, w := range witnesses {
		switch {
		case w.Source != Address:
		case w.Silence != "":
			silent = text.AppendUnique(silent, w.From)
		case w.Owner == w.From:
			holders = text.AppendUnique(holders, w.From)
		default:
			free = text.AppendUnique(free, w.From)
		}
	}
	return holders, free, silent
}

var sourceNames = map[Source]string{
	Certificate: "the certificate", ARP: "the ARP reply", Neighbour: "the neighbor table", Election: "the election",
}

// describeOtherSources describes which owner each source reports, excluding the nodes' address lists. It is
// used when no node reports having the VIP.
func describeOtherSources(witnesses []Witness) string {
	var words []string
	for _, w := range witnesses {
		if w.Source != Address && w.Owner != "" {
			words = text.AppendUnique(words, fmt.Sprintf("%s points to %s", sourceNames[w.Source], w.Owner))
		}
	}
	return strings.Join(words, ", ")
}

// findContradictions returns the problems that the observations reveal, given the owners, most severe first.
func findContradictions(witnesses []Witness, owners, silent []string) []Finding { //nolint:gocyclo // one case for each kind
	var found []Finding
	note := func(kind Trouble, node, format string, args ...any) {
		found = append(found, Finding{kind, node, fmt.Sprintf(format, args...)})
	}
	ownership := describeOwners(owners)
	if len(owners) > 1 {
		note(TwoOwners, "", "%s", ownership)
	}
	arpNodes, arpUnknownHosts, ownerAnswersARP := map[string]bool{}, map[string]bool{}, false
	for _, w := range witnesses {
		if w.Source != ARP {
			continue
		}
		arpNodes[w.Owner] = true
		ownerAnswersARP = ownerAnswersARP || slices.Contains(owners, w.Owner)
		if w.Stranger != "" {
			arpUnknownHosts[w.Stranger] = true
		}
	}
	for _, w := range witnesses {
		// If no owner is known, an unreachable node may be the owner, so a source that names that node is no
		// contradiction. This machine's neighbor table then only caches the last owner. A node that presents
		// its certificate on the VIP may have just taken over from an unreachable node.
		hasTakenOver := w.Source == Certificate && w.Owner != "" && len(silent) > 0
		excused := len(owners) == 0 && (slices.Contains(silent, w.Owner) || w.Source == Neighbour || hasTakenOver)
		switch {
		case w.Silence != "":
		case w.Source == Address && w.By == ByNobody:
			note(LeftoverAddress, w.From, "leftover address: %s has the VIP on an interface, but Talos did not assign the address", w.From)
		case w.Source == Address && w.By == ByConfig:
			note(StaticAddress, w.From, "static or DHCP address: %s has the VIP as its own address and keeps it regardless of the VIP election", w.From)
		case w.Source == Address:
		case w.Source == Election:
			found = append(found, findElectionMismatches(w, owners, excused)...)
		case w.Stranger != "" && w.Source == Certificate && len(arpUnknownHosts) > 0: // the ARP finding covers the same host
		case w.Stranger != "" && w.Source == Certificate:
			note(ForeignHost, "", "foreign host: %s, but the VIP presents certificate %s, which %s",
				ownership, text.Truncate(w.Stranger, 16), describeForeignHost(w))
		case w.Stranger != "" && w.Source == ARP:
			note(ForeignHost, "", "foreign host: %s, but an ARP reply came from %s, which %s", ownership, w.Stranger, describeForeignHost(w))
		case slices.Contains(owners, w.Owner), excused: // no contradiction
		case arpUnknownHosts[w.Stranger]: // the ARP finding covers this host
		case w.Stranger != "": // a host in this machine's neighbor table that did not reply to ARP
			note(StaleARP, "", "stale ARP: %s, but this host's ARP cache still points to %s, which %s", ownership, w.Stranger, describeForeignHost(w))
		case w.Source == Certificate:
			note(AnsweredElsewhere, w.Owner, "wrong destination: %s, but connections from this host reach %s", ownership, w.Owner)
		case w.Source == ARP && ownerAnswersARP:
			note(ProxyARP, w.Owner, "proxy ARP: %s reply to ARP requests for the VIP, but %s does not own the VIP",
				text.List(append(slices.Clone(owners), w.Owner)), w.Owner)
		case w.Source == ARP:
			note(StaleARP, w.Owner, "stale ARP: %s, but ARP replies carry the MAC address of %s", ownership, w.Owner)
		case w.Source == Neighbour && ownerAnswersARP && arpNodes[w.Owner]: // the ARP finding covers this node
		case w.Source == Neighbour:
			note(StaleARP, w.Owner, "stale ARP: %s, but this host's ARP cache still points to %s", ownership, w.Owner)
		}
	}
	return slices.Compact(slices.SortedFunc(slices.Values(found), compareBySeverity))
}

func compareBySeverity(a, b Finding) int {
	return cmp.Or(slices.Index(Troubles, a.Kind)-slices.Index(Troubles, b.Kind), cmp.Compare(a.Node, b.Node), cmp.Compare(a.Text, b.Text))
}

// describeForeignHost returns a clause about an unrecognized identifier. The clause names the nodes that the
// identifier may belong to, or states that it belongs to no control plane node.
func describeForeignHost(w Witness) string {
	if len(w.Perhaps) > 0 {
		return "may belong to " + strings.Join(w.Perhaps, " or ")
	}
	return "does not belong to a control plane node"
}

// findElectionMismatches compares the election winner with the nodes that have the address. excused is true
// if the winner is unreachable and no other node has the address.
func findElectionMismatches(w Witness, owners []string, excused bool) (found []Finding) {
	elected := w.Owner
	hasWinner := true
	switch {
	case len(w.Perhaps) > 0:
		elected = w.Stranger + ", which may be " + strings.Join(w.Perhaps, " or ")
	case w.Stranger != "":
		elected = w.Stranger + ", which is not a control plane node"
	case elected == "":
		elected, hasWinner = "no node", false
	}
	for _, owner := range owners {
		if owner != w.Owner {
			found = append(found, Finding{OwnerWithoutKey, owner,
				fmt.Sprintf("election mismatch: %s owns the VIP, but the VIP election in etcd was won by %s", owner, elected)})
		}
	}
	if len(owners) == 0 && hasWinner && !excused {
		found = append(found, Finding{
			KeyWithoutOwner,
			w.Owner,
			fmt.Sprintf("election mismatch: the VIP election in etcd was won by %s, but %s", elected, describeOwners(nil)),
		})
	}
	return found
}

// describeOwners returns a clause that names the owners.
func describeOwners(owners []string) string {
	if len(owners) == 0 {
		return "no reachable node owns the VIP"
	}
	return text.List(owners) + text.SingularOrPlural(owners, " owns", " own") + " the VIP"
}
