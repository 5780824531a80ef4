package checks

import (
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/health/rules/etcd"
	"github.com/vipctl/vipctl/internal/health/safety"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/vip"
)

// Action is an operation on a node: one of [Actions], or [Failover]. Its fields are:
//
//   - Name string: the name on the command line.
//   - Does string: the description for users.
//   - Leaves bool: whether the node's member leaves etcd permanently.
//   - Image string: the installer image of an upgrade, if it is known.
//   - DefaultRelease string: the Talos release that talosctl installs if an upgrade names no image.
//   - Roles string: the comma-separated roles of the talosconfig that runs an upgrade, if they are known.
type Action = safety.Action

// Reboot is the action that drills and rolls perform.
var Reboot = safety.Reboot

// Actions lists the actions that CanI can evaluate: "reboot", "shutdown", "upgrade", "reset" and "remove".
var Actions = []Action{Reboot, safety.Shutdown, safety.Upgrade, safety.Reset, safety.Remove}

// Permission states whether an action on a node is safe now.
type Permission struct {
	Action string `json:"action"`
	Node   string `json:"node"`
	// Address is the node's address, in the form that talosctl accepts.
	Address string `json:"address"`
	Answer  string `json:"answer" jsonschema:"enum=yes,enum=no,enum=unknown"`
	Reason  string `json:"reason"`
	// VIPs lists the VIPs that the node owns, and where they would move.
	VIPs []MovedVIP `json:"vips"`
	// Never is true if the cluster is too small for the action, so that waiting does not help.
	Never bool `json:"never,omitempty"`
	// Blockers lists all reasons against the action, and is empty if the answer is yes. Reason repeats the
	// first blocker.
	Blockers []Blocker `json:"blockers,omitempty"`
	// Warnings lists the risks that do not block the action. If the answer is yes, Reason repeats them.
	Warnings []string `json:"warnings,omitempty"`
	// Do lists the steps of an allowed reset or removal of an unreachable node, as commands and sentences.
	Do []string `json:"do,omitempty"`
	// Alternatives are the commands in Do, which need the user's decision.
	Alternatives []string `json:"alternatives,omitempty"`
}

// MovedVIP is a VIP whose owner goes down.
type MovedVIP struct {
	VIP string `json:"vip"`
	// To lists the nodes that can acquire the VIP.
	To []string `json:"to"`
	// Seconds is the maximum downtime. It is nil if no node would acquire the VIP, or if a cloud API moves
	// the VIP.
	Seconds *float64 `json:"seconds,omitempty"`
}

// The values of Permission.Answer.
const (
	Yes       = "yes"
	No        = "no"
	CannotSay = "unknown"
)

// CanI determines whether the action is safe on the node now. The answer is no if etcd would lose quorum, no
// other node could acquire and serve the VIP, no kube-apiserver would remain, another node is about to
// restart a component that the action depends on, or the node could not start again. The answer is unknown if
// facts are missing, or if the other nodes have not been up long enough to be reliable.
//
// The node is given by name or address. An unknown node yields an *UnknownNameError. A hostname that several nodes
// share yields the least favorable of their answers.
func (a *Assessment) CanI(action Action, query string) (Permission, error) {
	names, err := a.ResolveNodeOrMember(query)
	if err != nil {
		return Permission{}, err
	}
	var permissions []Permission
	for _, name := range names {
		permissions = append(permissions, a.permissionFor(action, name))
	}
	rank := map[string]int{No: 0, CannotSay: 1, Yes: 2}
	return worstOf(permissions, func(p Permission) int { return rank[p.Answer] }), nil
}

// currentNodes returns the names of the nodes that are not retired.
func (a *Assessment) currentNodes() []string {
	return a.diagnosis.Nodes.NamesMatching(func(n *cluster.Node) bool { return !a.diagnosis.Etcd.IsRetired(n) })
}

func (a *Assessment) permissionFor(action Action, name string) Permission {
	p := Permission{Action: action.Name, Node: name, Address: name, Answer: Yes, VIPs: []MovedVIP{}, Warnings: a.policy.Warnings(action, name)}
	if n := a.Snapshot.Node(name); n != nil {
		p.Address = n.At()
	}
	for _, move := range a.policy.ExpectedFailovers(name) {
		p.VIPs = append(p.VIPs, MovedVIP{VIP: move.VIP.String(), To: move.To, Seconds: move.Seconds})
	}
	for _, b := range a.Blockers(Request{Action: action, Node: name}) {
		p.Block(b)
	}
	var ofDrain []string // a roll derives these warnings from the flags of its command instead
	if action.Name == safety.Upgrade.Name {
		ofDrain = a.policy.DrainWarnings(safety.Drain{}, name)
	}
	p.Warnings = append(p.Warnings, ofDrain...)
	if p.Answer == Yes {
		p.Reason = strings.Join(append([]string{a.policy.WhySafe(action, name)}, ofDrain...), "; ")
		if steps := a.policy.RemovalSteps(action, name); len(steps) > 0 {
			p.Do, p.Alternatives = remedy.For(a.Snapshot).Steps(steps...)
		}
	}
	return p
}

// Block adds a blocker and updates the answer. The first certain blocker decides, or else the first blocker.
func (p *Permission) Block(b Blocker) {
	p.Blockers, p.Do, p.Alternatives = append(p.Blockers, b), nil, nil
	if p.Answer == No || (p.Answer == CannotSay && !b.Certain) {
		return
	}
	p.Answer, p.Reason, p.Never = CannotSay, b.Reason, b.IsPermanent()
	if !b.Certain {
		return
	}
	p.Answer = No
	p.Blockers = slices.Insert(p.Blockers[:len(p.Blockers)-1], 0, b)
	for i := range p.VIPs {
		p.VIPs[i].Seconds = nil
	}
}

// InOrder returns the result of CanI for every control plane node, in the recommended order of taking the
// nodes down. The etcd leader and the VIP owners come last, because every move of those roles is disruptive.
// A retired node that only cluster discovery still lists is omitted.
func (a *Assessment) InOrder(action Action) ([]Permission, error) {
	var first, last []Permission
	for _, name := range a.currentNodes() {
		p, err := a.CanI(action, name)
		if err != nil {
			return nil, err
		}
		switch {
		case len(p.VIPs) > 0:
			last = append(last, p)
		case a.diagnosis.Etcd.Leadership(p.Node) == vip.OwnerLeads:
			last = append([]Permission{p}, last...)
		default:
			first = append(first, p)
		}
	}
	return append(first, last...), nil
}

// faultTolerance returns the number of arbitrary nodes that can fail at the same time. It is 0 unless CanI
// permits a reboot of every node.
func faultTolerance(a *Assessment) int {
	list, err := a.InOrder(Reboot)
	isRefused := func(p Permission) bool { return p.Answer != Yes }
	if err != nil || len(a.VIPs) == 0 || slices.ContainsFunc(list, isRefused) {
		return 0
	}
	if slices.ContainsFunc(a.diagnosis.Symptoms(), func(s *diagnosis.AnalyzedSymptom) bool { return s.MayBePlanned || s.IsRecurring() }) {
		return 0 // another node may fail at the same time
	}
	if a.diagnosis.Run(etcd.QuorumID).Status == diagnosis.Unreadable {
		return 0 // the members may be unable to reach each other
	}
	many := a.Etcd().Tolerance
	for _, p := range list {
		for _, v := range p.VIPs {
			many = min(many, len(v.To))
		}
	}
	return max(1, many)
}
