package checks

import (
	"cmp"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/rules"
	"github.com/vipctl/vipctl/internal/health/rules/etcd"
	"github.com/vipctl/vipctl/internal/health/rules/kubernetes"
	"github.com/vipctl/vipctl/internal/health/rules/vips"
	"github.com/vipctl/vipctl/internal/health/safety"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/vip"
)

// Assessment is the evaluation of a snapshot. It is immutable.
type Assessment struct {
	Snapshot *cluster.Snapshot
	// VIPs are in the order of the snapshot.
	VIPs []VIP
	// Etcd returns the state of etcd, which is computed on the first call.
	Etcd func() *EtcdState

	diagnosis *diagnosis.Diagnosis
	policy    *safety.Policy
}

// Assess evaluates a snapshot. The result depends only on the snapshot.
func Assess(s *cluster.Snapshot) *Assessment {
	a := &Assessment{Snapshot: s, VIPs: []VIP{}, diagnosis: rules.Diagnose(s)}
	a.policy = safety.NewPolicy(a.diagnosis)
	a.Etcd = sync.OnceValue(func() *EtcdState { return newEtcdState(a) })
	for i := range a.diagnosis.VIPs {
		a.VIPs = append(a.VIPs, newVIP(a, &a.diagnosis.VIPs[i]))
	}
	return a
}

// NeedsConfirmation reports whether the snapshot may show a transient state, so that a second snapshot should
// be collected vip.ResampleAfter later. The transient states are:
//
//   - A VIP may be in a handover.
//   - An etcd learner may be catching up.
//   - etcd members may be about to reconnect or to agree on a new leader.
//   - A node that left the VIP election for no visible reason may have just lost its etcd.
//   - An unreachable node that appears to be running may have just gone down.
//   - This machine or the nodes may have been overloaded for a moment.
func (a *Assessment) NeedsConfirmation() bool {
	mayBeHandover := func(v VIP) bool { return v.LookAgain }
	mayChange := func(m *analysis.Member) bool {
		return (m.IsUnreliable && m.State == analysis.Healthy) || m.State == analysis.Learning
	}
	isIdle := func(n *cluster.Node) bool {
		return n.Services.Known() && vips.LacksFinalizer(a.diagnosis, n) && len(n.LostFinalizers.Value) == 0
	}
	etcd, nodes := a.diagnosis.Etcd, a.Snapshot.Each()
	return slices.ContainsFunc(a.VIPs, mayBeHandover) ||
		slices.ContainsFunc(etcd.Members, mayChange) ||
		etcd.Peers.MayBePartitioned() ||
		a.diagnosis.Nodes.IsOverloaded() ||
		slices.ContainsFunc(nodes, isIdle) ||
		slices.ContainsFunc(nodes, etcd.Liveness.MayHaveJustFailed)
}

// IsConclusive reports whether every VIP has an owner and is serving, every node has responded, and no source
// names another owner. A collector then need not wait for the remaining sources.
func IsConclusive(s *cluster.Snapshot) bool {
	for i := range s.VIPs {
		witnesses := analysis.Observations(s, &s.VIPs[i])
		verdict := vip.Evaluate(witnesses)
		hasCertificate := slices.ContainsFunc(witnesses, func(w vip.Witness) bool { return w.Source == vip.Certificate && w.Silence == "" })
		server := s.VIPs[i].APIServer.Value
		served := analysis.IsServingStatus(server.Status) || server.HandshakeOnly()
		certain := verdict.Ownership == vip.Owned && len(verdict.Silent) == 0
		if !certain || !hasCertificate || !served {
			return false
		}
	}
	return len(s.VIPs) > 0
}

// WhyAt describes the past event that affected the cluster around the given time, or returns "" if none is
// known. It requires the Past fact of the nodes.
func (a *Assessment) WhyAt(at time.Time) string { return a.EventAffecting("", at) }

// EventAffecting is like WhyAt, but ignores the events that cannot have affected the given node.
func (a *Assessment) EventAffecting(node string, at time.Time) string {
	// A kube-apiserver also restarts after an etcd outage, so its restart counts last.
	return cmp.Or(etcd.DescribeEventAt(a.diagnosis, node, at), kubernetes.DescribeRestartNear(a.diagnosis, node, at))
}

// NodeClockOffset returns the median node clock minus this machine's clock. The offset is positive if the nodes
// are ahead, and 0 if no node clock is known.
func (a *Assessment) NodeClockOffset() time.Duration { return a.diagnosis.Nodes.Clocks.MedianOffset() }

// ClockAhead calls NodeClockOffset.
//
// Deprecated: use NodeClockOffset.
func (a *Assessment) ClockAhead() time.Duration { return a.NodeClockOffset() }

// Timing returns the settings that determine the failover time: the lease TTL, etcd's timeouts, and whether
// agents move the VIPs.
func (a *Assessment) Timing() vip.Timing { return a.diagnosis.Nodes.Timing() }

// TimingOf returns Timing for one VIP, including whether a move of the VIP is announced to its neighbors.
func (a *Assessment) TimingOf(addr netip.Addr) vip.Timing { return a.diagnosis.Nodes.TimingOf(addr) }

// Others is the From value of the vip.Witness that stands for control plane nodes that may be missing from
// the snapshot.
const Others = analysis.Others

// Witnesses returns what each source reports about the VIP, in this order: the nodes' address lists, the
// certificate, ARP, this machine's neighbor table, and the election. A source that was not queried is
// omitted. Every node is included, because any node may be the owner.
func Witnesses(s *cluster.Snapshot, v *cluster.VIP) []vip.Witness { return analysis.Observations(s, v) }

// Claims calls Witnesses.
//
// Deprecated: use Witnesses.
func Claims(s *cluster.Snapshot, v *cluster.VIP) []vip.Witness { return Witnesses(s, v) }
