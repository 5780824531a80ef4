package report

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/text"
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

// Grids answers in a sentence for one node, and in a row a node for all.
func (p *Permissions) Grids(bool) []Grid {
	if p.one {
		permission := p.Items[0]
		word := map[string]string{checks.Yes: "yes", checks.No: "no", checks.CannotSay: "cannot tell"}[permission.Answer]
		g := Grid{Title: word + ": " + permission.Reason}
		if moves := moves(permission); moves != "" {
			g.Footer = []string{"  " + moves}
		}
		g.Footer = append(g.Footer, p.notes()...)
		return append([]Grid{g}, problems(p.causes)...)
	}
	g := Grid{Header: []string{"NODE", "ADDRESS", "ANSWER", "WHY"}}
	for _, permission := range p.Items {
		why := permission.Reason
		if moves := moves(permission); moves != "" {
			why += "; " + moves
		}
		g.Rows = append(g.Rows, []string{permission.Node, permission.Address, permission.Answer, why})
	}
	g.Footer = append(p.notes(), p.together()...)
	return append([]Grid{g}, problems(p.causes)...)
}

// notes name what a drain would wait for.
func (p *Permissions) notes() (lines []string) {
	for _, permission := range p.Items {
		if budgets := p.Blocking[permission.Node]; len(budgets) > 0 {
			lines = append(lines, "note: draining "+permission.Node+" would wait for the pod disruption budget "+strings.Join(budgets, ", "))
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
		lines = append(lines, "one node at a time: ask again before the next")
	}
	if p.Items[0].Action == "shutdown" {
		names := p.Names()
		lines = append(lines, "to shut down the whole cluster, save etcd, then shut all nodes down together; power them on together, and etcd goes on with its data:",
			"  talosctl -n "+text.ShellQuote(names[len(names)-1])+" etcd snapshot etcd.db",
			"  talosctl -n "+text.ShellQuote(strings.Join(names, ","))+" shutdown --force")
	}
	return lines
}

// moves says what becomes of the VIPs that the node has.
func moves(p checks.Permission) string {
	var words []string
	for _, v := range p.VIPs {
		if v.Seconds != nil {
			words = append(words, v.VIP+" moves from "+p.Node+" to "+strings.Join(v.To, " or ")+" within "+seconds(*v.Seconds))
		}
	}
	return strings.Join(words, "; ")
}
