package analysis

import (
	"slices"
	"strings"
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
		want        string
	}{
		{"all members are connected", nil, sample{}, ""},
		{"many pending connections on both sides", nil, sample{partitioned}, "cp-1 cp-3"},
		{"many pending connections on one side", nil, sample{snap.PendingConnections(1, 3, 6)}, "cp-1 cp-3"},
		{"many pending connections, but none in the earlier sample", sample{}, sample{partitioned}, ""},
		{"only two pending connections", nil, sample{snap.PendingConnections(1, 3, 2)}, ""},
		{"two different pending connections in each sample", sample{snap.PendingConnections(3, 1, 2)}, sample{snap.PendingConnections(1, 3, 2)}, ""},
		{"the same connection is pending in both samples", sample{snap.PendingConnections(1, 3, 1)}, sample{snap.PendingConnections(1, 3, 2)}, "cp-1 cp-3"},
		{"no connections between two members", nil, sample{disconnected}, "cp-1 cp-3"},

		{"closing connection in both samples, as shortly after a partition heals", sample{closing}, sample{closing}, ""},
		{"closing connection in both samples, and a pending connection", sample{closing}, sample{closing, snap.PendingConnections(1, 3, 1)}, "cp-1 cp-3"},
		{"closing and pending connections, but another was established between samples", sample{closing}, sample{closing, snap.PendingConnections(1, 3, 1), snap.AddEstablishedConnection(1, 3)}, ""},
		{"closing and pending connections, but the peer has rebooted and lost the old connection", sample{closing, snap.DropClosingConnections(3)}, sample{closing, snap.PendingConnections(1, 3, 1), snap.DropClosingConnections(3)}, ""},

		{"one retransmission after a lost packet", nil, sample{snap.Retransmitting(1, 3, 1)}, ""},
		{"three unacknowledged retransmissions", nil, sample{snap.Retransmitting(1, 3, 3)}, "cp-1 cp-3"},
		{"unacknowledged data in both samples", sample{snap.Retransmitting(1, 3, 10)}, sample{snap.Retransmitting(1, 3, 11)}, "cp-1 cp-3"},
		{"unacknowledged data only in the earlier sample", sample{snap.Retransmitting(1, 3, 11)}, sample{}, ""},
		{"unacknowledged data in both samples, but a connection was established between them", sample{snap.Retransmitting(1, 3, 11)}, sample{snap.Retransmitting(1, 3, 11), snap.AddEstablishedConnection(1, 3)}, ""},
		{"unacknowledged data because the peer has rebooted", nil, sample{snap.Retransmitting(1, 3, 11), snap.AddEstablishedConnection(1, 3), notReportedBy3}, ""},

		{"both members have outdated peer addresses", nil, sample{snap.WrongPeerAddress("198.51.100.", 1, 3)}, "cp-1 cp-3"},
		{"one member has an outdated peer address and still reaches its peers", nil, sample{snap.WrongPeerAddress("198.51.100.", 3)}, ""},
		{"a powered-off node is not a partition", nil, sample{snap.PoweredOff(3)}, ""},
	} {
		s := snap.Healthy(3, tt.now...)
		if tt.before != nil {
			s.Earlier = snap.Healthy(3, tt.before...)
		}
		var got []string
		for _, pair := range Analyze(s).Peers.Partitioned {
			got = append(got, pair[0].Name()+" "+pair[1].Name())
		}
		if strings.Join(got, ", ") != tt.want {
			t.Errorf("%s: %q; want %q", tt.name, got, tt.want)
		}
	}
}
