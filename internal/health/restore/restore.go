package restore

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/quorum"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// avoidRestore returns the next steps if the cluster may recover without a restore, or else nil.
func (r Request) avoidRestore(kept *etcdCluster) []remedy.Step {
	if !r.hasUnattributedCorruption() {
		// A learner keeps reporting a leader that has failed.
		hasLeader := func(n *cluster.Node) bool { return n.LatestEtcd().Value.Leader != "" && !n.LatestEtcd().Value.Learner }
		if slices.ContainsFunc(kept.nodes, hasLeader) {
			return r.await(time.Minute, "etcd has a leader, so it may have quorum.")
		}
		if kept.canRegainQuorum() != quorum.Lost && len(r.outdatedPeerAddresses()) == 0 {
			return r.repair(kept)
		}
	}
	if unqueried := r.unqueriedMembers(kept); len(unqueried) > 0 {
		return r.queryAlso(unqueried)
	}
	if running := r.nodesMatching(r.Etcd.Liveness.MayRunEtcd); len(running) > 0 {
		return r.retry("%s may still be running or booting. Restore access to the Talos API, or power off a node that cannot be repaired.", names(running))
	}
	if unreadable := r.nodesMatching(r.isUnreadable); len(unreadable) > 0 {
		return r.shutDown(unreadable)
	}
	return nil
}

// repair returns the steps for a cluster whose intact members may be a quorum.
func (r Request) repair(kept *etcdCluster) []remedy.Step {
	intact := kept.intactVoters()
	isCertain, verb := kept.canRegainQuorum() == quorum.Won, "may be"
	if isCertain {
		verb = "is"
	}
	steps := []remedy.Step{
		instruction("Do not wipe any node. The data on %s is intact, and %s enough for quorum. Repair etcd instead:", names(intact), verb), doctor,
		instruction("If a node cannot be repaired, power it off, and repeat the backup. Keep the latest copy, which is %s", kept.latest.File),
	}
	if isCertain || slices.ContainsFunc(intact, analysis.IsEtcdStopped) {
		return steps
	}
	oldest := intact[len(intact)-1]
	steps = append(steps,
		instruction("A learner has no vote, and the copies do not show reliably which member is one. Only if no other member can return, "+
			"and %s reach each other but still elect no leader, shut down %s, and treat it as lost:", names(intact), oldest.Name),
		r.Talosctl(oldest, "shutdown", "--force"))
	return append(steps, r.repeat()...)
}

// restore returns the steps that wipe every saved node, and restore one copy on one node. Talos refuses that bootstrap
// if the wipe has failed.
func (r Request) restore(kept *etcdCluster) []remedy.Step {
	selected := r.selectCopy(kept)
	if selected.isEmpty() {
		return r.retry("The database on %s is empty. Choose another copy.", selected.Node)
	}
	source := r.Snapshot.Node(selected.Node) // is wiped last, so that an interrupted restore can start again
	saved := append(r.nodesMatching(func(n *cluster.Node) bool { return r.isSaved(n) && n != source }), source)
	wipe, isWipe := r.wipe(kept, saved)
	if !isWipe {
		return append(r.conditions(kept), wipe...)
	}
	// A node whose etcd runs has shown that its disk and configuration work.
	target := cmp.Or(analysis.FindFirst(kept.nodes, func(n *cluster.Node) bool { return !analysis.IsEtcdStopped(n) }), source)
	return slices.Concat(r.conditions(kept), r.describeSelection(selected), wipe, r.bootstrap(target, selected), r.afterRestore(kept))
}

// selectCopy returns the latest copy. If the members have different data, the operator's choice takes precedence.
func (r Request) selectCopy(kept *etcdCluster) Copy {
	if r.Keep != "" && r.hasUnattributedCorruption() {
		return r.copyOf(r.Snapshot.Node(r.Keep))
	}
	return kept.latest
}

// describeSelection names the copy to restore, and its alternatives.
func (r Request) describeSelection(selected Copy) []remedy.Step {
	steps := []remedy.Step{
		instruction("These steps restore the data of %s at revision %d. Writes that never reached %[1]s are lost. "+
			"If the state of any node changes before you start, repeat the backup instead.", selected.Node, selected.Revision),
	}
	if r.Keep == "" && r.hasUnattributedCorruption() {
		steps = append(steps, instruction("To restore the copy of another node, repeat the backup with --keep NODE instead."))
	}
	wasWiped := func(n *cluster.Node) bool { return r.copyOf(n).State == Absent || analysis.RestoreError(n) != "" }
	if wiped := r.nodesMatching(wasWiped); len(wiped) > 0 {
		steps = append(steps, instruction("If you wiped %s for this restore, use the file that the first backup selected instead.", names(wiped)))
	}
	if r.Earlier.Revision > selected.Revision && r.Keep == "" { // the earlier copy may be that of the discarded cluster
		return append(steps, instruction(`The earlier backup %s has the higher revision %d. Only if you saved it from this cluster since its `+
			`last restore, check it with "vipctl etcd verify", and restore that file instead.`, r.Earlier.File, r.Earlier.Revision))
	}
	return append(steps,
		instruction(`Compare your earlier backups with "vipctl etcd verify". If a valid one has a revision above %d, `+
			"and was saved from this cluster since its last restore, restore that file instead.", selected.Revision))
}

// bootstrap returns the steps that start etcd from the copy.
func (r Request) bootstrap(target *cluster.Node, selected Copy) (steps []remedy.Step) {
	steps = []remedy.Step{
		instruction("When %s has booted, restore the copy:", target.Name),
		r.Talosctl(target, "bootstrap", "--recover-from="+selected.File),
	}
	if slices.ContainsFunc(r.Etcd.Alarms(), analysis.IsCorruptAlarm) {
		steps = append(steps,
			instruction("The copy includes the CORRUPT alarm. When etcd has started, disarm the alarm:"),
			r.Talosctl(target, "etcd", "alarm", "disarm"))
	}
	return steps
}

func (r Request) afterRestore(kept *etcdCluster) []remedy.Step {
	steps := []remedy.Step{instruction("The VIP returns after about a minute."), instruction(diagnosis.RestartWatchers)}
	if lost := r.lostNodes(kept); len(lost) > 0 {
		steps = append(steps, instruction("Reinstall or replace %s. Each node then joins etcd automatically.", text.List(lost)))
	}
	return append(steps, instruction("Then get the next step:"), doctor)
}

// conditions returns what the operator must verify before a restore, because no query can show it.
func (r Request) conditions(kept *etcdCluster) (steps []remedy.Step) {
	if lost := r.lostNodes(kept); len(lost) > 0 {
		steps = append(steps,
			instruction("Continue only if the etcd data of %s is permanently lost. Verify that at the console or hypervisor. "+
				"A node that is rebooting, repairable or cut off from this network is not lost, so bring it back instead.", text.List(lost)),
			instruction("Keep a lost node off until it is reinstalled. With its old data, it could form a second cluster."))
	}
	if outdated := r.outdatedPeerAddresses(); len(outdated) > 0 {
		steps = append(steps, instruction("Continue only if the peer addresses %s cannot return. "+
			"First make %s select a permanent address on every node%s.", text.List(outdated), r.EtcdSubnetsSetting(), r.VIPExclusion()))
	}
	if suspect := r.nodesMatching(func(n *cluster.Node) bool { return analysis.EtcdFailureCause(n) == analysis.DataSuspect }); len(suspect) > 0 {
		steps = append(steps, instruction("Continue only if etcd on %s fails at every start because of its data.", names(suspect)))
	}
	if r.hasUnattributedCorruption() {
		steps = append(steps, instruction("The members have different data, and etcd cannot determine which is right. "+
			"Continue only if you have chosen the copy to restore. The leader's log lists the hash of each member's data."))
	}
	return append(steps, instruction(diagnosis.UseOriginalSecrets))
}

// lostNodes returns the unreachable nodes, and the members that no node in the snapshot matches.
func (r Request) lostNodes(kept *etcdCluster) []string {
	lost := r.Nodes.NamesMatching(analysis.IsUnreachable)
	for _, m := range r.membersWithoutNode(kept) {
		lost = text.AppendUnique(lost, kept.memberName(m))
	}
	return lost
}

func (r Request) membersWithoutNode(kept *etcdCluster) []cluster.Member {
	return slices.DeleteFunc(slices.Clone(kept.members()), func(m cluster.Member) bool {
		return nodeOf(m, r.Snapshot.Each()) != nil
	})
}

// unqueriedMembers returns the addresses of the members that only the copy lists. Without quorum, etcd does not list them.
func (r Request) unqueriedMembers(kept *etcdCluster) (addresses []string) {
	for _, m := range r.membersWithoutNode(kept) {
		addr := analysis.PeerAddr(&analysis.Member{Member: m})
		isEndpoint := slices.ContainsFunc(r.Snapshot.Endpoints, func(e cluster.Endpoint) bool { return slices.Contains(e.Addresses, addr) })
		if addr.IsValid() && !isEndpoint {
			addresses = append(addresses, addr.String())
		}
	}
	return addresses
}

func (r Request) queryAlso(addresses []string) []remedy.Step {
	flag, all := "--endpoints", slices.Clone(addresses)
	if r.Snapshot.Forwarded {
		flag = "--nodes"
	}
	for _, n := range r.Snapshot.Each() {
		all = text.AppendUnique(all, n.At())
	}
	slices.Sort(all)
	return []remedy.Step{
		instruction("Do not wipe any node. etcd has further members, which were not queried. Repeat the backup with %s:", text.List(addresses)),
		r.Backup.WithArgs([]string{flag, strings.Join(all, ",")}),
	}
}

// outdatedPeerAddresses returns the addresses that etcd dials, although no node has them. Changing them requires quorum.
func (r Request) outdatedPeerAddresses() []string {
	outdated, _ := r.Etcd.Peers.UnreachableAddresses()
	return outdated
}

// hasUnattributedCorruption reports whether the members have different data, and etcd cannot determine which is corrupt.
func (r Request) hasUnattributedCorruption() bool {
	isUnattributed := func(a cluster.Alarm) bool { return analysis.IsCorruptAlarm(a) && a.MemberID == "" }
	return len(r.Etcd.Members) > 1 && slices.ContainsFunc(r.Etcd.ConsolidatedAlarms(), isUnattributed)
}
