package analysis

import (
	"net/netip"
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// TestVIPOwnership checks the owner of the VIP, or the last owner if no node reports the address.
func TestVIPOwnership(t *testing.T) {
	discovered := snap.EditNode(2, func(n *cluster.Node) {
		n.Discovery = cluster.Got([]cluster.PeerAddress{
			{Hostname: "cp-1.example.com", Addresses: []netip.Addr{snap.NodeAddr(1), snap.TestVIP}},
		})
	})
	for _, tt := range []struct {
		name          string
		snapshot      *cluster.Snapshot
		wantOwner     string
		wantLastOwner string
	}{
		{name: "one owner", snapshot: snap.Healthy(3), wantOwner: "cp-1"},
		{
			name:      "one owner, but another node responds on the VIP",
			snapshot:  snap.Healthy(3, snap.SetVIPResponse(snap.APIServerResponse(2, 200))),
			wantOwner: "cp-1",
		},
		{name: "two owners", snapshot: snap.Healthy(3, snap.AddAddress(3, "192.0.2.50/32", "eth0")), wantOwner: ""},
		{name: "no owner", snapshot: snap.Healthy(3, snap.ReleaseVIP(), snap.VIPUnreachable), wantOwner: ""},
		{
			name:          "no owner, but a node still responds on the VIP",
			snapshot:      snap.Healthy(3, snap.ReleaseVIP()),
			wantLastOwner: "cp-1",
		},
		{
			name:          "a node responds on the VIP, but its Talos API is down",
			snapshot:      snap.Healthy(3, snap.TalosAPIDown(1)),
			wantLastOwner: "cp-1",
		},
		{
			name: "etcd elected a node that is off",
			snapshot: snap.Healthy(3,
				snap.PoweredOff(1),
				snap.VIPUnreachable,
				snap.AddElectionView(9, "cp-1", "cp-2"),
			),
			wantLastOwner: "cp-1",
		},
		{
			name:      "etcd elected a reachable node that has not acquired the VIP yet",
			snapshot:  snap.Healthy(3, snap.PoweredOff(1), snap.VIPUnreachable, snap.AddElectionView(9, "cp-2")),
			wantOwner: "",
		},
		{
			name:          "discovery lists the VIP on a powered-off node",
			snapshot:      snap.Healthy(3, snap.PoweredOff(1), snap.VIPUnreachable, discovered),
			wantLastOwner: "cp-1",
		},
		{
			name:     "the VIP may have moved before a second node lost power",
			snapshot: snap.Healthy(3, snap.PoweredOff(1), snap.PoweredOff(3), snap.VIPUnreachable, discovered),
		},
		{
			name:     "the VIP may have moved before a second etcd member stopped",
			snapshot: snap.Healthy(3, snap.PoweredOff(1), snap.EtcdStopped(3), snap.VIPUnreachable, discovered),
		},
		{
			name:     "etcd has elected another node since the discovery entry was written",
			snapshot: snap.Healthy(3, snap.PoweredOff(1), snap.VIPUnreachable, discovered, snap.AddElectionView(9, "cp-2")),
		},
		{
			name:      "outdated discovery data lists the VIP on a reachable node",
			snapshot:  snap.Healthy(3, snap.ReleaseVIP(), snap.VIPUnreachable, discovered),
			wantOwner: "",
		},
	} {
		v := NewVIP(newNodes(tt.snapshot), &tt.snapshot.VIPs[0])
		if v.SoleOwner() != tt.wantOwner {
			t.Errorf("%s: SoleOwner() = %q; want %q", tt.name, v.SoleOwner(), tt.wantOwner)
		}
		if v.LastOwner != tt.wantLastOwner {
			t.Errorf("%s: LastOwner = %q; want %q", tt.name, v.LastOwner, tt.wantLastOwner)
		}
	}
}
