package checks

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/quorum"
	"github.com/vipctl/vipctl/internal/health/rules/etcd"
	"github.com/vipctl/vipctl/internal/health/rules/vips"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/vip"
)

// newEtcdState builds the output form of the etcd analysis.
func newEtcdState(a *Assessment) *EtcdState {
	s, voters := a.Snapshot, a.diagnosis.Etcd.Quorum.Voters
	certain, _ := a.diagnosis.Etcd.Quorum.VotesWithout()
	e := &EtcdState{
		Voters: len(voters.Votes), Healthy: a.diagnosis.Etcd.Quorum.HealthyVoterCount(), Quorum: voters.QuorumSize(),
		Alarms: s.Alarms(), Differences: newEtcdDifferences(s), without: a.diagnosis.Etcd.Quorum.SurvivesWithout,
		Reasons: []string{}, Notes: []EtcdNote{}, Indispensable: []string{}, Doubtful: []string{},
		Members: []EtcdMember{}, Outsiders: []EtcdOutsider{}, URLsOnVIP: []EtcdURL{}, Views: []EtcdView{},
	}
	for _, m := range a.diagnosis.Etcd.Members {
		e.Members = append(e.Members, newMember(a, m))
		for _, u := range slices.Concat(m.PeerURLs, m.ClientURLs) {
			if s.VIP(analysis.AddrFromURL(u)) != nil {
				e.URLsOnVIP = append(e.URLsOnVIP, EtcdURL{m.Label(), m.ID, u})
			}
		}
	}
	if a.diagnosis.Etcd.Leader != nil {
		e.Leader = a.diagnosis.Etcd.Leader.Hostname
	}
	for _, o := range a.diagnosis.Etcd.NonMembers {
		n := o.Node
		e.Outsiders = append(e.Outsiders, EtcdOutsider{n.Name, o.Detail, n.Via, n.ViaReason, n.Reachable.Known(), MemberState(o.State), etcd.DescribeNonMember(a.diagnosis, o)})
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
	currentQuorum := a.diagnosis.Etcd.Quorum.CurrentStatus()
	if currentQuorum != quorum.Lost {
		needed, doubtful := a.diagnosis.Etcd.Quorum.CriticalMembers()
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

func newEtcdDifferences(s *cluster.Snapshot) []EtcdDifference {
	list := []EtcdDifference{}
	for _, differs := range analysis.MemberListDifferences(s) {
		list = append(list, EtcdDifference(differs))
	}
	return list
}

func newMember(a *Assessment, m *analysis.Member) EtcdMember {
	status := m.Status()
	member := EtcdMember{ID: m.ID, Hostname: m.Hostname, Learner: m.Learner, Leader: m == a.diagnosis.Etcd.Leader, State: MemberState(m.State), Health: MemberUnhealthy,
		PeerURLs: append([]string{}, m.PeerURLs...), ClientURLs: append([]string{}, m.ClientURLs...),
		Version: status.Version, Term: status.Term, Index: status.Index, DBSize: status.DBSize, DBInUse: status.DBInUse, Lag: status.Index - min(status.Index, status.AppliedIndex)}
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

// etcdNotes returns information that does not affect the verdict. Quiet notes are for scripts only, because
// the member table or a problem already shows the same information.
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
			versions = text.AppendUnique(versions, m.Version)
		}
		if m.TalosVersion != "" {
			talos = text.AppendUnique(talos, m.TalosVersion)
		}
		n := a.Snapshot.Node(m.Node)
		note(m.Fragmentation > fragmentationThreshold && m.DBInUse > minBytesInUse, "fragmentation", on(m.Node)+" etcd defrag",
			"%.0f%% of the etcd database on %s (%d MiB) is unused space", 100*m.Fragmentation, m.Label(), m.DBSize>>20)
		quietly(n != nil && a.diagnosis.Nodes.IsDatabaseNearQuota(n), "databaseSize", on(m.Node)+" etcd defrag",
			"the etcd database on %s (%d MiB) is close to its quota", m.Label(), m.DBSize>>20)
	}
	note(len(versions) > 1, "etcdVersions", "if vipctl can-i upgrade allows it, finish the Talos upgrade", "the members run %d different etcd versions", len(versions))
	quietly(len(talos) > 1, "talosVersions", "", "the nodes run different Talos versions: %s", strings.Join(talos, ", "))
	for _, v := range a.VIPs {
		leads := a.diagnosis.Etcd.Leadership(v.Owner) == vip.OwnerLeads && a.diagnosis.Etcd.Quorum.SurvivesWithout(v.Owner) == quorum.Won
		note(leads && !a.Timing().Agents, "leaderOwnsVIP", on(v.Owner)+" etcd forfeit-leadership",
			"%s is the etcd leader and owns %s, so failover after a crash takes %s instead of %s",
			v.Owner, v.Addr, formatRange(a.Timing().Crash(vip.OwnerLeads)), formatRange(a.Timing().Crash(vip.OwnerFollows)))
	}
	for _, o := range e.Outsiders {
		quietly(!o.Answers, "elsewhere", "", "%s", o.Error)
	}
	unreachable, hasStatus, listed := a.diagnosis.Nodes.NamesMatching(analysis.IsUnreachable), false, false
	for _, n := range a.Snapshot.Each() {
		hasStatus, listed = hasStatus || n.LatestEtcd().Known(), listed || n.Alarms.Known()
		quietly(n.ViaReason != "" && !a.Snapshot.Forwarded, "readVia", "", "%s was queried through %s because the direct connection failed: %s", n.Name, n.Via, n.ViaReason)
	}
	quietly(e.Voters == 0 && len(unreachable) > 0, "silentNodes", "",
		"the reachable nodes have no quorum, but the unreachable nodes (%s) may have quorum", strings.Join(unreachable, ", "))
	note(a.diagnosis.Nodes.AreAlarmsForbidden(), "alarmsNotListed", "use a talosconfig with the os:operator role", "%s", etcd.AlarmsHidden)
	quietly(hasStatus && !listed, "alarmsNotListed", "", "no node returned the etcd alarm list, so only alarms in each member's own status are shown")
	if a.diagnosis.Etcd.Raft != nil {
		for _, name := range a.diagnosis.Etcd.Raft.Lagging {
			quietly(true, "behind", "", "the Raft log on %s is advancing but lags behind the other members", name)
		}
	}
	return notes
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
// member's hostname or ID. Anything else yields an *UnknownNameError.
func (a *Assessment) Without(query ...string) (*EtcdLoss, error) {
	loss := &EtcdLoss{Nodes: []string{}, Needed: a.diagnosis.Etcd.Quorum.Voters.QuorumSize(), VIPs: []LostVIP{}}
	for _, name := range query {
		found, err := a.resolveNodeOrMember(name)
		if err != nil {
			return nil, err
		}
		loss.Nodes = text.AppendUnique(loss.Nodes, found)
	}
	certain, most := a.diagnosis.Etcd.Quorum.VotesWithout(loss.Nodes...)
	loss.Healthy, loss.Silent = certain, most-certain
	loss.Tolerance = quorum.FaultTolerance(certain, len(a.diagnosis.Etcd.Quorum.Voters.Votes))
	loss.Already = a.diagnosis.Etcd.Quorum.CurrentStatus() == quorum.Lost
	loss.Quorum = statusForVoteResult(a.diagnosis.Etcd.Quorum.SurvivesWithout(loss.Nodes...))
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
			if loss.Leader { // a leader election resets every lease
				leads = vip.OwnerLeads
			}
			lost.Predicted = new(NewPrediction(a.TimingOf(v.Addr).Crash(leads)))
			_, lost.Doubt = vips.PredictMove(a.diagnosis, v, loss.Nodes...).Verdict()
		}
		loss.VIPs = append(loss.VIPs, lost)
	}
	return loss, nil
}

// resolveNodeOrMember returns the name of the matching node, or the ID of a matching member that has no known
// node.
func (a *Assessment) resolveNodeOrMember(query string) (string, error) {
	known, found := []string{}, ""
	if query != "" && a.Snapshot.Node(query) != nil { // the name takes precedence over another node's hostname
		return query, nil
	}
	for _, n := range a.Snapshot.Each() {
		known = append(known, n.Name)
		if slices.Contains([]string{n.Name, n.Hostname.Value, n.KubernetesName.Value, n.At()}, query) {
			found = n.Name
		}
	}
	bare := func(id string) string { return strings.TrimLeft(id, "0") } // scripts pass IDs with and without leading zeros
	for _, m := range a.diagnosis.Etcd.Members {
		if m.Node == nil {
			known = append(known, m.Label())
		}
		if found == "" && (query == m.Hostname || bare(query) == bare(m.ID)) {
			found = m.Name()
		}
	}
	if found == "" || query == "" {
		return "", &UnknownNameError{"node or etcd member", query, known}
	}
	return found, nil
}
