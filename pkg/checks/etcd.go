package checks

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/quorum"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/health/rules/etcd"
	"github.com/vipctl/vipctl/internal/health/rules/vips"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/vip"
)

// newEtcdState builds the output form of the etcd analysis.
func newEtcdState(a *Assessment) *EtcdState {
	analyzed := a.diagnosis.Etcd
	s, voters := a.Snapshot, analyzed.Quorum.Voters
	certain, _ := analyzed.Quorum.VotesWithout()
	e := &EtcdState{
		Voters: len(voters.Votes), Healthy: analyzed.Quorum.HealthyVoterCount(), Quorum: voters.QuorumSize(),
		Alarms: s.Alarms(), Differences: []EtcdDifference{}, without: analyzed.Quorum.SurvivesWithout,
		Reasons: []string{}, Notes: []EtcdNote{}, Indispensable: []string{}, Doubtful: []string{},
		Members: []EtcdMember{}, Outsiders: []EtcdOutsider{}, URLsOnVIP: []EtcdURL{}, Views: []EtcdView{},
	}
	for _, m := range analyzed.Members {
		e.Members = append(e.Members, newMember(a, m))
		for _, u := range slices.Concat(m.PeerURLs, m.ClientURLs) {
			if s.VIP(analysis.AddrFromURL(u)) != nil {
				e.URLsOnVIP = append(e.URLsOnVIP, EtcdURL{m.Label(), m.ID, u})
			}
		}
	}
	for _, difference := range analysis.MemberListDifferences(s) {
		e.Differences = append(e.Differences, EtcdDifference(difference))
	}
	if analyzed.Leader != nil {
		e.Leader = analyzed.Leader.Hostname
	}
	for _, o := range analyzed.NonMembers {
		n := o.Node
		e.Outsiders = append(e.Outsiders, EtcdOutsider{
			n.Name,
			o.Detail,
			n.Via,
			n.ViaReason,
			n.Reachable.Known(),
			MemberState(o.State),
			etcd.DescribeNonMember(a.diagnosis, o),
		})
	}
	if analyzed.Raft != nil {
		e.Raft = new(EtcdRaft(analyzed.Raft.Samples))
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
	currentQuorum := analyzed.Quorum.CurrentStatus()
	if currentQuorum != quorum.Lost {
		needed, doubtful := analyzed.Quorum.CriticalMembers()
		e.Indispensable, e.Doubtful = append(e.Indispensable, needed...), append(e.Doubtful, doubtful...)
	}
	if len(e.Indispensable) == 0 {
		e.Tolerance = quorum.FaultTolerance(certain, e.Voters)
	}
	e.Reasons = append(e.Reasons, etcdUnhealthyReasons(a, e)...)
	e.Notes = etcdNotes(a, e)
	switch {
	case currentQuorum == quorum.Lost:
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

func newMember(a *Assessment, m *analysis.Member) EtcdMember {
	status := m.Status()
	member := EtcdMember{ID: m.ID, Hostname: m.Hostname, Learner: m.Learner,
		Leader: m == a.diagnosis.Etcd.Leader, State: MemberState(m.State), Health: MemberUnhealthy,
		PeerURLs: append([]string{}, m.PeerURLs...), ClientURLs: append([]string{}, m.ClientURLs...),
		Version: status.Version, Term: status.Term, Index: status.Index, DBSize: status.DBSize,
		DBInUse: status.DBInUse, Lag: status.Index - min(status.Index, status.AppliedIndex)}
	if m.Node != nil {
		member.Node, member.Via, member.ViaReason, member.TalosVersion = m.Node.Name, m.Node.Via, m.Node.ViaReason, m.Node.Version.Value.Tag
	}
	for _, other := range a.diagnosis.Etcd.Members {
		if status.Term > 0 {
			member.Behind = max(member.Behind, other.Status().Index-min(status.Index, other.Status().Index))
		}
	}
	if status.DBSize > 0 {
		member.Fragmentation = 1 - float64(min(max(status.DBInUse, 0), status.DBSize))/float64(status.DBSize)
	}
	switch {
	case m.IsHealthy(), m.State == analysis.Learning, m.State == analysis.Stuck:
		member.Health = MemberHealthy
	case !m.IsHealthKnown():
		member.Health = MemberUnknown
	}
	switch member.Error = etcd.DescribeMember(a.diagnosis, m); {
	case member.Error != "":
	case m.State == analysis.Unknown && analysis.IsUnreachable(m.Node):
		member.Error = "node is unreachable"
	case m.State == analysis.Unknown:
		member.Error = "status unknown: " + m.Detail
	}
	return member
}

// etcdUnhealthyReasons returns the reasons why etcd is not healthy: its symptoms, and the members that could not be
// queried.
func etcdUnhealthyReasons(a *Assessment, e *EtcdState) (reasons []string) {
	for i, m := range a.diagnosis.Etcd.Members {
		isSymptom := m.IsHung() && !m.Learner
		if m.State == analysis.Unknown && !isSymptom {
			reasons = text.AppendUnique(reasons, m.Label()+": "+e.Members[i].Error)
		}
	}
	for _, f := range a.diagnosis.Symptoms() {
		if strings.HasPrefix(f.Check, "etcd-") && f.Check != etcd.QuorumID && f.IsDegradation() {
			reasons = text.AppendUnique(reasons, f.Describe())
		}
	}
	return reasons
}

// The thresholds for reporting database fragmentation, taken from etcd's own alerts (v3.6 contrib/mixin).
const (
	minBytesInUse          = 100 << 20 // bytes
	fragmentationThreshold = 0.5       // the unused fraction of the file
)

type noteList []EtcdNote

// The values of EtcdNote.Quiet.
const shownNote, quietNote = false, true

func (l *noteList) add(isQuiet bool, about, hint, format string, args ...any) {
	*l = append(*l, EtcdNote{About: about, Message: fmt.Sprintf(format, args...), Hint: hint, Quiet: isQuiet})
}

// etcdCommand returns a talosctl etcd command for a node, or "" if the node is unknown or the connection cannot run the command.
func (a *Assessment) etcdCommand(node, subcommand string) string {
	n := a.Snapshot.Node(node)
	if n == nil {
		return ""
	}
	_, commands := remedy.For(a.Snapshot).Steps(remedy.Command("talosctl -n %s etcd %s", n.At(), subcommand))
	return strings.Join(commands, "")
}

// etcdNotes returns information that does not affect the verdict. Quiet notes are for scripts only, because
// the member table or a problem already shows the same information.
func etcdNotes(a *Assessment, e *EtcdState) []EtcdNote { //nolint:gocyclo // a list
	analyzed := a.diagnosis.Etcd
	notes := noteList{}
	if !a.diagnosis.Nodes.WasEtcdQueried() {
		notes.add(shownNote, "notAsked", "save a snapshot that includes etcd with vipctl etcd --save FILE",
			"the snapshot has no etcd data because it was saved by another command, such as owner")
	}
	if quorum.HasRedundantVoter(e.Voters) {
		notes.add(quietNote, "evenVoters", "use three or five control plane nodes",
			"%d voting members have the same fault tolerance as %d", e.Voters, e.Voters-1)
	}
	notes.addForElections(a)
	notes.addForMembers(a, e)
	for _, v := range a.VIPs {
		leads := analyzed.Leadership(v.Owner) == vip.OwnerLeads && analyzed.Quorum.SurvivesWithout(v.Owner) == quorum.Won
		if leads && !a.Timing().Agents {
			notes.add(shownNote, "leaderOwnsVIP", a.etcdCommand(v.Owner, "forfeit-leadership"),
				"%s is the etcd leader and owns %s, so failover after a crash takes %s instead of %s",
				v.Owner, v.Addr, formatRange(a.Timing().Crash(vip.OwnerLeads)), formatRange(a.Timing().Crash(vip.OwnerFollows)))
		}
	}
	for _, o := range e.Outsiders {
		if !o.Answers {
			notes.add(quietNote, "elsewhere", "", "%s", o.Error)
		}
	}
	unreachable, hasStatus, listed := a.diagnosis.Nodes.NamesMatching(analysis.IsUnreachable), false, false
	for _, n := range a.Snapshot.Each() {
		hasStatus, listed = hasStatus || n.LatestEtcd().Known(), listed || n.Alarms.Known()
		if n.ViaReason != "" && !a.Snapshot.Forwarded {
			notes.add(quietNote, "readVia", "", "%s was queried through %s because the direct connection failed: %s", n.Name, n.Via, n.ViaReason)
		}
	}
	if e.Voters == 0 && len(unreachable) > 0 {
		notes.add(quietNote, "silentNodes", "",
			"the reachable nodes have no quorum, but the unreachable nodes (%s) may have quorum", strings.Join(unreachable, ", "))
	}
	if a.diagnosis.Nodes.AreAlarmsForbidden() {
		notes.add(shownNote, "alarmsNotListed", "use a talosconfig with the os:operator role", "%s", etcd.AlarmsHidden)
	}
	if hasStatus && !listed {
		notes.add(quietNote, "alarmsNotListed", "", "no node returned the etcd alarm list, so only alarms in each member's own status are shown")
	}
	if analyzed.Raft != nil {
		for _, name := range analyzed.Raft.Lagging {
			notes.add(quietNote, "behind", "", "the Raft log on %s is advancing but lags behind the other members", name)
		}
	}
	return notes
}

// addForElections adds the note that the leader is unstable, or that its stability could not be verified.
func (l *noteList) addForElections(a *Assessment) {
	if s := etcd.UnstableLeader(a.diagnosis); s != nil {
		l.add(quietNote, "unstableLeader", "", "%s", s.SummaryText())
	} else if why := etcd.DescribeUncheckedElections(a.diagnosis); why != "" {
		l.add(shownNote, "electionsNotChecked", "", "could not check for repeated leader elections (%s)", why)
	}
}

// addForMembers adds the notes about the databases and the versions of the members.
func (l *noteList) addForMembers(a *Assessment, e *EtcdState) {
	var versions, talos []string
	members := slices.Clone(e.Members)
	if i := slices.IndexFunc(members, func(m EtcdMember) bool { return m.Leader }); i >= 0 { // defragmentation blocks a member
		members = append(slices.Delete(slices.Clone(members), i, i+1), members[i])
	}
	for _, m := range members {
		if m.Version != "" {
			versions = text.AppendUnique(versions, m.Version)
		}
		if m.TalosVersion != "" {
			talos = text.AppendUnique(talos, m.TalosVersion)
		}
		n := a.Snapshot.Node(m.Node)
		if m.Fragmentation > fragmentationThreshold && m.DBInUse > minBytesInUse {
			l.add(shownNote, "fragmentation", a.etcdCommand(m.Node, "defrag"),
				"%.0f%% of the etcd database on %s (%d MiB) is unused space. %s", 100*m.Fragmentation, m.Label(), m.DBSize>>20, defragmentationOrder(m))
		}
		if n != nil && a.diagnosis.Nodes.IsDatabaseNearQuota(n) {
			l.add(quietNote, "databaseSize", a.etcdCommand(m.Node, "defrag"),
				"the etcd database on %s (%d MiB) is close to its quota", m.Label(), m.DBSize>>20)
		}
	}
	if len(versions) > 1 {
		l.add(shownNote, "etcdVersions", "if "+remedy.For(a.Snapshot).Command("vipctl can-i upgrade")+" allows it, finish the Talos upgrade",
			"the members run %d different etcd versions", len(versions))
	}
	if len(talos) > 1 {
		l.add(quietNote, "talosVersions", "", "the nodes run different Talos versions: %s", strings.Join(talos, ", "))
	}
}

func defragmentationOrder(m EtcdMember) string {
	if m.Leader {
		return "Defragment the leader last"
	}
	return "Defragment one member at a time"
}

// formatRange formats a prediction in the form "61-64s".
func formatRange(p vip.Prediction) string { return text.DurationRange(p.Lower, p.Upper) }

// Survives reports whether etcd keeps quorum without the given nodes (by name) or members (by ID). The result
// is Pass, Fail, or Unknown if it depends on members that could not be queried.
func (e *EtcdState) Survives(without ...string) Status {
	return statusForVoteResult(e.without(without...))
}

func statusForVoteResult(answer quorum.VoteResult) Status {
	return map[quorum.VoteResult]Status{quorum.Won: Pass, quorum.Lost: Fail, quorum.Pending: Unknown}[answer]
}

// Without predicts the effect of losing the given nodes. Each argument is a node's name or address, or a
// member's hostname or ID. Anything else yields an *UnknownNameError. If nodes share a hostname, the
// prediction is for the selection of nodes that leaves the fewest votes.
func (a *Assessment) Without(query ...string) (*EtcdLoss, error) {
	analyzed := a.diagnosis.Etcd
	selections, err := a.possibleSelections(query)
	if err != nil {
		return nil, err
	}
	votesWithout := func(nodes []string) int {
		certain, _ := analyzed.Quorum.VotesWithout(nodes...)
		return certain
	}
	loss := &EtcdLoss{Nodes: worstOf(selections, votesWithout), Needed: analyzed.Quorum.Voters.QuorumSize(), VIPs: []LostVIP{}}
	certain, most := analyzed.Quorum.VotesWithout(loss.Nodes...)
	loss.Healthy, loss.Silent = certain, most-certain
	loss.Tolerance = quorum.FaultTolerance(certain, len(analyzed.Quorum.Voters.Votes))
	loss.Already = analyzed.Quorum.CurrentStatus() == quorum.Lost
	loss.Quorum = statusForVoteResult(analyzed.Quorum.SurvivesWithout(loss.Nodes...))
	if loss.Already {
		loss.Quorum = Fail
	}
	leader := analyzed.Leader
	loss.Leader = leader != nil && slices.Contains(loss.Nodes, leader.Name())
	for i := range a.diagnosis.VIPs {
		v := &a.diagnosis.VIPs[i]
		owner := cmp.Or(v.SoleOwner(), v.LastOwner)
		if !slices.Contains(loss.Nodes, owner) {
			continue
		}
		lost := LostVIP{VIP: v.Addr.String(), Owner: owner}
		if loss.Quorum == Pass {
			leads := analyzed.Leadership(owner)
			if loss.Leader { // a leader election resets every lease
				leads = vip.OwnerLeads
			}
			lost.Predicted = new(NewPrediction(a.TimingOf(v.Addr).Crash(leads)))
			_, lost.Doubt = vips.PredictSuccession(a.diagnosis, v, loss.Nodes...).Verdict()
		}
		loss.VIPs = append(loss.VIPs, lost)
	}
	return loss, nil
}

// possibleSelections returns every set of nodes and members that the names can refer to. A repeated name counts once.
func (a *Assessment) possibleSelections(names []string) ([][]string, error) {
	selections := [][]string{{}}
	for i, name := range names {
		if slices.Contains(names[:i], name) {
			continue
		}
		matches, err := a.ResolveNodeOrMember(name)
		if err != nil {
			return nil, err
		}
		var extended [][]string
		for _, selection := range selections {
			for _, match := range matches {
				extended = append(extended, text.AppendUnique(slices.Clone(selection), match))
			}
		}
		selections = extended
	}
	return selections, nil
}

// ResolveNodeOrMember returns the names of the matching nodes, or the ID of a matching member that has no known
// node. Several nodes match if they share a hostname. A query without a match yields an *UnknownNameError.
func (a *Assessment) ResolveNodeOrMember(query string) ([]string, error) {
	if query != "" && a.Snapshot.Node(query) != nil { // the name takes precedence over another node's hostname
		return []string{query}, nil
	}
	known, found := []string{}, []string{}
	for _, n := range a.Snapshot.Each() {
		known = append(known, n.Name)
		if slices.Contains([]string{n.Name, n.Hostname.Value, n.KubernetesName.Value, n.At()}, query) {
			found = append(found, n.Name)
		}
	}
	bare := func(id string) string { return strings.TrimLeft(id, "0") } // scripts pass IDs with and without leading zeros
	for _, m := range a.diagnosis.Etcd.Members {
		if m.Node == nil {
			known = append(known, m.Label())
		}
		if len(found) == 0 && (query == m.Hostname || bare(query) == bare(m.ID)) {
			found = append(found, m.Name())
		}
	}
	if len(found) == 0 || query == "" {
		return nil, NameWorker(a.Snapshot, &UnknownNameError{"control plane node or etcd member", query, known})
	}
	return found, nil
}

// worstOf returns the item with the lowest score. Among equal scores, it returns the last item.
func worstOf[T any](items []T, score func(T) int) T {
	worst := items[0]
	for _, item := range items[1:] {
		if score(item) <= score(worst) {
			worst = item
		}
	}
	return worst
}
