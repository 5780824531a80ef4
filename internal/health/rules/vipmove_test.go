package rules_test

import (
	"strings"
	"testing"

	"github.com/vipctl/vipctl/pkg/checks"
)

// An owner that cannot reach etcd cannot hand over the VIP.
func TestNoAdviceToHandOverWithoutEtcd(t *testing.T) {
	for file, want := range map[string]string{
		"../owners/partitioned-from-etcd":        "lease should expire. Wait up to 60s",
		"../owners/partitioned-and-etcd-timeout": "lease should expire. Wait up to 60s",
		"../owners/recently-partitioned":         "may be unable to release 10.5.0.50",
		"apiserver-kill-owner":                   "which makes Talos move 10.5.0.50", // etcd is healthy
	} {
		a := checks.Assess(snapshot(t, file))
		advice := ""
		for _, f := range a.VIPs[0].Findings {
			advice += strings.Join(f.Do, "\n") + "\n"
		}
		for _, p := range a.Problems(a.Run(checks.All())) {
			advice += strings.Join(p.Do, "\n") + "\n"
		}
		restarts, isEtcdHealthy := strings.Contains(advice, "kubelet restart"), file == "apiserver-kill-owner"
		if !strings.Contains(advice, want) || restarts != isEtcdHealthy {
			t.Errorf("%s: the advice is\n%swant %q, and a restart of the kubelet: %v", file, advice, want, isEtcdHealthy)
		}
	}
}
