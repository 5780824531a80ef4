package collect

import (
	"context"
	"errors"
	"testing"
	"time"

	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"

	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/talos"
	"github.com/vipctl/vipctl/pkg/talos/talostest"
)

const established, connecting = machineapi.ConnectRecord_ESTABLISHED, machineapi.ConnectRecord_SYN_SENT

// newPeerConnection returns a connection to etcd on cp-3.
func newPeerConnection(localPort uint32, state machineapi.ConnectRecord_State, retransmits uint64) *machineapi.ConnectRecord {
	return &machineapi.ConnectRecord{
		Localip:    "10.5.0.2",
		Localport:  localPort,
		Remoteip:   "10.5.0.4",
		Remoteport: 2380,
		State:      state,
		Retrnsmt:   retransmits,
	}
}

// cp-3 never responds. Only the connections of the other nodes show whether it is down or merely slow.
func TestLostNodeIsAbandonedEarly(t *testing.T) {
	for _, tt := range []struct {
		name          string
		cp1, cp2      machineapi.ConnectRecord_State // the state of each node's connections to etcd on cp-3
		wantAbandoned bool
	}{
		{name: "neither peer reaches cp-3", cp1: connecting, cp2: connecting, wantAbandoned: true},
		{name: "one peer still reaches cp-3", cp1: established, cp2: connecting, wantAbandoned: false},
		{
			name:          "both peers reach cp-3, which is slow only for the client",
			cp1:           established,
			cp2:           established,
			wantAbandoned: false,
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			runWithCluster(t, func(t *testing.T, l *fixture) {
				for i, state := range []machineapi.ConnectRecord_State{tt.cp1, tt.cp2} {
					idle := newPeerConnection(39999, established, 0) // stays open after the node fails
					l.nodes[i].SetSockets(idle, newPeerConnection(40000, state, 1))
				}
				l.SetDialer("10.5.0.4:50000", talostest.DialBlackhole)
				l.opts.Facts = talos.Elections
				snap, err := l.collect(t.Context(), "10.5.0.2", "10.5.0.3")
				if err != nil {
					t.Fatal(err)
				}
				if isAbandoned := l.took < 2*time.Second; isAbandoned != tt.wantAbandoned {
					t.Errorf("Collect took %s; want cp-3 abandoned within 2s: %t", l.took, tt.wantAbandoned)
				}
				// Unless cp-3 is abandoned, it is read through another node.
				if got := snap.Node("cp-3").Reachable; got.Known() == tt.wantAbandoned {
					t.Errorf("cp-3 reachable = %+v; want cp-3 abandoned: %t", got, tt.wantAbandoned)
				}
			})
		})
	}
}

// On a slow network, a sample often shows a healthy member in the middle of a TCP handshake with its peer.
func TestSlowNodeIsNotAbandonedDuringAHandshake(t *testing.T) {
	runWithCluster(t, func(t *testing.T, l *fixture) {
		for _, peer := range l.nodes[:2] {
			peer.SetSockets(newPeerConnection(39999, established, 0), newPeerConnection(40000, connecting, 0))
		}
		const responseTime = 2 * synRetryWait
		l.nodes[2].SetResponseHook(func(ctx context.Context, _ string) error { return pause.For(ctx, responseTime) })
		l.opts.Facts = talos.Elections
		l.opts.Sources = []Source{func(ctx context.Context, subject cluster.Subject) func(*cluster.Snapshot) {
			if err := pause.For(ctx, responseTime); err != nil {
				t.Errorf("the source for %s was canceled: %v", subject.Addr, context.Cause(ctx))
			}
			return nil
		}}
		snap, err := l.collect(t.Context(), "10.5.0.2", "10.5.0.3")
		if err != nil {
			t.Fatal(err)
		}
		if got := snap.Node("cp-3").Reachable; !got.Known() {
			t.Errorf("cp-3 reachable = %+v; want a response", got)
		}
	})
}

// The other nodes have not yet noticed the loss when they are first queried.
func TestRecentlyLostNodeIsAbandoned(t *testing.T) {
	runWithCluster(t, func(t *testing.T, l *fixture) {
		l.nodes[0].SetSockets(newPeerConnection(40000, established, 0))
		l.nodes[1].SetSockets(newPeerConnection(40000, established, 0))
		time.AfterFunc(1400*time.Millisecond, func() {
			l.nodes[0].SetSockets(newPeerConnection(40000, established, 3))
			l.nodes[1].SetSockets(newPeerConnection(40000, established, 3))
		})
		l.SetDialer("10.5.0.4:50000", talostest.DialBlackhole)
		l.opts.Facts = talos.Elections
		snap, err := l.collect(t.Context(), "10.5.0.2", "10.5.0.3")
		if err != nil || l.took > 2*time.Second || snap.Node("cp-1").Peers.Value[0].Retransmits != 3 {
			t.Errorf("Collect = %v after %s, and cp-1 has %+v; want less than 2s, and the newest connections", err, l.took, snap.Node("cp-1").Peers)
		}
	})
}

// The VIP never responds.
func TestUnownedVIPIsAbandonedEarly(t *testing.T) {
	for name, tt := range map[string]struct {
		change func(*fixture)
		want   time.Duration
	}{
		"no node owns the VIP": {change: func(l *fixture) { l.nodes[0].ReleaseVIP("10.5.0.50") }, want: synRetryWait},
		"a node owns the VIP":  {change: func(*fixture) {}, want: 6 * time.Second},
		"the addresses of one node are unknown": {
			change: func(l *fixture) { l.nodes[0].ReleaseVIP("10.5.0.50"); l.nodes[1].SetResponseHook(denyAddresses) },
			want:   6 * time.Second,
		},
	} {
		t.Run(name, func(t *testing.T) {
			runWithCluster(t, func(t *testing.T, l *fixture) {
				tt.change(l)
				var cause error
				l.opts.Sources = []Source{func(ctx context.Context, subject cluster.Subject) func(*cluster.Snapshot) {
					if !subject.VIP {
						return nil
					}
					<-ctx.Done()
					cause = context.Cause(ctx)
					return nil
				}}
				if _, err := l.collect(t.Context(), "10.5.0.2"); err != nil || l.took != tt.want || !errors.Is(cause, context.DeadlineExceeded) {
					t.Errorf("Collect = %v after %s, and the source was canceled with %v; want %s and context.DeadlineExceeded", err, l.took, cause, tt.want)
				}
			})
		})
	}
}
