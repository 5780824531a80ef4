package profile

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/vip"
)

// question is one thing that a command can object to.
type question struct{ command, subject string }

// objections holds the messages with which the commands object to a cluster.
type objections map[question][]string

func (o objections) add(command, subject, message string) {
	q := question{command, subject}
	o[q] = append(o[q], message)
}

var doctorWarns = question{"doctor", "warning or failure"}

// secondFailure repeats a node's fault on cp-4. Five nodes then have as little fault tolerance as three with one fault.
func secondFailure(f Fault) snap.Change {
	if len(f.Nodes) == 1 {
		return snap.PoweredOff(4)
	}
	return f.On(4)
}

// evaluate runs the commands on the facts that each collects. To save time, it skips the questions that are not in only,
// unless only is nil. In a larger cluster, can-i and roll also get the second fault, because they rightly allow what the
// cluster tolerates.
func evaluate(p Profile, fault, second snap.Change, only objections) objections {
	o := objections{}
	collect := func() *cluster.Snapshot {
		s := p.Cluster(fault)
		leastRole(s) // by default, these commands do not query the election
		return s
	}
	if only.includes("owner", "exit code") || only.includes("owner", "findings") {
		o.addOwner(checks.Assess(snap.ReduceToOwnerCommandFacts(collect())))
	}
	if only.includes("etcd", "exit code") {
		o.addEtcd(checks.Assess(snap.ReduceToEtcdCommandFacts(collect())))
	}
	o.addDoctor(checks.Assess(collect()))

	a := checks.Assess(p.Cluster(fault))
	if only.includes("preflight", "cp-1") || only.includes("recovery", "cp-1") {
		o.addDrill(p.Cluster(), a)
	}
	if p.Size() > Perfect.Size() {
		a = checks.Assess(p.Cluster(second, fault))
	}
	o.addPermissions(a, only)
	return o
}

func (o objections) includes(command, subject string) bool {
	return o == nil || o[question{command, subject}] != nil
}

func (o objections) addOwner(a *checks.Assessment) {
	if len(a.VIPs) == 0 {
		o.add("owner", "exit code", "no VIP")
	}
	for _, v := range a.VIPs {
		if v.Verdict != vip.Owned || v.IsDown() {
			o.add("owner", "exit code", v.Reason)
		}
		if v.Verdict == vip.SplitBrain {
			o.add("owner", "split brain", v.Reason)
		}
		for _, f := range v.Findings {
			o.add("owner", "findings", f.Message)
		}
	}
}

func (o objections) addEtcd(a *checks.Assessment) {
	state := a.Etcd()
	if state.Verdict != checks.EtcdHealthy {
		o.add("etcd", "exit code", fmt.Sprint(state.Reasons))
	}
	if state.Verdict == checks.EtcdNoQuorum {
		o.add("etcd", "quorum", fmt.Sprint(state.Reasons))
	}
}

func (o objections) addDoctor(a *checks.Assessment) {
	for _, p := range a.Problems(a.Run(checks.All())) {
		message := p.What + ". " + p.Evidence
		if p.Severity == string(checks.Fail) {
			o.add("doctor", "failure", message)
		}
		if p.Severity != string(checks.Note) {
			o.add("doctor", doctorWarns.subject, message)
		}
	}
}

// addDrill evaluates the cluster both as the state before a drill and as the state that a drill has left.
func (o objections) addDrill(before *cluster.Snapshot, a *checks.Assessment) {
	for _, b := range a.Blockers(request(checks.Drill, "cp-1")) {
		o.add("preflight", "cp-1", b.Reason)
	}
	if err := a.Recovered(before, checks.DrillTarget{VIP: snap.TestVIP, Target: "cp-1"}, false); err != nil {
		o.add("recovery", "cp-1", err.Error())
	}
}

func (o objections) addPermissions(a *checks.Assessment, only objections) {
	for _, node := range []string{"cp-1", "cp-2"} {
		for _, action := range checks.Actions {
			if action.Name == "remove" || !only.includes("can-i", action.Name+" "+node) { // removing a working member is never allowed
				continue
			}
			permission, err := a.CanI(action, node)
			if err != nil {
				o.add("can-i", action.Name+" "+node, err.Error())
			}
			for _, b := range permission.Blockers {
				o.add("can-i", action.Name+" "+node, b.Reason)
			}
		}
		if !only.includes("roll", node) {
			continue
		}
		for _, b := range a.Blockers(request(checks.Roll, node)) {
			o.add("roll", node, b.Reason)
		}
	}
}

func request(procedure checks.Procedure, node string) checks.Request {
	return checks.Request{Action: checks.Reboot, Procedure: procedure, Node: node, VIPs: []netip.Addr{snap.TestVIP}}
}

func TestOwnerAndEtcdAreRight(t *testing.T) {
	for _, p := range All {
		for owner := 1; owner <= p.Size(); owner++ {
			for _, v := range checks.Assess(snap.ReduceToOwnerCommandFacts(p.Cluster(snap.MoveVIP(owner)))).VIPs {
				if v.Owner != snap.NodeName(owner) {
					t.Errorf("%s: the owner of %s is %q; want cp-%d", p.Name, v.Addr, v.Owner, owner)
				}
			}
		}
		state := checks.Assess(snap.ReduceToEtcdCommandFacts(p.Cluster())).Etcd()
		if state.Leader != "cp-1" || state.Healthy != p.Size() || state.Tolerance != p.Size()/2 {
			t.Errorf("%s: etcd is %+v; want %d healthy voters and the leader cp-1", p.Name, state, p.Size())
		}
	}
}
