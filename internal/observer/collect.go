package observer

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/collect"
	"github.com/vipctl/vipctl/pkg/talos"
	"github.com/vipctl/vipctl/pkg/vip"
)

// PollInterval is the delay between two collections of a command that waits for a condition.
const PollInterval = 2 * time.Second

// CollectOptions selects the data to collect.
type CollectOptions struct {
	// Facts selects the facts to read from each node. With talos.EtcdHealth, the collection ends early if etcd has no problem.
	Facts talos.Facts
	// NodesOnly skips the kube-apiservers, the network segment and the VIP election.
	NodesOnly bool
	// MembersOnly does not wait for the endpoints outside the etcd cluster. The result can miss a split brain.
	MembersOnly bool
	// Queue reads the VIP election from etcd, which requires the os:admin role.
	Queue bool
	// QueueIfAdmin is like Queue, but applies only if the talosconfig has the os:admin role. The election
	// reveals stale keys, which delay the next owner.
	QueueIfAdmin bool
	// StopEarly ends the collection as soon as the sources agree that the VIPs are healthy. Facts beyond
	// talos.Ownership are read only if the collection continues.
	StopEarly bool
	// AllowUnreachable applies if no Talos node is reachable. Collect then returns an assessment of the other
	// sources along with the error.
	AllowUnreachable bool
	// EtcdResampleDelay is the delay before the second sample of each etcd member's status. Zero disables that sample.
	EtcdResampleDelay time.Duration
	// ResampleOnlyIfNeeded skips the second sample if the first shows a healthy etcd cluster whose members are in sync.
	ResampleOnlyIfNeeded bool
	// EtcdProbes makes CollectAndConfirm check whether the etcd members can open new connections to each other.
	EtcdProbes bool
	// VIPHistory makes CollectAndConfirm read the moves of the VIPs from the node logs.
	VIPHistory bool
}

// Collect takes one snapshot and assesses it. With AllowUnreachable, it can return both an assessment and a
// *collect.NoNodeAvailableError.
func (o *Observer) Collect(ctx context.Context) (*checks.Assessment, error) {
	started := time.Now()
	snap, err := collect.Collect(ctx, o.Talos, o.Talosconfig, o.collectorOptions())
	var unreachable error
	if nobody, ok := errors.AsType[*collect.NoNodeAvailableError](err); ok {
		if err := o.explainWrongPort(ctx, snap); err != nil {
			return nil, err
		}
		unreachable = o.suggestEndpoint(ctx, nobody, snap)
		if !o.AllowUnreachable || !nobody.IsSilence(snap) {
			return nil, unreachable
		}
	} else if err != nil {
		return nil, err
	}
	if o.ResampleOnlyIfNeeded && needsSecondSample(checks.Assess(snap).Etcd()) {
		if err := o.resampleEtcd(ctx, snap, started); err != nil {
			return nil, err
		}
	}
	if o.Facts.HasDetails() || analysis.HasVIPOnOtherNetwork(snap) { // such a VIP is failing if the kubeconfig uses it
		snap.Kubeconfig = o.Kube.Server(ctx)
	}
	if o.Facts.HasDetails() {
		if !o.NodesOnly {
			o.Kube.AskEndpoint(ctx, snap)
		}
		markNodesRebootedByDrill(snap)
	}
	snap.Selection = o.Kube.WithContext(o.selection)
	snap.LeaseTTL = time.Duration(o.Settings.LeaseTTL).Seconds() // a saved snapshot must yield the same predictions
	for _, named := range o.NamedVIPs {
		if err := validateVIP(snap, named); err != nil {
			return nil, err
		}
	}
	o.explainMissingFinalizers(ctx, snap)
	assessment := checks.Assess(snap)
	if o.findConflictingServices(ctx, assessment) {
		assessment = checks.Assess(snap)
	}
	return assessment, unreachable
}

func (o *Observer) collectorOptions() collect.Options {
	opts := collect.Options{Facts: o.Facts, VIPs: o.knownVIPs, Sources: o.sources(), MembersOnly: o.MembersOnly}
	if o.StopEarly {
		opts.StopEarly = func(s *cluster.Snapshot) bool { return checks.IsConclusive(s) && checks.Assess(s).AreVIPsHealthy() }
	}
	if o.Facts == talos.EtcdHealth {
		opts.StopEarly = isEtcdConclusivelyHealthy
	}
	if !o.ResampleOnlyIfNeeded {
		opts.EtcdResampleDelay = o.EtcdResampleDelay
	}
	return opts
}

// isEtcdConclusivelyHealthy reports whether etcd has no problem to explain, and no later sample can reveal one.
func isEtcdConclusivelyHealthy(s *cluster.Snapshot) bool {
	a := checks.Assess(s)
	return !needsSecondSample(a.Etcd()) && !a.NeedsConfirmation() && len(a.Concerning(checks.Etcd)) == 0
}

// CollectAndConfirm is like Collect, but takes a second snapshot after a delay if the first shows a state that may be
// transient: two owners during a handover, etcd still connecting, or a learner catching up. With StopEarly, healthy VIPs
// need no confirmation. It then fetches follow-up data about the problems that remain.
func (o *Observer) CollectAndConfirm(ctx context.Context) (*checks.Assessment, error) {
	first, err := o.Collect(ctx)
	if err != nil {
		return first, err
	}
	if (o.StopEarly && first.AreVIPsHealthy()) || !first.NeedsConfirmation() {
		return o.collectProblemDetails(ctx, first), nil
	}
	if err := pause.For(ctx, vip.ResampleAfter); err != nil {
		return nil, err
	}
	// Query every VIP of the first snapshot, because the nodes that reported it may have become unreachable.
	confirming := *o
	confirming.knownVIPs = slices.Clone(o.knownVIPs)
	for _, v := range first.VIPs {
		if !slices.Contains(confirming.knownVIPs, v.Addr) {
			confirming.knownVIPs = append(confirming.knownVIPs, v.Addr)
		}
	}
	second, err := confirming.Collect(ctx)
	if err != nil {
		return nil, err
	}
	second.Snapshot.Earlier = first.Snapshot
	return o.collectProblemDetails(ctx, checks.Assess(second.Snapshot)), nil
}
