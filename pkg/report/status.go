package report

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/checks"
)

// StatusReport holds a row for each cluster, least healthy first.
type StatusReport struct {
	Meta
	Clusters []ClusterStatus `json:"clusters"`
}

// ClusterStatus is a one-row summary of the health of a cluster.
type ClusterStatus struct {
	// Context is the talosconfig context.
	Context string `json:"context"`
	// Verdict is the severity of the most severe problem, or unknown if the cluster could not be queried.
	Verdict checks.Status `json:"verdict" jsonschema:"enum=pass,enum=warn,enum=fail,enum=unknown"`
	VIPs    []VIPStatus   `json:"vips"`
	// Nodes is the number of control plane nodes, and Responding is the number of reachable ones. Both are 0
	// if the nodes could not be discovered.
	Nodes      int `json:"nodes"`
	Responding int `json:"responding"`
	// Voters is the number of voting etcd members, and Healthy is the number that are confirmed healthy.
	Voters  int `json:"etcdVoters"`
	Healthy int `json:"etcdHealthyVoters"`
	// Problems lists the problems that vipctl doctor finds, most severe first and without notes. If the
	// cluster could not be queried, it holds the error.
	Problems []string `json:"problems"`
	// ProblemIDs holds the check ID for each entry in Problems. It is omitted if the cluster could not be
	// queried.
	ProblemIDs []string `json:"problemIDs,omitempty"`
	// Agents lists the nodes with a working fast failover agent. It is omitted if unknown.
	Agents []string `json:"agents,omitzero"`

	brief string // an optional short form of the first problem, for the table

	isInconclusive bool
}

// IsInconclusive reports whether one of the problems may be a failure, for which the evidence is missing.
func (c ClusterStatus) IsInconclusive() bool { return c.isInconclusive }

// VIPStatus is the state of one VIP. Owner is empty if no owner is known.
type VIPStatus struct {
	VIP   string `json:"vip"`
	Owner string `json:"owner"`
	// IsDown is true if the VIP is unreachable or its kube-apiserver is not serving.
	IsDown bool `json:"isDown"`
	// API is whether the Kubernetes API is up at the VIP. IsDown is false if the API is not observable.
	API checks.APIState `json:"api,omitempty" jsonschema:"enum=serving,enum=failing,enum=notObservable"`
}

// NewStatus returns a StatusReport. It sorts clusters in place.
func NewStatus(clusters []ClusterStatus) *StatusReport {
	slices.SortStableFunc(clusters, func(a, b ClusterStatus) int {
		return cmp.Or(severityRank(b.Verdict)-severityRank(a.Verdict), strings.Compare(a.Context, b.Context))
	})
	return &StatusReport{newMeta(KindStatus), append([]ClusterStatus{}, clusters...)}
}

// severityRank orders verdicts from least to most severe. Unknown ranks highest, because an unreachable
// cluster could be in any state.
func severityRank(verdict checks.Status) int {
	return slices.Index([]checks.Status{checks.Pass, checks.Warn, checks.Fail, checks.Unknown}, verdict)
}

// NewClusterStatus summarizes a cluster and the problems that doctor reports for it.
func NewClusterStatus(context string, assessment *checks.Assessment, problems []checks.Problem) ClusterStatus {
	etcd := assessment.Etcd()
	s := ClusterStatus{
		Context:  context,
		Verdict:  checks.Pass,
		VIPs:     []VIPStatus{},
		Nodes:    len(assessment.Snapshot.Nodes),
		Voters:   etcd.Voters,
		Healthy:  etcd.Healthy,
		Problems: []string{},
		Agents:   assessment.Agents(),
	}
	for _, n := range assessment.Snapshot.Nodes {
		if n.Reachable.Known() {
			s.Responding++
		}
	}
	for _, v := range assessment.VIPs {
		s.VIPs = append(s.VIPs, VIPStatus{VIP: v.Addr.String(), Owner: strings.Join(v.Owners, ","), IsDown: v.IsDown(), API: v.API})
	}
	for _, p := range problems {
		if p.Severity == string(checks.Note) {
			continue
		}
		s.Problems, s.ProblemIDs = append(s.Problems, p.What), append(s.ProblemIDs, p.ID)
		s.isInconclusive = s.isInconclusive || p.IsInconclusive()
		if severityRank(checks.Status(p.Severity)) > severityRank(s.Verdict) {
			s.Verdict = checks.Status(p.Severity)
		}
	}
	return s
}

// UnseenCluster returns the status of a cluster that could not be queried.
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

// Answering returns the number of clusters that could be queried and have no VIP that is down.
func (r *StatusReport) Answering() (n int) {
	isDown := func(v VIPStatus) bool { return v.IsDown }
	for _, c := range r.Clusters {
		if c.Verdict != checks.Unknown && !slices.ContainsFunc(c.VIPs, isDown) {
			n++
		}
	}
	return n
}

// Grids renders a row for each cluster. The AGENTS column is omitted if no cluster has agent information.
func (r *StatusReport) Grids(bool) []Grid {
	g := newGrid("CLUSTER", "VIP", "OWNER", "NODES", "ETCD", "AGENTS", "PROBLEM")
	for _, c := range r.Clusters {
		cells, check := c.Cells(), ""
		if len(c.ProblemIDs) > 0 {
			check = " [" + c.ProblemIDs[0] + "]"
		}
		g.addRow(append(cells[:len(cells)-1], c.agentsCell(), c.problemCell(check))...)
	}
	return []Grid{g.withoutColumnIfEmpty("AGENTS")}
}

// agentsCell describes which nodes have a working agent. It returns "" if that is unknown.
func (c ClusterStatus) agentsCell() string {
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

// Cells returns the table cells of the row: cluster, VIPs, owners, nodes, etcd and the most severe problem.
func (c ClusterStatus) Cells() []string {
	var vips, owners []string
	for _, v := range c.VIPs {
		vips = append(vips, v.VIP)
		owner := v.Owner
		if v.IsDown {
			owner = "DOWN"
		} else if owner != "" && v.API == checks.APINotObservable {
			owner += " (API not checked)"
		}
		owners = text.AppendUnique(owners, cmp.Or(owner, "?"))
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

// Names returns the context names, for -o name.
func (r *StatusReport) Names() (names []string) {
	for _, c := range r.Clusters {
		names = append(names, c.Context)
	}
	return names
}
