package rules_test

import (
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// restoreOfHealthyCluster returns a cluster in which cp-1 is wiped, and the other nodes have left etcd.
func restoreOfHealthyCluster(editThirdNode func(*cluster.Node)) *cluster.Snapshot {
	hasNoData := func(i int) snap.Change {
		return snap.EditNode(i, func(n *cluster.Node) { n.EtcdDatabase = cluster.Got(false) })
	}
	return snap.Healthy(3,
		snap.NonMember(1, cluster.ServicePreparing), snap.NonMember(2, cluster.ServiceFinished), snap.NonMember(3, cluster.ServiceFinished),
		snap.ForEachNode(hasNoData), snap.ReleaseVIP(), snap.VIPUnreachable, snap.EditNode(3, editThirdNode))
}

func TestDoctorRecognizesTheStatesOfTheGuides(t *testing.T) {
	expectProblems(t, "procedures.txt", []doctorCase{
		{
			name:     "a healthy cluster was prepared for a restore",
			snapshot: restoreOfHealthyCluster(func(*cluster.Node) {}),
			problems: "fail etcd-bootstrapped [cp-1 cp-2 cp-3]",
		},
		{
			name:     "etcd was reduced to one member for a restore",
			snapshot: snap.Healthy(3, snap.NonMember(2, cluster.ServiceFinished), snap.NonMember(3, cluster.ServiceFinished)),
			problems: "fail etcd-members-agree [cp-2 cp-3]",
		},
		{
			name:     "a new node has the old endpoint",
			snapshot: snap.Healthy(3, snap.EditNode(3, func(n *cluster.Node) { n.Endpoint = cluster.Got("https://192.0.2.1:6443") })),
			problems: "warn vip-used []",
		},
		{
			name:     "kube-vip has the endpoint",
			snapshot: snap.Healthy(3, snap.NoVIPs, snap.ForEachNode(func(i int) snap.Change { return snap.SetConfiguredVIPs(i) })),
			problems: "fail vip-configured-alike []",
		},
	})
}

func TestNoRestoreWhileAStoppedMemberMayHaveData(t *testing.T) {
	for name, edit := range map[string]func(*cluster.Node){
		"the database exists":     func(n *cluster.Node) { n.EtcdDatabase = cluster.Got(true) },
		"the database is unknown": func(n *cluster.Node) { n.EtcdDatabase = snap.Missing[bool](cluster.Failed) },
		"the node is rebooting":   func(n *cluster.Node) { n.Stage.Value.Stage = "rebooting" },
		"the stage is unknown":    func(n *cluster.Node) { n.Stage = snap.Missing[cluster.Stage](cluster.Failed) },
	} {
		if output, _ := doctorOutput(restoreOfHealthyCluster(edit)); strings.Contains(output, "--recover-from") {
			t.Errorf("%s: doctor suggests a restore:\n%s", name, output)
		}
	}
}

func TestNoRestoreOnANodeThatMayHaveData(t *testing.T) {
	s := restoreOfHealthyCluster(func(*cluster.Node) {})
	s.Nodes[0].EtcdDatabase = snap.Missing[bool](cluster.Failed)
	for i := range s.Nodes[0].Services.Value {
		s.Nodes[0].Services.Value[i].Since = time.Time{}
	}
	if output, _ := doctorOutput(s); strings.Contains(output, "--recover-from") {
		t.Errorf("doctor suggests a restore:\n%s", output)
	}
}
