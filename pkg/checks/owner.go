package checks

import (
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/rules/vips"
	"github.com/vipctl/vipctl/pkg/vip"
)

// VIP describes the ownership of one virtual IP, and the observation of each source.
type VIP struct {
	Addr    netip.Addr    `json:"vip"`
	Verdict vip.Ownership `json:"verdict" jsonschema:"enum=owned,enum=unowned,enum=disputed,enum=splitBrain,enum=unknown"`
	// Reachable is whether the VIP responds to this machine, if only on the Talos API port. It is nil if the VIP was
	// not probed.
	Reachable *bool `json:"reachable,omitempty"`
	// API is whether the Kubernetes API is up at the VIP. APIReason explains every state other than "serving".
	API       APIState `json:"api,omitempty" jsonschema:"enum=serving,enum=failing,enum=notObservable"`
	APIReason string   `json:"apiReason,omitempty"`
	// Owner is the owning node if the verdict is "owned", and otherwise "". Owners lists all nodes that have
	// the address.
	Owner  string   `json:"owner"`
	Owners []string `json:"owners"`
	// Last is the last known owner. It is set only if no node is known to have the address now.
	Last string `json:"last,omitempty"`
	// Link is the interface that has the address, if exactly one node has the address.
	Link   string `json:"link,omitempty"`
	Reason string `json:"reason"`
	// Witnesses holds the observation of each source.
	Witnesses []vip.Witness `json:"witnesses"`
	// Claims has the same value as Witnesses.
	//
	// Deprecated: use Witnesses.
	Claims []vip.Witness `json:"-"`
	// Findings lists the problems, most severe first. A source that could not be queried is not a finding,
	// but appears in Witnesses with an error.
	Findings []VIPFinding `json:"findings"`
	// Sightings holds the verdicts of the first and the second snapshot, if two were collected.
	Sightings []Sighting `json:"sightings,omitempty"`
	// Election is the VIP election in etcd, if it was queried.
	Election *Election `json:"election,omitempty"`

	// Silent lists the nodes that did not report whether they have the address.
	Silent []string `json:"-"`

	// LookAgain is true if the snapshot may have been taken during a handover. Collect another snapshot after
	// vip.ResampleAfter to confirm the verdict.
	LookAgain bool `json:"-"`
}

// APIState is whether the Kubernetes API is up at a VIP.
type APIState string

// These are the possible values of [APIState].
const (
	APIServing APIState = "serving"
	APIFailing APIState = "failing"
	// APINotObservable means that this machine cannot determine the state. The API may be up or down.
	APINotObservable APIState = "notObservable"
)

var apiStates = map[analysis.APIState]APIState{
	analysis.APIServing:       APIServing,
	analysis.APIFailing:       APIFailing,
	analysis.APINotObservable: APINotObservable,
}

// VIPFinding is a problem with a VIP, and its suggested fix.
type VIPFinding struct {
	// Kind is the problem type.
	Kind vip.Trouble `json:"trouble" jsonschema:"enum=twoOwners,enum=noOwner,enum=foreignHost,enum=leftoverAddress,enum=staticAddress,enum=staleARP,enum=proxyARP,enum=answeredElsewhere,enum=ownerWithoutKey,enum=keyWithoutOwner,enum=duplicateAddress,enum=unreachable,enum=ownerNotServing,enum=noMajority,enum=serviceAddress,enum=ghost"`
	// Node is the node to investigate, or "" if the problem is not specific to one node.
	Node    string `json:"node"`
	Message string `json:"message"`
	// Hint names the command or setting to try. Do holds the same text, with one command or sentence per
	// element.
	Hint string `json:"hint"`

	Do []string `json:"-"`
}

// Sighting is the verdict of a single snapshot.
type Sighting struct {
	TakenAt time.Time     `json:"takenAt"`
	Verdict vip.Ownership `json:"verdict" jsonschema:"enum=owned,enum=unowned,enum=disputed,enum=splitBrain,enum=unknown"`
	Owners  []string      `json:"owners"`
	Reason  string        `json:"reason"`
}

func newVIP(a *Assessment, v *analysis.VIP) VIP {
	out := VIP{Addr: v.Addr, Verdict: v.Ownership, Reachable: v.Reachable, Owners: append([]string{}, v.Owners...), Last: v.LastOwner, Reason: v.Reason,
		Witnesses: v.Observations, Claims: v.Observations, Findings: []VIPFinding{}, Silent: v.Silent, LookAgain: v.NeedsConfirmation}
	out.API, out.APIReason = apiStates[v.API.State()], v.API.Reason
	if n := a.Snapshot.Node(v.SoleOwner()); n != nil {
		out.Link, _ = n.Holds(v.Addr)
	}
	if v.Ownership == vip.Owned {
		out.Owner = v.SoleOwner()
	}
	if len(v.Verdicts) > 0 {
		out.Sightings = []Sighting{newSighting(a.Snapshot.Earlier.TakenAt, v.Verdicts[0]), newSighting(a.Snapshot.TakenAt, v.Verdicts[1])}
	}
	for _, f := range v.Findings {
		do := vips.SymptomOfFinding(a.diagnosis, v, f).AsProblem().FixText()
		out.Findings = append(out.Findings, VIPFinding{Kind: f.Kind, Node: f.Node, Message: f.Text, Hint: strings.Join(do, "; "), Do: do})
	}
	if elections := a.Snapshot.VIP(v.Addr).Elections; len(elections) > 0 {
		out.Election = newElection(a, v, elections)
	}
	return out
}

func newSighting(at time.Time, v vip.Verdict) Sighting {
	return Sighting{TakenAt: at, Verdict: v.Ownership, Owners: append([]string{}, v.Owners...), Reason: v.Reason}
}

// IsDown reports whether the Kubernetes API at the VIP is failing.
func (v VIP) IsDown() bool {
	if v.API != "" {
		return v.API == APIFailing
	}
	// The document is from a release that did not write the state.
	isUnreachable := v.Reachable != nil && !*v.Reachable
	isOutage := func(f VIPFinding) bool { return f.Kind == vip.Unreachable || f.Kind == vip.OwnerNotServing }
	return isUnreachable || slices.ContainsFunc(v.Findings, isOutage)
}

// Agreement returns the number of sources that name only the owner, and the number of sources that name any
// host.
func (v VIP) Agreement() (agree, total int) {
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
			total++
		}
		if named && !others {
			agree++
		}
	}
	return agree, total
}
