package etcd

import (
	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/evidence"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// AlarmsID is the ID of AlarmsCheck.
const AlarmsID = "etcd-alarms"

// AlarmsCheck verifies that etcd has no active alarms.
var AlarmsCheck = diagnosis.Check{
	ID:       AlarmsID,
	Category: diagnosis.CategoryEtcd,
	Title:    "etcd has no active alarms",
	Impact:   "etcd grants no new leases, so the VIP can fail over only to a node that is already in the election.",
	Evidence: []diagnosis.Evidence{diagnosis.Condition(requireAlarms), diagnosis.EtcdStatus, diagnosis.EtcdConfig},
	Rules:    []diagnosis.Rule{checkAlarms, checkDatabaseSize, checkPastAlarms},
	Details: []string{
		"During an alarm, Kubernetes rejects writes. During a CORRUPT alarm, the VIP cannot fail over at all.",
		"etcd raises a NOSPACE alarm when its database reaches `quota-backend-bytes`, and the check warns above " +
			"80% of that quota. Run `talosctl -n NODE etcd defrag` on one member at a time, because a member serves no " +
			"requests until it has finished.",
		"Alarms do not clear automatically. Fix the cause, then run `talosctl -n NODE etcd alarm disarm`. " +
			"*Source:* [siderolabs/talos#4888](https://github.com/siderolabs/talos/issues/4888).",
		"Before Talos 1.9.6, and in 1.10.0, the `os:reader` role cannot read alarms or member status. The check is " +
			"then skipped, and the result of `vipctl can-i` is unknown. Use the `os:operator` role instead. *Source:* " +
			"[siderolabs/talos#10824](https://github.com/siderolabs/talos/pull/10824).",
	},
}

// AlarmsHidden is the message for a talosconfig role that may not read etcd alarms on any node.
const AlarmsHidden = "cannot read etcd alarms without the os:operator role on Talos 1.10.0 and releases before 1.9.6"

var (
	alarmActive = diagnosis.Type{
		Check: AlarmsID, Severity: diagnosis.Fail, Breaks: diagnosis.Leases, Blocks: diagnosis.AllActions,
		Summary:     "{source} raised a {alarm} alarm",
		Loss:        "Kubernetes rejects writes.",
		Impact:      "etcd grants no new leases, so a node that restarts cannot rejoin the VIP election.",
		BlockReason: "etcd grants no new leases during a {alarm} alarm, so the node could not rejoin the VIP election",
	}
	databaseNearlyFull = diagnosis.Type{
		Check: AlarmsID, Severity: diagnosis.Warn,
		Summary:  "the etcd database on {nodes} is over 80% full",
		Evidence: "The quota is {quota} MiB, and {node} has {live} MiB of live data.",
		Impact:   "When the database is full, etcd raises a NOSPACE alarm, and Kubernetes rejects writes.",
		Fix: []string{
			defragmentInTurn,
			"$ talosctl -n {each} etcd defrag",
			"If defragmentation does not free enough space, increase quota-backend-bytes in {etcdArgsSetting}:",
			diagnosis.EditAllConfigs,
		},
	}
	pastSpaceAlarm = diagnosis.Type{
		Check: AlarmsID, Severity: diagnosis.Note,
		Summary: "etcd on {nodes} reached its quota and rejected writes until the NOSPACE alarm was disarmed",
	}
)

const (
	rebootToApplySettings = `Then reboot the nodes one at a time, in the order that {vipctl can-i reboot} shows.`
	defragmentInTurn      = "Defragment the members one at a time, because a member serves no requests until it has finished:"
	disarmAlarm           = "$ talosctl -n {other} etcd alarm disarm"
)

func requireAlarms(d *diagnosis.Diagnosis) diagnosis.Outcome {
	switch {
	case d.Nodes.Any(analysis.ReportsAlarms):
		return diagnosis.Met
	case !d.Nodes.WasEtcdQueried():
		return diagnosis.Skipped(notCollected)
	case d.Nodes.AreAlarmsForbidden():
		return diagnosis.NotChecked("alarms", AlarmsHidden)
	default:
		return diagnosis.Missing("no etcd member returned the alarm list")
	}
}

func checkAlarms(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	alarms := d.Etcd.ConsolidatedAlarms()
	for _, alarm := range alarms {
		source, m := "etcd", d.Etcd.Member(alarm.MemberID)
		if m != nil {
			source = "etcd member " + m.Label()
		} else if alarm.MemberID != "" {
			source = "etcd member " + alarm.MemberID
		}
		s := found.Add(&alarmActive).With("source", source).With("alarm", alarm.Alarm)
		s.BlockedNodes = d.Nodes.NamesMatching(func(n *cluster.Node) bool { return !d.Etcd.Liveness.IsDown(n) })
		if analysis.IsCorruptAlarm(alarm) {
			if len(alarms) > 1 {
				s.AddFix("Repair one member at a time, and run {vipctl doctor} again after each. Wiping several at once can lose quorum.")
			}
			adviseOnCorruption(d, s, alarm, m)
		} else {
			adviseOnFullDatabase(d, s)
		}
	}
}

// adviseOnCorruption adds the steps that replace the divergent data and then disarm the alarm, which never clears
// automatically.
func adviseOnCorruption(d *diagnosis.Diagnosis, s *diagnosis.Symptom, alarm cluster.Alarm, m *analysis.Member) {
	// etcd also refuses to revoke leases (v3.6.12 server/etcdserver/apply/corrupt.go).
	s.Loss, s.Impact = "Kubernetes rejects reads and writes.", "The VIP can no longer fail over."
	s.AddFix("Do not wipe any node before you have saved the data of every member:", diagnosis.BackUpEtcd)
	switch {
	case m == nil && len(d.Etcd.Members) == 1:
		s.AddFix("The alarm survives a restore. If you have just restored etcd, the data has already been replaced.")
	case alarm.MemberID == "": // no quorum of members has the same data (checkPeerHashes in v3.7.4 server/etcdserver/corrupt.go)
		s.AddFix("etcd cannot determine which member is corrupt, so a wiped member could receive corrupt data. " +
			"Restore all nodes from one copy, with the steps that the backup prints.")
	case m != nil && m.Node != nil:
		s.Nodes = []string{m.Node.Name}
		if !s.AddRejoin(remedy.ConfirmedBySnapshot()) {
			s.AddFix(diagnosis.RecoverOtherMembers("The data on {nodes} must be replaced, but etcd needs this member for quorum.")...)
			return
		}
	}
	s.Steps = append(s.Steps, remedy.AsAlternatives(s.ExpandSteps("After the corrupt data has been replaced, disarm the alarm:", disarmAlarm))...)
}

// adviseOnFullDatabase adds the steps that free space in the databases and disarm the alarm.
func adviseOnFullDatabase(d *diagnosis.Diagnosis, s *diagnosis.Symptom) {
	defragment := []string{defragmentInTurn, "$ talosctl -n {every} etcd defrag", "Then disarm the alarm:", disarmAlarm}
	if !d.Nodes.Any(analysis.IsNearQuotaAfterDefrag) {
		s.AddFix(defragment...)
		return
	}
	s.AddFix("Live data fills the quota, so the alarm will return unless you delete data or increase the quota.",
		"Stop the client that writes the data. Delete its unneeded Kubernetes objects, or increase quota-backend-bytes in {etcdArgsSetting}:",
		diagnosis.EditAllConfigs)
	s.AddFix(defragment...)
	// The reboots come last, because a node that reboots during the alarm cannot rejoin the VIP election.
	s.AddFixIfEtcdNeedsReboot(`A new quota requires a reboot. Reboot the nodes one at a time, in the order that {vipctl can-i reboot} shows.`,
		"If the alarm returns before all nodes have rebooted, disarm it again.")
}

func checkDatabaseSize(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	for _, n := range d.Nodes.Each() {
		if d.Nodes.IsDatabaseNearQuota(n) {
			s := found.Add(&databaseNearlyFull, n.Name).With("quota", analysis.QuotaOf(n)>>20).With("live", n.LatestEtcd().Value.DBInUse>>20)
			s.AddFixIfEtcdNeedsReboot(rebootToApplySettings)
		}
	}
}

// checkPastAlarms reports NOSPACE alarms that have been disarmed.
func checkPastAlarms(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	if len(d.Snapshot.Alarms()) > 0 {
		return
	}
	for _, n := range d.Nodes.Each() {
		for _, event := range n.Past.Value {
			at := d.Nodes.Clocks.ToLocalTime(n, event.From)
			if event.What == cluster.SpaceAlarm && d.Snapshot.TakenAt.Sub(at) < evidence.RecentPeriod {
				found.Add(&pastSpaceAlarm, n.Name).At(at)
			}
		}
	}
}
