package analysis

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// Partitions are detected from the current peer connections, and from those in the earlier snapshot if there
// is one.
func TestPartitions(t *testing.T) {
	type sample []snap.Change
	partitioned, closing := snap.Partitioned(1, 3), snap.UnacknowledgedClose(1, 3)
	disconnected := snap.ForEachNode(func(i int) snap.Change {
		return snap.EditNode(i, func(n *cluster.Node) {
			n.Peers.Value = slices.DeleteFunc(n.Peers.Value, func(c cluster.Connection) bool {
				return (i == 1 && c.Remote.Addr() == snap.NodeAddr(3)) || (i == 3 && c.Remote.Addr() == snap.NodeAddr(1))
			})
		})
	})
	notReportedBy3 := snap.EditNode(3, func(n *cluster.Node) {
		n.Peers.Value = slices.DeleteFunc(n.Peers.Value, func(c cluster.Connection) bool {
			return c == reverseConnection(snap.Connection(1, 3, "ESTABLISHED"))
		})
	})
	for _, tt := range []struct {
		name        string
		before, now sample
		want        [][2]string // the partitioned pairs
	}{
		{name: "all members are connected", now: sample{}},
		{name: "many pending connections on both sides", now: sample{partitioned}, want: [][2]string{{"cp-1", "cp-3"}}},
		{
			name: "many pending connections on one side",
			now:  sample{snap.PendingConnections(1, 3, 6)},
			want: [][2]string{{"cp-1", "cp-3"}},
		},
		{name: "many pending connections, but none in the earlier sample", before: sample{}, now: sample{partitioned}},
		{name: "only two pending connections", now: sample{snap.PendingConnections(1, 3, 2)}},
		{
			name:   "two different pending connections in each sample",
			before: sample{snap.PendingConnections(3, 1, 2)},
			now:    sample{snap.PendingConnections(1, 3, 2)},
		},
		{
			name:   "the same connection is pending in both samples",
			before: sample{snap.PendingConnections(1, 3, 1)},
			now:    sample{snap.PendingConnections(1, 3, 2)},
			want:   [][2]string{{"cp-1", "cp-3"}},
		},
		{name: "no connections between two members", now: sample{disconnected}, want: [][2]string{{"cp-1", "cp-3"}}},

		{
			name:   "closing connection in both samples, as shortly after a partition heals",
			before: sample{closing},
			now:    sample{closing},
		},
		{
			name:   "closing connection in both samples, and a pending connection",
			before: sample{closing},
			now:    sample{closing, snap.PendingConnections(1, 3, 1)},
			want:   [][2]string{{"cp-1", "cp-3"}},
		},
		{
			name:   "closing and pending connections, but another was established between samples",
			before: sample{closing},
			now:    sample{closing, snap.PendingConnections(1, 3, 1), snap.AddEstablishedConnection(1, 3)},
		},
		{
			name:   "closing and pending connections, but the peer has rebooted and lost the old connection",
			before: sample{closing, snap.DropClosingConnections(3)},
			now:    sample{closing, snap.PendingConnections(1, 3, 1), snap.DropClosingConnections(3)},
		},

		{name: "one retransmission after a lost packet", now: sample{snap.Retransmitting(1, 3, 1)}},
		{
			name: "three unacknowledged retransmissions",
			now:  sample{snap.Retransmitting(1, 3, 3)},
			want: [][2]string{{"cp-1", "cp-3"}},
		},
		{
			name:   "unacknowledged data in both samples",
			before: sample{snap.Retransmitting(1, 3, 10)},
			now:    sample{snap.Retransmitting(1, 3, 11)},
			want:   [][2]string{{"cp-1", "cp-3"}},
		},
		{
			name:   "unacknowledged data only in the earlier sample",
			before: sample{snap.Retransmitting(1, 3, 11)},
			now:    sample{},
		},
		{
			name:   "unacknowledged data in both samples, but a connection was established between them",
			before: sample{snap.Retransmitting(1, 3, 11)},
			now:    sample{snap.Retransmitting(1, 3, 11), snap.AddEstablishedConnection(1, 3)},
		},
		{
			name: "unacknowledged data because the peer has rebooted",
			now:  sample{snap.Retransmitting(1, 3, 11), snap.AddEstablishedConnection(1, 3), notReportedBy3},
		},

		{
			name: "both members have outdated peer addresses",
			now:  sample{snap.WrongPeerAddress("198.51.100.", 1, 3)},
			want: [][2]string{{"cp-1", "cp-3"}},
		},
		{
			name: "one member has an outdated peer address and still reaches its peers",
			now:  sample{snap.WrongPeerAddress("198.51.100.", 3)},
		},
		{name: "a powered-off node is not a partition", now: sample{snap.PoweredOff(3)}},
	} {
		s := snap.Healthy(3, tt.now...)
		if tt.before != nil {
			s.Earlier = snap.Healthy(3, tt.before...)
		}
		var got [][2]string
		for _, pair := range Analyze(s).Peers.Partitioned {
			got = append(got, [2]string{pair[0].Name(), pair[1].Name()})
		}
		if !slices.Equal(got, tt.want) {
			t.Errorf("%s: %q; want %q", tt.name, got, tt.want)
		}
	}
}

// cp-2 and cp-3 are followers, so only their connections show whether they can reach each other.
func TestUnverifiedPeers(t *testing.T) {
	type sample []snap.Change
	secondStreams := sample{snap.Reconnected(2, 3), snap.Reconnected(3, 2)}
	bothDialing := sample{snap.PendingConnections(2, 3, 1), snap.PendingConnections(3, 2, 1)}
	// dialsAgain adds an attempt that differs from those in bothDialing.
	dialsAgain := func(from, to int, port uint16) snap.Change {
		return snap.EditNode(from, func(n *cluster.Node) {
			attempt := snap.Connection(from, to, "SYN_SENT")
			attempt.Local = netip.AddrPortFrom(attempt.Local.Addr(), port)
			n.Peers.Value = append(n.Peers.Value, attempt)
		})
	}
	for _, tt := range []struct {
		name           string
		before, now    sample
		wantUnverified bool
	}{
		{name: "both are dialing in the only sample", now: bothDialing, wantUnverified: true},
		{
			name:           "both have started to redial their streams",
			before:         sample{},
			now:            sample{snap.PendingConnections(2, 3, 2), snap.PendingConnections(3, 2, 2)},
			wantUnverified: true,
		},
		{
			name:           "both were dialing, and one is redialing its streams",
			before:         bothDialing,
			now:            sample{dialsAgain(3, 2, 63000), dialsAgain(3, 2, 63001)},
			wantUnverified: true,
		},
		{
			name:           "both were dialing, and one is retransmitting",
			before:         bothDialing,
			now:            sample{snap.Retransmitting(2, 3, 1)},
			wantUnverified: true,
		},
		{
			name:   "both were dialing, and a connection was established",
			before: bothDialing,
			now:    sample{dialsAgain(3, 2, 63000), dialsAgain(3, 2, 63001), snap.AddEstablishedConnection(2, 3)},
		},
		{name: "health probes in the earlier sample", before: bothDialing, now: sample{}},
		{name: "health probes in both samples", before: bothDialing, now: sample{dialsAgain(2, 3, 63000), dialsAgain(3, 2, 63000)}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := snap.Healthy(3, slices.Concat(secondStreams, tt.now)...)
			if tt.before != nil {
				s.Earlier = snap.Healthy(3, slices.Concat(secondStreams, tt.before)...)
			}
			peers := Analyze(s).Peers
			if len(peers.Partitioned) > 0 {
				t.Errorf("partitions = %v; want none", peers.Partitions())
			}
			if got := len(peers.Unverified) > 0; got != tt.wantUnverified {
				t.Errorf("unverified = %t; want %t", got, tt.wantUnverified)
			}
		})
	}
}
