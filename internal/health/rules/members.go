package rules

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/quorum"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// The checks of this subject.
const (
	EtcdOldMembers   = "etcd-old-members"
	EtcdLearners     = "etcd-learners"
	EtcdMembersAgree = "etcd-members-agree"
	EtcdVoters       = "etcd-voters-healthy"
	EtcdOneLeader    = "etcd-one-leader"
)

var etcdOldMembersCheck = Check{
	ID:       EtcdOldMembers,
	Category: CategoryEtcd,
	Title:    "etcd has no stale members",
	Impact:   "a stale member counts toward the quorum size but cannot vote",
	Requires: ofMembers(needsNothing),
	Rules:    []Rule{findMembers},
	Details: []string{
		"A node that was reinstalled with another address or name leaves one behind. With three of four " +
			"members alive, etcd survives no further loss.",
		"*Source:* [siderolabs/talos#9145](https://github.com/siderolabs/talos/issues/9145).",
	},
}

var etcdLearnersCheck = Check{
	ID:       EtcdLearners,
	Category: CategoryEtcd,
	Title:    "every etcd member is a voting member",
	Impact:   "a learner does not count toward quorum",
	Requires: ofMembers(needsNothing),
	Rules:    []Rule{findMembers},
	Details: []string{
		"A new member is a learner until it has the leader's data, usually for less than three minutes.",
		"*Source:* [siderolabs/talos#13710](https://github.com/siderolabs/talos/issues/13710).",
	},
}

var etcdMembersAgreeCheck = Check{
	ID:       EtcdMembersAgree,
	Category: CategoryEtcd,
	Title:    "every node is an etcd member and reports the same member list",
	Impact:   "a node that is not an etcd member cannot acquire the VIP",
	Requires: ofMembers(nodesReport(itsMembers)),
	Rules:    []Rule{findMembers, findDisagreement},
	Details: []string{
		"Reset a node only while the others have a majority, and only if doctor says so. If etcd has its own " +
			"partition (Talos v1.14), name `ETCD,EPHEMERAL`. *Source:* " +
			"[siderolabs/talos#9789](https://github.com/siderolabs/talos/issues/9789).",
	},
}

var etcdVotersCheck = Check{
	ID:       EtcdVoters,
	Category: CategoryEtcd,
	Title:    "every voting etcd member is healthy",
	Impact:   "etcd's fault tolerance is reduced",
	Requires: ofMembers(nodesReport(itsEtcd)),
	Rules:    []Rule{findMembers},
	Details: []string{
		"If etcd has ended, doctor quotes its error or that of Talos, and has the steps for that error.",
		"If etcd keeps exiting on a node, leave the other nodes up until it has run for ten minutes. Without " +
			"a majority, wipe nothing: [etcd-quorum](#etcd-quorum).",
	},
}

var etcdOneLeaderCheck = Check{
	ID:       EtcdOneLeader,
	Category: CategoryEtcd,
	Title:    "all etcd members report the same leader and Raft term",
	Impact:   "the VIP can move only while a quorum of members agrees on the leader",
	Requires: nodesReport(itsEtcd),
	Rules:    []Rule{findMembers, findRaft},
}

const (
	countsButCannotVote = "{it|they} still {counts|count} as {a voter|voters}, but cannot vote"
	noVoteNoVIP         = "{it has|they have} no vote in etcd, and cannot take the VIP over"
)

// needsPlace is for a learner: etcd takes one at a time, so a node that is reset could not join again.
var needsPlace = blockRule{actions: onlyReset, certainty: Fail, why: "it could not join etcd again before {1} votes or is removed, because etcd takes one learner at a time"}

// Members of etcd that do not take part, by their state. {1} is the member's label, {2} the detail of its state.
var memberKinds = map[analysis.MemberState]*symptomType{
	analysis.Replaced: {Check: EtcdOldMembers, Grade: Fail, breaks: votes,
		what: "{1} is an old member of {3}, which is now member {2} at {4}", means: countsButCannotVote},
	analysis.NeverStarted: {Check: EtcdLearners, Grade: Fail, breaks: votes | learnerPlace,
		blocks: needsPlace, what: "member {1} was added to etcd but never started",
		means: "no other node can join meanwhile: etcd takes one learner at a time", impactMode: impactAndEffects},
	analysis.Learning: {Check: EtcdLearners, Grade: Warn, breaks: localEtcd | learnerPlace, needs: followerNeeds,
		blocks: needsPlace, what: "{1} is a learner, which does not vote yet",
		means: "it becomes a voter by itself, usually within three minutes; until then no other node can join", impactMode: impactAndEffects,
		do: []remedy.Step{remedy.Say("wait")}},
	analysis.Stuck: {Check: EtcdLearners, Grade: Fail, breaks: localEtcd | learnerPlace, needs: followerNeeds,
		blocks: needsPlace, what: "{1} is a learner whose log is not advancing",
		means: "the leader's data does not get there, and no other node can join meanwhile{3}", impactMode: impactAndEffects,
		do: []remedy.Step{
			remedy.Say("check that port 2380 is open between the nodes, and that large packets get through (MTU)"),
			remedy.Run("talosctl -n {at} logs etcd"),
		}},
	analysis.NoNode: {Check: EtcdVoters, Grade: Unknown, breaks: votes,
		what: "no control-plane node is known to run {1}, a member of etcd", means: countsButCannotVote},
	analysis.Leaving: {Check: EtcdVoters, Grade: Fail, breaks: localEtcd, needs: machine,
		what: "the etcd of {nodes} cannot be counted on: its node is {2}", means: "etcd can tolerate fewer failures until it is back",
		do: []remedy.Step{remedy.Say("wait until it is back")}},
	analysis.Stopped: {Check: EtcdVoters, Grade: Fail, breaks: localEtcd, needs: etcdNeeds,
		what: "etcd is not running on {nodes}: {2}"},
	analysis.Slow: {Check: EtcdVoters, Grade: Warn, breaks: localEtcd, needs: memberNeeds,
		what: "etcd on {nodes} took {2}s to answer: less than 0.1s is normal", means: "its disk or machine stalls, so etcd cannot rely on it",
		do: []remedy.Step{
			remedy.Run("talosctl -n {at} logs etcd"),
			remedy.Say("\"took too long\" there shows when: check what else uses the disk at these times, such as a backup"),
		}},
	analysis.Faulty: {Check: EtcdVoters, Grade: Fail, breaks: localEtcd, needs: memberNeeds | majority | leases,
		what: "etcd on {nodes} reports an error: {2}", do: readLog},
	analysis.Behind: {Check: EtcdVoters, Grade: Fail, breaks: localEtcd, needs: memberNeeds,
		what: "etcd on {nodes} applies its log too late, and refuses requests", means: "its kube-apiserver fails with it",
		do: []remedy.Step{remedy.Run("talosctl -n {at} logs etcd"), remedy.Say("check whether its disk is slow")}},
	analysis.NoLeader: {Check: EtcdOneLeader, Grade: Fail, breaks: localEtcd, needs: followerNeeds,
		what: "etcd on {nodes} {has|have} no leader", means: "no lease is granted there, and the VIP cannot move to {it|them}",
		do: []remedy.Step{
			remedy.Say("look again in a few seconds: an election takes about one"),
			remedy.Say("if it stays like that, check that port 2380 is open between the nodes, both ways"),
		}},
}

// Members in a special case of their state.
var (
	learnerSilent = &symptomType{Check: EtcdLearners, Grade: Fail, breaks: localEtcd | learnerPlace, needs: followerNeeds | talosAPI,
		what: "{1} is a learner that does not respond", do: lookAtEtcd}
	manySlow = &symptomType{Check: EtcdVoters, Grade: Fail, breaks: localEtcd, needs: memberNeeds,
		what:  "etcd on {nodes} took up to {2}s to answer: less than 0.1s is normal",
		means: "etcd may lose its leader at any time, and kube-apiservers fail meanwhile",
		do: []remedy.Step{
			remedy.Say("check what their disks share, such as a host or a storage system, and what else uses it"),
			remedy.Run("talosctl -n {at} logs etcd"),
			remedy.Say("\"took too long\" there shows when"),
		}}
	memberIll = &symptomType{Check: EtcdVoters, Grade: Fail, breaks: localEtcd, needs: followerNeeds | majority,
		what: "etcd on {nodes} is running, but not healthy{2}", do: readLog}
	memberHangs = &symptomType{Check: EtcdVoters, Grade: Fail, breaks: localEtcd, needs: followerNeeds | majority,
		what:  "etcd on {nodes} is running, but does not respond",
		means: "the kube-apiserver on the same node depends on this member", do: readLog}
	noData = &symptomType{Check: EtcdVoters, Grade: Fail, breaks: localEtcd, needs: etcdNeeds,
		what: "etcd on {nodes} has no data: it waits to join other members, or to be bootstrapped",
		do: []remedy.Step{
			remedy.Say("if there are other control-plane nodes, look at those: it joins them by itself"),
			remedy.Say("if there are none, but a backup of etcd:"), remedy.Run("talosctl -n {firstNode} bootstrap --recover-from=FILE"),
			remedy.Say("without a backup, this makes a new and empty cluster:"), remedy.Run("talosctl -n {firstNode} bootstrap"),
		}}
	memberOnWorker = &symptomType{Check: EtcdVoters, Grade: Fail, breaks: controlPlane | localEtcd | localAPIServer | candidacy, needs: machine,
		what:  "{nodes} {is a worker|are workers} now, but still {a member|members} of etcd",
		means: "{it runs|they run} neither etcd nor a kube-apiserver, and cannot take the VIP over",
		do: []remedy.Step{
			remedy.Say("apply {its|their} control-plane configuration again:"),
			remedy.Run("talosctl apply-config -n {eachNode} -f FILE"),
		}}
	// slowBreaks is a member so slow that its kube-apiserver is not ready.
	slowBreaks = graded(Fail, memberKinds[analysis.Slow])
	// blocksJoining is a member without a node that keeps others from joining: etcd takes no new member unless it reaches
	// all of its voters (mayAddMember in v3.6.12 server/etcdserver/server.go).
	blocksJoining = like(memberKinds[analysis.NoNode], func(k *symptomType) { k.Grade, k.breaks = Fail, votes|learnerPlace })
	// cannotJoin is an etcd that needs a majority to join or to be replaced: it has no data, or was removed.
	cannotJoin = &symptomType{Check: EtcdVoters, Grade: Fail, needs: followerNeeds | majority,
		what: memberKinds[analysis.Stopped].what, do: lookAtEtcd}
	memberStarts = &symptomType{Check: EtcdVoters, Grade: Fail, breaks: allOfNode, needs: etcdNeeds,
		what:  "etcd on {nodes} has not started yet: {the node has|the nodes have} just booted",
		means: "etcd can tolerate fewer failures until it is back",
		do:    []remedy.Step{remedy.Say("look again in a minute")}}
	leaderSilent = &symptomType{Check: EtcdOneLeader, Grade: Fail, breaks: localEtcd, needs: followerNeeds,
		what: "etcd on {nodes} gets no answer from its leader", means: "it refuses requests, and its kube-apiserver fails with it",
		do: []remedy.Step{
			remedy.Say("look again in a few seconds: the leader may just be changing"),
			remedy.Say("if it stays like that, check between these nodes that port 2380 is open, and that large packets get through (MTU):"),
			remedy.Run("talosctl -n {responding} get links"),
		}}
	// leaderlessToo is a member without a leader because there is no majority.
	leaderlessToo = &symptomType{Check: EtcdOneLeader, Grade: Fail, needs: followerNeeds | majority,
		what: memberKinds[analysis.NoLeader].what, do: lookAtEtcd}
)

// Control-plane nodes that have no member.
var outsiderKinds = map[analysis.MemberState]*symptomType{
	analysis.Removed: {Check: EtcdMembersAgree, Grade: Fail, breaks: localEtcd, needs: etcdNeeds,
		what:  "{nodes} {was|were} removed from etcd, but {its disk|their disks} still {has|have} the old data",
		means: "etcd exits there at once because of the old data"},
	analysis.OwnCluster: {Check: EtcdMembersAgree, Grade: Fail, breaks: localEtcd, needs: etcdNeeds,
		what: "etcd on {nodes} is a cluster of its own", means: "it elects itself, and takes the VIP beside the others' owner"},
	analysis.Copied: {Check: EtcdMembersAgree, Grade: Fail, breaks: localEtcd, needs: etcdNeeds,
		what:  "etcd on {nodes} says that it is member {2}, which runs on another node: a copied disk",
		means: "only one of the two can be a member"},
	analysis.Joining: {Check: EtcdMembersAgree, Grade: Fail, breaks: localEtcd, needs: memberNeeds | majority | learnerPlace,
		what: "{nodes} {has|have} not joined etcd yet", means: noVoteNoVIP,
		do: []remedy.Step{remedy.Say("wait: a node joins within minutes"), remedy.Run("talosctl -n {at} logs etcd")}},
	analysis.Left: {Check: EtcdMembersAgree, Grade: Fail, breaks: localEtcd, needs: etcdNeeds,
		what: "{nodes} {has|have} left etcd", means: noVoteNoVIP},
	analysis.Outside: {Check: EtcdMembersAgree, Grade: Fail, breaks: localEtcd, needs: etcdNeeds,
		what: "{nodes} {is|are} not {a member|members} of etcd", means: noVoteNoVIP,
		do: []remedy.Step{remedy.Run("talosctl -n {at} service etcd"), remedy.Run("talosctl -n {at} logs etcd")}},
}

var (
	joinsLate = &symptomType{Check: EtcdMembersAgree, Grade: Fail, breaks: localEtcd, needs: followerNeeds | majority | learnerPlace,
		what: "{nodes} {has|have} not joined etcd for {1}{2}", means: noVoteNoVIP,
		effect: "{nodes} cannot join etcd: it takes no new member while one of its voters does not respond"}
	// Until a node is up, nothing else runs there either.
	joinsAfterBoot = like(outsiderKinds[analysis.Joining], func(k *symptomType) { k.breaks = allOfNode })
)

// troubleOf is what is wrong with a member, nil if nothing is known to be.
func (d *Diagnosis) troubleOf(m *analysis.Member) *Symptom { //nolint:funlen,gocyclo // one case for each state
	f := &Symptom{symptomType: memberKinds[m.State], args: []string{m.Label(), m.Detail}, mergeKey: m.Detail}
	if m.Node != nil && m.State != analysis.Replaced {
		f.nodes = []string{m.Node.Name}
	}
	slow := d.Etcd.SlowMembers()
	switch {
	case m.State == analysis.Unknown && m.Learner:
		f.symptomType = learnerSilent
	case m.Hangs():
		f.symptomType = memberHangs
		f.steps = d.reboot(m.Node, remedy.OnlyIf("it still does not respond in a minute"), "a reboot starts it again:")
	case m.State == analysis.Stopped:
		explainStopped(d, f, m.Node)
	case m.State == analysis.Slow:
		f.args[1] = fmt.Sprintf("%.1f", slices.Max(slow))
		switch {
		case len(slow) > 1:
			f.symptomType = manySlow
		case m.Node.APIServer.Value.Status >= 500:
			f.symptomType = slowBreaks
		case d.Nodes.IsLeaderSilent(m.Node):
			f.symptomType = leaderSilent
		}
	case m.State == analysis.Healthy && len(slow) < 2 && d.Nodes.IsLeaderSilent(m.Node):
		f.symptomType = leaderSilent
	case m.State == analysis.NoLeader && d.Etcd.HasMajority() == quorum.Lost:
		f.symptomType = leaderlessToo
	case m.State == analysis.Stuck:
		waiting := ""
		for _, o := range d.Etcd.Outsiders {
			if o.State == analysis.Joining {
				f.affected = append(f.affected, o.Node.Name)
			}
		}
		if len(f.affected) > 0 {
			waiting = ": " + text.List(f.affected) + " " + text.Verb(f.affected, "waits", "wait")
		}
		f.args = append(f.args, waiting)
	case m.State == analysis.Replaced:
		if addr := analysis.PeerAddr(m); addr.IsValid() {
			f.args[0] += " at " + addr.String()
		}
		f.args = append(f.args, m.By.Name, m.By.At())
		f.steps = d.removeMember(m, remedy.Seen())
	case m.State == analysis.NeverStarted:
		f.steps = d.removeMember(m, remedy.OnlyIf("no node is joining just now"))
	case m.State == analysis.NoNode:
		if d.Etcd.IsJoiningLate() {
			f.symptomType = blocksJoining
		}
		f.steps = d.removeMember(m, remedy.OnlyIf("its node is gone for good, because its data is refused after that"))
	}
	if f.symptomType == nil {
		return nil
	}
	if !strings.Contains(f.what, "{nodes}") { // the words name one member
		f.mergeKey = m.ID
	}
	if m.Node != nil && analysis.EtcdTrouble(m.Node) == analysis.Authority {
		f.steps = sameSecrets
	}
	return f
}

// explainStopped completes the symptom of a member that Talos does not have running, or finds unhealthy.
func explainStopped(d *Diagnosis, f *Symptom, n *cluster.Node) {
	state, trouble := analysis.Service(n, "etcd").State, analysis.EtcdTrouble(n)
	said := analysis.Short(n.EtcdError.Value) // in its log
	f.mergeKey = cmp.Or(said, analysis.Reason(analysis.Service(n, "etcd")), f.mergeKey, "Talos has not begun to start it")
	f.args[1] = f.mergeKey
	if subnets := analysis.SubnetsItIsNotIn(n); trouble == analysis.NoAddress && len(subnets) > 0 {
		f.mergeKey = "no address in " + text.List(subnets) + ", the cluster.etcd.advertisedSubnets"
		f.args[1] = d.say(f, "{nodes} {has|have} ") + f.mergeKey
	}
	f.unmet = map[analysis.Trouble]components{analysis.Certificate: rightTime, analysis.NoAddress: peerAddress}[trouble]
	hasNoEtcd := func(other *cluster.Node) bool { return other != n && other.Reachable.Reason == cluster.Maintenance }
	switch {
	case analysis.IsWorker(n):
		f.symptomType = memberOnWorker
	case d.Nodes.IsStarting(n):
		f.symptomType = memberStarts
	case state == "Preparing" && d.Nodes.Count(hasNoEtcd) == len(d.Snapshot.Nodes)-1:
		f.symptomType = noData
	case d.Etcd.IsOutForGood(n) && d.Etcd.HasMajority() != quorum.Won && d.Etcd.MemberCount() > 1:
		f.steps = lookAtEtcd
		if d.Etcd.HasMajority() == quorum.Lost {
			f.symptomType = cannotJoin
		}
	case state == "Running":
		f.symptomType, f.args[1] = memberIll, withReason("", said)
		switch {
		case trouble == analysis.Certificate:
			f.steps = d.reboot(n, remedy.Seen(), "others refuse its certificate: a reboot gives it a new one:")
		case n.EtcdError.Value != "":
			f.steps = stepsFor[trouble]
		default:
			f.steps = d.reboot(n, remedy.OnlyIf("the log says that its certificate has expired"), "a reboot gives it a new one:")
		}
	default:
		f.steps = d.repair(n, "etcd", trouble)
	}
}

func findMembers(d *Diagnosis, found *Symptoms) {
	for _, m := range d.Etcd.OnNodes() { // if nobody lists them, what a node's own etcd lacks can be told all the same
		if f := d.troubleOf(m); f != nil {
			if f.blocks.actions != nil {
				f.blockOn(slices.DeleteFunc(d.Nodes.Names(), func(name string) bool { return name == m.Name() }))
			}
			found.merge(f)
		}
	}
	for _, o := range d.Etcd.Outsiders {
		if analysis.Responds(o.Node) { // else it may be long gone
			found.merge(whyOutside(d, o))
		}
	}
}

var sameSecrets = []remedy.Step{remedy.Say("members refuse each other's certificates: make the configuration of every node from the same secrets")}

// whyOutside is what is wrong with a control-plane node that has no member. Its data may be wiped only if it is known to
// be old or not worth keeping.
func whyOutside(d *Diagnosis, o analysis.Outsider) *Symptom {
	n, said := o.Node, analysis.Short(o.Node.EtcdError.Value)
	f := &Symptom{symptomType: outsiderKinds[o.State], nodes: []string{n.Name}, args: []string{"", o.Detail}, mergeKey: o.Detail}
	trouble, waits := analysis.EtcdTrouble(n), d.Nodes.WaitsToJoin(o)
	isExplained := waits > analysis.StartingLimit && stepsFor[trouble] != nil
	isMinority := len(n.Members.Value) < len(d.Etcd.Members) && trouble != analysis.OtherData // which data are right is not known
	if waits > analysis.JoiningLimit || isExplained {
		f.symptomType, f.mergeKey, f.args = joinsLate, cmp.Or(said, o.Detail), []string{text.Roughly(waits), withReason("", said)}
	} else if o.State == analysis.Joining && n.Stage.Value.Stage == "booting" {
		f.symptomType = joinsAfterBoot
	}
	switch {
	case o.State == analysis.Joining && slices.Contains([]analysis.Trouble{analysis.Certificate, analysis.Authority}, trouble):
		f.steps = sameSecrets
	case isExplained:
		f.steps = d.repair(n, "etcd", trouble)
	case waits > analysis.JoiningLimit:
		f.steps = []remedy.Step{
			remedy.Run("talosctl -n {at} dmesg"),
			remedy.Say("it says what fails. A node finds the members by discovery or at the cluster's endpoint: check that it reaches these"),
			remedy.Run("talosctl -n {at} get members"),
			remedy.Say("do not bootstrap it: that makes another cluster"),
		}
	case o.State == analysis.Removed, o.State == analysis.OwnCluster && isMinority:
		f.steps = d.rejoin(n, remedy.Seen())
	case o.State == analysis.OwnCluster:
		f.steps = d.rejoin(n, remedy.OnlyIf("the data to keep is that of the other cluster"))
	case o.State == analysis.Copied:
		f.steps = d.rejoin(n, remedy.OnlyIf("%s has the copy, and %s the original", n.Name, d.Etcd.Member(o.Detail).Name()))
	case o.State == analysis.Outside:
		f.steps = d.rejoin(n, remedy.OnlyIf("the log of its etcd says \"permanently removed from the cluster\", so that its data is old"))
	case o.State == analysis.Left && !d.IsInTransition(n):
		f.steps = d.reboot(n, remedy.Seen(), "a reboot has it join again:")
	}
	return f
}
