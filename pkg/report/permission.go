package report

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/health/safety"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/vip"
)

// Permission reports whether an action on one node is currently safe.
type Permission struct {
	Look
	checks.Permission
	// Causes lists the etcd problems found when the action is not allowed. It is omitted for the items of a
	// PermissionList.
	Causes []checks.Problem `json:"causes,omitempty"`
	// Blocking lists the PodDisruptionBudgets that would currently block a drain, as namespace/name. Before Talos 1.13,
	// they delay an upgrade by five minutes, and the pods are then stopped anyway.
	Blocking []string `json:"blocking,omitempty"`
}

// PermissionList holds a Permission for every control plane node, in the recommended order.
type PermissionList struct {
	Meta
	Items []Permission `json:"items"`
	// Causes lists the etcd problems found when the action is not allowed for some node.
	Causes []checks.Problem `json:"causes,omitempty"`
}

// Permissions is the result of can-i. It is encoded as a Permission if one node was specified, and as a
// PermissionList otherwise.
type Permissions struct {
	Items    []checks.Permission
	Blocking map[string][]string // blocking PodDisruptionBudgets by node name

	header     Look
	snapshot   cluster.Snapshot
	renderer   remedy.Renderer
	singleNode bool
	causes     []checks.Problem // etcd problems, if the action is not allowed
	outages    []string         // a note for each VIP that is down
}

// NewPermissions evaluates the action for one node, or for all nodes if none is given. If the node does not
// exist, the error is a *checks.UnknownNameError.
func NewPermissions(a *checks.Assessment, action checks.Action, node ...string) (*Permissions, error) {
	doc := &Permissions{header: newSnapshotHeader(KindPermission, a), renderer: remedy.For(a.Snapshot), singleNode: len(node) > 0}
	doc.snapshot = *a.Snapshot
	for _, v := range a.VIPs {
		if v.IsDown() || v.Verdict == vip.Unowned {
			doctor := doc.renderer.Command("vipctl doctor")
			doc.outages = append(doc.outages, fmt.Sprintf(`WARN  This host cannot use the Kubernetes API at %s. Run "%s".`, v.Addr, doctor))
		}
	}
	var err error
	if doc.singleNode {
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

// MarshalJSON encodes p as a Permission or a PermissionList.
func (p *Permissions) MarshalJSON() ([]byte, error) {
	items := []Permission{}
	for _, permission := range p.Items {
		items = append(items, Permission{Look: p.header, Permission: permission, Blocking: p.Blocking[permission.Node]})
	}
	if p.singleNode {
		items[0].Causes = p.causes
		return json.Marshal(items[0])
	}
	return json.Marshal(PermissionList{newMeta(KindPermission + "List"), items, p.causes})
}

// Names returns the node addresses, for -o name.
func (p *Permissions) Names() (names []string) {
	for _, permission := range p.Items {
		names = append(names, permission.Address)
	}
	return names
}

// Grids renders the answer and its blockers for one node, or a table for all nodes.
func (p *Permissions) Grids(bool) []Grid {
	var g, advice Grid
	if p.singleNode {
		g = singleNodePermissionGrid(p.Items[0])
		g.Footer = slices.Concat(g.Footer, p.outages, p.blockedDrainNotes(), p.steps())
	} else {
		g = multiNodePermissionGrid(p.Items)
		advice.Footer = slices.Concat(p.outages, p.blockedDrainNotes(), p.steps(), p.multiNodeAdvice())
	}
	return append([]Grid{g, advice}, problemGrids(p.causes)...)
}

// singleNodePermissionGrid renders the answer for one node, with a line for each blocker.
func singleNodePermissionGrid(p checks.Permission) Grid {
	g := Grid{Title: p.Answer}
	if p.Answer == checks.CannotSay {
		g.Title = "cannot tell"
	}
	if len(p.Blockers) == 0 {
		g.addFooter("  " + p.Reason)
	}
	width := 0
	for _, b := range p.Blockers {
		width = max(width, len(b.ID))
	}
	for _, b := range p.Blockers {
		g.addFooter(fmt.Sprintf("  %-*s  %s", width, b.ID, text.OneLine(b.Reason)))
	}
	if moves := describeMoves(p); moves != "" {
		g.addFooter("  " + moves)
	}
	return g
}

// multiNodePermissionGrid renders a row for each blocker of each node, and one row for a node without blockers.
func multiNodePermissionGrid(permissions []checks.Permission) Grid {
	g := newGrid("NODE", "ADDRESS", "ANSWER", "BLOCKER", "REASON")
	for _, p := range permissions {
		if len(p.Blockers) == 0 {
			g.addRow(p.Node, p.Address, p.Answer, "", p.Reason)
		}
		for _, b := range p.Blockers {
			g.addRow(p.Node, p.Address, p.Answer, b.ID, text.OneLine(b.Reason))
		}
		if moves := describeMoves(p); moves != "" {
			row := g.Rows[len(g.Rows)-1]
			row[len(row)-1] += "; " + moves
		}
	}
	return g.withoutColumnIfEmpty("BLOCKER")
}

// blockedDrainNotes returns a note for each node whose drain a PodDisruptionBudget would delay.
func (p *Permissions) blockedDrainNotes() (lines []string) {
	for _, permission := range p.Items {
		if budgets := p.Blocking[permission.Node]; len(budgets) > 0 {
			n := cmp.Or(p.snapshot.Node(permission.Node), &cluster.Node{Name: permission.Node})
			lines = append(lines, "NOTE  "+safety.DescribeBlockedDrain(safety.Drain{}, n, budgets))
		}
	}
	return lines
}

// steps returns the steps of every permission.
func (p *Permissions) steps() (lines []string) {
	for _, permission := range p.Items {
		lines = append(lines, markCommands(permission.Do, permission.Alternatives, "  "+prompt)...)
	}
	return lines
}

// multiNodeAdvice explains that each yes applies to one node at a time, and how to shut down the whole
// cluster. It returns nil if no node is allowed, because a full shutdown could make the underlying problem
// worse.
func (p *Permissions) multiNodeAdvice() (lines []string) {
	isNotYes := func(permission checks.Permission) bool { return permission.Answer != checks.Yes }
	allowed := len(slices.DeleteFunc(slices.Clone(p.Items), isNotYes))
	if allowed == 0 || len(p.Items) < 2 {
		return nil
	}
	if allowed > 1 {
		lines = append(lines, "Take down one node at a time, and run can-i again before each node.")
	}
	if p.Items[0].Action == "shutdown" {
		steps, commands := p.renderer.Steps(p.shutdownSteps()...)
		lines = append(lines, markCommands(steps, commands, "  "+prompt)...)
	}
	return lines
}

// shutdownSteps returns the steps that shut down the whole cluster.
func (p *Permissions) shutdownSteps() []remedy.Step {
	steps := []remedy.Step{
		remedy.Instruction("To shut down the whole cluster, back up etcd:"), remedy.Command("vipctl etcd backup"),
		remedy.Instruction("Shut down any workers, and then all control plane nodes:"),
	}
	for _, node := range p.Names() {
		talosctl := remedy.Command("talosctl -n %s", node)
		if !p.renderer.IsOmni { // each node is its own endpoint, because the others may already be off
			talosctl = talosctl.WithArgs([]string{"-e", node})
		}
		steps = append(steps, talosctl.WithArgs([]string{"shutdown", "--force", "--wait=false"}))
	}
	return append(steps, remedy.Instruction("Later, power on these nodes together, and then the workers. etcd will resume with its existing data."))
}

// describeMoves describes where the node's VIPs will move, and how quickly.
func describeMoves(p checks.Permission) string {
	var messages []string
	for _, v := range p.VIPs {
		if v.Seconds != nil {
			messages = append(messages, fmt.Sprintf("%s will move from %s to %s within %s",
				v.VIP, p.Node, text.ListAlternatives(v.To), formatSeconds(*v.Seconds)))
		}
	}
	return strings.Join(messages, "; ")
}
