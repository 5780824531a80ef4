package talos

import (
	"context"
	"errors"
	"net/netip"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	clusterres "github.com/siderolabs/talos/pkg/machinery/resources/cluster"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"

	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/talos/talostest"
)

// watchReport is an AddressChange with times relative to the start of the watch.
type watchReport struct {
	At                time.Duration
	Present           []string
	Gap               cluster.Reason
	SinceLastResponse time.Duration
	NeverResponded    bool
}

// The addresses of cp-1.
var (
	withoutVIP = []string{"10.5.0.2/24"}
	withVIP    = []string{"10.5.0.2/24", "10.5.0.50/32"}
)

func newWatchReport(change AddressChange, start time.Time) watchReport {
	report := watchReport{At: change.At.Sub(start), NeverResponded: change.LastAnswer.IsZero()}
	for _, prefix := range change.Present {
		report.Present = append(report.Present, prefix.String())
	}
	if change.Gap != nil {
		report.Gap = cluster.See(0, change.Gap).Reason
	}
	if !report.NeverResponded {
		report.SinceLastResponse = change.At.Sub(change.LastAnswer)
	}
	return report
}

// watchRecorder records the reports of a watch of cp-1.
type watchRecorder struct {
	start   time.Time
	mu      sync.Mutex // guards reports
	reports []watchReport
}

func startWatch(t *testing.T, c *Client, n cluster.Node) (*watchRecorder, func()) {
	w := &watchRecorder{start: time.Now()}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		c.Watch(ctx, n, func(a AddressChange) {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.reports = append(w.reports, newWatchReport(a, w.start))
		})
	}()
	return w, func() { cancel(); <-done }
}

// expect advances the time and checks the reports received until then.
func (w *watchRecorder) expect(t *testing.T, after time.Duration, want ...watchReport) {
	t.Helper()
	time.Sleep(after)
	synctest.Wait()
	w.mu.Lock()
	defer w.mu.Unlock()
	if diff := cmp.Diff(want, w.reports); diff != "" {
		t.Errorf("Watch reports (-want +got):\n%s", diff)
	}
	w.reports = nil
}

func TestWatch(t *testing.T) {
	runWithNetwork(t, func(t *testing.T, w *talostest.Network) {
		n := w.StartNode("cp-1", "10.5.0.2")
		n.AddAddress("10.5.0.50/32")
		recorder, stop := startWatch(t, newTestClient(t, w, "10.5.0.3"), snapshotNode)
		recorder.expect(t, time.Second, watchReport{Present: withVIP})
		n.RemoveAddress("10.5.0.50/32")
		recorder.expect(t, time.Second, watchReport{At: time.Second, Present: withoutVIP})
		n.AddAddress("10.5.0.50/32")
		recorder.expect(t, 250*time.Millisecond, watchReport{At: 2 * time.Second, Present: withVIP})

		w.Redirect("spare", "10.5.0.2:50000")
		w.SetDialer("10.5.0.2:50000", nil) // a restart is reported as one outage, despite the retries
		w.CloseConnections("10.5.0.2:50000")
		recorder.expect(t, 5*time.Second, watchReport{
			At:                2250 * time.Millisecond,
			Gap:               cluster.Silent,
			SinceLastResponse: 250 * time.Millisecond,
		})
		w.Redirect("10.5.0.2:50000", "spare")
		recorder.expect(t, time.Second, watchReport{At: 7750 * time.Millisecond, Present: withVIP})
		stop()
		recorder.expect(t, time.Minute)
	})
}

func TestWatchReportsUnresponsiveNode(t *testing.T) {
	runWithNetwork(t, func(t *testing.T, w *talostest.Network) {
		n := w.StartNode("cp-1", "10.5.0.2")
		recorder, stop := startWatch(t, newTestClient(t, w, "10.5.0.3"), snapshotNode)
		defer stop()
		recorder.expect(t, 750*time.Millisecond, watchReport{Present: withoutVIP})
		n.SetResponseHook(talostest.Hang)
		recorder.expect(t, 20*time.Second, watchReport{
			At:                2500 * time.Millisecond,
			Gap:               cluster.Silent,
			SinceLastResponse: 2 * time.Second,
		})
		n.SetResponseHook(nil)
		n.AddAddress("10.5.0.50/32")
		recorder.expect(t, 5*time.Second, watchReport{At: 21 * time.Second, Present: withVIP})
	})
}

// The node can become unreachable after the connection but before the watch starts.
func TestWatchFailsToStart(t *testing.T) {
	runWithNetwork(t, func(t *testing.T, w *talostest.Network) {
		w.StartNode("cp-1", "10.5.0.2").SetResponseHook(func(ctx context.Context, request string) error {
			if request == clusterres.IdentityType {
				return nil
			}
			return talostest.Hang(ctx, request)
		})
		recorder, stop := startWatch(t, newTestClient(t, w, "10.5.0.3"), snapshotNode)
		defer stop()
		recorder.expect(t, 1750*time.Millisecond, watchReport{
			At:             1500 * time.Millisecond,
			Gap:            cluster.Silent,
			NeverResponded: true,
		})
	})
}

// The addresses of a different machine are not attributed to the node.
func TestWatchDetectsAnotherMachineAtNodeAddress(t *testing.T) {
	runWithNetwork(t, func(t *testing.T, w *talostest.Network) {
		w.StartNode("cp-1", "10.5.0.2")
		w.StartNode("cp-2", "10.5.0.3")
		w.Redirect("old", "10.5.0.2:50000")
		w.Redirect("10.5.0.2:50000", "10.5.0.3:50000")
		recorder, stop := startWatch(t, newTestClient(t, w, "10.5.0.3"), snapshotNode)
		defer stop()
		recorder.expect(t, 1250*time.Millisecond, watchReport{Gap: cluster.Failed, NeverResponded: true})
		w.Redirect("10.5.0.2:50000", "old")
		recorder.expect(t, time.Second, watchReport{At: 1500 * time.Millisecond, Present: withoutVIP})
	})
}

func TestWatchReportsRejectedRequest(t *testing.T) {
	runWithNetwork(t, func(t *testing.T, w *talostest.Network) {
		w.StartNode("cp-1", "10.5.0.2").SetResponseHook(failRequest(network.AddressStatusType, errors.New("no")))
		recorder, stop := startWatch(t, newTestClient(t, w, "10.5.0.3"), snapshotNode)
		defer stop()
		recorder.expect(t, time.Second, watchReport{Gap: cluster.Failed, NeverResponded: true})
	})
}

func TestHoldsIgnoresServiceAddresses(t *testing.T) {
	runWithNetwork(t, func(t *testing.T, w *talostest.Network) {
		serviceAddr := network.NewAddressStatus(network.NamespaceName, "kube-ipvs0/10.5.0.50/32") // kube-proxy adds Service addresses to every node
		serviceAddr.TypedSpec().Address, serviceAddr.TypedSpec().LinkName = netip.PrefixFrom(talostest.VIP, 32), "kube-ipvs0"
		w.StartThreeNodeCluster()[1].PutResources(serviceAddr)
		isOwner := map[string]bool{}
		for name, at := range map[string]string{"cp-1": "10.5.0.2", "cp-2": "10.5.0.3"} {
			ctx, cancel := context.WithCancel(t.Context())
			newTestClient(t, w, at).Watch(ctx, cluster.Node{Name: name, Addr: netip.MustParseAddr(at)}, func(a AddressChange) {
				isOwner[name] = a.Holds(talostest.VIP)
				cancel()
			})
		}
		if !isOwner["cp-1"] || isOwner["cp-2"] {
			t.Errorf("VIP ownership = %v; want cp-1 only", isOwner)
		}
	})
}
