package ownerwatch

import (
	"context"
	"net/netip"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/internal/util/stall"
	"github.com/vipctl/vipctl/pkg/report"
)

const (
	// probeInterval is the delay between two probes of a VIP, and the timeout of each.
	probeInterval = 2 * time.Second
	// failureThreshold is the number of consecutive failures that count as down. A single response can be lost or late.
	failureThreshold = 2
)

// probeAPIServer returns why the kube-apiserver on a VIP is not serving, or "" if it is.
func (w *Watch) probeAPIServer(ctx context.Context, addr netip.Addr) string {
	server := w.observer.Kube.Look(ctx, w.observer.Kube.At(addr))
	serverTime := time.Now().Add(analysis.SecondsToDuration(server.Clock.Ahead))
	return analysis.EvaluateResponse(server, serverTime).Reason
}

// runProbes sends an event when a VIP goes down and when it recovers. If this machine lacks a path to the VIP, failures
// count only after a probe has succeeded.
func (w *Watch) runProbes(ctx context.Context, addr netip.Addr, lacksPath bool) {
	var lastSuccess time.Time
	failures := 0
	for ctx.Err() == nil {
		probing, cancel := stall.WithTimeout(ctx, probeInterval)
		reason, at := w.Probe(probing, addr), time.Now()
		cancel()
		wasDown := failures >= failureThreshold
		failures++
		if reason == "" || (lacksPath && lastSuccess.IsZero()) {
			failures = 0
		}
		if isDown := failures >= failureThreshold; isDown != wasDown {
			w.loop.Send(ctx, report.NewVIPEvent(at, addr.String(), reason, lastSuccess))
		}
		if reason == "" {
			lastSuccess = at
		}
		_ = pause.For(ctx, probeInterval)
	}
}
