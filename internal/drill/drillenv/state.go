package drillenv

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/regression"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/vip"
)

// CollectState queries the cluster. It returns an error if two nodes own the VIP, or if a drill finds no owner.
func (e *Env) CollectState(ctx context.Context) (chaos.State, error) {
	now, err := e.Observer.CollectAndConfirm(ctx)
	if err != nil {
		return chaos.State{}, err
	}
	return e.stateFromAssessment(now)
}

// stateFromAssessment is like CollectState, but uses an existing assessment.
func (e *Env) stateFromAssessment(now *checks.Assessment) (chaos.State, error) {
	// A drill must not disrupt or probe a retired node, or make it the etcd leader. The target of a roll can appear to be retired.
	if !e.Options.IsRoll {
		now = checks.Assess(analysis.Analyze(now.Snapshot).WithoutRetiredNodes())
	}
	isRemoved := e.Options.IsRoll && now.Snapshot.VIP(e.VIP) == nil
	if !e.VIP.IsValid() || isRemoved {
		return chaos.State{Snapshot: now.Snapshot, Leader: now.Etcd().Leader}, nil
	}
	v, err := FindVIP(now, e.VIP)
	if err != nil {
		return chaos.State{}, err
	}
	switch {
	case v.Verdict == vip.SplitBrain:
		err := fmt.Errorf("%w: %s", chaos.ErrSplitBrain, v.Reason)
		var state chaos.State
		if e.Options.IsRoll { // the roll may have caused the split brain, and then reports how to undo it
			state.Snapshot = now.Snapshot
		}
		return state, usererr.WithCommandHint(err, "to see how to fix this, run", "vipctl doctor")
	case v.Verdict == vip.Owned || e.Options.IsRoll:
		return chaos.State{Snapshot: now.Snapshot, Owner: v.Owner, Leader: now.Etcd().Leader, Timing: now.TimingOf(e.VIP)}, nil
	default:
		return chaos.State{}, usererr.WithCommandHint(usererr.Refusef("%s: %s", e.VIP, v.Reason), "to see how to fix this, run", "vipctl doctor")
	}
}

// ProbeEndpoint resolves and probes a cluster endpoint that may be configured on only some of the nodes.
func (e *Env) ProbeEndpoint(ctx context.Context, snapshot *cluster.Snapshot, endpoint string) regression.EndpointProbe {
	if snapshot.ClusterEndpoint == nil || snapshot.ClusterEndpoint.Name != endpoint {
		snapshot = &cluster.Snapshot{Nodes: slices.Clone(snapshot.Nodes), VIPs: snapshot.VIPs, Forwarded: snapshot.Forwarded}
		for _, n := range snapshot.Each() {
			n.Endpoint = cluster.Got(endpoint)
		}
		e.Observer.Kube.AskEndpoint(ctx, snapshot)
	}
	if snapshot.ClusterEndpoint == nil {
		return regression.EndpointProbe{}
	}
	return regression.EndpointProbe{Endpoint: *snapshot.ClusterEndpoint, Server: snapshot.EndpointServer}
}

// FindVIP returns the VIP with the given address, or a refusal if there is none.
func FindVIP(now *checks.Assessment, addr netip.Addr) (checks.VIP, error) {
	for _, v := range now.VIPs {
		if v.Addr == addr {
			return v, nil
		}
	}
	return checks.VIP{}, usererr.Refusef("VIP %s was not found on any node", addr)
}

// CheckRecovered queries the cluster, and returns an error that describes what has not yet recovered from the fault.
func (e *Env) CheckRecovered(ctx context.Context, before chaos.State, target string, rebooted bool) (chaos.State, error) {
	now, err := e.CollectState(ctx)
	if err != nil {
		return now, err
	}
	assessment := checks.Assess(now.Snapshot)
	aim := checks.DrillTarget{VIP: e.VIP, Target: target, Accept: e.Options.Accept, MayChangeMembers: e.MayChangeMembers}
	if err := assessment.Recovered(cmp.Or(before.Snapshot, now.Snapshot), aim, rebooted); err != nil {
		return now, labelWithRebootStage(err, assessment, before.Snapshot, target, rebooted)
	}
	return now, e.checkOtherVIPs(checks.Assess(cmp.Or(before.Snapshot, now.Snapshot)), assessment)
}

// checkOtherVIPs returns an error if a VIP that is not under test has lost its owner or become unreachable.
func (e *Env) checkOtherVIPs(before, now *checks.Assessment) error {
	for _, v := range now.VIPs {
		earlier, _ := FindVIP(before, v.Addr)
		switch {
		case v.Addr == e.VIP || earlier.Verdict != vip.Owned:
		case v.Verdict == vip.SplitBrain:
			return fmt.Errorf("%w %s: %s", chaos.ErrSplitBrain, v.Addr, v.Reason)
		case v.Verdict != vip.Owned:
			return fmt.Errorf("the other VIP %s: %s", v.Addr, v.Reason)
		case analysis.APIAt(before.Snapshot, v.Addr).IsMeasurable && !analysis.APIAt(now.Snapshot, v.Addr).IsMeasurable:
			return fmt.Errorf("the other VIP %s is unreachable on %s", v.Addr, v.Owner)
		}
	}
	return nil
}

// labelWithRebootStage labels err with the stage of the target's reboot. The checks would diagnose a booting node as a faulty one.
func labelWithRebootStage(err error, now *checks.Assessment, before *cluster.Snapshot, target string, rebooted bool) error {
	if before == nil {
		return err
	}
	if stage := now.RebootStage(target, before.TakenAt); rebooted && stage != "" {
		return &chaos.StageError{Stage: stage, Limit: chaos.RebootLimit, Err: err}
	}
	return &chaos.StageError{Stage: "Waiting for the health checks to pass", Limit: statusDelay, Err: err}
}

// statusDelay is how long the status of a service or pod can lag behind. Talos checks etcd every 20s.
const statusDelay = 30 * time.Second
