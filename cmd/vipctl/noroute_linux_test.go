package main

import (
	"net/netip"
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/kube"
	"github.com/vipctl/vipctl/pkg/lab/labtest"
)

// This test of pkg/kube is here because it needs a network namespace, and pkg/kube may not import the lab.
func TestConnectionsWithoutRouteAreLost(t *testing.T) {
	labtest.InNamespace(t, func(t *testing.T) { // a new network namespace has no routes
		client, err := kube.New(&kube.Config{}, 5*time.Second)
		if err != nil {
			t.Fatal(err)
		}
		addr := netip.MustParseAddr("192.0.2.50")
		if tries := client.Try(t.Context(), client.At(addr)); tries.Lost == 0 || tries.Lost != tries.Tried {
			t.Errorf("Try() = %+v; want all connections lost", tries)
		}

		snapshot := &cluster.Snapshot{VIPs: []cluster.VIP{{Addr: addr}}}
		record := client.Source(true)(t.Context(), cluster.Subject{Addr: addr, VIP: true})
		record(snapshot)
		if server := snapshot.VIPs[0].APIServer.Value; server.Lost == 0 || server.Lost != server.Tried {
			t.Errorf("kube-apiserver on the VIP = %+v; want all connections lost", server)
		}
	})
}
