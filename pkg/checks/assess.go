package checks

import (
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/rules"
	"github.com/vipctl/vipctl/internal/health/safety"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/vip"
)

// Assessment is the judgement of a snapshot. It never changes once it is made.
type Assessment struct {
	Snapshot *cluster.Snapshot
	// VIPs are in the order of the snapshot.
	VIPs []VIP
	// Etcd is judged on the first call.
	Etcd func() *EtcdState

	diagnosis *rules.Diagnosis
	policy    *safety.Policy
}

// Assess judges a snapshot; it is a pure function of it.
func Assess(s *cluster.Snapshot) *Assessment {
	a := &Assessment{Snapshot: s, VIPs: []VIP{}, diagnosis: rules.Diagnose(s)}
	a.policy = safety.NewPolicy(a.diagnosis, a.runForPolicy)
	a.Etcd = sync.OnceValue(func() *EtcdState { return newEtcd(a) })
	for i := range a.diagnosis.VIPs {
		a.VIPs = append(a.VIPs, newVIP(a, &a.diagnosis.VIPs[i]))
	}
	return a
}

// NeedsConfirmation reports whether a second look, vip.ResampleAfter later, would tell more: a change of a VIP may be a
// handover, a learner of etcd may catch up, members of etcd may be about to reconnect or to agree on a new leader, a
// node that does not campaign for no visible reason may just have lost its etcd, and one that seems to run but does not
// respond may just have gone down.
func (a *Assessment) NeedsConfirmation() bool {
	mayBeHandover := func(v VIP) bool { return v.LookAgain }
	mayChange := func(m *analysis.Member) bool {
		return m.IsUnreliable && m.State == analysis.Healthy || m.State == analysis.Learning
	}
	isIdle := func(n *cluster.Node) bool {
		return len(n.VIPs.Value) > 0 && n.Services.Known() && analysis.HasNoCampaigns(n) && a.diagnosis.WhyNoCampaign(n) == ""
	}
	return slices.ContainsFunc(a.VIPs, mayBeHandover) || slices.ContainsFunc(a.diagnosis.Etcd.Members, mayChange) || a.diagnosis.Etcd.Peers.MayBePartitioned() ||
		slices.ContainsFunc(a.Snapshot.Each(), isIdle) || slices.ContainsFunc(a.Snapshot.Each(), a.diagnosis.Etcd.Liveness.MayHaveJustFailed)
}

// IsConclusive reports whether every VIP has an owner and is served, every node has answered, and no source names another
// node. Then there is no need to wait for further sources.
func IsConclusive(s *cluster.Snapshot) bool {
	for i := range s.VIPs {
		witnesses := analysis.Observations(s, &s.VIPs[i])
		verdict := vip.Evaluate(witnesses)
		answers := slices.ContainsFunc(witnesses, func(w vip.Witness) bool { return w.Source == vip.Certificate && w.Silence == "" })
		server := s.VIPs[i].APIServer.Value
		served := analysis.IsServingStatus(server.Status) || server.HandshakeOnly()
		certain := verdict.Ownership == vip.Owned && len(verdict.Silent) == 0
		if !certain || !answers || !served {
			return false
		}
	}
	return len(s.VIPs) > 0
}

// WhyAt says what happened to several nodes about that time, "" if nothing is known to have. The snapshot must have their Past.
func (a *Assessment) WhyAt(at time.Time) string { return a.diagnosis.WhyAt(at) }

// ClockAhead is by how much the clocks of the nodes are ahead of this machine's, 0 if none is known.
func (a *Assessment) ClockAhead() time.Duration { return a.diagnosis.Nodes.Clocks.Offset() }

// Timing is what the length of an outage depends on: the lease, how etcd is set, and whether agents move the VIPs.
func (a *Assessment) Timing() vip.Timing { return a.diagnosis.Nodes.Timing() }

// TimingOf is Timing for one VIP, whose neighbours may not be told when it moves.
func (a *Assessment) TimingOf(addr netip.Addr) vip.Timing { return a.diagnosis.Nodes.TimingOf(addr) }

// Others is what a witness has instead of a node for control-plane nodes that may exist beside those of the snapshot.
const Others = analysis.Others

// Witnesses returns what every source says of the VIP: each node of its own addresses, then the certificate, the
// segment, this machine's neighbour table, and the election. A source that was not asked is not a witness, but a node
// always is, because it may be the owner.
func Witnesses(s *cluster.Snapshot, v *cluster.VIP) []vip.Witness { return analysis.Observations(s, v) }

// Claims returns the Witnesses.
//
// Deprecated: use Witnesses.
func Claims(s *cluster.Snapshot, v *cluster.VIP) []vip.Witness { return Witnesses(s, v) }
