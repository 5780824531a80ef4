package report

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// StatusReport has a row for each cluster, the worst first.
type StatusReport struct {
	Meta
	Clusters []ClusterStatus `json:"clusters"`
}

// ClusterStatus is how a cluster is, in one row.
type ClusterStatus struct {
	// Context is the talosconfig context.
	Context string `json:"context"`
	// Verdict is fail if a VIP does not answer or a problem is grave, and unknown if the cluster cannot be looked at.
	Verdict checks.Status `json:"verdict" jsonschema:"enum=pass,enum=warn,enum=fail,enum=unknown"`
	VIPs    []VIPStatus   `json:"vips"`
	// Nodes are the control-plane nodes, and Responding those that respond. Both are 0 if not even the nodes are known.
	Nodes      int `json:"nodes"`
	Responding int `json:"responding"`
	// Voters are the voting members of etcd, and Healthy those known to be healthy.
	Voters  int `json:"etcdVoters"`
	Healthy int `json:"etcdHealthyVoters"`
	// Problems are what vipctl doctor finds, without notes, the gravest first; or why the cluster cannot be looked at.
	Problems []string `json:"problems"`
	// ProblemIDs are the IDs of the checks that find them, in the same order; absent if the cluster cannot be looked at.
	ProblemIDs []string `json:"problemIDs,omitempty"`
	// Agents are the nodes on which a vipctl agent works, which makes a failover fast; absent if that is unknown.
	Agents []string `json:"agents,omitzero"`

	brief string // the first problem for a narrow column, "" if it is the same
}

// VIPStatus is a VIP, and the node that has it, "" if none is known to.
type VIPStatus struct {
	VIP   string `json:"vip"`
	Owner string `json:"owner"`
	// IsDown says that clients get no answer on it, or not from a kube-apiserver that serves.
	IsDown bool `json:"isDown"`
}

// NewStatus returns the document on those clusters.
func NewStatus(clusters []ClusterStatus) *StatusReport {
	slices.SortStableFunc(clusters, func(a, b ClusterStatus) int {
		return cmp.Or(badness(b.Verdict)-badness(a.Verdict), strings.Compare(a.Context, b.Context))
	})
	return &StatusReport{meta(KindStatus), append([]ClusterStatus{}, clusters...)}
}

// badness orders clusters: nothing is known of the first, so that it can be the worst.
func badness(verdict checks.Status) int {
	return slices.Index([]checks.Status{checks.Pass, checks.Warn, checks.Fail, checks.Unknown}, verdict)
}

// NewClusterStatus is the row of a cluster. problems are what doctor prints of it.
func NewClusterStatus(context string, assessment *checks.Assessment, problems []checks.Problem) ClusterStatus {
	etcd := assessment.Etcd()
	s := ClusterStatus{Context: context, Verdict: checks.Pass, VIPs: []VIPStatus{}, Nodes: len(assessment.Snapshot.Nodes), Voters: etcd.Voters, Healthy: etcd.Healthy, Problems: []string{}, Agents: assessment.Agents()}
	s.Responding = len(slices.DeleteFunc(slices.Clone(assessment.Snapshot.Nodes), func(n cluster.Node) bool { return !n.Reachable.Known() }))
	for _, v := range assessment.VIPs {
		s.VIPs = append(s.VIPs, VIPStatus{v.Addr.String(), strings.Join(v.Owners, ","), v.IsDown()})
	}
	for _, p := range problems {
		if p.Severity == string(checks.Note) {
			continue
		}
		s.Problems, s.ProblemIDs = append(s.Problems, p.What), append(s.ProblemIDs, p.ID)
		if badness(checks.Status(p.Severity)) > badness(s.Verdict) {
			s.Verdict = checks.Status(p.Severity)
		}
	}
	return s
}

// UnseenCluster is the row of a cluster that cannot be looked at.
func UnseenCluster(context string, err error) ClusterStatus {
	s := ClusterStatus{Context: context, Verdict: checks.Unknown, VIPs: []VIPStatus{}, Problems: []string{err.Error()}}
	type briefError interface {
		error
		Brief() string
	}
	if short, ok := errors.AsType[briefError](err); ok {
		s.brief = short.Brief()
	}
	return s
}

// Answering counts the clusters that can be looked at and on whose VIPs something answers.
func (r *StatusReport) Answering() (n int) {
	isDown := func(v VIPStatus) bool { return v.IsDown }
	for _, c := range r.Clusters {
		if c.Verdict != checks.Unknown && !slices.ContainsFunc(c.VIPs, isDown) {
			n++
		}
	}
	return n
}

// Grids has a row for each cluster. The column about agents is left out if nothing is known about them.
func (r *StatusReport) Grids(bool) []Grid {
	const agents = 5
	g := Grid{Header: []string{"CLUSTER", "VIP", "OWNER", "NODES", "ETCD", "PROBLEM"}}
	knowsAgents := slices.ContainsFunc(r.Clusters, func(c ClusterStatus) bool { return c.Agents != nil })
	if knowsAgents {
		g.Header = slices.Insert(g.Header, agents, "AGENTS")
	}
	for _, c := range r.Clusters {
		cells := c.Cells()
		if len(c.ProblemIDs) > 0 {
			cells[len(cells)-1] = c.problemCell(" [" + c.ProblemIDs[0] + "]")
		}
		if knowsAgents {
			cells = slices.Insert(cells, agents, c.agents())
		}
		g.Rows = append(g.Rows, cells)
	}
	return []Grid{g}
}

// agents says in words on which nodes an agent works, "" if that is unknown.
func (c ClusterStatus) agents() string {
	switch {
	case c.Agents == nil:
		return ""
	case len(c.Agents) == 0:
		return "none"
	case len(c.Agents) == c.Nodes:
		return "all"
	default:
		return strings.Join(c.Agents, ",")
	}
}

// Cells are the row in words: the cluster, its VIPs, their owners, nodes, etcd and the gravest problem.
func (c ClusterStatus) Cells() []string {
	var vips, owners []string
	for _, v := range c.VIPs {
		vips = append(vips, v.VIP)
		owner := v.Owner
		if v.IsDown {
			owner = "DOWN"
		}
		owners = text.Add(owners, cmp.Or(owner, "?"))
	}
	of := func(n, all int) string {
		if all == 0 {
			return ""
		}
		return fmt.Sprintf("%d/%d", n, all)
	}
	return []string{c.Context, strings.Join(vips, ","), strings.Join(owners, ","), of(c.Responding, c.Nodes), of(c.Healthy, c.Voters), c.problemCell("")}
}

// problemCell returns the most severe problem followed by suffix, and the number of other problems.
func (c ClusterStatus) problemCell(suffix string) string {
	if len(c.Problems) == 0 {
		return ""
	}
	cell := cmp.Or(c.brief, c.Problems[0]) + suffix
	if more := len(c.Problems) - 1; more > 0 {
		cell += fmt.Sprintf(" (and %d more)", more)
	}
	return cell
}

// Names are the contexts.
func (r *StatusReport) Names() (names []string) {
	for _, c := range r.Clusters {
		names = append(names, c.Context)
	}
	return names
}
