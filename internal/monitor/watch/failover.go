package watch

import (
	"context"
	"net/netip"
	"sync"

	"github.com/vipctl/vipctl/internal/failover"
	"github.com/vipctl/vipctl/internal/failover/watchdog"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/outage"
)

// startFastFailover starts fast failover, which acts once a poll has found the nodes and the VIPs. After ctx is
// canceled, wait returns when no kubelet restart is in progress.
func (w *Watch) startFastFailover(ctx context.Context) (wait func()) {
	w.fastFailover = watchdog.New(w.clock,
		func(a watchdog.Action) { w.handleFailoverAction(ctx, a) },
		func(vip netip.Addr, s outage.Sample) { w.loop.Send(ctx, probeResult{vip: vip, sample: s}) })
	for _, e := range w.Revoked {
		if vip, err := netip.ParseAddr(e.VIP); err == nil {
			w.fastFailover.RestorePastRevocation(watchdog.Action{VIP: vip, At: *e.StartedAt, Host: e.OldOwner})
		}
	}
	w.tracker.detector.notRevoked, w.tracker.planner.lastReached = w.fastFailover.ReasonNotMoved, w.fastFailover.LastContact
	var running sync.WaitGroup
	running.Go(func() { w.fastFailover.Run(ctx) })
	return running.Wait
}

// handleFailoverAction passes a lease revocation or kubelet restart to the tracker, or warns if the restart failed.
func (w *Watch) handleFailoverAction(ctx context.Context, a watchdog.Action) {
	switch {
	case a.Err != nil:
		w.Warn("warning: fast failover could not restart kubelet on %s to release %s: %v", a.Host, a.VIP, a.Err)
		if hint := usererr.HintOf(a.Err); hint != "" {
			w.Warn("hint: %s", hint)
		}
	case a.Restart && a.Fault == failover.StaleNeighbors: // the VIP stays with its owner
	default:
		w.loop.Send(ctx, a)
	}
}

// updateWatchdog passes the nodes and VIPs of a poll to fast failover.
func (w *Watch) updateWatchdog(ctx context.Context, l pollResult) {
	if w.fastFailover == nil {
		return
	}
	c := watchdog.Cluster{Nodes: l.Snapshot.Nodes, Talos: l.Nodes, RestartKubelet: l.RestartKubelet}
	for _, v := range l.VIPs {
		c.VIPs = append(c.VIPs, v.Addr)
	}
	w.fastFailover.SetTargets(ctx, c)
}
