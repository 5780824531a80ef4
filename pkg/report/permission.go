package report

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/checks"
)

// Permission says whether an action on one node is safe now.
type Permission struct {
	Look
	checks.Permission
	// Causes are why etcd would not survive it; missing if it would, and in a list.
	Causes []checks.Problem `json:"causes,omitempty"`
	// Blocking are the pod disruption budgets for which a drain would wait now, as namespace/name.
	Blocking []string `json:"blocking,omitempty"`
}

// PermissionList is the same for every control-plane node, in the order in which to do them.
type PermissionList struct {
	Meta
	Items []Permission `json:"items"`
	// Causes are why etcd would not survive any of them; missing if it would.
	Causes []checks.Problem `json:"causes,omitempty"`
}

// Permissions is a Permission if one node was asked about, else a PermissionList.
type Permissions struct {
	Items    []checks.Permission
	Blocking map[string][]string // by the node's name

	look   Look
	one    bool
	causes []checks.Problem // why etcd would not survive it
}

// NewPermissions asks about one node, or about all if none is named. If the node does not exist, the error is a
// *checks.UnknownNameError.
func NewPermissions(a *checks.Assessment, action checks.Action, node ...string) (*Permissions, error) {
	doc := &Permissions{look: look(KindPermission, a), one: len(node) > 0}
	var err error
	if doc.one {
		doc.Items = make([]checks.Permission, 1)
		doc.Items[0], err = a.CanI(action, node[0])
	} else {
		doc.Items, err = a.InOrder(action)
	}
	if slices.ContainsFunc(doc.Items, func(p checks.Permission) bool { return p.Answer != checks.Yes && !p.Never }) {
		doc.causes = a.Concerning(checks.Etcd)
	}
	return doc, err
}

// MarshalJSON writes whichever of the two it is.
func (p *Permissions) MarshalJSON() ([]byte, error) {
	items := []Permission{}
	for _, permission := range p.Items {
		items = append(items, Permission{Look: p.look, Permission: permission, Blocking: p.Blocking[permission.Node]})
	}
	if p.one {
		items[0].Causes = p.causes
		return json.Marshal(items[0])
	}
	return json.Marshal(PermissionList{meta(KindPermission + "List"), items, p.causes})
}

// Names are the nodes' addresses.
func (p *Permissions) Names() (names []string) {
	for _, permission := range p.Items {
		names = append(names, permission.Address)
	}
	return names
}

// Grids renders the answer and its blockers for one node, or a table for all nodes.
func (p *Permissions) Grids(bool) []Grid {
	var g, advice Grid
	if p.one {
		g = answerGrid(p.Items[0])
		g.Footer = append(g.Footer, p.notes()...)
	} else {
		g = answersGrid(p.Items)
		advice.Footer = append(p.notes(), p.together()...)
	}
	return append([]Grid{g, advice}, problems(p.causes)...)
}

// answerGrid renders the answer for one node, with a line for each blocker.
func answerGrid(p checks.Permission) Grid {
	g := Grid{Title: p.Answer}
	if p.Answer == checks.CannotSay {
		g.Title = "cannot tell"
	}
	if len(p.Blockers) == 0 {
		g.Footer = append(g.Footer, "  "+p.Reason)
	}
	width := 0
	for _, b := range p.Blockers {
		width = max(width, len(b.ID))
	}
	for _, b := range p.Blockers {
		g.Footer = append(g.Footer, fmt.Sprintf("  %-*s  %s", width, b.ID, blockerReason(b)))
	}
	if moves := moves(p); moves != "" {
		g.Footer = append(g.Footer, "  "+moves)
	}
	return g
}

// answersGrid renders a row for each blocker of each node, and one row for a node without blockers.
func answersGrid(permissions []checks.Permission) Grid {
	g := Grid{Header: []string{"NODE", "ADDRESS", "ANSWER", "BLOCKER", "REASON"}}
	hasBlockers := false
	for _, p := range permissions {
		if len(p.Blockers) == 0 {
			g.Rows = append(g.Rows, []string{p.Node, p.Address, p.Answer, "", p.Reason})
		}
		for _, b := range p.Blockers {
			hasBlockers = true
			g.Rows = append(g.Rows, []string{p.Node, p.Address, p.Answer, b.ID, blockerReason(b)})
		}
		if moves := moves(p); moves != "" {
			row := g.Rows[len(g.Rows)-1]
			row[len(row)-1] += "; " + moves
		}
	}
	if !hasBlockers {
		return g.without("BLOCKER")
	}
	return g
}

func blockerReason(b checks.Blocker) string {
	if b.Overridable {
		return text.OneLine(b.Reason) + " (overridable)"
	}
	return text.OneLine(b.Reason)
}

// notes name what a drain would wait for.
func (p *Permissions) notes() (lines []string) {
	for _, permission := range p.Items {
		if budgets := p.Blocking[permission.Node]; len(budgets) > 0 {
			lines = append(lines, fmt.Sprintf("NOTE  Draining %s would be blocked by %s %s.",
				permission.Node, text.Verb(budgets, "PodDisruptionBudget", "PodDisruptionBudgets"), text.List(budgets)))
		}
	}
	return lines
}

// together says what holds for several nodes: a yes is for one of them. If none may go, something is wrong that a shutdown of them all
// could make worse.
func (p *Permissions) together() (lines []string) {
	isNotYes := func(permission checks.Permission) bool { return permission.Answer != checks.Yes }
	allowed := len(slices.DeleteFunc(slices.Clone(p.Items), isNotYes))
	if allowed == 0 || len(p.Items) < 2 {
		return nil
	}
	if allowed > 1 {
		lines = append(lines, "Take down one node at a time, and run can-i again before each node.")
	}
	if p.Items[0].Action == "shutdown" {
		names := p.Names()
		lines = append(lines, "To shut down the whole cluster, back up etcd and shut down all nodes together:",
			"  $ talosctl -n "+text.ShellQuote(names[len(names)-1])+" etcd snapshot etcd.db",
			"  $ talosctl -n "+text.ShellQuote(strings.Join(names, ","))+" shutdown --force",
			"Later, power on all nodes together. etcd will resume with its existing data.")
	}
	return lines
}

// moves says what becomes of the VIPs that the node has.
func moves(p checks.Permission) string {
	var words []string
	for _, v := range p.VIPs {
		if v.Seconds != nil {
			words = append(words, fmt.Sprintf("%s will move from %s to %s within %s", v.VIP, p.Node, text.Any(v.To), seconds(*v.Seconds)))
		}
	}
	return strings.Join(words, "; ")
}
