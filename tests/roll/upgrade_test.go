//go:build linux && (integration || slow)

package roll

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/vipctl/vipctl/pkg/lab"
	"github.com/vipctl/vipctl/tests/e2etest"
)

func TestRollStopsAfterARollback(t *testing.T) {
	t.Parallel()
	const before, after = lab.DefaultTalosVersion, "v1.14.6"
	l := e2etest.NewLab(t, "--lease-ttl", "5s")
	// The VIP owner goes last, so it is the second node of the roll.
	second, _, first := l.Roles()
	l.Fault("inject", "upgrade-rollback", second)
	l.WaitForExitCode(0, "can-i", "upgrade", first)

	r := l.Shell("PATH=" + e2etest.TalosctlDir(t) + ":$PATH vipctl roll " + first + " " + second + " --yes -o json" +
		" -- talosctl -n {} upgrade --image registry.test/installer:" + after)

	type versionChange struct{ Node, Before, After string }
	type roll struct {
		Versions []versionChange
		Left     []string
	}
	type outcome struct {
		Result string
		Roll   roll
	}
	var got outcome
	r.Decode(t, &got)
	want := outcome{Result: "stopped", Roll: roll{
		Versions: []versionChange{
			{Node: first, Before: before, After: after},
			{Node: second, Before: before, After: before},
		},
		Left: []string{second},
	}}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("roll (-want +got):\n%s\n%s", diff, r)
	}
	if r.Code != 3 {
		t.Errorf("want exit code 3, because the cluster has recovered\n%s", r)
	}
}
