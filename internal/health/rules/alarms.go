package rules

import (
	"fmt"
	"slices"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// EtcdAlarms is a check.
const EtcdAlarms = "etcd-alarms"

var etcdAlarmsCheck = Check{
	ID:       EtcdAlarms,
	Category: CategoryEtcd,
	Title:    "etcd has no active alarms",
	Impact:   "etcd grants no new leases, so the VIP can move only to a node that is already in the election",
	Requires: knowsAlarms,
	Rules:    []Rule{findAlarms, findFullDatabases},
	Details: []string{
		"During an alarm, etcd accepts no writes and grants no lease: the VIP can move only to nodes that " +
			"already wait for it, and not at all with CORRUPT.",
		"Only `talosctl etcd alarm disarm` ends an alarm. *Source:* " +
			"[siderolabs/talos#4888](https://github.com/siderolabs/talos/issues/4888).",
		"Before Talos 1.9.6, and in 1.10.0, `os:reader` can read neither alarms nor members' status. The " +
			"check is then skipped, and `vipctl can-i` cannot tell: use the role `os:operator`. *Source:* " +
			"[siderolabs/talos#10824](https://github.com/siderolabs/talos/pull/10824).",
	},
}

var (
	alarmed = &symptomType{Check: EtcdAlarms, Grade: Fail, breaks: leases, impactMode: impactAndEffects,
		what: "etcd has the alarm {1}{2}", means: "etcd grants no new lease{3}",
		blocks: blockRule{actions: allActions, certainty: Fail, why: "etcd has the alarm {1}: no node gets a new lease, so the VIP cannot return to it"}}
	nearlyFull = &symptomType{Check: EtcdAlarms, Grade: Warn,
		what:  "etcd's database on {nodes} is more than 80 % full: its quota is {1} MiB",
		means: "once it is full, etcd raises the alarm NOSPACE and accepts no writes; the VIP can then hardly move",
		do: append([]remedy.Step{
			remedy.Say("defragment one node after the other:"), remedy.Run("talosctl -n {eachNode} etcd defrag"),
			remedy.Say("if that frees too little, set a larger quota:"),
		}, largerQuota...)}
	nearlyFullOfData = &symptomType{Check: EtcdAlarms, Grade: Warn,
		what: "etcd's data on {nodes} takes up more than 80 % of its quota of {1} MiB", means: nearlyFull.means,
		do: append([]remedy.Step{remedy.Say("defragmenting frees too little: set a larger quota:")}, largerQuota...)}
	largerQuota = []remedy.Step{
		remedy.Run("talosctl -n {eachResponding} edit machineconfig"), remedy.Say("set a larger quota-backend-bytes in cluster.etcd.extraArgs"),
		remedy.Say("then reboot these nodes, one after the other: vipctl can-i reboot shows the order"),
	}
)

// findAlarms finds the alarms of etcd. With the alarm CORRUPT, etcd also refuses to end a lease, so the VIP cannot move
// from its owner (v3.6.12 server/etcdserver/apply/corrupt.go).
func findAlarms(d *Diagnosis, found *Symptoms) {
	for _, alarm := range alarms(d) {
		m, at, of := d.Etcd.Member(alarm.MemberID), []string(nil), ""
		switch {
		case m != nil:
			of = " of " + m.Label()
		case alarm.MemberID != "":
			of = " of " + alarm.MemberID
		}
		if analysis.IsCorrupt(alarm) && m != nil && m.Node != nil { // its data must go; space is lacking everywhere
			at = []string{m.Node.Name}
		}
		symptom := found.add(alarmed, at, alarm.Alarm, of, movesLeft(d, alarm)).blockOn(d.Nodes.NamesOf(func(n *cluster.Node) bool { return !d.Etcd.IsGone(n) }))
		if analysis.IsCorrupt(alarm) {
			symptom.steps = stepsIfCorrupt(d, alarm, m)
		} else {
			symptom.steps = stepsIfFull(d)
		}
	}
}

// alarms are those of etcd. If a majority is reported as corrupt, any member may be: then that is one alarm without a member.
func alarms(d *Diagnosis) []cluster.Alarm {
	alarms := d.Snapshot.Alarms()
	others := slices.DeleteFunc(slices.Clone(alarms), analysis.IsCorrupt)
	if len(alarms)-len(others) < max(2, d.Etcd.Voters.Majority()) {
		return alarms
	}
	return append(others, cluster.Alarm{Alarm: "CORRUPT"})
}

// movesLeft says how often each VIP can still move during an alarm: only to nodes that already have a lease.
func movesLeft(d *Diagnosis, alarm cluster.Alarm) (words string) {
	for _, v := range d.VIPs {
		isWaiting := func(n *cluster.Node) bool {
			_, holds := n.Holds(v.Addr)
			return len(n.Campaigns.Value) > 0 && !holds
		}
		switch waiting := d.Nodes.Count(isWaiting); {
		case len(v.Owners) == 0:
		case waiting == 0, analysis.IsCorrupt(alarm):
			words += fmt.Sprintf("; %s cannot move any more", v.Addr)
		default:
			words += fmt.Sprintf("; %s can move %s", v.Addr, text.Count(waiting, "more time", "more times"))
		}
	}
	return words
}

// stepsIfCorrupt replace the data that differs from that of the other members, then end the alarm, which nothing else
// ends. An alarm without an ID means that no majority has the same data, so any member may be wrong (checkPeerHashes in
// etcd v3.7.4 server/etcdserver/corrupt.go).
func stepsIfCorrupt(d *Diagnosis, alarm cluster.Alarm, m *analysis.Member) []remedy.Step {
	save := remedy.Run("talosctl -n {anotherNode} etcd snapshot etcd.db") // the other data may be damaged
	if alarm.MemberID == "" {
		save = remedy.Run("talosctl -n {eachResponding} etcd snapshot {eachResponding}.db")
	}
	disarm := remedy.Run("talosctl -n {anotherNode} etcd alarm disarm")
	switch {
	case alarm.MemberID == "":
		return []remedy.Step{save, remedy.Say("etcd cannot tell whose data is wrong: the log of its leader lists the members by the hash of their data"),
			remedy.Run("talosctl -n {responding} logs etcd"), remedy.Say("replace the wrong data first, then end the alarm:"), disarm,
			remedy.Say("if no majority has the same data, restore one copy on all nodes:"), remedy.Run("vipctl doctor explain %s", EtcdQuorum)}
	case m == nil || m.Node == nil:
		return []remedy.Step{save, remedy.Say("once that member is gone or has the others' data, end the alarm:"), disarm}
	}
	rejoin := d.rejoin(m.Node, remedy.Seen())
	if len(rejoin) == 0 {
		return []remedy.Step{save,
			remedy.Say("the data of %s must go, but etcd needs this member: bring the others back first", m.Label()),
			remedy.Run("vipctl etcd"),
		}
	}
	steps := append([]remedy.Step{save, remedy.Say("the members' data differ: that of %s must go", m.Label())}, rejoin...)
	return append(steps, remedy.Say("once %s is a member again, end the alarm:", m.Label()), disarm)
}

// stepsIfFull make room in the databases and end the alarm. If data fills them, it soon returns.
func stepsIfFull(d *Diagnosis) []remedy.Step {
	steps := []remedy.Step{remedy.Run("talosctl -n {eachResponding} etcd defrag"), remedy.Run("talosctl -n {anotherNode} etcd alarm disarm")}
	if d.Nodes.Count(analysis.IsFullOfData) > 0 {
		steps = append(append(steps, remedy.Say("the data itself fills the quota, so the alarm soon comes back; set a larger quota now:")), largerQuota...)
	}
	return steps
}

func findFullDatabases(d *Diagnosis, found *Symptoms) {
	for _, n := range d.Snapshot.Each() {
		k := nearlyFull
		if analysis.IsFullOfData(n) {
			k = nearlyFullOfData
		}
		if d.Nodes.IsNearlyFull(n) {
			found.add(k, []string{n.Name}, fmt.Sprint(analysis.QuotaOf(n)>>20))
		}
	}
}
