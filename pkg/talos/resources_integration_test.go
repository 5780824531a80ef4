//go:build integration || slow

package talos

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/status"

	"github.com/vipctl/vipctl/pkg/talos/talostest"
)

func TestHungMountsCallIsRarelyRepeated(t *testing.T) {
	runWithNetwork(t, func(t *testing.T, w *talostest.Network) {
		var calls atomic.Int32
		n := w.StartNode("node-with-nfs", "10.5.0.2")
		n.SetResponseHook(func(ctx context.Context, request string) error {
			if request != "Mounts" {
				return nil
			}
			calls.Add(1)
			<-ctx.Done()
			return status.FromContextError(context.DeadlineExceeded).Err()
		})
		for range 60 {
			got := readNode(t, newTestClient(t, w, "10.5.0.2"), Direct(cp1), Everything)
			if got.DiskUsage.Why() != errMountsTimedOut.Error() || !got.Reachable.Known() || !got.Memory.Known() {
				t.Fatalf("disk usage %+v, reachable %+v, memory %+v; want only the disk usage to time out", got.DiskUsage, got.Reachable, got.Memory)
			}
			time.Sleep(time.Minute)
		}
		if got := calls.Load(); got < 2 || got > 4 {
			t.Errorf("%d Mounts calls in 60 polls; want 2 to 4", got)
		}
		n.SetResponseHook(nil)
		time.Sleep(time.Hour)
		if got := readNode(t, newTestClient(t, w, "10.5.0.2"), Direct(cp1), Everything).DiskUsage; !got.Known() {
			t.Errorf("disk usage after recovery = %+v; want it known", got)
		}
	})
}
