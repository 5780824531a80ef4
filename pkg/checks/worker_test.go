package checks

import (
	"errors"
	"net/netip"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

func TestWorkerIsCalledAWorker(t *testing.T) {
	worker := cluster.PeerAddress{Hostname: "worker-1", Addresses: []netip.Addr{netip.MustParseAddr("192.0.2.9")}}
	a := Assess(snap.Healthy(3, snap.EditNode(2, func(n *cluster.Node) { n.Discovery = cluster.Got(append(n.Discovery.Value, worker)) })))
	for query, want := range map[string]string{"worker-1": "is a worker", "192.0.2.9": "is a worker", "worker-2": "unknown control plane node"} {
		_, err := a.CanI(Reboot, query)
		if !errors.As(err, new(*UnknownNameError)) || !strings.Contains(err.Error(), want) {
			t.Errorf("CanI(%q) = %v; want an UnknownNameError with %q", query, err, want)
		}
	}
}
