//go:build linux && (integration || slow)

package doctor

import (
	"testing"
)

func TestPrintedHandoverPassesAFailedSuccessor(t *testing.T) {
	t.Parallel()
	o := newOperator(t)
	o.WaitForNoProblems()
	_, doc := o.Owner("--election")
	nodeByRole := map[string]string{}
	for _, c := range doc.VIPs[0].Election.Candidates {
		nodeByRole[c.Role] = c.Node
	}
	o.Fault("inject", "apiserver-kill", nodeByRole["next"])
	o.Fault("inject", "apiserver-kill", nodeByRole["owner"])

	// A kubelet restart moves the VIP to the node that is next in line, whether or not that node is serving.
	for _, move := range [][2]string{{nodeByRole["owner"], nodeByRole["next"]}, {nodeByRole["next"], nodeByRole["waiting"]}} {
		restart := "talosctl -n " + o.Address(move[0]) + " service kubelet restart"
		o.awaitCommands(restart, "doctor")
		o.paste(restart)
		if owner := o.WaitForNewOwner(move[0]); owner != move[1] {
			t.Fatalf("%s owns the VIP; want %s", owner, move[1])
		}
	}
}
