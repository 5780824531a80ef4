//go:build linux && (integration || slow)

package main

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/vipctl/vipctl/pkg/lab"
)

func TestRollStopsAfterARollback(t *testing.T) {
	t.Parallel()
	reserveDrillSlot(t)
	const before, after = lab.DefaultTalosVersion, "v1.14.2"
	l := newLab(t, "--lease-ttl", "5s")
	// The VIP owner goes last, so it is the second node of the roll.
	second, _, first := l.roles()
	l.fault("inject", "upgrade-rollback", second)
	l.waitForExitCode(0, "can-i", "upgrade", first)

	r := l.sh("PATH=" + withTalosctl(t) + ":$PATH vipctl roll " + first + " " + second + " --yes -o json" +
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
	r.decode(t, &got)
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
	if r.code != 3 {
		t.Errorf("want exit code 3, because the cluster has recovered\n%s", r)
	}
}
