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

// This file builds the steps that stop, wipe or restore something. Each step is only suggested if
// it is proven to be necessary and etcd can tolerate it.

// talosctlForNode returns a talosctl command for exactly one node.
func talosctlForNode(n *cluster.Node, subcommand string) []remedy.Step {
	return talosctl([]string{n.At()}, subcommand)
}

// stepsIfQuorumSurvives returns the given steps, which take a node down, if etcd tolerates the loss of the node.
// Otherwise it returns advice on what to wait for.
func (d *Diagnosis) stepsIfQuorumSurvives(n *cluster.Node, proof remedy.Proof, steps ...remedy.Step) []remedy.Step {
	if d.Etcd.Quorum.ToleratesLossOf(n) == quorum.Won {
		return remedy.GuardDisruptiveSteps(proof, quorum.Won, steps...)
	}
	if len(d.Snapshot.Nodes) == 1 && d.Etcd.Quorum.Voters.QuorumSize() < 2 {
		return advise("The fix requires a reboot of %s, the only control plane node. Choose a time when the Kubernetes API can be down.", n.Name)
	}
	return fix(
		advise("The fix requires a reboot of %s, but etcd may need that node for quorum. Wait until the reboot is safe:", n.Name),
		command("vipctl can-i reboot %s", n.Name),
	)
}

// guardedRebootSteps returns the steps that reboot a node, subject to the conditions of stepsIfQuorumSurvives. The
// explanation introduces the command.
func (d *Diagnosis) guardedRebootSteps(n *cluster.Node, proof remedy.Proof, explanation string) []remedy.Step {
	return d.stepsIfQuorumSurvives(n, proof, rebootSteps(n, explanation)...)
}

func rebootSteps(n *cluster.Node, explanation string) []remedy.Step {
	return fix(advise("%s", explanation), talosctlForNode(n, "reboot"))
}

// removeLeftoverAddressesSteps returns the steps that remove addresses which another program added to a node. If
// etcd has already lost quorum, the reboot does no further harm.
func (d *Diagnosis) removeLeftoverAddressesSteps(n *cluster.Node) []remedy.Step {
	const explanation = "Reboot the node to remove the addresses:"
	proof := remedy.OnlyIf("the addresses remain on the node")
	if d.Etcd.Quorum.CurrentStatus() == quorum.Lost {
		return remedy.GuardDisruptiveSteps(proof, quorum.Won, rebootSteps(n, explanation)...)
	}
	return d.guardedRebootSteps(n, proof, explanation)
}

// waitForPreviousNodeSteps delays the steps that take a node down until the nodes before it in the scope have
// recovered, unless etcd tolerates the loss of all of them at once.
func waitForPreviousNodeSteps(on scope, n *cluster.Node, steps []remedy.Step) []remedy.Step {
	down := on.nodes[:slices.Index(on.nodes, n.Name)+1]
	if len(down) < 2 || on.d.Etcd.Quorum.SurvivesWithout(down...) == quorum.Won {
		return steps
	}
	return fix(advise("Wait until the next reboot is safe:"), command("vipctl can-i reboot %s", n.Name), steps)
}

// removeMemberSteps returns the steps that permanently remove an etcd member. It returns none for a
// member that may still be running.
func (d *Diagnosis) removeMemberSteps(m *analysis.Member, proof remedy.Proof) []remedy.Step {
	var memberNodes []string
	if m.State != analysis.Replaced && m.Node != nil {
		if !d.Etcd.Liveness.IsDown(m.Node) && m.Node.Reachable.Reason != cluster.Maintenance {
			return nil
		}
		memberNodes = []string{m.Node.Name}
	}
	remove := talosctl(scope{d: d, nodes: memberNodes}.addressOutsideScope(), "etcd remove-member %s", m.ID)
	return remedy.GuardDisruptiveSteps(proof, d.Etcd.Quorum.CurrentStatus(), remove...)
}

// rejoinSteps returns the steps that make a node rejoin etcd with an empty data directory. The other members
// must have quorum, and therefore the data. Talos refuses to wipe ETCD unless it is a separate partition
// (Reset in internal/app/machined/internal/server/v1alpha1/v1alpha1_server.go).
func (d *Diagnosis) rejoinSteps(n *cluster.Node, proof remedy.Proof) []remedy.Step {
	if !n.Services.Known() || analysis.IsRequestFailure(n.Stage) { // the node may still be starting
		return nil
	}
	explanation := "Wipe the node's EPHEMERAL partition so that the node rejoins etcd. Pod data on that partition will be lost"
	if analysis.RunsTalosMinorAtLeast(n, documents) {
		explanation += ". If etcd has its own partition, wipe ETCD,EPHEMERAL instead"
	}
	steps := fix(
		advise("%s:", explanation),
		talosctlForNode(n, "reset --system-labels-to-wipe EPHEMERAL --reboot --graceful=false"),
	)
	return remedy.GuardDisruptiveSteps(proof, d.Etcd.Quorum.SurvivesWithout(n.Name), steps...)
}

// allVIPsHandoverSteps returns the steps that move each VIP away from an owner that is not serving. Talos
// leaves a VIP on its owner for as long as the owner can renew its etcd lease. A handover requires
// that the owner reaches etcd and that every possible successor is serving.
func allVIPsHandoverSteps(d *Diagnosis, owner *cluster.Node) (steps []remedy.Step) {
	for i := range d.VIPs {
		v := &d.VIPs[i]
		if v.SoleOwner() != owner.Name || d.Etcd.Quorum.SurvivesWithout(owner.Name) != quorum.Won {
			continue
		}
		if successorsServe, _ := d.PredictMove(v, owner.Name).Verdict(); successorsServe == Pass {
			steps = fix(steps, vipHandoverSteps(d, v, owner))
		}
	}
	return steps
}

func vipHandoverSteps(d *Diagnosis, v *analysis.VIP, owner *cluster.Node) []remedy.Step {
	switch canResign, reason := d.CanResignFromElection(owner.Name); canResign {
	case Pass:
		restart := fix(advise("Restart the kubelet, which makes Talos move %s to another node:", v.Addr), talosctlForNode(owner, "service kubelet restart"))
		return remedy.GuardDisruptiveSteps(remedy.ConfirmedBySnapshot(), quorum.Won, restart...)
	case Fail:
		downtime := text.Seconds(d.MaxDowntime(v, owner.Name).Truncate(time.Second))
		return fix(
			advise("%s cannot release %s, because %s.", owner.Name, v.Addr, reason),
			advise("Wait up to %s for its etcd lease to expire and another node to acquire the VIP. Until then, check etcd:", downtime),
			command("vipctl etcd"),
		)
	default:
		return fix(advise("Check the etcd member on %s, which needs a leader to release %s:", owner.Name, v.Addr), command("vipctl etcd"))
	}
}

// MaxDowntime returns the longest time for which a VIP is down if its owner goes down.
func (d *Diagnosis) MaxDowntime(v *analysis.VIP, owner string) time.Duration {
	if canResign, _ := d.CanResignFromElection(owner); canResign != Pass {
		return d.Nodes.TimingOf(v.Addr).Crash(d.Etcd.Leadership(owner)).Upper
	}
	return d.Nodes.TimingOf(v.Addr).Handover().Upper
}

// CanResignFromElection reports whether a VIP owner can resign from the election in etcd, and the reason if it
// cannot. Without a resignation, a released VIP is down until the owner's etcd lease expires.
func (d *Diagnosis) CanResignFromElection(name string) (canResign Status, reason string) {
	owner := d.Nodes.Node(name)
	if owner == nil || analysis.IsUnreachable(owner) {
		return Fail, name + " is unreachable"
	}
	if slices.ContainsFunc(d.Snapshot.Alarms(), analysis.IsCorruptAlarm) { // etcd v3.6.12 server/etcdserver/apply/corrupt.go
		return Fail, "etcd cannot revoke leases during a CORRUPT alarm"
	}
	status := owner.LatestEtcd()
	if status.Known() && status.Value.Leader == "" {
		return Fail, "the etcd member on " + name + " has no leader"
	}
	if owner.Members.Known() { // listing the members requires a leader
		return Pass, ""
	}
	notQueried := []cluster.Reason{cluster.NotAsked, cluster.Unauthorized, cluster.Unsupported}
	if !slices.Contains(notQueried, owner.Members.Reason) { // the member is slow, or has just lost its leader
		return Unknown, "the etcd member on " + name + " is not responding"
	}
	if !status.Known() {
		return Unknown, "the etcd member on " + name + " may not have a leader"
	}
	return Pass, ""
}

// restoreEtcdSteps returns the steps for an etcd cluster that cannot regain quorum. They start with a backup
// of the remaining data.
func (d *Diagnosis) restoreEtcdSteps() []remedy.Step {
	if mayRegainQuorum(d) {
		return nil
	}
	if locked := d.Nodes.NamesMatching(analysis.IsEtcdVolumeUnavailable); len(locked) >= d.Etcd.Quorum.Shortfall() {
		return advise("Do not reset any node or restore etcd. The etcd data is still on %s, where Talos cannot unlock the disk yet.", text.List(locked))
	}
	source := d.Etcd.BestRecoverySource()
	if source == nil {
		return nil
	}
	return remedy.MarkAsRestore(d.restoreFromNodeSteps(source))
}

// etcdDatabasePath is the location of the etcd database file on a Talos node.
const etcdDatabasePath = "/var/lib/etcd/member/snap/db"

// restoreFromNodeSteps returns the steps that restore etcd from the database on the source node.
func (d *Diagnosis) restoreFromNodeSteps(source *cluster.Node) []remedy.Step {
	backUp := fix(talosctlForNode(source, "cp "+etcdDatabasePath+" ."), command("vipctl doctor explain %s", EtcdQuorum))
	members := d.Etcd.Quorum.VoterCount()
	if recoverable := members - d.Nodes.Count(d.Etcd.MustRejoin); recoverable < quorum.Size(members) {
		return remedy.GuardDisruptiveSteps(remedy.ConfirmedBySnapshot(), quorum.Won, fix(
			advise("Do not reset %s. Only that node still has the etcd data, and no other member can restore quorum.", source.Name),
			advise("Copy the etcd database from %s, then follow the restore procedure:", source.Name),
			backUp,
		)...)
	}
	proof := remedy.OnlyIf("the missing etcd members cannot be recovered, or their data is corrupt and not just locked")
	return remedy.GuardDisruptiveSteps(proof, quorum.Won, fix(
		advise("Copy the etcd database from %[1]s, then follow the restore procedure. Writes that never reached %[1]s will be lost:", source.Name),
		backUp,
	)...)
}

// mayRegainQuorum reports whether etcd may have quorum, or may regain it without a restore.
func mayRegainQuorum(d *Diagnosis) bool {
	if d.Etcd.Quorum.CurrentStatus() != quorum.Lost || d.Etcd.Quorum.Shortfall() == 0 {
		return true
	}
	// Nodes that are unreachable from here may have quorum among themselves.
	mayRunEtcd := func(n *cluster.Node) bool {
		return d.Etcd.Liveness.IsRunningButUnreachable(n) || (analysis.IsUnreachable(n) && analysis.TalosAPILayerReached(n) > analysis.NoResponse)
	}
	isReturning := func(name string) bool { return d.IsInTransition(d.Nodes.Node(name)) }
	return d.Nodes.Count(mayRunEtcd) > 0 || slices.ContainsFunc(d.Etcd.Quorum.MissingNodes(), isReturning)
}
