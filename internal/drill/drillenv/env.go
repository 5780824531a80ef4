// Package drillenv connects the drill engine in pkg/chaos to a real cluster. Env.World returns the chaos.World through
// which a drill queries the cluster, runs its preflight checks, injects the fault and observes the VIP.
package drillenv

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/drill/clusterlock"
	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/observer"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/probe"
)

// Options are shared by every command that disrupts nodes.
type Options struct {
	Limits chaos.Limits
	// HasProbeFlags is true if the user has set the interval or the timeout of the probes.
	HasProbeFlags bool
	DryRun        bool
	Yes           bool
	Accept        []string // IDs of the blockers to override
	IsRoll        bool     // a roll covers all VIPs, and can start while they are down
	Continue      bool     // the roll resumes an earlier run
	HasOperator   bool     // a user at a terminal can cut the power of a node
	// LeaseDuration is how long the command can still take a node down after its process has died. Other hosts must
	// wait that long for the Kubernetes Lease.
	LeaseDuration time.Duration
}

// Env is the cluster on which drills run.
type Env struct {
	Observer *observer.Observer
	Options  Options

	// VIP is invalid if a roll has found no VIP.
	VIP netip.Addr
	// OtherVIPs are the cluster's remaining VIPs, which are also measured and must recover. For a roll, --vip limits them.
	OtherVIPs []netip.Addr
	Clock     probe.Clock
	// Overrides limits Accept to the blockers that the user has seen. CheckDrills sets it.
	Overrides runstate.Overrides
	// MayChangeMembers makes CheckRecovered allow other etcd members than before the fault.
	MayChangeMembers bool
	// Lock is nil until the cluster is locked, and in a dry run.
	Lock *clusterlock.Lock
	// OnWait, if set, receives a progress message when a drill waits for the cluster to settle.
	OnWait func(message string)
	// UnverifiedNodes are the nodes whose power controller reports no machine identity.
	UnverifiedNodes []string

	// namedNodes is the value of --nodes. The flag does not select the target, but users may expect that, so
	// a drill is refused if its target is not in this list.
	namedNodes       []string
	before           *cluster.Snapshot               // the cluster before the latest disruption
	powerControllers map[string]*chaos.TrackedSwitch // the open power controllers, by node
}

// New returns an Env without contacting the cluster. namedNodes is the value of --nodes.
func New(o *observer.Observer, namedNodes []string) *Env {
	clock := probe.NewClock()
	clock.CountsSleep = true
	return &Env{Observer: o, Clock: clock, namedNodes: namedNodes, powerControllers: map[string]*chaos.TrackedSwitch{}}
}

// SelectVIPs queries the cluster and sets VIP and OtherVIPs. Unless allVIPs is true, the cluster must have exactly one VIP,
// or --vip must select one.
func (e *Env) SelectVIPs(ctx context.Context, allVIPs bool) error {
	assessment, err := e.Observer.Collect(ctx)
	if err != nil {
		return err
	}
	var vips []netip.Addr
	for _, v := range assessment.VIPs {
		if len(e.Observer.NamedVIPs) == 0 || slices.Contains(e.Observer.NamedVIPs, v.Addr) {
			vips = append(vips, v.Addr)
		} else if !allVIPs { // the drill's target may own this VIP too
			e.OtherVIPs = append(e.OtherVIPs, v.Addr)
		}
	}
	if len(vips) == 0 && allVIPs {
		return nil
	}
	if len(vips) == 0 {
		return usererr.WithCommandHint(usererr.Refusef("no node has a VIP configured"), "to check the configuration, run", "vipctl doctor")
	}
	if len(vips) > 1 && !allVIPs {
		return usererr.WithHint(usererr.Usagef("the cluster has %d VIPs, but a drill tests only one", len(vips)), "select a VIP, for example --vip %s", vips[0])
	}
	isMeasurable := func(addr netip.Addr) bool { return analysis.APIAt(assessment.Snapshot, addr).IsMeasurable }
	first := max(0, slices.IndexFunc(vips, isMeasurable)) // a roll reports the downtime of this VIP
	e.VIP, e.OtherVIPs = vips[first], slices.Concat(e.OtherVIPs, vips[:first], vips[first+1:])
	return nil
}

// AllVIPs returns VIP and OtherVIPs, or nil if there is no VIP.
func (e *Env) AllVIPs() []netip.Addr {
	if !e.VIP.IsValid() {
		return nil
	}
	return append([]netip.Addr{e.VIP}, e.OtherVIPs...)
}

// AdaptProbes fits the interval and the timeout of the probes to the path to the VIP. On a direct path, failover-test
// keeps the defaults of its flags, and its baseline suggests a --probe-timeout.
func (e *Env) AdaptProbes(ctx context.Context, snapshot *cluster.Snapshot) {
	if !e.VIP.IsValid() || e.Options.HasProbeFlags {
		return
	}
	if !e.Options.IsRoll && !e.Observer.Kube.IsProxied(e.Observer.Kube.At(e.VIP)) {
		return
	}
	limits := &e.Options.Limits
	pacer := e.Observer.AdaptPacer(ctx, probe.Pacer{Interval: limits.Interval, Timeout: limits.Timeout}, snapshot, e.VIP)
	limits.Interval, limits.Timeout = pacer.Interval, pacer.Timeout
}

// LockCluster acquires the cluster lock, or in a dry run only checks that it is available. leaseFailure is the reason
// why runs on other hosts are not excluded, or "".
func (e *Env) LockCluster(ctx context.Context, snapshot *cluster.Snapshot) (unlock func(), leaseFailure string, err error) {
	e.Observer.Kube.LeaseDuration = e.Options.LeaseDuration
	if e.Options.DryRun {
		leaseFailure, err = clusterlock.CheckAvailable(ctx, e.Observer.Kube, snapshot, e.VIP)
		return func() {}, leaseFailure, err
	}
	if e.Lock, err = clusterlock.Acquire(ctx, e.Observer.Kube, snapshot, e.VIP); err != nil {
		return nil, "", err
	}
	return e.Lock.Release, e.Lock.LeaseFailure, nil
}
