package kube

import (
	"net/netip"
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/lab/labtest"
)

func TestConnectionsWithoutRouteAreLost(t *testing.T) {
	labtest.InNamespace(t, func(t *testing.T) { // a new network namespace has no routes
		at := netip.MustParseAddrPort("192.0.2.50:6443")
		if lost := countLost(t.Context(), at); lost != connections {
			t.Errorf("countLost() = %d; want %d", lost, connections)
		}
		if tries := newClient(t, &Config{}, time.Second).Try(t.Context(), at); tries.Lost != connections {
			t.Errorf("Try() = %+v; want %d lost connections", tries, connections)
		}
	})
}
