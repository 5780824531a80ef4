package rules_test

import (
	"slices"
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

func TestDuplicateHostnameIsFixedOnTheRenamedNode(t *testing.T) {
	for _, renamed := range []int{1, 3} {
		a := checks.Assess(snap.Healthy(3, snap.EditNode(renamed, func(n *cluster.Node) { n.Hostname = cluster.Got("cp-2") })))
		problems := a.Problems(a.Run(checks.All()))
		want := []string{"talosctl -n " + snap.NodeAddr(renamed).String() + " edit machineconfig"}
		if len(problems) == 0 || !slices.Equal(problems[0].Commands, want) {
			t.Errorf("node %d has the hostname of cp-2: problems = %+v; want the fix %q", renamed, problems, want)
		}
	}
}
