package rules

import (
	"fmt"
	"slices"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/vip"
)

// Move is what happens to a VIP if some nodes go down.
type Move struct {
	vip *analysis.VIP
	To  []Successor
}

// Successor is a node that may have the VIP next. Talos gives it to any node that campaigns, whether or not that would
// serve clients, and the choice cannot be influenced.
type Successor struct {
	Node   string
	Serves Grade
	Why    string // it does not, or is not known to; "" if it does
}

// MoveOf is what happens to a VIP if those nodes go down.
func (d *Diagnosis) MoveOf(v *analysis.VIP, gone ...string) Move {
	m := Move{vip: v}
	for _, n := range d.Snapshot.Each() {
		tells := n.Campaigns.Known() && n.VIPs.Known()
		campaigns := len(n.Campaigns.Value) > 0 && slices.Contains(n.VIPs.Value, v.Addr) && !analysis.CampaignsForOthers(n, v.Addr)
		if slices.Contains(gone, n.Name) || d.Etcd.IsGone(n) || n.Reachable.Reason == cluster.Maintenance || tells && !campaigns {
			continue
		}
		serves, why := wouldServe(d, n, v)
		switch {
		case analysis.Silent(n):
			serves, why = Unknown, "which does not respond"
		case d.Nodes.StallsHere(n) && serves != Fail:
			serves, why = Unknown, "to which some connections stall"
		case !tells && serves != Fail:
			serves, why = Unknown, "of which it is unknown whether it campaigns"
		}
		m.To = append(m.To, Successor{n.Name, serves, why})
	}
	return m
}

// wouldServe says whether clients would be served if the node had the VIP, and if not, why.
func wouldServe(d *Diagnosis, n *cluster.Node, v *analysis.VIP) (Grade, string) {
	switch api := d.ServerOf(n); {
	case api.kind == apiEtcdFailing: // the node cannot win the election until its etcd member works again
	case api.kind != nil:
		return api.Serves, "but " + d.say(&Symptom{symptomType: api.kind, nodes: []string{n.Name}, args: []string{api.detail}}, api.kind.what)
	case api.Serves != Pass:
		return api.Serves, "whose kube-apiserver may not be ready"
	}
	if _, again := d.Nodes.LastRestart(n); again {
		return Unknown, "whose kube-apiserver keeps restarting"
	}
	found := &Symptoms{}
	findSegment(d, found, n, v.Addr, d.Nodes.UsualSegment(v.Addr))
	for _, f := range *found {
		if f.Grade == Fail {
			return Fail, "but " + d.say(f, f.what)
		}
	}
	if !n.Addresses.Known() {
		return Unknown, "whose addresses are unknown"
	}
	return Pass, ""
}

// Verdict says whether clients will be served after the move, whichever node has the VIP next, and if not, why.
func (m Move) Verdict() (Grade, string) {
	if len(m.To) == 0 {
		return Fail, fmt.Sprintf("no other node could take %s over", m.vip.Addr)
	}
	for _, status := range []Grade{Fail, Unknown} {
		for _, s := range m.To {
			if s.Serves == status {
				return status, fmt.Sprintf("%s may go to %s, %s", m.vip.Addr, s.Node, s.Why)
			}
		}
	}
	for _, f := range m.vip.Findings {
		isGhostAhead := f.Kind == vip.GhostKey && m.vip.IsHeldUp()
		if isGhostAhead || slices.Contains(staysWithVIP, f.Kind) {
			return Unknown, fmt.Sprintf("%s may be unreachable after it has moved: %s", m.vip.Addr, f.Text)
		}
	}
	return Pass, ""
}

// Names are those of the nodes that may have it next.
func (m Move) Names() []string {
	names := []string{}
	for _, s := range m.To {
		names = append(names, s.Node)
	}
	return names
}
