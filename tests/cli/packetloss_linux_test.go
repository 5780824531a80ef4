package cli

import (
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/kube"
	"github.com/vipctl/vipctl/pkg/lab/labtest"
)

// These tests of pkg/kube are here because they need a network namespace, and pkg/kube may not import the lab.
// A new network namespace has no routes, so every address is unreachable.

func TestConnectionsWithoutRouteAreLost(t *testing.T) {
	labtest.InNamespace(t, func(t *testing.T) {
		checkAllConnectionsLost(t, 8)
	})
}

func TestSourcePortInUseIsNotCountedAsConnection(t *testing.T) {
	labtest.InNamespace(t, func(t *testing.T) {
		const firstPort, lastPort = 32768, 36296 // the source ports of the first of the eight connections
		for port := firstPort; port <= lastPort; port++ {
			listener, err := net.ListenTCP("tcp", &net.TCPAddr{Port: port})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = listener.Close() })
		}
		checkAllConnectionsLost(t, 7)
	})
}

// checkAllConnectionsLost probes an unreachable address as a node and as a VIP. Each probe must count the
// expected number of connections, and all of them as lost.
func checkAllConnectionsLost(t *testing.T, want int) {
	t.Helper()
	client, err := kube.New(&kube.Config{}, 5*time.Second)
	if err != nil {
		t.Fatal(err)
	}
	addr := netip.MustParseAddr("192.0.2.50")
	if tries := client.Try(t.Context(), client.At(addr)); tries.Lost != want || tries.Tried != want {
		t.Errorf("node: %d of %d connections lost; want %d of %[3]d", tries.Lost, tries.Tried, want)
	}

	snapshot := &cluster.Snapshot{VIPs: []cluster.VIP{{Addr: addr}}}
	record := client.Source(true)(t.Context(), cluster.Subject{Addr: addr, VIP: true})
	record(snapshot)
	if server := snapshot.VIPs[0].APIServer.Value; server.Lost != want || server.Tried != want {
		t.Errorf("VIP: %d of %d connections lost; want %d of %[3]d", server.Lost, server.Tried, want)
	}
}
