package safety

import (
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/snap"
)

// With machine.time.bootTimeout, an air-gapped node boots without a time server.
func TestMissingTimeServerIsOverridable(t *testing.T) {
	blockers := policyOf(3, snap.NoTimeServer("192.0.2.9")(2)).Blockers(Request{Action: Reboot, Procedure: Roll, Node: "cp-2"})
	if len(blockers) != 1 || !blockers[0].Overridable {
		t.Errorf("blockers = %+v; want one that is overridable", blockers)
	}
}
