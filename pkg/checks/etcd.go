package checks

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/quorum"
	"github.com/vipctl/vipctl/internal/health/rules"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/vip"
)

// newEtcd writes what is known of etcd, and what is wrong with it, into its document.
func newEtcd(a *Assessment) *EtcdState {
	s, voters := a.Snapshot, a.diagnosis.Etcd.Quorum.Voters
	certain, _ := a.diagnosis.Etcd.Quorum.Remaining()
	e := &EtcdState{
		Voters: len(voters.Votes), Healthy: a.diagnosis.Etcd.Quorum.HealthyVoters(), Quorum: voters.Majority(),
		Alarms: s.Alarms(), Differences: differences(s), without: a.diagnosis.Etcd.Quorum.Without,
		Reasons: []string{}, Notes: []EtcdNote{}, Indispensable: []string{}, Doubtful: []string{},
		Members: []EtcdMember{}, Outsiders: []EtcdOutsider{}, URLsOnVIP: []EtcdURL{}, Views: []EtcdView{},
	}
	for _, m := range a.diagnosis.Etcd.Members {
		e.Members = append(e.Members, newMember(a, m))
		for _, u := range slices.Concat(m.PeerURLs, m.ClientURLs) {
			if s.VIP(analysis.HostOf(u)) != nil {
				e.URLsOnVIP = append(e.URLsOnVIP, EtcdURL{m.Label(), m.ID, u})
			}
		}
	}
	if a.diagnosis.Etcd.Leader != nil {
		e.Leader = a.diagnosis.Etcd.Leader.Hostname
	}
	for _, o := range a.diagnosis.Etcd.NonMembers {
		n := o.Node
		e.Outsiders = append(e.Outsiders, EtcdOutsider{n.Name, o.Detail, n.Via, n.ViaReason, n.Reachable.Known(), MemberState(o.State), rules.DescribeNonMember(a.diagnosis, o)})
	}
	if a.diagnosis.Etcd.Raft != nil {
		e.Raft = new(EtcdRaft(a.diagnosis.Etcd.Raft.Samples))
	}
	for _, n := range a.Snapshot.Each() {
		view := EtcdView{Node: n.Name, Members: []string{}, Error: n.Members.Why()}
		if analysis.IsUnreachable(n) {
			view.Error = "unreachable"
		}
		for _, m := range n.Members.Value {
			view.Members = append(view.Members, m.ID)
		}
		e.Views = append(e.Views, view)
	}
	hasMajority := a.diagnosis.Etcd.Quorum.Current()
	if hasMajority != quorum.Lost {
		needed, doubtful := a.diagnosis.Etcd.Quorum.CriticalMembers()
		e.Indispensable, e.Doubtful = append(e.Indispensable, needed...), append(e.Doubtful, doubtful...)
	}
	if len(e.Indispensable) == 0 {
		e.Tolerance = quorum.Tolerance(certain, e.Voters)
	}
	e.Reasons = append(e.Reasons, etcdReasons(a, e)...)
	e.Notes = etcdNotes(a, e)
	switch {
	case hasMajority == quorum.Lost:
		e.Verdict = EtcdNoQuorum
	case !quorum.IsMajority(e.Healthy, e.Voters):
		e.Verdict = EtcdUnknown
	case len(e.Reasons) > 0:
		e.Verdict = EtcdDegraded
	default:
		e.Verdict = EtcdHealthy
	}
	return e
}

func differences(s *cluster.Snapshot) []EtcdDifference {
	list := []EtcdDifference{}
	for _, differs := range analysis.Differences(s) {
		list = append(list, EtcdDifference(differs))
	}
	return list
}

func newMember(a *Assessment, m *analysis.Member) EtcdMember {
	said := m.Status()
	member := EtcdMember{ID: m.ID, Hostname: m.Hostname, Learner: m.Learner, Leader: m == a.diagnosis.Etcd.Leader, State: MemberState(m.State), Health: MemberUnhealthy,
		PeerURLs: append([]string{}, m.PeerURLs...), ClientURLs: append([]string{}, m.ClientURLs...),
		Version: said.Version, Term: said.Term, Index: said.Index, DBSize: said.DBSize, DBInUse: said.DBInUse, Lag: said.Index - min(said.Index, said.AppliedIndex)}
	if m.Node != nil {
		member.Node, member.Via, member.ViaReason, member.TalosVersion = m.Node.Name, m.Node.Via, m.Node.ViaReason, m.Node.Version.Value.Tag
	}
	for _, other := range a.diagnosis.Etcd.Members {
		if said.Term > 0 {
			member.Behind = max(member.Behind, other.Status().Index-min(said.Index, other.Status().Index))
		}
	}
	if said.DBSize > 0 {
		member.Fragmentation = 1 - float64(min(max(said.DBInUse, 0), said.DBSize))/float64(said.DBSize)
	}
	switch {
	case m.IsHealthy(), m.State == analysis.Learning, m.State == analysis.Stuck:
		member.Health = MemberHealthy
	case !m.IsKnown():
		member.Health = MemberUnknown
	}
	switch member.Error = rules.DescribeMember(a.diagnosis, m); {
	case member.Error != "":
	case m.State == analysis.Unknown && analysis.IsUnreachable(m.Node):
		member.Error = "node is unreachable"
	case m.State == analysis.Unknown:
		member.Error = "status unknown: " + m.Detail
	}
	return member
}

// etcdReasons are why etcd is not healthy: what is wrong with it, and the members that could not be asked.
func etcdReasons(a *Assessment, e *EtcdState) (reasons []string) {
	for i, m := range a.diagnosis.Etcd.Members {
		isSymptom := m.Hangs() && !m.Learner
		if m.State == analysis.Unknown && !isSymptom {
			reasons = text.Add(reasons, m.Label()+": "+e.Members[i].Error)
		}
	}
	for _, f := range a.diagnosis.Symptoms() {
		if strings.HasPrefix(f.Check, "etcd-") && f.Check != rules.EtcdQuorum && f.IsDegradation() {
			reasons = text.Add(reasons, a.diagnosis.What(f))
		}
	}
	return reasons
}

// When the fragmentation of a member's database is worth a word, by the alerts that come with etcd (v3.6 contrib/mixin).
const (
	leastInUse = 100 << 20 // bytes
	fragmented = 0.5       // of the file is free
)

// etcdNotes are things to know beyond the verdict. Quiet ones are for scripts: people see the same in the table of the
// members, or as a problem.
func etcdNotes(a *Assessment, e *EtcdState) []EtcdNote { //nolint:gocyclo // a list
	notes := []EtcdNote{}
	add := func(isQuiet, applies bool, about, hint, format string, args ...any) {
		if applies {
			notes = append(notes, EtcdNote{About: about, Message: fmt.Sprintf(format, args...), Hint: hint, Quiet: isQuiet})
		}
	}
	note := func(applies bool, about, hint, format string, args ...any) {
		add(false, applies, about, hint, format, args...)
	}
	quietly := func(applies bool, about, hint, format string, args ...any) {
		add(true, applies, about, hint, format, args...)
	}
	on := func(node string) string {
		if n := a.Snapshot.Node(node); n != nil {
			return "talosctl -n " + text.ShellQuote(n.At())
		}
		return "talosctl -n "
	}

	note(!a.diagnosis.Nodes.WasEtcdQueried(), "notAsked", "save a snapshot that includes etcd with vipctl etcd --save FILE",
		"the snapshot has no etcd data because it was saved by another command, such as vipctl owner")
	quietly(quorum.HasRedundantVoter(e.Voters), "evenVoters", "use three or five control plane nodes",
		"%d voting members have the same fault tolerance as %d", e.Voters, e.Voters-1)
	versions, talos := []string{}, []string{}
	for _, m := range e.Members {
		if m.Version != "" {
			versions = text.Add(versions, m.Version)
		}
		if m.TalosVersion != "" {
			talos = text.Add(talos, m.TalosVersion)
		}
		n := a.Snapshot.Node(m.Node)
		note(m.Fragmentation > fragmented && m.DBInUse > leastInUse, "fragmentation", on(m.Node)+" etcd defrag",
			"%.0f%% of the etcd database on %s (%d MiB) is unused space", 100*m.Fragmentation, m.Label(), m.DBSize>>20)
		quietly(n != nil && a.diagnosis.Nodes.IsNearlyFull(n), "databaseSize", on(m.Node)+" etcd defrag",
			"the etcd database on %s (%d MiB) is close to its quota", m.Label(), m.DBSize>>20)
	}
	note(len(versions) > 1, "etcdVersions", "finish the Talos upgrade", "the members run %d different etcd versions", len(versions))
	quietly(len(talos) > 1, "talosVersions", "", "the nodes run different Talos versions: %s", strings.Join(talos, ", "))
	for _, v := range a.VIPs {
		leads := a.diagnosis.Etcd.Leadership(v.Owner) == vip.OwnerLeads && a.diagnosis.Etcd.Quorum.Without(v.Owner) == quorum.Won
		note(leads && !a.Timing().Agents, "leaderOwnsVIP", on(v.Owner)+" etcd forfeit-leadership",
			"%s is the etcd leader and owns %s, so failover after a crash takes %s instead of %s",
			v.Owner, v.Addr, span(a.Timing().Crash(vip.OwnerLeads)), span(a.Timing().Crash(vip.OwnerFollows)))
	}
	for _, o := range e.Outsiders {
		quietly(!o.Answers, "elsewhere", "", "%s", o.Error)
	}
	silent, said, listed := a.diagnosis.Nodes.NamesOf(analysis.IsUnreachable), false, false
	for _, n := range a.Snapshot.Each() {
		said, listed = said || n.LatestEtcd().Known(), listed || n.Alarms.Known()
		quietly(n.ViaReason != "" && !a.Snapshot.Forwarded, "readVia", "", "%s was queried through %s because the direct connection failed: %s", n.Name, n.Via, n.ViaReason)
	}
	quietly(e.Voters == 0 && len(silent) > 0, "silentNodes", "",
		"the reachable nodes have no quorum, but the unreachable nodes (%s) may have quorum", strings.Join(silent, ", "))
	note(a.diagnosis.Nodes.AreAlarmsForbidden(), "alarmsNotListed", "use a talosconfig with the os:operator role", "%s", rules.AlarmsHidden)
	quietly(said && !listed, "alarmsNotListed", "", "no node returned the etcd alarm list, so only alarms in each member's own status are shown")
	if a.diagnosis.Etcd.Raft != nil {
		for _, name := range a.diagnosis.Etcd.Raft.Lagging {
			quietly(true, "behind", "", "the Raft log on %s is advancing but lags behind the other members", name)
		}
	}
	return notes
}

// span writes a prediction as "61-64s".
func span(p vip.Prediction) string { return text.Range(p.Lower, p.Upper) }

// Survives says whether etcd keeps its quorum without the members of those nodes,
// host names or IDs: Pass, Fail, or Unknown if it depends on members that could not be
// asked.
func (e *EtcdState) Survives(without ...string) Status { return statusOf(e.without(without...)) }

func statusOf(answer quorum.VoteResult) Status {
	return map[quorum.VoteResult]Status{quorum.Won: Pass, quorum.Lost: Fail, quorum.Pending: Unknown}[answer]
}

// Without says what the loss of those would mean. Each can be a node's name or address, or a member's host name or ID;
// anything else is an *UnknownNameError.
func (a *Assessment) Without(asked ...string) (*EtcdLoss, error) {
	loss := &EtcdLoss{Nodes: []string{}, Needed: a.diagnosis.Etcd.Quorum.Voters.Majority(), VIPs: []LostVIP{}}
	for _, name := range asked {
		found, err := a.nodeOrMember(name)
		if err != nil {
			return nil, err
		}
		loss.Nodes = text.Add(loss.Nodes, found)
	}
	certain, most := a.diagnosis.Etcd.Quorum.Remaining(loss.Nodes...)
	loss.Healthy, loss.Silent = certain, most-certain
	loss.Tolerance = quorum.Tolerance(certain, len(a.diagnosis.Etcd.Quorum.Voters.Votes))
	loss.Already = a.diagnosis.Etcd.Quorum.Current() == quorum.Lost
	loss.Quorum = statusOf(a.diagnosis.Etcd.Quorum.Without(loss.Nodes...))
	if loss.Already {
		loss.Quorum = Fail
	}
	leader := a.diagnosis.Etcd.Leader
	loss.Leader = leader != nil && slices.Contains(loss.Nodes, leader.Name())
	for i := range a.diagnosis.VIPs {
		v := &a.diagnosis.VIPs[i]
		owner := cmp.Or(v.SoleOwner(), v.LastOwner)
		if !slices.Contains(loss.Nodes, owner) {
			continue
		}
		lost := LostVIP{VIP: v.Addr.String(), Owner: owner}
		if loss.Quorum == Pass {
			leads := a.diagnosis.Etcd.Leadership(owner)
			if loss.Leader { // an election renews every lease, whoever held it
				leads = vip.OwnerLeads
			}
			lost.Predicted = new(NewPrediction(a.TimingOf(v.Addr).Crash(leads)))
			_, lost.Doubt = a.diagnosis.MoveOf(v, loss.Nodes...).Verdict()
		}
		loss.VIPs = append(loss.VIPs, lost)
	}
	return loss, nil
}

// nodeOrMember returns the name of a node, or the ID of a member that has no known node.
func (a *Assessment) nodeOrMember(asked string) (string, error) {
	known, found := []string{}, ""
	if asked != "" && a.Snapshot.Node(asked) != nil { // another may have it as its host name, too
		return asked, nil
	}
	for _, n := range a.Snapshot.Each() {
		known = append(known, n.Name)
		if slices.Contains([]string{n.Name, n.Hostname.Value, n.KubernetesName.Value, n.At()}, asked) {
			found = n.Name
		}
	}
	bare := func(id string) string { return strings.TrimLeft(id, "0") } // scripts have IDs with and without them
	for _, m := range a.diagnosis.Etcd.Members {
		if m.Node == nil {
			known = append(known, m.Label())
		}
		if found == "" && (asked == m.Hostname || bare(asked) == bare(m.ID)) {
			found = m.Name()
		}
	}
	if found == "" || asked == "" {
		return "", &UnknownNameError{"node or etcd member", asked, known}
	}
	return found, nil
}
