package rules_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

func TestImpactOfVIPWithoutKnownOwner(t *testing.T) {
	const (
		isDown        = "The Kubernetes API is down for all clients of 192.0.2.50"
		isUnreachable = "192.0.2.50 is unreachable from this machine"
		takesOver     = "failover: up to 65s"
	)
	refused := cluster.APIServer{Reason: cluster.Refused, Error: "connection refused"}
	notProbed := snap.EditVIP(func(v *cluster.VIP) { *v = cluster.VIP{Addr: v.Addr} })
	ownerOff := func(changes ...snap.Change) *cluster.Snapshot {
		return snap.Healthy(3, append([]snap.Change{snap.PoweredOff(1), snap.VIPUnreachable}, changes...)...)
	}
	for _, tt := range []struct {
		name     string
		snapshot *cluster.Snapshot
		want     []string
	}{
		{"the owner is powered off", ownerOff(), []string{isDown, takesOver}},
		{"a candidate is not serving", ownerOff(snap.SetNodeResponse(2, refused)), []string{isDown}},
		{"no node is in the election", ownerOff(snap.SetCampaigningLinks(2), snap.SetCampaigningLinks(3)), []string{isDown}},
		{"etcd has no quorum", ownerOff(snap.PoweredOff(2), snap.SetEtcdLeader(3, "")), []string{isDown}},
		{
			"the owner times out, but is running",
			snap.Healthy(3, snap.Down(1, cluster.Silent), snap.VIPUnreachable, snap.PeersConnectedTo(1)),
			[]string{isUnreachable},
		},
		{"the owner times out, and the VIP responds", snap.Healthy(3, snap.Down(1, cluster.Silent)), nil},
		{"the owner is powered off, and the VIP was not probed", snap.Healthy(3, snap.PoweredOff(1), notProbed), nil},
		{"no node owns the VIP, and the VIP was not probed", snap.Healthy(3, snap.ReleaseVIP(), notProbed), []string{isDown}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			output, _ := doctorOutput(tt.snapshot)
			var got []string
			for _, statement := range []string{isDown, isUnreachable, takesOver} {
				if strings.Contains(output, statement) {
					got = append(got, statement)
				}
			}
			if !slices.Equal(got, tt.want) {
				t.Errorf("doctor states %q; want %q:\n%s", got, tt.want, output)
			}
		})
	}
}
