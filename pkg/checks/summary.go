package checks

import (
	"fmt"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/rules/nodes"
	"github.com/vipctl/vipctl/internal/health/rules/vips"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/vip"
)

// Line summarizes one category of checks. A degraded category never has the status Pass.
type Line struct {
	Category Category
	Status   Status // Pass, Warn or Fail; Unknown if the state could not be determined; Skip if not checked or not enabled
	Text     string
}

// Summary returns a line for each category of the results.
func (a *Assessment) Summary(results []Result) []Line {
	var lines []Line
	problems := a.Problems(results)
	texts := map[Category]func() string{Talos: a.nodesLine, VIPs: a.vipsLine, Kubernetes: a.apiServersLine, Etcd: a.etcdLine}
	for _, r := range results {
		i := slices.IndexFunc(lines, func(l Line) bool { return l.Category == r.Category })
		if i < 0 {
			i = len(lines)
			lines = append(lines, Line{r.Category, Pass, texts[r.Category]()})
		}
		warned := slices.ContainsFunc(problems, func(p Problem) bool { return p.ID == r.ID && p.Severity == string(Warn) })
		switch {
		case r.Suppressed != "":
		case r.Status == Fail:
			lines[i].Status = Fail
		case warned && lines[i].Status == Pass:
			lines[i].Status = Warn
		}
	}
	for i := range lines {
		if lines[i].Status == Pass {
			lines[i].Status = observedStatus(a, lines[i].Category, results)
		}
		lines[i].Text = nameProblem(a, lines[i], results, problems)
	}
	i := slices.IndexFunc(lines, func(l Line) bool { return l.Category == VIPs && l.Status == Pass })
	if i >= 0 && !slices.ContainsFunc(lines, func(l Line) bool { return l.Status == Fail }) {
		switch many := faultTolerance(a); {
		case many > 1:
			lines[i].Text += fmt.Sprintf(" (any %d nodes can fail)", many)
		case many == 1:
			lines[i].Text += " (any one node can fail)"
		}
	}
	for i := range lines {
		lines[i].Text += a.describeMissingFacts(lines[i], results)
	}
	return appendFastFailoverLine(a, lines, results)
}

// describeMissingFacts returns the suffix of a passing line whose category has checks that could not be decided. The rest of
// the line claims only what was checked.
func (a *Assessment) describeMissingFacts(line Line, results []Result) string {
	const maxNamed = 2
	var facts []string
	for _, r := range results {
		if r.Category == line.Category && r.isUnchecked() && r.ID != vips.ResponseID { // the line names each such VIP
			facts = text.AppendUnique(facts, a.diagnosis.Run(r.ID).MissingFacts...)
		}
	}
	facts = slices.DeleteFunc(facts, func(fact string) bool { return strings.Contains(line.Text, fact+" unknown") })
	if line.Status != Pass || len(facts) == 0 {
		return ""
	}
	if len(facts) > maxNamed {
		facts = []string{facts[0], fmt.Sprintf("%d more facts", len(facts)-1)}
	}
	return "; " + text.List(facts) + " unknown"
}

// nameProblem returns the text of a line. If the line is degraded but would read like that of a healthy cluster, its
// first problem replaces the text. The line for the VIPs still names the owners.
func nameProblem(a *Assessment, line Line, results []Result, problems []Problem) string {
	if (line.Status != Fail && line.Status != Warn) || !readsHealthy(a, line.Category) {
		return line.Text
	}
	switch summary := firstProblemOf(a, line, results, problems); {
	case summary == "":
		return line.Text
	case line.Category == VIPs && len(a.VIPs) > 0:
		return line.Text + "; " + summary
	default:
		return summary
	}
}

// firstProblemOf returns the summary of the first symptom or missing fact that gives a line its status, or "".
func firstProblemOf(a *Assessment, line Line, results []Result, problems []Problem) string {
	isInLine := func(check string) bool {
		return slices.ContainsFunc(results, func(r Result) bool { return r.ID == check && r.Category == line.Category && r.Suppressed == "" })
	}
	for _, s := range a.diagnosis.Symptoms() {
		hasSameStatus := (s.Severity == diagnosis.Fail) == (line.Status == Fail) && s.Severity != diagnosis.Note
		if hasSameStatus && (isInLine(s.Check) || isInLine(s.AlsoFails)) {
			return s.SummaryText()
		}
	}
	for _, p := range problems {
		if p.Severity == string(line.Status) && isInLine(p.ID) {
			return p.What
		}
	}
	return ""
}

// readsHealthy reports whether the counts in the line of a category show nothing wrong.
func readsHealthy(a *Assessment, category Category) bool {
	switch category {
	case VIPs:
		// The line does not show a dispute, which may be why a VIP is down.
		return !slices.ContainsFunc(a.VIPs, func(v VIP) bool { return len(v.Owners) != 1 || (v.IsDown() && v.Verdict != vip.Disputed) })
	case Kubernetes:
		return apiServersStatus(a) == Pass || !a.hasAPIServerFacts()
	case Etcd:
		return a.Etcd().Voters > 0 && a.Etcd().Healthy == a.Etcd().Voters
	default:
		return nodesStatus(a) == Pass
	}
}

// appendFastFailoverLine appends the line for fast failover, unless the state of the agents is unknown.
func appendFastFailoverLine(a *Assessment, lines []Line, results []Result) []Line {
	i := slices.IndexFunc(results, func(r Result) bool { return r.ID == vips.AgentsID && r.Suppressed == "" })
	if i < 0 || a.Agents() == nil {
		return lines
	}
	line := Line{fastFailover, results[i].Status, agentsLine(a)}
	if line.Status == Warn && len(a.Agents()) == len(a.Snapshot.Nodes) {
		line.Text += ", but at their limit of moves"
	}
	return append(lines, line)
}

// Agents returns the nodes with a working agent, or nil if the agent state is unknown for every node.
func (a *Assessment) Agents() []string {
	if !a.diagnosis.Nodes.Any(func(n *cluster.Node) bool { return n.Agent.Known() }) {
		return nil
	}
	return append([]string{}, a.diagnosis.Nodes.NamesMatching(analysis.HasWorkingAgent)...)
}

func agentsLine(a *Assessment) string {
	switch with := a.Agents(); len(with) {
	case 0:
		return "no agents running"
	case len(a.Snapshot.Nodes):
		return "agents running on all nodes"
	default:
		return fmt.Sprintf("%d/%d agents confirmed working (%s)", len(with), len(a.Snapshot.Nodes), text.List(with))
	}
}

// observedStatus returns the status of a category whose own checks report no problem. The category can still be degraded by
// a problem in another category, such as an unreachable node.
func observedStatus(a *Assessment, category Category, results []Result) Status {
	isKnown := func(r Result) bool { return r.Category == category && r.Status != Unknown && r.Status != Skip }
	switch {
	case a.diagnosis.Etcd.Liveness.IsClusterUnreachable():
		return Unknown
	case a.diagnosis.Nodes.Count(analysis.IsUnreachable) == len(a.Snapshot.Nodes) && !slices.ContainsFunc(results, isKnown):
		return Unknown
	case category == VIPs && slices.ContainsFunc(a.VIPs, VIP.IsDown):
		return Warn
	case isInconclusive(a, category):
		return Unknown
	case category == VIPs:
		return vipsStatus(a)
	case category == Kubernetes:
		return apiServersStatus(a)
	case category == Etcd:
		return etcdStatus(a)
	default:
		return nodesStatus(a)
	}
}

func nodesStatus(a *Assessment) Status {
	status := Pass
	for _, n := range a.Snapshot.Each() {
		switch {
		case nodes.IsReady(a.diagnosis, n):
		case analysis.TalosAPIResponds(n) && !n.Stage.Known():
			status = Unknown
		default:
			return Warn
		}
	}
	return status
}

func vipsStatus(a *Assessment) Status {
	status := Pass
	for _, v := range a.VIPs {
		switch v.Verdict {
		case vip.Owned:
		case vip.Unknown:
			status = Unknown
		default:
			return Warn
		}
	}
	return status
}

func apiServersStatus(a *Assessment) Status {
	if !a.hasAPIServerFacts() {
		return Skip
	}
	status := Pass
	for _, n := range a.Snapshot.Each() {
		switch state := a.diagnosis.Nodes.APIServers.State(n); {
		case state == analysis.ServerServing:
		case !state.HasFailed() && analysis.TalosAPIResponds(n):
			status = Unknown
		default:
			return Warn
		}
	}
	return status
}

func etcdStatus(a *Assessment) Status {
	switch e := a.Etcd(); {
	case e.Voters == 0:
		return Unknown
	case e.Verdict == EtcdHealthy:
		return Pass
	default:
		return Warn
	}
}

// isInconclusive reports whether the state of a category is unknown although its nodes respond. An unreachable node is
// reported in the line for the nodes instead.
func isInconclusive(a *Assessment, category Category) bool {
	d := a.diagnosis
	switch category {
	case VIPs:
		return slices.ContainsFunc(d.VIPs, func(v analysis.VIP) bool { return v.API.IsInconclusive() })
	case Kubernetes:
		return d.Nodes.Any(a.isServerEtcdFailing)
	case Etcd:
		if len(d.Etcd.Members) == 0 {
			return d.Nodes.WasEtcdQueried()
		}
		return slices.ContainsFunc(d.Etcd.Members, func(m *analysis.Member) bool {
			return m.State == analysis.Unknown && analysis.TalosAPIResponds(m.Node) && analysis.IsRequestFailure(m.Node.LatestEtcd())
		})
	default:
		return false
	}
}

func (a *Assessment) nodesLine() string {
	reachable := a.diagnosis.Nodes.Count(analysis.TalosAPIResponds)
	line := fmt.Sprintf("%d/%d reachable", reachable, len(a.Snapshot.Nodes))
	if ready := a.diagnosis.Nodes.Count(func(n *cluster.Node) bool { return nodes.IsReady(a.diagnosis, n) }); ready < reachable {
		line += fmt.Sprintf(", %d ready", ready)
	}
	tags := []string{}
	for _, n := range a.Snapshot.Each() {
		if n.Version.Known() {
			tags = text.AppendUnique(tags, n.Version.Value.Tag)
		}
	}
	if len(tags) > 0 {
		line += ", Talos " + text.List(tags)
	}
	return line
}

func (a *Assessment) vipsLine() string {
	var parts []string
	for i, v := range a.VIPs {
		parts = append(parts, v.Addr.String()+" "+describeVIP(a.diagnosis, v, &a.diagnosis.VIPs[i]))
	}
	at := a.Snapshot.ClusterEndpoint
	switch server, queried := a.Snapshot.EndpointServer.Get(); {
	case len(parts) > 0:
		return strings.Join(parts, "; ")
	case a.diagnosis.Nodes.ClientEndpoints.ClusterEndpoint() != "":
		return "not configured; the cluster endpoint is " + a.diagnosis.Nodes.ClientEndpoints.ClusterEndpoint()
	case !queried || at == nil:
		return "none found"
	case server.Answered:
		return at.Name + " is reachable, but its owner is unknown"
	default:
		return at.Name + " is unreachable"
	}
}

// describeVIP returns the text that follows the address of a VIP in the summary.
func describeVIP(d *diagnosis.Diagnosis, v VIP, analyzed *analysis.VIP) string {
	isUnreachable := v.IsDown() && v.Reachable != nil && !*v.Reachable
	switch {
	case len(v.Owners) > 1:
		return "has multiple owners (" + text.List(v.Owners) + ")"
	case len(v.Owners) == 1:
		return "on " + v.Owners[0] + describeOwnerState(d, analyzed)
	case isUnreachable && (d.Etcd.Liveness.IsClusterUnreachable() || len(d.Etcd.Liveness.PossibleOwners(analyzed)) > 0):
		return "is unreachable from this host"
	case isUnreachable:
		return "is down"
	case v.Last == "":
		return "is not on any reachable node"
	case v.Reachable != nil && *v.Reachable:
		return "is reachable, possibly on " + v.Last
	default:
		return "possibly on " + v.Last
	}
}

// describeOwnerState returns a clause about the only owner of a VIP, or "" if the owner serves.
func describeOwnerState(d *diagnosis.Diagnosis, v *analysis.VIP) string {
	ownerState := d.Nodes.APIServers.State(d.Nodes.Node(v.SoleOwner()))
	isPathFailing := !ownerState.HasFailed() || ownerState == analysis.ServerPortFiltered
	switch api := v.API; {
	case api.State() == analysis.APIServing:
		return ""
	case api.Cause == analysis.APIEtcdFailing:
		return ", whose kube-apiserver may be failing"
	case api.State() == analysis.APINotObservable:
		return ", API not checked"
	case api.Cause == analysis.APILosesRequests && isPathFailing:
		return ", but some connections fail"
	case api.Cause == analysis.APINoResponse && isPathFailing:
		return ", but unreachable"
	default:
		return ", whose kube-apiserver is failing"
	}
}

// hasAPIServerFacts reports whether the snapshot contains the state of any kube-apiserver.
func (a *Assessment) hasAPIServerFacts() bool {
	return slices.ContainsFunc(a.Snapshot.Each(), func(n *cluster.Node) bool {
		return n.StaticPod.Reason != cluster.NotAsked || (analysis.IsUnreachable(n) && n.APIServer.Known())
	})
}

func (a *Assessment) apiServersLine() string {
	if !a.hasAPIServerFacts() {
		return "not checked"
	}
	servers := a.diagnosis.Nodes.APIServers
	ready := a.diagnosis.Nodes.Count(func(n *cluster.Node) bool { return servers.IsServing(n) && analysis.IsAPIServerReady(n.APIServer) })
	total, passing := len(a.Snapshot.Nodes), a.diagnosis.Nodes.Count(servers.IsServing)
	unknown := ""
	if n := total - passing - a.diagnosis.Nodes.Count(servers.HasFailed); n > 0 {
		unknown = fmt.Sprintf(", %d unknown", n)
	}
	lackEtcd := a.diagnosis.Nodes.NamesMatching(a.isServerEtcdFailing)
	switch {
	case passing == ready:
		return fmt.Sprintf("%d/%d API servers ready%s", ready, total, unknown)
	case len(lackEtcd) > 0:
		return fmt.Sprintf("%d/%d API servers running, possibly failing on %s", passing+len(lackEtcd), total, text.List(lackEtcd))
	default:
		return fmt.Sprintf("%d/%d API servers running%s, readiness not verified", passing, total, unknown)
	}
}

func (a *Assessment) isServerEtcdFailing(n *cluster.Node) bool {
	return a.diagnosis.Nodes.APIServers.State(n) == analysis.ServerEtcdFailing
}

func (a *Assessment) etcdLine() string {
	e := a.Etcd()
	if e.Voters == 0 {
		return "member list unavailable"
	}
	line := fmt.Sprintf("%d/%d members healthy, quorum %d", e.Healthy, e.Voters, e.Quorum)
	if len(e.Alarms) > 0 {
		line += ", " + text.Count(len(e.Alarms), "alarm", "alarms")
	}
	if learners := len(e.Members) - e.Voters; learners > 0 {
		line += ", " + text.Count(learners, "learner", "learners")
	}
	if len(e.Outsiders) > 0 {
		line += ", " + text.Count(len(e.Outsiders), "node is not a member", "nodes are not members")
	}
	if a.diagnosis.Nodes.AreAlarmsForbidden() {
		line += ", alarms unknown"
	}
	return line
}
