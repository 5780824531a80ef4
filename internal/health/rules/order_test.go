package rules_test

import (
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/snap"
)

// During an alarm, Kubernetes rejects writes. Neither a stopped member nor a partition costs users anything yet.
func TestProblemsAreOrderedByLossAndThenByComponent(t *testing.T) {
	for _, tt := range []doctorCase{
		{"alarm", snap.Healthy(3, snap.RaiseAlarm("a2", "NOSPACE"), snap.EtcdStopped(3)), "fail etcd-alarms []; fail etcd-voters-healthy [cp-3]"},
		{"partition", snap.Healthy(3, snap.Partitioned(2, 3), snap.EtcdStopped(3)), "fail etcd-voters-healthy [cp-3]; fail etcd-peers-connected [cp-2 cp-3]"},
	} {
		if _, problems := doctorOutput(tt.snapshot); formatProblems(problems) != tt.problems {
			t.Errorf("%s: problems are %s; want %s", tt.name, formatProblems(problems), tt.problems)
		}
	}
}
