package ownerwatch

import (
	"context"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vipctl/vipctl/internal/observer/eventloop"
	"github.com/vipctl/vipctl/pkg/report"
)

func TestVIPWithoutPathIsDownOnlyAfterItHasResponded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		var downAt []time.Duration
		w := &Watch{loop: eventloop.New(), nextDiscovery: start.Add(time.Hour)}
		w.Probe = func(context.Context, netip.Addr) string {
			if elapsed := time.Since(start); elapsed >= 20*time.Second && elapsed < 30*time.Second {
				return ""
			}
			return "connection timed out"
		}
		w.write = func(e report.OwnershipEvent) error {
			if e.Type == report.EventSilent {
				downAt = append(downAt, e.At.Sub(start))
			}
			return nil
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		go w.runProbes(ctx, netip.MustParseAddr("192.0.2.50"), true)
		_ = w.loop.Run(ctx, w)
		if want := []time.Duration{32 * time.Second}; !slices.Equal(downAt, want) {
			t.Errorf("the VIP went down at %v; want %v", downAt, want)
		}
	})
}
