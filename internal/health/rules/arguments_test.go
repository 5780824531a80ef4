package rules_test

import (
	"slices"
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/checks"
)

// TestEtcdArgumentOfTalos: Talos accepts the configuration, but not its own argument.
func TestEtcdArgumentOfTalos(t *testing.T) {
	a := checks.Assess(snap.Healthy(3, snap.Argument(1, "data-dir")))
	const want = "etcd does not start with data-dir (Talos manages this flag), which cp-1 has in cluster.etcd.extraArgs"
	if got := a.Problems(a.Run(checks.All())); len(got) != 1 || got[0].What != want {
		t.Errorf("doctor finds %+v; want %q", got, want)
	}
}

// TestEtcdArgumentsRemedy: each node has its own, and only what etcd knows is suggested.
func TestEtcdArgumentsRemedy(t *testing.T) {
	a := checks.Assess(snap.Healthy(3, snap.Argument(1, "experimental-corrupt-check-time"), snap.Argument(2, "experimental-enable-lease-checkpoint")))
	var got []string
	for _, p := range a.Problems(a.Run(checks.All())) {
		got = append(got, p.Do...)
	}
	want := []string{
		"talosctl -n 192.0.2.1 edit machineconfig", "remove experimental-corrupt-check-time from cluster.etcd.extraArgs; from Talos 1.11 on you can set corrupt-check-time instead",
		"talosctl -n 192.0.2.2 edit machineconfig", "remove experimental-enable-lease-checkpoint from cluster.etcd.extraArgs",
	}
	if !slices.Equal(got, want) {
		t.Errorf("doctor says to do %q; want %q", got, want)
	}
}
