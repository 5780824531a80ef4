package drillenv

import (
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/checks"
)

func TestOnlyTheStateOfARollHasRetiredNodes(t *testing.T) {
	for isRoll, want := range map[bool]int{false: 3, true: 4} {
		e := &Env{VIP: snap.TestVIP, Options: Options{IsRoll: isRoll}}
		now, err := e.stateFromAssessment(checks.Assess(snap.Healthy(4, snap.Retired(4))))
		if err != nil {
			t.Fatal(err)
		}
		if got := len(now.Snapshot.Nodes); got != want {
			t.Errorf("roll = %t: %d nodes; want %d", isRoll, got, want)
		}
	}
}
