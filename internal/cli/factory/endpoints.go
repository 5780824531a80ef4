package factory

import (
	"slices"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// WarnAboutEndpoints warns about the Talos endpoints that resolve to a VIP, and about the endpoints and the nodes behind a
// proxy that the snapshot does not cover.
func WarnAboutEndpoints(streams *cli.Streams, snap *cluster.Snapshot) {
	for _, n := range snap.Named {
		if n.Error != "" {
			streams.Errorf("warning: node %s was not checked, and is not a known control plane node: %s", n.Name, n.Error)
		}
	}
	warned := false
	for _, e := range snap.Endpoints {
		switch onVIP := slices.ContainsFunc(snap.VIPs, func(v cluster.VIP) bool { return slices.Contains(e.Addresses, v.Addr) }); {
		case onVIP:
			streams.Errorf("warning: Talos endpoint %s is the VIP, which is unreachable during a failover or when etcd is down", e.Name)
		case e.Error != "":
			streams.Errorf("warning: Talos endpoint %s was not checked, and is not a known control plane node: %s", e.Name, e.Error)
		default:
			continue
		}
		warned = true
	}
	if warned {
		streams.Errorf("hint: the endpoints should be the control plane nodes. If they are not, run:")
		streams.WriteLines([]string{"  $ " + remedy.For(snap).Command("talosctl config endpoint ADDRESS...")})
	}
}
