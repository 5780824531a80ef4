package rules

import (
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/quorum"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// Steps that stop, wipe or restore something. Each is shown only if its conditions hold.

// takeDown are steps that take a node down, or what to wait for as long as etcd needs it.
func (d *Diagnosis) takeDown(n *cluster.Node, proof remedy.Proof, steps ...remedy.Step) []remedy.Step {
	if d.Etcd.Copes(n) == quorum.Won {
		return remedy.Disrupt(n.At(), proof, quorum.Won, steps...)
	}
	if len(d.Snapshot.Nodes) == 1 && d.Etcd.Voters.Majority() < 2 {
		return []remedy.Step{remedy.Say("this takes a restart of %s, the only control-plane node: choose a time when Kubernetes can be down", n.Name)}
	}
	return []remedy.Step{
		remedy.Say("this takes a restart of %s, which etcd may need; first wait until this says yes:", n.Name),
		remedy.Run("vipctl can-i reboot %s", n.Name),
	}
}

// reboot is takeDown for a reboot, with the reason for it.
func (d *Diagnosis) reboot(n *cluster.Node, proof remedy.Proof, why string) []remedy.Step {
	return d.takeDown(n, proof, remedy.Say("%s", why), remedy.Run("talosctl -n {node} reboot"))
}

// dropAddresses makes a node lose addresses that a program has put there. If etcd has no majority anyway, a reboot costs nothing more.
func (d *Diagnosis) dropAddresses(n *cluster.Node) []remedy.Step {
	stay, why := remedy.OnlyIf("the addresses stay there after that"), "a reboot takes them away:"
	if d.Etcd.HasMajority() == quorum.Lost {
		return remedy.Disrupt(n.At(), stay, quorum.Won, remedy.Say("%s", why), remedy.Run("talosctl -n {node} reboot"))
	}
	return d.reboot(n, stay, why)
}

// inTurn makes a node wait until the others of the same symptom are back, unless etcd can do without all of them at once.
func (d *Diagnosis) inTurn(f *Symptom, n *cluster.Node, steps []remedy.Step) []remedy.Step {
	if len(f.nodes) < 2 || d.Etcd.Without(f.nodes...) == quorum.Won {
		return steps
	}
	return append([]remedy.Step{remedy.Say("then wait until this says yes:"), remedy.Run("vipctl can-i reboot %s", n.Name)}, steps...)
}

// removeMember removes a member from etcd for good, but never one that may still run.
func (d *Diagnosis) removeMember(m *analysis.Member, proof remedy.Proof) []remedy.Step {
	mayRun := m.State != analysis.Replaced && m.Node != nil && !d.Etcd.IsGone(m.Node) && m.Node.Reachable.Reason != cluster.Maintenance
	if mayRun {
		return nil
	}
	return remedy.Disrupt("", proof, d.Etcd.HasMajority(), remedy.Run("talosctl -n {anotherNode} etcd remove-member %s", m.ID))
}

// rejoin makes a node join etcd with an empty disk. The others must have a majority, and thereby the data. Talos refuses
// to wipe ETCD unless that is a partition of its own (Reset in internal/app/machined/internal/server/v1alpha1/v1alpha1_server.go).
func (d *Diagnosis) rejoin(n *cluster.Node, proof remedy.Proof) []remedy.Step {
	if !n.Services.Known() || analysis.IsUnanswered(n.Stage) { // it may just be starting
		return nil
	}
	explain := "this wipes the node's EPHEMERAL partition, after which it joins etcd again; what pods keep there is lost:"
	if analysis.HasRelease(n, documents) {
		explain = "this wipes the node's EPHEMERAL partition, after which it joins etcd again; what pods keep there is lost; if etcd has a partition of its own, name ETCD,EPHEMERAL:"
	}
	return remedy.Disrupt(n.At(), proof, d.Etcd.Without(n.Name), remedy.Say("%s", explain),
		remedy.Run("talosctl -n {node} reset --system-labels-to-wipe EPHEMERAL --reboot --graceful=false"))
}

// handOver makes another node take over a VIP whose owner does not serve, because Talos leaves it there as long as the
// owner can renew its lease. Only an owner that reaches etcd can hand it over, and every node that may be next must serve.
func (d *Diagnosis) handOver(n *cluster.Node) (steps []remedy.Step) {
	for i := range d.VIPs {
		v := &d.VIPs[i]
		served, _ := d.MoveOf(v, n.Name).Verdict()
		if v.Holder() != n.Name || served != Pass || d.Etcd.Without(n.Name) != quorum.Won {
			continue
		}
		switch resigns, stuck := d.CanResign(n.Name); resigns {
		case Pass:
			steps = append(steps, remedy.Disrupt(n.At(), remedy.Seen(), quorum.Won,
				remedy.Say("this hands %s to the next node:", v.Addr.String()), remedy.Run("talosctl -n {node} service kubelet restart"))...)
		case Fail:
			within := text.Seconds(d.OutageOf(v, n.Name).Truncate(time.Second))
			steps = append(steps, remedy.Say("wait: %s, so another node takes %s over when its lease has run out, within %s", stuck, v.Addr.String(), within),
				remedy.Run("vipctl etcd"))
		default:
			steps = append(steps, remedy.Run("vipctl etcd"), remedy.Say("it shows whether %s can hand %s over", n.Name, v.Addr.String()))
		}
	}
	return steps
}

// OutageOf is how long a VIP is gone at most if its owner goes down.
func (d *Diagnosis) OutageOf(v *analysis.VIP, owner string) time.Duration {
	if resigns, _ := d.CanResign(owner); resigns != Pass {
		return d.Nodes.TimingOf(v.Addr).Crash(d.Etcd.Leadership(owner)).Upper
	}
	return d.Nodes.TimingOf(v.Addr).Handover().Upper
}

// CanResign says whether an owner can tell etcd that it gives a VIP up, and if not, why. If it cannot, the VIP is gone
// until its lease has expired, whatever makes the owner release it.
func (d *Diagnosis) CanResign(name string) (resigns Grade, why string) {
	owner := d.Snapshot.Node(name)
	if owner == nil || analysis.Silent(owner) {
		return Fail, name + " does not respond"
	}
	etcd := owner.LatestEtcd()
	notTold := []cluster.Reason{cluster.NotAsked, cluster.Unauthorized, cluster.Unsupported}
	switch {
	case slices.ContainsFunc(d.Snapshot.Alarms(), analysis.IsCorrupt): // etcd v3.6.12 server/etcdserver/apply/corrupt.go
		return Fail, "etcd ends no lease (CORRUPT)"
	case etcd.Known() && etcd.Value.Leader == "":
		return Fail, "the etcd of " + name + " has no leader"
	case owner.Members.Known(): // etcd asks its leader for them
		return Pass, ""
	case !slices.Contains(notTold, owner.Members.Reason): // slow, or it has just lost its leader
		return Unknown, "the etcd of " + name + " does not respond"
	case etcd.Known():
		return Pass, ""
	default:
		return Unknown, "whether the etcd of " + name + " has a leader is unknown"
	}
}

// restore is for an etcd whose majority never comes back. It saves the remaining data first.
func (d *Diagnosis) restore() []remedy.Step {
	mayRun := func(n *cluster.Node) bool {
		return d.Etcd.Runs(n) || analysis.Silent(n) && analysis.TalosAPI(n) > analysis.Nothing
	}
	mayHaveMajority := d.Nodes.Count(mayRun) > 0 // on the side that does not respond from here
	comesBack := slices.ContainsFunc(d.Etcd.MissingNodes(), func(name string) bool { return d.IsInTransition(d.Snapshot.Node(name)) })
	if mayHaveMajority || comesBack || d.Etcd.Lacking() == 0 || d.Etcd.HasMajority() != quorum.Lost {
		return nil
	}
	if locked := d.Nodes.NamesOf(analysis.IsLocked); len(locked) >= d.Etcd.Lacking() {
		return []remedy.Step{remedy.Say("neither reset nor restore anything: the data of etcd is still on %s, where Talos cannot open the disk yet", text.List(locked))}
	}
	best := d.Etcd.MostData()
	if best == nil {
		return nil
	}
	save := []remedy.Step{remedy.Run("talosctl -n {node} cp /var/lib/etcd/member/snap/db ."), remedy.Run("vipctl doctor explain %s", EtcdQuorum)}
	if d.Etcd.MemberCount()-d.Nodes.Count(d.Etcd.IsOutForGood) < d.Etcd.MemberCount()/2+1 {
		why := remedy.Say("only %s still has the data of etcd, and no other member can bring the majority back: do not reset it; save its data, then restore that", best.Name)
		return remedy.Disrupt(best.At(), remedy.Seen(), quorum.Won, append([]remedy.Step{why}, save...)...)
	}
	proof := remedy.OnlyIf("the missing members never come back, or their data is broken and not just locked, save what %s has of etcd and restore it; newer data of the others is lost", best.Name)
	return remedy.Disrupt(best.At(), proof, quorum.Won, save...)
}
