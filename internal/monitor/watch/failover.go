package watch

import (
	"context"
	"net/netip"

	"github.com/vipctl/vipctl/internal/failover"
	"github.com/vipctl/vipctl/internal/failover/watchdog"
	"github.com/vipctl/vipctl/pkg/outage"
)

// startFailover starts fast failover, which acts once a look has found the nodes and the VIPs.
func (w *Watch) startFailover(ctx context.Context) {
	w.dog = watchdog.New(w.clock,
		func(a watchdog.Act) { w.noteAct(ctx, a) },
		func(vip netip.Addr, s outage.Sample) { w.loop.Send(ctx, probed{vip: vip, sample: s}) })
	for _, e := range w.Revoked {
		if vip, err := netip.ParseAddr(e.VIP); err == nil {
			w.dog.Remember(watchdog.Act{VIP: vip, At: *e.StartedAt, Step: failover.Step{Host: e.OldOwner}})
		}
	}
	w.tracker.notRevoked, w.tracker.reached = w.dog.Reason, w.dog.Reached
	go w.dog.Run(ctx)
}

// noteAct tells the tracker that fast failover has revoked a lease or restarted a kubelet, and people if that failed.
func (w *Watch) noteAct(ctx context.Context, a watchdog.Act) {
	switch {
	case a.Err != nil:
		w.Warn("warning: fast failover could not restart kubelet on %s to release %s: %v", a.Host, a.VIP, a.Err)
	case a.Restart && a.Found == failover.StaleNeighbours: // the VIP stays with its owner
	default:
		w.loop.Send(ctx, a)
	}
}

// guide tells fast failover what a look found.
func (w *Watch) guide(ctx context.Context, l looked) {
	if w.dog == nil {
		return
	}
	c := watchdog.Cluster{Nodes: l.Snapshot.Nodes, Talos: l.Nodes}
	for _, v := range l.VIPs {
		c.VIPs = append(c.VIPs, v.Addr)
	}
	w.dog.Follow(ctx, c)
}
