package rules_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/health/rules/etcd"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/checks"
)

// Talos accepts a configuration that sets a flag which Talos manages, but then cannot start etcd.
func TestEtcdArgumentManagedByTalosIsReported(t *testing.T) {
	a := checks.Assess(snap.Healthy(3, snap.SetEtcdArgument(1, "data-dir")))
	problems := a.Problems(a.Run(checks.All()))
	if got, want := formatProblems(problems), "warn "+etcd.ArgumentsID+" [cp-1]"; got != want {
		t.Fatalf("problems are %s; want %s", got, want)
	}
	if !strings.Contains(problems[0].Evidence, "data-dir") {
		t.Errorf("evidence is %q; want it to name data-dir", problems[0].Evidence)
	}
}

func TestDeprecatedEtcdFlagsHaveOneFixPerNode(t *testing.T) {
	a := checks.Assess(snap.Healthy(3,
		snap.SetEtcdArgument(1, "experimental-corrupt-check-time"),
		snap.SetEtcdArgument(2, "experimental-enable-lease-checkpoint"),
	))
	var got []string
	for _, p := range a.Problems(a.Run(checks.All())) {
		for _, step := range p.Do {
			if strings.HasPrefix(step, "talosctl ") {
				got = append(got, step)
				continue
			}
			for word := range strings.FieldsSeq(step) {
				if strings.Contains(word, "-") {
					got = append(got, word)
				}
			}
		}
	}
	// Only the first flag has a replacement.
	want := []string{
		"experimental-corrupt-check-time", "talosctl -n 192.0.2.1 edit machineconfig", "corrupt-check-time",
		"experimental-enable-lease-checkpoint", "talosctl -n 192.0.2.2 edit machineconfig",
	}
	if !slices.Equal(got, want) {
		t.Errorf("the fixes contain the flags and commands %q; want %q", got, want)
	}
}
