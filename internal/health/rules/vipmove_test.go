package rules_test

import (
	"strings"
	"testing"

	"github.com/vipctl/vipctl/pkg/checks"
)

// An owner that does not reach etcd cannot hand the VIP over, whatever is done to it.
func TestNoAdviceToHandOverWithoutEtcd(t *testing.T) {
	for file, want := range map[string]string{
		"../owners/cut-off-from-etcd":       "another node takes 10.77.0.50 over when its lease has run out, within 60s",
		"../owners/cut-off-and-etcd-silent": "another node takes 10.77.0.50 over when its lease has run out, within 60s",
		"../owners/just-cut-off":            "vipctl etcd",
		"apiserver-kill-owner":              "this hands 10.5.0.50 to the next node:", // its etcd is well
	} {
		a := checks.Assess(snapshot(t, file))
		advice := ""
		for _, f := range a.VIPs[0].Findings {
			advice += strings.Join(f.Do, "\n") + "\n"
		}
		for _, p := range a.Problems(a.Run(checks.All())) {
			advice += strings.Join(p.Do, "\n") + "\n"
		}
		restarts, well := strings.Contains(advice, "kubelet restart"), file == "apiserver-kill-owner"
		if !strings.Contains(advice, want) || restarts != well {
			t.Errorf("%s: the advice is\n%swant %q, and a restart of the kubelet: %v", file, advice, want, well)
		}
	}
}
