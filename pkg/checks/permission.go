package checks

import (
	"slices"

	"github.com/vipctl/vipctl/internal/health/safety"
	"github.com/vipctl/vipctl/pkg/vip"
)

// Action is something that is done to a node, and stops its etcd for a while or for good.
type Action struct {
	Name string
	Does string // what it is for people
	// Leaves means that the node's member leaves etcd for good.
	Leaves bool
}

// Reboot is what drills and rolls do.
var Reboot = Action(safety.Reboot)

// Actions are all that can be asked about.
var Actions = []Action{Reboot, Action(safety.Shutdown), Action(safety.Upgrade), Action(safety.Reset), Action(safety.Remove)}

// Permission says whether an action on a node would do harm now.
type Permission struct {
	Action string `json:"action"`
	Node   string `json:"node"`
	// Address is the node's, as talosctl takes it.
	Address string `json:"address"`
	Answer  string `json:"answer" jsonschema:"enum=yes,enum=no,enum=unknown"`
	Reason  string `json:"reason"`
	// VIPs are those that the node has, and what happens to them.
	VIPs []MovedVIP `json:"vips"`
	// Never means that waiting does not help: the cluster is too small.
	Never bool `json:"never,omitempty"`
	// Blockers are all reasons against the action; missing if the answer is yes. Reason repeats the first.
	Blockers []Blocker `json:"blockers,omitempty"`
}

// MovedVIP is a VIP whose owner goes down.
type MovedVIP struct {
	VIP string `json:"vip"`
	// To are the nodes that can take it over.
	To []string `json:"to"`
	// Seconds is how long it is gone at most; missing if no node takes it over, or if a cloud's API moves it.
	Seconds *float64 `json:"seconds,omitempty"`
}

// The answers.
const (
	Yes       = "yes"
	No        = "no"
	CannotSay = "unknown"
)

// CanI says whether the action can be done to the node now. The answer is no if etcd would lose its majority, no other node
// could take the VIP over and serve it, no kube-apiserver would be left, or the node could not come back. It is unknown if
// that cannot be judged, or if the other nodes have not been up for long enough to rely on them. The node is given by name
// or address; an unknown one is an *UnknownNameError.
func (a *Assessment) CanI(action Action, asked string) (Permission, error) {
	name, err := a.nodeOrMember(asked)
	if err != nil {
		return Permission{}, err
	}
	p := Permission{Action: action.Name, Node: name, Address: name, Answer: Yes, VIPs: []MovedVIP{}}
	if n := a.Snapshot.Node(name); n != nil {
		p.Address = n.At()
	}
	for _, move := range a.policy.Moves(name) {
		p.VIPs = append(p.VIPs, MovedVIP{VIP: move.VIP.String(), To: move.To, Seconds: move.Seconds})
	}
	for _, b := range a.Blockers(Request{Action: action, Node: name}) {
		p.Block(b)
	}
	if p.Answer == Yes {
		p.Reason = a.policy.WhySafe(safety.Action(action), name)
	}
	return p, nil
}

// Block adds a blocker and updates the answer. The first certain blocker decides, or else the first blocker.
func (p *Permission) Block(b Blocker) {
	p.Blockers = append(p.Blockers, b)
	if p.Answer == No || (p.Answer == CannotSay && !b.Certain) {
		return
	}
	p.Answer, p.Reason, p.Never = CannotSay, b.Reason, b.permanent
	if !b.Certain {
		return
	}
	p.Answer = No
	p.Blockers = slices.Insert(p.Blockers[:len(p.Blockers)-1], 0, b)
	for i := range p.VIPs {
		p.VIPs[i].Seconds = nil
	}
}

// InOrder answers for every control-plane node, in the order in which to take them down: the leader of etcd and the
// owner of a VIP come last, because each of their moves has a cost.
func (a *Assessment) InOrder(action Action) ([]Permission, error) {
	var first, last []Permission
	for _, n := range a.Snapshot.Each() {
		p, err := a.CanI(action, n.Name)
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

// canFail returns how many nodes can fail at the same time, whichever they are. It is 0 if can-i does not say yes for each.
func canFail(a *Assessment) int {
	list, err := a.InOrder(Reboot)
	isRefused := func(p Permission) bool { return p.Answer != Yes }
	if err != nil || len(a.VIPs) == 0 || slices.ContainsFunc(list, isRefused) {
		return 0
	}
	many := a.Etcd().Tolerance
	for _, p := range list {
		for _, v := range p.VIPs {
			many = min(many, len(v.To))
		}
	}
	return max(1, many)
}
