package rules_test

import (
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// doctor's output is in testdata/doctor-drains.txt.
func TestUnfinishedDrainIsOneProblem(t *testing.T) {
	isCordoned := func(i int) snap.Change {
		return snap.EditNode(i, func(n *cluster.Node) { n.Cordoned = cluster.Got(true) })
	}
	onCurrentRelease := snap.ForEachNode(func(i int) snap.Change { return snap.SetTalosRelease(i, "v1.14.5") })
	isUpgraded := snap.SetTalosRelease(2, "v1.14.6")
	expectProblems(t, "doctor-drains.txt", []doctorCase{
		{name: "the second node", snapshot: snap.Healthy(3, onCurrentRelease, isUpgraded, isCordoned(3)), problems: "warn versions-alike []"},
		{name: "the first node", snapshot: snap.Healthy(3, onCurrentRelease, isCordoned(3)), problems: "note nodes-ready [cp-3]"},
		{
			name: "the upgraded node was not uncordoned", snapshot: snap.Healthy(3, onCurrentRelease, isUpgraded, isCordoned(2)),
			problems: "warn versions-alike []; note nodes-ready [cp-2]",
		},
	})
}
