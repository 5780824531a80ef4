package rules_test

import (
	"slices"
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// TestCauseIsNamed covers faults that are easily mistaken for their consequences, or for a fault of another machine. The
// doctor's output is in testdata/doctor-causes.txt.
func TestCauseIsNamed(t *testing.T) {
	expectProblems(t, "doctor-causes.txt", []doctorCase{
		{
			name: "Talos has not created the kubelet service",
			snapshot: snap.Healthy(3, editKubelet(3, func(s *cluster.Service) { s.ID = "cri" }),
				snap.SetNodeResponse(3, cluster.APIServer{Reason: cluster.Refused, Error: "connection refused"}),
				snap.SetStage(3, cluster.Stage{Stage: "running", Unmet: []string{"services: kubelet not running"}})),
			problems: "fail kubelet-runs [cp-3]",
		},
		{
			name:     "all kubelets exit with one error, and only one is between two starts",
			snapshot: snapshot(t, "../causes/kubelet-1.34-exits-on-all-nodes"),
			problems: "fail kubelet-runs [cp-1 cp-2 cp-3]; note time-server-answers [cp-1 cp-2 cp-3]; note vip-used [cp-1 cp-2 cp-3]",
		},
	})
}

// editKubelet changes the kubelet service of node i.
func editKubelet(i int, change func(*cluster.Service)) snap.Change {
	return snap.EditNode(i, func(n *cluster.Node) {
		change(&n.Services.Value[slices.IndexFunc(n.Services.Value, func(s cluster.Service) bool { return s.ID == "kubelet" })])
	})
}
