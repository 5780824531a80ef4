package roll

import (
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

const upgradeWithoutImage = "talosctl -n {} upgrade"

func noSchematic(i int) snap.Change {
	return snap.EditNode(i, func(n *cluster.Node) { n.Schematic = cluster.Got("") })
}

func TestMalformedVersionIsNotADowngrade(t *testing.T) {
	node := &cluster.Node{}
	node.Version.Value.Tag = "v1.\xff"
	if err := new(task).checkLoss(node, node); err != nil {
		t.Errorf("checkLoss = %v; want nil", err)
	}
}
