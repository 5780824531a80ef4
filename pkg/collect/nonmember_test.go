package collect

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/talos"
	"github.com/vipctl/vipctl/pkg/talos/talostest"
)

// commandOptions are the options with which the commands collect a snapshot.
var commandOptions = map[string]Options{
	"owner":             {Facts: talos.Elections, StopEarly: func(*cluster.Snapshot) bool { return true }},
	"owner --watch":     {Facts: talos.Ownership},
	"status and drills": {Facts: talos.Agents},
}

// runForEachCommand runs a test with each of commandOptions.
func runForEachCommand(t *testing.T, test func(*testing.T, *fixture)) {
	t.Helper()
	for name, opts := range commandOptions {
		t.Run(name, func(t *testing.T) {
			runWithCluster(t, func(t *testing.T, l *fixture) {
				l.opts = opts
				test(t, l)
			})
		})
	}
}

// The member list of one etcd cluster does not include the nodes of another.
func TestCollectWaitsForAnEndpointOutsideTheMemberList(t *testing.T) {
	for _, delay := range []time.Duration{30 * time.Millisecond, 5 * time.Second} {
		for _, slowEndpoints := range [][]string{{"10.5.0.2", "10.5.0.3"}, {"10.5.0.4"}} {
			t.Run(fmt.Sprint(delay, slowEndpoints), func(t *testing.T) {
				runForEachCommand(t, func(t *testing.T, l *fixture) {
					l.nodes[0].SetMembers(l.nodes[:2]...)
					l.nodes[1].SetMembers(l.nodes[:2]...)
					l.nodes[2].BootstrapEtcd(9)
					endpoints := []string{"10.5.0.2", "10.5.0.3", "10.5.0.4"}
					for i, endpoint := range endpoints {
						if slices.Contains(slowEndpoints, endpoint) {
							l.nodes[i].SetResponseHook(respondAt(time.Now().Add(delay)))
						}
					}
					snap, err := l.collect(t.Context(), endpoints...)
					if err != nil || l.took != delay {
						t.Errorf("Collect = %v after %s; want success after %s", err, l.took, delay)
					}
					if diff := cmp.Diff([]nodeSummary{cp1, cp2, cp3}, summarizeNodes(snap)); diff != "" {
						t.Errorf("nodes (-want +got):\n%s", diff)
					}
				})
			})
		}
	}
}

// cp-3 is no endpoint, and only the slow member list of cp-2 names it.
func TestCollectWaitsForTheMemberListOfASecondCluster(t *testing.T) {
	runForEachCommand(t, func(t *testing.T, l *fixture) {
		l.nodes[0].SetMembers(l.nodes[0])
		l.nodes[2].SetMembers(l.nodes[1:]...)
		l.nodes[1].SetMembers(l.nodes[1:]...)
		l.nodes[1].SetResponseHook(func(ctx context.Context, request string) error {
			if request == "EtcdMemberList" {
				return pause.For(ctx, time.Second)
			}
			return nil
		})
		snap, _ := l.collect(t.Context(), "10.5.0.2", "10.5.0.3")
		if diff := cmp.Diff([]nodeSummary{cp1, cp2, cp3}, summarizeNodes(snap)); diff != "" {
			t.Errorf("nodes (-want +got):\n%s", diff)
		}
	})
}

func TestWaitForAnEndpointWithoutResponse(t *testing.T) {
	for name, tt := range map[string]struct {
		arrange   func(*fixture)
		wantTook  time.Duration
		wantError string
	}{
		"refuses the connection": {
			arrange:   func(*fixture) {},
			wantError: detailRefused,
		},
		"accepts no connection": {
			arrange:   func(l *fixture) { l.SetDialer("10.5.0.9:50000", talostest.DialBlackhole) },
			wantTook:  synRetryWait,
			wantError: "no connection within 1.3s",
		},
		"accepts the connection": {
			arrange:   func(l *fixture) { l.StartNode("retired", "10.5.0.9").SetResponseHook(talostest.Hang) },
			wantTook:  6 * time.Second,
			wantError: detailRequestTimeout,
		},
	} {
		t.Run(name, func(t *testing.T) {
			runForEachCommand(t, func(t *testing.T, l *fixture) {
				tt.arrange(l)
				snap, err := l.collect(t.Context(), "10.5.0.2", "10.5.0.9")
				if err != nil || l.took != tt.wantTook || len(snap.Nodes) != 3 {
					t.Errorf("Collect = %d nodes, %v after %s; want 3 nodes after %s", len(snap.Nodes), err, l.took, tt.wantTook)
				}
				if got := snap.Endpoints[1].Error; got != tt.wantError {
					t.Errorf("the endpoint's error is %q; want %q", got, tt.wantError)
				}
			})
		})
	}
}

// The other members have lost cp-3, which can therefore own the VIP as well.
func TestPartitionedNodeThatAcceptsConnectionsIsNotAbandoned(t *testing.T) {
	runWithCluster(t, func(t *testing.T, l *fixture) {
		for _, peer := range l.nodes[:2] {
			peer.SetSockets(newPeerConnection(40000, connecting, 1))
		}
		l.nodes[2].SetResponseHook(respondAt(time.Now().Add(synRetryWait + time.Second/2)))
		l.opts.Facts = talos.Elections
		snap, _ := l.collect(t.Context(), "10.5.0.2")
		if diff := cmp.Diff([]nodeSummary{cp1, cp2, cp3}, summarizeNodes(snap)); diff != "" {
			t.Errorf("nodes (-want +got):\n%s", diff)
		}
	})
}

func TestMembersOnlyDoesNotWaitForOtherEndpoints(t *testing.T) {
	runWithCluster(t, func(t *testing.T, l *fixture) {
		l.SetDialer("10.5.0.9:50000", talostest.DialBlackhole)
		l.opts.MembersOnly = true
		snap, err := l.collect(t.Context(), "10.5.0.2", "10.5.0.9")
		if err != nil || l.took != 0 || snap.Endpoints[1].Error != "not queried" {
			t.Errorf("Collect = %v after %s, with %+v; want no wait, and an endpoint that was not queried", err, l.took, snap.Endpoints)
		}
	})
}
