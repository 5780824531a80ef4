package collect

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/talos"
	"github.com/vipctl/vipctl/pkg/talos/talostest"
)

// slowResponse is longer than synRetryWait, and shorter than the time that a connection may take.
const slowResponse = 2500 * time.Millisecond

// collectThroughOmni collects the given nodes through an endpoint that forwards every request.
func (l *fixture) collectThroughOmni(nodes ...string) *cluster.Snapshot {
	l.t.Helper()
	l.cfg = &talos.Config{Forwarded: true, Nodes: nodes}
	l.Redirect("127.0.0.1:50000", "10.5.0.2:50000")
	snap, err := l.collect(l.t.Context(), "127.0.0.1")
	if err != nil {
		l.t.Fatal(err)
	}
	return snap
}

// isolations are the ways in which cp-3 can own the VIP without the knowledge of the other nodes.
var isolations = map[string]func(*fixture){
	"second etcd cluster": func(l *fixture) {
		l.nodes[0].SetMembers(l.nodes[:2]...)
		l.nodes[1].SetMembers(l.nodes[:2]...)
		l.nodes[2].BootstrapEtcd(9)
	},
	"partition": loseContactWithThirdNode,
}

func loseContactWithThirdNode(l *fixture) {
	for _, peer := range l.nodes[:2] {
		peer.SetSockets(newPeerConnection(40000, connecting, 1))
	}
}

func TestSlowNodeBehindOmniIsAwaited(t *testing.T) {
	for name, isolate := range isolations {
		t.Run(name, func(t *testing.T) {
			runForEachCommand(t, func(t *testing.T, l *fixture) {
				isolate(l)
				l.nodes[2].SetResponseHook(respondAt(time.Now().Add(slowResponse)))
				got := summarizeNodes(l.collectThroughOmni("10.5.0.2", "10.5.0.3", "10.5.0.4"))
				if diff := cmp.Diff([]nodeSummary{cp1, cp2, cp3}, got); diff != "" {
					t.Errorf("nodes (-want +got):\n%s", diff)
				}
			})
		})
	}
}

func TestNodeThatOmniCannotReachIsNotAwaited(t *testing.T) {
	runForEachCommand(t, func(t *testing.T, l *fixture) {
		l.nodes[2].RejectForwardedRequests()
		got := summarizeNodes(l.collectThroughOmni("10.5.0.2", "10.5.0.3", "10.5.0.4"))
		if diff := cmp.Diff([]nodeSummary{cp1, cp2, cp3.unreachable(detailNoRoute)}, got); diff != "" || l.took != 0 {
			t.Errorf("Collect took %s; want no wait. Nodes (-want +got):\n%s", l.took, diff)
		}
	})
}

func TestUnknownNodeBehindOmniIsRecorded(t *testing.T) {
	runForEachCommand(t, func(t *testing.T, l *fixture) {
		l.startWorker("10.5.0.8")
		l.StartNode("retired", "10.5.0.9").SetResponseHook(talostest.Hang)
		l.nodes[2].RejectForwardedRequests() // has its own row
		snap := l.collectThroughOmni("10.5.0.2", "10.5.0.4", "10.5.0.7", "10.5.0.8", "10.5.0.9")
		want := []cluster.Endpoint{{Name: "10.5.0.7", Error: detailNoRoute}, {Name: "10.5.0.9", Error: detailRequestTimeout}}
		if diff := cmp.Diff(want, snap.Named); diff != "" {
			t.Errorf("named nodes (-want +got):\n%s", diff)
		}
	})
}

func TestSlowConnectionThroughAProxyIsAwaited(t *testing.T) {
	t.Setenv("HTTPS_PROXY", "socks5://127.0.0.1:1080") // the fixture's dialer stands in for the proxy
	for name, isolate := range isolations {
		t.Run(name, func(t *testing.T) {
			runForEachCommand(t, func(t *testing.T, l *fixture) {
				isolate(l)
				l.nodes[2].RejectForwardedRequests()
				l.Redirect("10.5.0.4:1", "10.5.0.4:50000")
				l.SetDialer("10.5.0.4:50000", func(ctx context.Context) (net.Conn, error) {
					if err := pause.For(ctx, slowResponse); err != nil {
						return nil, err
					}
					return l.Dial(ctx, "10.5.0.4:1")
				})
				snap, _ := l.collect(t.Context(), "10.5.0.2", "10.5.0.3", "10.5.0.4")
				if diff := cmp.Diff([]nodeSummary{cp1, cp2, cp3}, summarizeNodes(snap)); diff != "" {
					t.Errorf("nodes (-want +got):\n%s", diff)
				}
			})
		})
	}
}

// This machine reaches only cp-1, so the lack of a direct connection to cp-3 is no evidence.
func TestLostNodeIsQueriedThroughAForwardingEndpoint(t *testing.T) {
	for name, tt := range map[string]struct {
		hook          func(context.Context, string) error
		wantReachable bool
	}{
		"only etcd is cut off": {wantReachable: true},
		"the node is down":     {hook: talostest.Hang},
	} {
		t.Run(name, func(t *testing.T) {
			runForEachCommand(t, func(t *testing.T, l *fixture) {
				loseContactWithThirdNode(l)
				l.opts.Facts = max(l.opts.Facts, talos.Elections) // includes the peer connections
				l.SetDialer("10.5.0.3:50000", nil)
				l.SetDialer("10.5.0.4:50000", talostest.DialBlackhole)
				l.nodes[2].SetResponseHook(tt.hook)
				snap, _ := l.collect(t.Context(), "10.5.0.2")
				if got := snap.Node("cp-3").Reachable; got.Known() != tt.wantReachable || l.took > 2*time.Second {
					t.Errorf("cp-3 reachable = %+v after %s; want %t within 2s", got, l.took, tt.wantReachable)
				}
			})
		})
	}
}
