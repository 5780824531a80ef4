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
	EtcdBootstrapped = "etcd-bootstrapped"
	EtcdOdd          = "etcd-voters-odd"
	EtcdQuorum       = "etcd-quorum"
)

var etcdBootstrappedCheck = Check{
	ID:       EtcdBootstrapped,
	Category: CategoryEtcd,
	Title:    "etcd is bootstrapped",
	Impact:   "Kubernetes and the VIP are unavailable until etcd is bootstrapped",
	Requires: nodesReport(itsServices),
	Rules:    []Rule{findNotBootstrapped},
	Details: []string{
		"vipctl cannot see whether it ever had data.",
		"An etcd that has data starts by itself. If it may just be starting, bootstrap nothing: a node that " +
			"lost its data would start a second cluster. Once one node is bootstrapped, the others join by " +
			"themselves.",
	},
}

var etcdOddCheck = Check{
	ID:       EtcdOdd,
	Category: CategoryEtcd,
	Title:    "etcd has an odd number of voting members",
	Impact:   "the extra member is one more node that can fail, and adds no fault tolerance",
	Requires: ofMembers(needsNothing),
	Rules:    []Rule{findEvenVoters},
	Details: []string{
		"Four tolerate one failure, as three do; two tolerate none. A single node is not a warning.",
	},
}

var etcdQuorumCheck = Check{
	ID:       EtcdQuorum,
	Category: CategoryEtcd,
	Title:    "etcd keeps quorum if any one node fails",
	Impact:   "the VIP cannot fail over without etcd quorum",
	Requires: ofMembers(knowsMajority),
	Rules:    []Rule{findMajority},
	Details: []string{
		"Only members that reach each other count.",
		"`vipctl etcd --without NODE` shows what each loss would mean. \"Etcd may need them\" means that " +
			"another member may be unreliable: its node is silent, its disk stalls, it follows another leader, or " +
			"it led until an election a moment ago.",
		"If etcd has no majority, nothing can be written, and no node can join or leave. *Do,* in this order:",
		"1. Bring back the missing members: power, network, locked disks, `talosctl -n NODE logs etcd`. If two of three are missing, one\n" +
			"   is enough, but not one that was wiped or removed from etcd. Go on only if that is impossible and they are not running\n" +
			"   somewhere out of reach: nodes that are only cut off can have a majority of their own, and restoring would create a second\n" +
			"   cluster. What only the missing members have is lost.\n" +
			"2. Save etcd's data before you wipe anything, from the node with the highest RAFT INDEX in `talosctl -n NODE etcd status`:\n" +
			"   `talosctl -n NODE cp /var/lib/etcd/member/snap/db .`\n" +
			"3. Replace lost machines, with the same configuration. Never start them again with their old disks: they would be a\n" +
			"   majority of the old etcd.\n" +
			"4. On each remaining node: `talosctl -n NODE reset --system-labels-to-wipe EPHEMERAL --reboot --graceful=false`\n" +
			"   If etcd has its own partition (Talos v1.14), name `ETCD,EPHEMERAL`.\n" +
			"5. Once `talosctl -n NODE service etcd` says Preparing on all, run this on one of them; the others then join:\n" +
			"   `talosctl -n NODE bootstrap --recover-from=./db --recover-skip-hash-check`",
		"Omit `--recover-skip-hash-check` for a file made by `talosctl etcd snapshot`. *Source:* Talos's " +
			"documentation, [disaster " +
			"recovery](https://docs.siderolabs.com/talos/v1.13/build-and-extend-talos/cluster-operations-and-maintenance/disaster-recovery).",
	},
}

var (
	notBootstrapped = &symptomType{Check: EtcdBootstrapped, Grade: Fail, breaks: etcdData, impactMode: impactOnly,
		what:  "etcd has no data on any node: it waits to be bootstrapped",
		means: "there is no Kubernetes and no VIP yet; the VIP comes up some seconds after etcd",
		do:    bootstrap}
	etcdStarting = &symptomType{Check: EtcdBootstrapped, Grade: Fail, breaks: etcdData, impactMode: impactOnly,
		what:  "etcd is not running on any node yet: it may just be starting",
		means: notBootstrapped.means,
		do:    []remedy.Step{remedy.Say("look again in a minute")}}
	perhapsNotBootstrapped = &symptomType{Check: EtcdBootstrapped, Grade: Fail, breaks: etcdData, impactMode: impactOnly,
		what:  "etcd has not run on any node since the nodes booted: it may just be starting, or waits to be bootstrapped",
		means: notBootstrapped.means,
		do:    append([]remedy.Step{remedy.Say("look again in a minute: if nodes have just booted, an etcd that has data starts by itself")}, bootstrap...)}
	bootstrap = []remedy.Step{
		remedy.Say("a new cluster, once, on one node only:"), remedy.Run("talosctl -n {anotherNode} bootstrap"),
		remedy.Say("a cluster with a backup of etcd instead:"), remedy.Run("talosctl -n {anotherNode} bootstrap --recover-from=FILE"),
	}
	noMajority = &symptomType{Check: EtcdQuorum, Grade: Fail, breaks: majority, needs: majorityNeeds,
		what: "etcd has no majority: {1}", means: "nothing can be written, and no node can take the VIP over", effect: "etcd has no majority"}
	membersNeeded = &symptomType{Check: EtcdQuorum, Grade: Fail, needs: majorityNeeds,
		what: "{2}: {1} must not go down", do: lookAtEtcd,
		blocks: blockRule{allActions, Fail, "etcd needs it: {2}", "do not reboot {3} now: etcd needs {4}"}}
	neededWhileOff  = graded(Unknown, membersNeeded)
	membersDoubtful = &symptomType{Check: EtcdQuorum, Grade: Unknown, needs: majorityNeeds | talosAPI,
		what: "{2}: whether {1} can go down is unknown", do: lookAtEtcd,
		blocks: blockRule{allActions, Unknown, "etcd may need it: {2}", "do not reboot {3} now: etcd may need {4}"}}
	lookAtEtcd = []remedy.Step{remedy.Run("vipctl etcd")}
	singleNode = &symptomType{Check: EtcdQuorum, Grade: Note,
		what: "there is a single control-plane node: while it is down, so are the VIP and the Kubernetes API"}
	twoVoters = &symptomType{Check: EtcdOdd, alsoFails: EtcdQuorum, Grade: Warn,
		what:  "two control-plane nodes tolerate no failure: etcd needs both",
		means: "while one is down, so are the VIP and the Kubernetes API", do: useThree,
		supersedes: []*symptomType{membersNeeded, neededWhileOff}}
	evenVoters = &symptomType{Check: EtcdOdd, Grade: Warn,
		what: "{1} voters tolerate no more failures than {2}",
		do:   useThree}
	useThree       = []remedy.Step{remedy.Say("use three or five control-plane nodes")}
	severalLeaders = &symptomType{Check: EtcdOneLeader, Grade: Fail, needs: majorityNeeds,
		what:  "the members of etcd do not agree on a leader: {1}",
		means: "the VIP can move only while a quorum follows one leader",
		do: []remedy.Step{
			remedy.Say("look again in a few seconds: an election takes about one"),
			remedy.Say("if it stays like that, a node is cut off from the others"),
		}}
	oldTerm = &symptomType{Check: EtcdOneLeader, Grade: Fail, breaks: localEtcd, needs: majorityNeeds | followerNeeds,
		what:       "etcd on {nodes} is in an older term than the quorum: {1}",
		means:      "etcd has a quorum, but requests through {nodes} may fail until {the member catches|the members catch} up",
		impactMode: impactAndEffects,
		do: []remedy.Step{
			remedy.Say("retry in a few seconds; if the term does not advance, read the etcd log:"),
			remedy.Run("talosctl -n {at} logs etcd"),
		}}
	elections = &symptomType{Check: EtcdVoters, Grade: Fail, breaks: votes, needs: memberNeeds | localEtcd,
		what: "etcd held {1} during this look{2}", means: "each election takes a second or more, and renews every lease",
		do: []remedy.Step{remedy.Run("talosctl -n {responding} logs etcd"), remedy.Say("a slow disk or network shows there as \"took too long\"")}}
	logStands = &symptomType{Check: EtcdVoters, Grade: Fail, needs: memberNeeds | localEtcd,
		what: "the log of etcd on {nodes} is not advancing, and others are ahead",
		do:   readLog}
	returnedMembers = &symptomType{Check: EtcdMembersAgree, Grade: Fail, breaks: votes,
		what:   "etcd on {nodes} lists members that the others do not list, and that no node runs: {1}",
		means:  "an upgrade to etcd 3.6 can bring removed members back; if they count, etcd needs more votes than there are",
		blocks: blockRule{actions: allActions, certainty: Fail, why: "etcd on {nodes} also lists {2} that no node runs, and can need more votes than there are"}}
	memberLists = &symptomType{Check: EtcdMembersAgree, Grade: Fail, needs: majorityNeeds,
		what: "the nodes do not list the same members of etcd: {1}", means: "some of them have not heard of the last change",
		do: []remedy.Step{remedy.Run("talosctl -n {responding} etcd members")}}
)

func addNoMajority(d *Diagnosis, found *Symptoms) {
	missing := d.Etcd.MissingNodes()
	symptom := found.add(noMajority, missing, d.WhyNoMajority())
	refusesOthers := func(n *cluster.Node) bool { return analysis.EtcdTrouble(n) == analysis.Authority }
	isOut := func(name string) bool { return d.Etcd.IsOutForGood(d.Snapshot.Node(name)) }
	returning := slices.DeleteFunc(slices.Clone(missing), isOut)
	switch {
	case d.Nodes.Count(refusesOthers) > 0:
		symptom.steps = sameSecrets
	case len(returning) > 0:
		symptom.steps = []remedy.Step{remedy.Say("bring etcd on %s back", text.List(returning))}
	case len(missing) > 0: // restore says why they cannot help
	default:
		symptom.steps = []remedy.Step{
			remedy.Say("look again in a minute: members that have just started look for each other"),
			remedy.Say("check that port %s is open between the nodes, both ways", fmt.Sprint(analysis.PeerPort)),
			remedy.Run("talosctl -n {responding} logs etcd"),
			remedy.Say("it names the addresses at which etcd looks for the others: if the nodes have new ones, give them those back"),
		}
	}
	if d.Etcd.Lacking() == 1 && len(returning) > 1 {
		symptom.next = append(symptom.next, remedy.Say("one of them is enough for etcd and the VIP"))
	}
	symptom.next = append(symptom.next, d.restore()...)
}

// findMajority finds that etcd has no majority, or the members without which it would lose it.
func findMajority(d *Diagnosis, found *Symptoms) {
	switch {
	case d.Etcd.HasMajority() == quorum.Lost:
		addNoMajority(d, found)
		return
	case !d.Nodes.WasEtcdAsked():
		return
	}
	voters, missing := len(d.Etcd.Voters.Votes), d.Etcd.MissingNodes()
	certain, _ := d.Etcd.Left()
	count := fmt.Sprintf("%d of %s of etcd healthy, %d needed", certain, text.Count(voters, "member", "members"), d.Etcd.Voters.Majority())
	needed, doubtful := d.Etcd.Needed()
	switch {
	case voters == 0:
	case voters == 1 && len(d.Snapshot.Nodes) == 1:
		found.add(singleNode, nil)
	case len(needed) > 0:
		k := membersNeeded
		if isOtherTrouble(d) {
			k = neededWhileOff
		}
		found.add(k, missing, text.List(needed), count, text.Any(needed), text.Verb(needed, "it", "them")).blockOn(d.nodesWith(needed))
	}
	if len(doubtful) > 0 && voters > 1 {
		found.add(membersDoubtful, text.Add(missing, d.Etcd.Unheard()...), text.List(doubtful), count, text.Any(doubtful), text.Verb(doubtful, "it", "them")).blockOn(d.nodesWith(doubtful))
	}
}

// nodesWith are the names of the nodes with those members of etcd.
func (d *Diagnosis) nodesWith(members []string) (names []string) {
	for _, m := range d.Etcd.Members {
		if m.State != analysis.Replaced && slices.Contains(members, m.Label()) {
			names = append(names, m.Name())
		}
	}
	return names
}

// MinVoters is the smallest number of voters of etcd that can lose one.
const MinVoters = 3

// isOtherTrouble reports whether members are needed because another one does not respond or because etcd is small: both
// are reported as troubles of their own.
func isOtherTrouble(d *Diagnosis) bool {
	isSilent := func(m *analysis.Member) bool { return m.State == analysis.Unknown }
	isIll := func(m *analysis.Member) bool { return m.IsKnown() && !m.IsWell() && !m.Learner }
	isSmall := len(d.Etcd.Voters.Votes) < MinVoters
	return slices.ContainsFunc(d.Etcd.Members, isSilent) || isSmall && !slices.ContainsFunc(d.Etcd.Members, isIll)
}

// findEvenVoters finds a number of voters that tolerates no more failures than one voter less.
func findEvenVoters(d *Diagnosis, found *Symptoms) {
	voters := len(d.Etcd.Voters.Votes)
	isPassing := func(m *analysis.Member) bool { return m.Learner || m.State == analysis.Replaced }
	willChange := len(d.Etcd.Outsiders) > 0 || slices.ContainsFunc(d.Etcd.Members, isPassing)
	switch {
	case willChange: // their number
	case voters == 2:
		found.add(twoVoters, nil)
	case voters > 0 && voters%2 == 0:
		found.add(evenVoters, nil, fmt.Sprint(voters), fmt.Sprint(voters-1))
	}
}

// findDisagreement finds members that follow different leaders, or do not list the same members.
func findDisagreement(d *Diagnosis, found *Symptoms) {
	if follow := followers(d); len(follow) > 1 {
		k, behind := severalLeaders, nodesInOldTerm(d)
		if len(behind) > 0 {
			k = oldTerm
		}
		found.add(k, behind, strings.Join(follow, "; "))
	}
	var returned []string
	for _, n := range d.Snapshot.Each() {
		returned = append(returned, addReturned(d, found, n)...)
	}
	for _, differs := range analysis.Differences(d.Snapshot) {
		isOfOutsider := func(o analysis.Outsider) bool {
			return slices.Contains(slices.Concat(differs.ListedBy, differs.MissingFrom), o.Node.Name)
		}
		if !slices.ContainsFunc(d.Etcd.Outsiders, isOfOutsider) && !slices.Contains(returned, differs.ID) {
			found.add(memberLists, differs.MissingFrom, Differs(differs))
		}
	}
}

// nodesInOldTerm returns the nodes whose etcd member follows the leader of an older term. The result is empty unless a
// quorum follows the leader of the latest term.
func nodesInOldTerm(d *Diagnosis) (names []string) {
	var latest uint64
	for _, m := range d.Etcd.Members {
		latest = max(latest, m.Said().Term)
	}
	votes := 0
	for _, m := range d.Etcd.Members {
		switch status := m.Said(); {
		case status.Leader == "":
		case status.Term < latest:
			names = append(names, m.Name())
		case !m.Learner:
			votes++
		}
	}
	if votes < d.Etcd.Voters.Majority() {
		return nil
	}
	return names
}

// addReturned adds members that have come back to one node's list, and returns their IDs.
func addReturned(d *Diagnosis, found *Symptoms, n *cluster.Node) (ids []string) {
	var labels []string
	var remove []remedy.Step
	for _, m := range d.Etcd.Returned(n) {
		label := m.ID
		if len(m.PeerURLs) > 0 {
			label += " at " + analysis.HostOf(m.PeerURLs[0]).String()
		}
		ids, labels = append(ids, m.ID), append(labels, label)
		remove = append(remove, remedy.Run("talosctl -n {node} etcd remove-member %s", m.ID))
	}
	if len(ids) == 0 {
		return nil
	}
	symptom := found.add(returnedMembers, []string{n.Name}, text.List(labels), text.Count(len(ids), "member", "members")).blockOn(d.Nodes.Names())
	symptom.steps = slices.Concat(
		[]remedy.Step{remedy.Say("restart and upgrade no node until all nodes list the same members"), remedy.Run("talosctl -n %s etcd snapshot etcd.db", n.At())},
		remedy.Disrupt(n.At(), remedy.OnlyIf("no machine has these addresses"), d.Etcd.HasMajority(), remove...),
		[]remedy.Step{remedy.Say("before the next upgrade, bring the nodes with Talos 1.10 or older to the last release of 1.10: from there, no member returns")})
	return ids
}

// Differs says in a sentence what the nodes list differently.
func Differs(in analysis.Difference) string {
	return fmt.Sprintf("%s: %s by %s, not by %s", in.Member, in.What, text.List(in.ListedBy), text.List(in.MissingFrom))
}

func findRaft(d *Diagnosis, found *Symptoms) {
	raft := d.Etcd.Raft
	if raft == nil {
		return
	}
	if count := raft.Elections(); count > 0 {
		who, at := "", []string(nil)
		if was := d.Etcd.Member(raft.LeaderBefore); was != nil && raft.LeaderBefore != raft.LeaderAfter {
			who, at = ": "+was.Label()+" was the leader, and is slow or was cut off", []string{was.Name()}
		}
		found.add(elections, at, text.Count(count, "election", "elections"), who)
	}
	for _, name := range raft.Standing {
		found.add(logStands, []string{name})
	}
}

// WhyNoMajority says how the lack of a majority shows.
func (d *Diagnosis) WhyNoMajority() string {
	certain, _ := d.Etcd.Left()
	var leaderless []string
	said := "" // by the log of one, as the others' may only follow
	for _, n := range d.Snapshot.Each() {
		if n.LatestEtcd().Known() && n.LatestEtcd().Value.Leader == "" || d.Etcd.LooksForMembers(n) {
			leaderless, said = append(leaderless, n.Name), cmp.Or(said, analysis.Short(n.EtcdError.Value))
		}
	}
	switch {
	case d.Etcd.Without() == quorum.Lost:
		return fmt.Sprintf("%d of %d members are healthy, and it needs %d", certain, len(d.Etcd.Voters.Votes), d.Etcd.Voters.Majority())
	case len(leaderless) > 0:
		return withReason(text.List(leaderless)+" "+text.Verb(leaderless, "has", "have")+" no leader", said)
	default:
		return "etcd does not run on any node"
	}
}

// followers say which members follow which leader in which term: one sentence if they agree.
func followers(d *Diagnosis) (words []string) {
	following := map[string][]string{}
	for _, n := range d.Snapshot.Each() {
		isOutside := slices.ContainsFunc(d.Etcd.Outsiders, func(o analysis.Outsider) bool { return o.Node.Name == n.Name })
		if said := n.LatestEtcd().Value; said.Leader != "" && !isOutside {
			leader := said.Leader
			if m := d.Etcd.Member(leader); m != nil {
				leader = m.Label()
			}
			leader = fmt.Sprintf("%s in term %d", leader, said.Term)
			following[leader] = append(following[leader], n.Name)
		}
	}
	for leader, names := range following {
		words = append(words, text.List(names)+text.Verb(names, " follows ", " follow ")+leader)
	}
	slices.Sort(words)
	return words
}

// findNotBootstrapped finds a control plane without data: etcd on every node waits to be started, or for a member that
// it can join. Whether it ever had data cannot be known.
func findNotBootstrapped(d *Diagnosis, found *Symptoms) {
	isBooting := func(n *cluster.Node) bool { // no service was asked for
		return n.Services.Reason == cluster.NotAsked && n.Stage.Value.Stage == "booting" && analysis.StoppedEtcd(n)
	}
	isPreparing := func(n *cluster.Node) bool {
		return analysis.Service(n, "etcd").State == "Preparing" && len(n.Members.Value) == 0 && !d.Nodes.FetchesImages(n)
	}
	hasJustBegun := func(n *cluster.Node) bool {
		since := analysis.Service(n, "etcd").Since
		return isPreparing(n) && (since.IsZero() && d.Nodes.HasBootedWithin(analysis.PreparingLimit, n) || !since.IsZero() && d.Nodes.Ago(n, since) < analysis.PreparingLimit)
	}
	booting, preparing := d.Nodes.Count(isBooting), d.Nodes.Count(isPreparing)
	switch {
	case len(d.Snapshot.Nodes) == 0, booting+preparing < len(d.Snapshot.Nodes), !analysis.AllNodes(d.Snapshot):
	case d.Nodes.Count(hasJustBegun) > 0:
		found.add(etcdStarting, nil)
	case booting == 0:
		found.add(notBootstrapped, nil)
	default:
		found.add(perhapsNotBootstrapped, nil)
	}
}
