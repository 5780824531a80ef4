package checks

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/vip"
)

func TestSightings(t *testing.T) {
	s := snap.Healthy(3, func(s *cluster.Snapshot) {
		s.Earlier = snap.Healthy(3, snap.AddAddress(3, "192.0.2.50/32", "eth0"))
		s.Earlier.TakenAt = snap.TestTime.Add(-vip.ResampleAfter)
	})
	want := []Sighting{
		{
			TakenAt: snap.TestTime.Add(-vip.ResampleAfter),
			Verdict: vip.SplitBrain,
			Owners:  []string{"cp-1", "cp-3"},
			Reason:  "cp-1 and cp-3 own the VIP",
		},
		{TakenAt: snap.TestTime, Verdict: vip.Owned, Owners: []string{"cp-1"}, Reason: "cp-1 owns the VIP"},
	}
	if diff := cmp.Diff(want, Assess(s).VIPs[0].Sightings); diff != "" {
		t.Errorf("Sightings (-want +got):\n%s", diff)
	}
}

// TestVIPNeedsConfirmation checks when to collect a second snapshot, and when to wait for more sources.
func TestVIPNeedsConfirmation(t *testing.T) {
	staleNeighbor := snap.EditVIP(func(v *cluster.VIP) {
		v.Neighbour = cluster.Got(cluster.Neighbour{HardwareAddr: snap.MAC(2), State: "reachable"})
	})
	secondVIP := func(s *cluster.Snapshot) { s.VIPs = append(s.VIPs, cluster.VIP{Addr: snap.NodeAddr(51)}) }
	for _, tt := range []struct {
		name                            string
		snapshot                        *cluster.Snapshot
		needsConfirmation, isConclusive bool
		agreeing, responding            int
	}{
		{
			name:              "all sources agree",
			snapshot:          snap.Healthy(3, snap.SetARPReplies(snap.MAC(1))),
			needsConfirmation: false,
			isConclusive:      true,
			agreeing:          3,
			responding:        3,
		},
		{
			name:              "only the nodes were queried",
			snapshot:          snap.Healthy(3, vipNotProbed),
			needsConfirmation: false,
			isConclusive:      false,
			agreeing:          1,
			responding:        1,
		},
		{
			name:              "one node is off",
			snapshot:          snap.Healthy(3, snap.PoweredOff(3)),
			needsConfirmation: false,
			isConclusive:      false,
			agreeing:          2,
			responding:        2,
		},
		{
			name:              "two owners",
			snapshot:          snap.Healthy(3, snap.AddAddress(3, "192.0.2.50/32", "eth0")),
			needsConfirmation: true,
			isConclusive:      false,
			agreeing:          0,
			responding:        2,
		},
		{
			name:              "a stale local neighbor entry",
			snapshot:          snap.Healthy(3, staleNeighbor),
			needsConfirmation: false,
			isConclusive:      false,
			agreeing:          0,
			responding:        3,
		},
		{
			name:              "a foreign host",
			snapshot:          snap.Healthy(3, snap.SetARPReplies(snap.MAC(1), snap.MAC(9))),
			needsConfirmation: true,
			isConclusive:      false,
			agreeing:          0,
			responding:        3,
		},
		{
			name:              "one of two VIPs has no owner",
			snapshot:          snap.Healthy(3, secondVIP),
			needsConfirmation: false,
			isConclusive:      false,
			agreeing:          2,
			responding:        2,
		},
	} {
		v := Assess(tt.snapshot).VIPs[0]
		if got := v.LookAgain; got != tt.needsConfirmation {
			t.Errorf("%s: LookAgain = %t; want %t", tt.name, got, tt.needsConfirmation)
		}
		if got := IsConclusive(tt.snapshot); got != tt.isConclusive {
			t.Errorf("%s: IsConclusive() = %t; want %t", tt.name, got, tt.isConclusive)
		}
		if agree, responded := v.Agreement(); agree != tt.agreeing || responded != tt.responding {
			t.Errorf("%s: Agreement() = %d of %d; want %d of %d", tt.name, agree, responded, tt.agreeing, tt.responding)
		}
	}
	if IsConclusive(snap.Healthy(3, snap.NoVIPs)) {
		t.Error("IsConclusive() without a VIP = true; want false")
	}
}

// A second snapshot can be required even if the VIP is healthy.
func TestEtcdNeedsConfirmation(t *testing.T) {
	closing := func(retransmits uint64) snap.Change {
		return snap.EditNode(2, func(n *cluster.Node) {
			c := snap.Connection(2, 3, "FIN_WAIT1")
			c.Timer, c.Retransmits = "ON", retransmits
			n.Peers.Value = append(n.Peers.Value, c)
		})
	}
	for _, tt := range []struct {
		name     string
		snapshot *cluster.Snapshot
		want     bool
	}{
		{name: "a healthy cluster", snapshot: snap.Healthy(3), want: false},
		{name: "two leaders during an election", snapshot: snap.Healthy(3, snap.SetEtcdLeader(3, "a3")), want: true},
		{name: "two members are partitioned", snapshot: snap.Healthy(3, snap.Partitioned(2, 3)), want: true},
		{
			name:     "a peer connection is retransmitting",
			snapshot: snap.Healthy(3, snap.Retransmitting(2, 3, 3)),
			want:     true,
		},
		{name: "a peer connection is pending", snapshot: snap.Healthy(3, snap.PendingConnections(2, 3, 1)), want: true},
		{name: "a peer connection has just been closed", snapshot: snap.Healthy(3, closing(0)), want: false},
		{name: "the close of a peer connection is retransmitted", snapshot: snap.Healthy(3, closing(1)), want: true},
		{name: "a learner", snapshot: snap.Healthy(4, snap.EditAllMemberLists(snap.LastIsLearner)), want: true},
		{
			name:     "a node does not campaign, for no reason",
			snapshot: snap.Healthy(3, snap.SetCampaigningLinks(3)),
			want:     true,
		},
		{
			name:     "a node does not campaign without etcd",
			snapshot: snap.Healthy(3, snap.SetCampaigningLinks(3), snap.EtcdStopped(3)),
			want:     false,
		},
		{
			name:     "a node just went down, and its connections are still open",
			snapshot: snap.Healthy(3, snap.Down(3, cluster.NoConnection), snap.PeerTrafficAcknowledged(1)),
			want:     true,
		},
		{
			name: "a disk stalls",
			snapshot: snap.Healthy(3,
				snap.SetEtcdResponseTime(1, 2),
				snap.SetEtcdResponseTime(2, 0.01),
				snap.SetEtcdResponseTime(3, 0.01),
			),
			want: false,
		},
	} {
		if got := Assess(tt.snapshot).NeedsConfirmation(); got != tt.want {
			t.Errorf("%s: NeedsConfirmation() = %t; want %t", tt.name, got, tt.want)
		}
	}
}
