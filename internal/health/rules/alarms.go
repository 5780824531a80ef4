package rules

import (
	"fmt"
	"slices"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// EtcdAlarms is the ID of the check for etcd alarms and nearly full databases.
const EtcdAlarms = "etcd-alarms"

var etcdAlarmsCheck = Check{
	ID:       EtcdAlarms,
	Category: CategoryEtcd,
	Title:    "etcd has no active alarms",
	Impact:   "etcd grants no new leases, so the VIP can fail over only to a node that is already in the election.",
	Requires: requireAlarms,
	Rules:    []Rule{checkEtcdAlarms, checkDatabaseSize},
	// A member that is down must be recovered before another one is defragmented or replaced.
	After: []Rule{checkVoters, checkNonMembers},
	Details: []string{
		"During an alarm, etcd accepts no writes and grants no leases. The VIP can fail over only to nodes that " +
			"are already in the election. During a CORRUPT alarm, it cannot fail over at all.",
		"Alarms do not clear automatically. To clear them, run `talosctl etcd alarm disarm`. *Source:* " +
			"[siderolabs/talos#4888](https://github.com/siderolabs/talos/issues/4888).",
		"Before Talos 1.9.6, and in 1.10.0, the `os:reader` role cannot read alarms or member status. The check is " +
			"then skipped, and the result of `vipctl can-i` is unknown. Use the `os:operator` role instead. *Source:* " +
			"[siderolabs/talos#10824](https://github.com/siderolabs/talos/pull/10824).",
	},
}

var (
	alarmActive = &symptomType{
		Check: EtcdAlarms, Severity: Fail, breaks: leases, impactMode: impactAndEffects,
		blocks: blockRule{actions: allActions, certainty: Fail},
	}
	databaseNearlyFull = &symptomType{Check: EtcdAlarms, Severity: Warn}
)

// checkEtcdAlarms reports each active alarm.
func checkEtcdAlarms(d *Diagnosis, found *Symptoms) {
	for _, alarm := range consolidatedAlarms(d) {
		// Corruption is specific to one member. A full database affects all of them.
		var nodes []string
		if m := d.Etcd.Member(alarm.MemberID); analysis.IsCorruptAlarm(alarm) && m != nil && m.Node != nil {
			nodes = []string{m.Node.Name}
		}
		mayBeUp := d.Nodes.NamesMatching(func(n *cluster.Node) bool { return !d.Etcd.Liveness.IsDown(n) })
		found.report(d, Symptom{symptomType: alarmActive, nodes: nodes, describe: describeAlarm(d, alarm)}).setBlockedNodes(mayBeUp)
	}
}

// consolidatedAlarms returns etcd's alarms. If a quorum of members is reported as corrupt, any member
// could be the corrupt one, so those alarms become a single alarm without a member.
func consolidatedAlarms(d *Diagnosis) []cluster.Alarm {
	alarms := d.Snapshot.Alarms()
	others := slices.DeleteFunc(slices.Clone(alarms), analysis.IsCorruptAlarm)
	if corrupt := len(alarms) - len(others); corrupt < max(2, d.Etcd.Quorum.Voters.QuorumSize()) {
		return alarms
	}
	return append(others, cluster.Alarm{Alarm: "CORRUPT"})
}

// checkDatabaseSize reports databases that are close to their quota.
func checkDatabaseSize(d *Diagnosis, found *Symptoms) {
	for _, n := range d.Nodes.Each() {
		if d.Nodes.IsDatabaseNearQuota(n) {
			found.report(d, Symptom{symptomType: databaseNearlyFull, nodes: []string{n.Name}, describe: describeNearlyFullDatabase(n)})
		}
	}
}

func describeAlarm(d *Diagnosis, alarm cluster.Alarm) func(scope) message {
	source := "etcd"
	if m := d.Etcd.Member(alarm.MemberID); m != nil {
		source = "etcd member " + m.Label()
	} else if alarm.MemberID != "" {
		source = "etcd member " + alarm.MemberID
	}
	return func(on scope) message {
		m := message{
			Summary:     fmt.Sprintf("%s raised a %s alarm", source, alarm.Alarm),
			Impact:      joinSentences(append([]string{"etcd grants no new leases."}, describeRemainingFailovers(d, alarm)...)),
			BlockReason: fmt.Sprintf("etcd grants no new leases during a %s alarm, so the node could not rejoin the VIP election", alarm.Alarm),
		}
		if analysis.IsCorruptAlarm(alarm) {
			m.Fix = corruptAlarmFix(d, on, alarm)
		} else {
			m.Fix = spaceAlarmFix(d, on)
		}
		return m
	}
}

// describeRemainingFailovers returns a sentence for each owned VIP that states how often it can still fail
// over: once for each node that already has a lease. During a CORRUPT alarm, etcd also refuses to
// revoke leases, so the VIP stays with its owner (v3.6.12 server/etcdserver/apply/corrupt.go).
func describeRemainingFailovers(d *Diagnosis, alarm cluster.Alarm) (sentences []string) {
	for _, v := range d.VIPs {
		if len(v.Owners) == 0 {
			continue
		}
		candidates := d.Nodes.Count(func(n *cluster.Node) bool {
			_, isOwner := n.Holds(v.Addr)
			return len(n.Campaigns.Value) > 0 && !isOwner
		})
		if candidates == 0 || analysis.IsCorruptAlarm(alarm) {
			sentences = append(sentences, fmt.Sprintf("VIP %s can no longer fail over.", v.Addr))
		} else {
			sentences = append(sentences, fmt.Sprintf("VIP %s can fail over only %s.", v.Addr, text.Count(candidates, "more time", "more times")))
		}
	}
	return sentences
}

// corruptAlarmFix returns steps that replace the divergent data and then disarm the alarm, which
// never clears automatically. They start with a backup, because the other members' data may
// be damaged too.
func corruptAlarmFix(d *Diagnosis, on scope, alarm cluster.Alarm) []remedy.Step {
	if alarm.MemberID == "" {
		return unattributedCorruptAlarmFix(on)
	}
	backUp := fix(
		advise("Take an etcd snapshot first:"),
		talosctl(on.addressOutsideScope(), "etcd snapshot etcd.db"),
		advise("If the snapshot fails, copy the database file instead:"),
		talosctl(on.addressOutsideScope(), "cp %s etcd-backup", etcdDatabasePath),
	)
	disarm := talosctl(on.addressOutsideScope(), "etcd alarm disarm")

	m := d.Etcd.Member(alarm.MemberID)
	if m == nil || m.Node == nil {
		return fix(backUp, advise("After the corrupt member has been removed or resynchronized, disarm the alarm:"), disarm)
	}
	rejoin := d.rejoinSteps(m.Node, remedy.ConfirmedBySnapshot())
	if len(rejoin) == 0 {
		return fix(
			backUp,
			advise("The data on %s must be replaced, but etcd needs this member for quorum. Recover the other members first:", m.Label()),
			command("vipctl etcd"),
		)
	}
	return fix(
		backUp,
		advise("The data on %s differs from the other members' data and must be replaced.", m.Label()),
		rejoin,
		advise("After %s has rejoined etcd, disarm the alarm:", m.Label()),
		disarm,
	)
}

// unattributedCorruptAlarmFix returns the steps for a CORRUPT alarm without a member ID. Such an alarm means
// that no quorum of members has the same data (checkPeerHashes in etcd v3.7.4 server/etcdserver/corrupt.go).
//
// The steps copy the database files, because "talosctl etcd snapshot" can fail on a corrupt cluster.
func unattributedCorruptAlarmFix(on scope) []remedy.Step {
	backUp := advise("Do not wipe any node before you have copied the database of every member:")
	for _, address := range on.reachableAddresses() {
		backUp = fix(backUp, talosctl([]string{address}, "cp %s %s", etcdDatabasePath, "etcd-"+address))
	}
	return fix(
		backUp,
		advise("etcd cannot determine which member is corrupt. The leader's log groups the members by the hash of their data:"),
		talosctl(on.reachableAddresses(), "logs etcd"),
		advise("Only if a quorum of members has the same hash, replace the data of the other members. "+
			"Otherwise, a wiped member can receive corrupt data, so restore all nodes from one copy:"),
		command("vipctl doctor explain %s", EtcdQuorum),
		advise("Finally, disarm the alarm:"),
		talosctl(on.addressOutsideScope(), "etcd alarm disarm"),
	)
}

// spaceAlarmFix returns steps that free space in the databases and disarm the alarm.
func spaceAlarmFix(d *Diagnosis, on scope) []remedy.Step {
	steps := fix(
		advise("Defragment the members one at a time:"),
		talosctlPerAddress(on.reachableAddresses(), "etcd defrag"),
		advise("Then disarm the alarm:"),
		talosctl(on.addressOutsideScope(), "etcd alarm disarm"),
	)
	if d.Nodes.Count(analysis.IsNearQuotaAfterDefrag) == 0 {
		return steps
	}
	// The reboots come last, because a node that reboots during the alarm cannot rejoin the VIP election.
	return fix(
		advise("Live data fills the quota, so the alarm will return unless you delete data or increase the quota."),
		advise("Stop the client that writes the data. Delete its unneeded Kubernetes objects, or increase quota-backend-bytes in cluster.etcd.extraArgs:"),
		talosctlPerAddress(on.reachableAddresses(), "edit machineconfig"),
		steps,
		advise(`A new quota requires a reboot. Reboot the nodes one at a time, in the order that "vipctl can-i reboot" shows.`),
		advise("If the alarm returns before all nodes have rebooted, disarm it again."),
	)
}

func describeNearlyFullDatabase(n *cluster.Node) func(scope) message {
	quotaMiB := analysis.QuotaOf(n) >> 20
	return func(on scope) message {
		m := message{
			Summary: fmt.Sprintf("the etcd database on %s is over 80%% full", on.names()),
			Impact:  "When the database is full, etcd raises a NOSPACE alarm and accepts no writes. The VIP can then fail over only to nodes that are already in the election.",
		}
		if analysis.IsNearQuotaAfterDefrag(n) {
			m.Evidence = fmt.Sprintf("Live data takes up more than 80%% of the %d MiB quota.", quotaMiB)
			m.Fix = raiseQuotaSteps(on, "Defragmentation would not free enough space. Increase")
			return m
		}
		m.Evidence = fmt.Sprintf("The quota is %d MiB.", quotaMiB)
		m.Fix = fix(
			advise("Defragment the members one at a time:"),
			talosctlPerAddress(on.addresses(), "etcd defrag"),
			raiseQuotaSteps(on, "If defragmentation does not free enough space, increase"),
		)
		return m
	}
}

// raiseQuotaSteps returns the steps that raise the database quota. lead is the instruction up to the name of the setting.
func raiseQuotaSteps(on scope, lead string) []remedy.Step {
	return fix(
		advise("%s quota-backend-bytes in cluster.etcd.extraArgs:", lead),
		talosctlPerAddress(on.reachableAddresses(), "edit machineconfig"),
		advise(rebootToApplyEtcdSettings),
	)
}
