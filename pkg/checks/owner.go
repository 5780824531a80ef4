package checks

import (
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/pkg/vip"
)

// VIP is one virtual IP: who has it, and what each source says of it.
type VIP struct {
	Addr    netip.Addr    `json:"vip"`
	Verdict vip.Ownership `json:"verdict" jsonschema:"enum=owned,enum=unowned,enum=disputed,enum=splitBrain,enum=unknown"`
	// Reachable says whether anything answers on the VIP from here; missing if that was not tried.
	Reachable *bool `json:"reachable,omitempty"`
	// Owner is the node that has it, "" unless the verdict is owned. Owners are all nodes that hold the address.
	Owner  string   `json:"owner"`
	Owners []string `json:"owners"`
	// Last is the node that had it when it was last seen, if no node is known to have it now; "" if unknown.
	Last string `json:"last,omitempty"`
	// Link is the link that has the address, if a single node holds it.
	Link   string `json:"link,omitempty"`
	Reason string `json:"reason"`
	// Witnesses are what each source says.
	Witnesses []vip.Witness `json:"witnesses"`
	// Claims are the Witnesses.
	//
	// Deprecated: use Witnesses.
	Claims []vip.Witness `json:"-"`
	// Findings are what is wrong, the gravest first. Sources that could not be asked are not findings but witnesses with
	// an error.
	Findings []VIPFinding `json:"findings"`
	// Sightings are both looks in their order, if one look was not enough.
	Sightings []Sighting `json:"sightings,omitempty"`
	// Election is the queue in etcd, if it was asked for.
	Election *Election `json:"election,omitempty"`

	// Silent are the nodes that did not report whether they hold the address.
	Silent []string `json:"-"`

	// NeedsConfirmation means that what was seen may be a handover, so the cluster should be looked at again after
	// vip.ResampleAfter.
	LookAgain bool `json:"-"`
}

// VIPFinding is something wrong with a VIP, and what to do about it.
type VIPFinding struct {
	// Kind is the trouble in the document.
	Kind vip.Trouble `json:"trouble" jsonschema:"enum=twoOwners,enum=noOwner,enum=foreignHost,enum=leftoverAddress,enum=staticAddress,enum=staleARP,enum=proxyARP,enum=answeredElsewhere,enum=ownerWithoutKey,enum=keyWithoutOwner,enum=duplicateAddress,enum=unreachable,enum=ownerNotServing,enum=noMajority,enum=serviceAddress,enum=ghost"`
	// Node is the node to look at, "" if it is not a single one.
	Node    string `json:"node"`
	Message string `json:"message"`
	// Hint names the command or setting to try. Do has the same, with each command or sentence by itself.
	Hint string `json:"hint"`

	Do []string `json:"-"`
}

// Sighting is the verdict of one look alone.
type Sighting struct {
	TakenAt time.Time     `json:"takenAt"`
	Verdict vip.Ownership `json:"verdict" jsonschema:"enum=owned,enum=unowned,enum=disputed,enum=splitBrain,enum=unknown"`
	Owners  []string      `json:"owners"`
	Reason  string        `json:"reason"`
}

func newVIP(a *Assessment, v *analysis.VIP) VIP {
	out := VIP{Addr: v.Addr, Verdict: v.Ownership, Reachable: v.Reachable, Owners: append([]string{}, v.Owners...), Last: v.LastOwner, Reason: v.Reason,
		Witnesses: v.Observations, Claims: v.Observations, Findings: []VIPFinding{}, Silent: v.Silent, LookAgain: v.NeedsConfirmation}
	if n := a.Snapshot.Node(v.SoleOwner()); n != nil {
		out.Link, _ = n.Holds(v.Addr)
	}
	if v.Ownership == vip.Owned {
		out.Owner = v.SoleOwner()
	}
	if len(v.Verdicts) > 0 {
		out.Sightings = []Sighting{sighting(a.Snapshot.Earlier.TakenAt, v.Verdicts[0]), sighting(a.Snapshot.TakenAt, v.Verdicts[1])}
	}
	for _, f := range v.Findings {
		do := a.diagnosis.Do(a.diagnosis.Against(v, f))
		out.Findings = append(out.Findings, VIPFinding{Kind: f.Kind, Node: f.Node, Message: f.Text, Hint: strings.Join(do, "; "), Do: do})
	}
	if elections := a.Snapshot.VIP(v.Addr).Elections; len(elections) > 0 {
		out.Election = newElection(a, v, elections)
	}
	return out
}

func sighting(at time.Time, v vip.Verdict) Sighting {
	return Sighting{TakenAt: at, Verdict: v.Ownership, Owners: append([]string{}, v.Owners...), Reason: v.Reason}
}

// IsDown reports whether clients get no answer on it, or not from a kube-apiserver that serves.
func (v VIP) IsDown() bool {
	isSilent := v.Reachable != nil && !*v.Reachable
	return isSilent || slices.ContainsFunc(v.Findings, func(f VIPFinding) bool { return f.Kind == vip.Unreachable || f.Kind == vip.OwnerNotServing })
}

// Agreement counts the kinds of source that named a node, and those of them that name only the owner.
func (v VIP) Agreement() (agree, spoke int) {
	for _, source := range vip.Sources {
		named, others := false, false
		for _, w := range v.Witnesses {
			switch {
			case w.Source != source || w.Silence != "":
			case w.Owner == v.Owner:
				named = true
			case w.Owner != "" || w.Stranger != "":
				others = true
			}
		}
		if named || others {
			spoke++
		}
		if named && !others {
			agree++
		}
	}
	return agree, spoke
}
