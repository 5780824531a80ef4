package checks

import (
	"fmt"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/diagnosis"
	"github.com/vipctl/vipctl/internal/evidence"
	"github.com/vipctl/vipctl/internal/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// Line sums a category up in a few words, for people who only want to know that all is well.
type Line struct {
	Category Category
	Status   Status // Pass, Warn or Fail; Unknown if the state of the category could not be determined
	Text     string
}

// Summary is a line for each category of the results.
func (a *Assessment) Summary(results []Result) []Line {
	var lines []Line
	problems := a.Problems(results)
	texts := map[Category]func() string{Talos: a.nodesLine, VIPs: a.vipsLine, Kubernetes: a.serversLine, Etcd: a.etcdLine}
	for _, r := range results {
		i := slices.IndexFunc(lines, func(l Line) bool { return l.Category == r.Category })
		if i < 0 {
			i = len(lines)
			lines = append(lines, Line{r.Category, Pass, texts[r.Category]()})
		}
		warned := slices.ContainsFunc(problems, func(p Problem) bool { return p.ID == r.ID && p.Severity == string(Warn) })
		switch { // what is not known for another category's reason says nothing of this one
		case r.Suppressed != "":
		case r.Status == Fail:
			lines[i].Status = Fail
		case warned && lines[i].Status == Pass:
			lines[i].Status = Warn
		}
	}
	for i := range lines {
		if lines[i].Status == Pass {
			lines[i].Status = a.passes(lines[i].Category, results)
		}
	}
	i := slices.IndexFunc(lines, func(l Line) bool { return l.Category == VIPs && l.Status == Pass })
	if i >= 0 && !slices.ContainsFunc(lines, func(l Line) bool { return l.Status == Fail }) {
		switch many := a.canFail(); {
		case many > 1:
			lines[i].Text += fmt.Sprintf("; any %d nodes can fail", many)
		case many == 1:
			lines[i].Text += "; any one node can fail"
		}
	}
	return a.addFailover(lines, results)
}

// addFailover adds on which nodes an agent works. How to switch fast failover on is of no interest while something is wrong.
func (a *Assessment) addFailover(lines []Line, results []Result) []Line {
	i := slices.IndexFunc(results, func(r Result) bool { return r.ID == diagnosis.VIPAgents && r.Suppressed == "" })
	isWell := !slices.ContainsFunc(lines, func(l Line) bool { return l.Status != Pass })
	with := a.Agents()
	if i < 0 || with == nil || len(with) == 0 && !isWell {
		return lines
	}
	return append(lines, Line{fastFailover, results[i].Status, a.agentsLine()})
}

// Agents are the nodes on which an agent works; nil if that is unknown of every node.
func (a *Assessment) Agents() []string {
	if a.diagnosis.Nodes.Count(itsAgent.isKnown) == 0 {
		return nil
	}
	return append([]string{}, a.diagnosis.Nodes.NamesOf(evidence.HasAbleAgent)...)
}

func (a *Assessment) agentsLine() string {
	switch with := a.Agents(); len(with) {
	case 0:
		return "no agent runs; a monitor can do it, too: vipctl doctor explain " + diagnosis.VIPAgents
	case len(a.Snapshot.Nodes):
		return "an agent works on every node"
	default:
		return "an agent works on " + text.List(with)
	}
}

// passes says whether a category in which nothing is wrong is known to be well.
func (a *Assessment) passes(category Category, results []Result) Status {
	isKnown := func(r Result) bool { return r.Category == category && r.Status != Unknown && r.Status != Skip }
	isSilent := func(v VIP) bool { return v.Reachable != nil && !*v.Reachable }
	switch {
	case a.diagnosis.Nodes.Count(evidence.Silent) == len(a.Snapshot.Nodes) && !slices.ContainsFunc(results, isKnown):
		return Unknown
	case category == VIPs && slices.ContainsFunc(a.VIPs, isSilent):
		return Warn
	case a.isInconclusive(category):
		return Unknown
	default:
		return Pass
	}
}

// isInconclusive reports whether the state of a category is unknown although its nodes respond. An unreachable node is
// reported in the line for the nodes instead.
func (a *Assessment) isInconclusive(category Category) bool {
	d := a.diagnosis
	switch category {
	case VIPs:
		return slices.ContainsFunc(d.VIPs, func(v evidence.VIP) bool { return d.IsOwnerEtcdFailing(&v) })
	case Kubernetes:
		return d.Nodes.Count(d.MayLackEtcd) > 0
	case Etcd:
		if len(d.Etcd.Members) == 0 {
			return d.Nodes.WasEtcdAsked()
		}
		return slices.ContainsFunc(d.Etcd.Members, func(m *evidence.Member) bool {
			return m.State == evidence.Unknown && evidence.Responds(m.Node) && evidence.IsUnanswered(m.Node.LatestEtcd())
		})
	default:
		return false
	}
}

// some writes "3 nodes answer", or "2 of 3 nodes answer".
func some(n, all int, one, many string) string {
	if n == all {
		return text.Count(all, one, many)
	}
	return fmt.Sprintf("%d of %d %s", n, all, many)
}

func (a *Assessment) nodesLine() string {
	all := len(a.Snapshot.Nodes)
	answer := a.diagnosis.Nodes.Count(evidence.Responds)
	ready := a.diagnosis.Nodes.Count(evidence.IsReady)
	line := some(answer, all, "responds", "respond")
	if ready < answer {
		line += ", " + text.Count(ready, "is ready", "are ready")
	}
	tags := []string{}
	for _, n := range a.Snapshot.Each() {
		if n.Version.Known() {
			tags = text.Add(tags, n.Version.Value.Tag)
		}
	}
	if len(tags) > 0 {
		line += ", Talos " + text.List(tags)
	}
	return line
}

func (a *Assessment) vipsLine() string {
	var words []string
	for i, v := range a.VIPs {
		line := v.Addr.String() + " on " + text.List(v.Owners)
		silent := v.Reachable != nil && !*v.Reachable
		switch owned := len(v.Owners) > 0; {
		case owned && silent:
			line += ", and does not answer"
		case owned:
		case silent && (a.diagnosis.Etcd.IsCutOff() || len(a.diagnosis.Etcd.MayBeOn(&a.diagnosis.VIPs[i])) > 0):
			line = v.Addr.String() + " does not respond from here"
		case silent:
			line = v.Addr.String() + " is down"
		case v.Last == "":
			line = v.Addr.String() + " on no node that answers"
		case v.Reachable != nil:
			line = v.Addr.String() + " answers, perhaps on " + v.Last
		default:
			line = v.Addr.String() + " perhaps on " + v.Last
		}
		words = append(words, line)
	}
	at := a.Snapshot.ClusterEndpoint
	switch server, asked := a.Snapshot.EndpointServer.Get(); {
	case len(words) > 0:
	case a.diagnosis.Nodes.Endpoint() != "":
		return "none; the cluster's endpoint is " + a.diagnosis.Nodes.Endpoint()
	case !asked || at == nil:
		return "none is known"
	case server.Answered:
		return at.Name + " responds, but which node has its address is unknown"
	default:
		return at.Name + " does not respond"
	}
	return strings.Join(words, "; ")
}

func (a *Assessment) serversLine() string {
	passes := func(n *cluster.Node) bool { return a.diagnosis.ServerOf(n).Serves == diagnosis.Pass }
	ready := a.diagnosis.Nodes.Count(func(n *cluster.Node) bool { return passes(n) && evidence.IsServerReady(n.APIServer) })
	isAsked := func(n *cluster.Node) bool {
		return n.StaticPod.Reason != cluster.NotAsked || evidence.Silent(n) && n.APIServer.Known()
	}
	if a.diagnosis.Nodes.Count(isAsked) == 0 {
		return "not looked at"
	}
	if passing := a.diagnosis.Nodes.Count(passes); passing > ready {
		return a.runningServersLine(passing)
	}
	isUnknown := func(n *cluster.Node) bool { return a.diagnosis.ServerOf(n).Serves == diagnosis.Unknown }
	many := "kube-apiservers ready"
	if a.diagnosis.Nodes.Count(isUnknown) > 0 {
		many = "kube-apiservers known to be ready"
	}
	return some(ready, len(a.Snapshot.Nodes), "kube-apiserver ready", many)
}

// runningServersLine summarizes kube-apiservers that are running but did not confirm their readiness.
func (a *Assessment) runningServersLine(passing int) string {
	lackEtcd := a.diagnosis.Nodes.NamesOf(a.diagnosis.MayLackEtcd)
	line := some(passing+len(lackEtcd), len(a.Snapshot.Nodes), "kube-apiserver running", "kube-apiservers running")
	if len(lackEtcd) > 0 {
		return line + "; may be failing on " + text.List(lackEtcd)
	}
	return line + "; readiness not verified"
}

func (a *Assessment) etcdLine() string {
	e := a.Etcd()
	if e.Voters == 0 {
		return "the members are not known"
	}
	text := some(e.Healthy, e.Voters, "member", "members")
	if e.Healthy < e.Voters {
		text += " healthy"
	}
	if e.Voters > 1 {
		text += fmt.Sprintf(", %d make a quorum", e.Quorum)
	}
	if a.diagnosis.Nodes.HidesAlarms() {
		text += "; alarms not known"
	}
	return text
}
