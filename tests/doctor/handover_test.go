//go:build linux && (integration || slow)

package doctor

import (
	"slices"
	"strings"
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

	restarts := slices.DeleteFunc(o.awaitCommands("move it on to a working node", "doctor"), func(command string) bool {
		return !strings.HasSuffix(command, "service kubelet restart")
	})
	if len(restarts) != 2 {
		t.Fatalf("restarts = %q; want two", restarts)
	}
	o.paste(restarts[0])
	if owner := o.WaitForNewOwner(nodeByRole["owner"]); owner != nodeByRole["next"] {
		t.Fatalf("%s owns the VIP; want %s, which was next in line", owner, nodeByRole["next"])
	}
	o.paste(restarts[1])
	if owner := o.WaitForNewOwner(nodeByRole["next"]); owner != nodeByRole["waiting"] {
		t.Errorf("%s owns the VIP; want %s, whose kube-apiserver works", owner, nodeByRole["waiting"])
	}
}
