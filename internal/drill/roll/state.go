package roll

import (
	"cmp"
	"errors"
	"net/netip"
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/regression"
	"github.com/vipctl/vipctl/internal/health/rules"
	"github.com/vipctl/vipctl/internal/health/safety"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// state is the cluster at one point in time, with its analysis.
type state struct {
	chaos.State
	nodes     *analysis.Nodes
	etcd      *analysis.Etcd
	diagnosis *diagnosis.Diagnosis
	policy    *safety.Policy
	queryTime time.Duration
	// These fields are set only before a call that needs them (see downgrade.go).
	previousReleases map[string]string // by node
	defaultRelease   string
	// The remaining fields are relative to the baseline of the roll.
	problems    []regression.Problem
	removedVIPs []netip.Addr
}

func newState(now chaos.State) *state {
	d := rules.Diagnose(now.Snapshot)
	return &state{State: now, nodes: d.Nodes, etcd: d.Etcd, diagnosis: d, policy: safety.NewPolicy(d)}
}

// find returns the current state of a node, or nil.
func (s *state) find(was *cluster.Node) *cluster.Node { return analysis.FindSameNode(s.Snapshot, was) }

func (s *state) isRetired(name string) bool { return s.etcd.IsRetired(s.Snapshot.Node(name)) }

// nodeCount returns the number of control plane nodes that are not retired.
func (s *state) nodeCount() int { return len(s.Snapshot.Nodes) - s.nodes.Count(s.etcd.IsRetired) }

// findVIPsRemovedFrom returns the VIPs that a node has lost with the user's consent since an earlier state.
func (s *state) findVIPsRemovedFrom(was, n *cluster.Node) []netip.Addr {
	return slices.DeleteFunc(slices.Clone(s.removedVIPs), func(addr netip.Addr) bool {
		return !n.VIPs.Known() || slices.Contains(n.VIPs.Value, addr) || !slices.Contains(was.VIPs.Value, addr)
	})
}

// downComponent returns the first core component of a node that is not known to work, in the order of a boot. It returns ""
// if all of them work.
func (s *state) downComponent(n *cluster.Node) string {
	switch {
	case !s.etcd.HasHealthyMember(n):
		return "etcd"
	case !analysis.IsKubeletHealthy(n):
		return "kubelet"
	case !s.nodes.APIServers.IsServing(n):
		return "kube-apiserver"
	}
	return ""
}

// explain returns the root cause of a problem, as doctor reports it.
func (s *state) explain(b checks.Blocker) error {
	cause := b.Reason
	assessment := checks.Assess(s.Snapshot)
	for _, p := range assessment.Problems(assessment.Run(checks.All())) {
		isOnSameNode := slices.ContainsFunc(b.Nodes(), func(name string) bool { return slices.Contains(p.Nodes, name) })
		isRelated := p.ID == b.ID || slices.Contains(p.Explains, b.ID)
		if !isOnSameNode || !isRelated || p.Severity == string(checks.Note) {
			continue
		}
		cause = p.What
		if evidence := cmp.Or(p.Log, p.Evidence); evidence != "" {
			cause += ": " + evidence
		}
		break
	}
	return withDoctorHint(errors.New(cause))
}

func withDoctorHint(err error) error {
	return usererr.WithCommandHint(err, "to see how to fix the problem, run", "vipctl doctor")
}
