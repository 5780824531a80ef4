package rules_test

import (
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

func TestNoStepNeedsAnAPIThatIsDown(t *testing.T) {
	lacksAgent := snap.SetAgentsRunning(false, true, true)
	serverFails := func(i int) snap.Change { return snap.SetNodeResponse(i, snap.APIServerResponse(i, 500)) }
	vipFails := snap.SetVIPResponse(snap.APIServerResponse(1, 500))
	awaitsRestore := restoreOfHealthyCluster(func(*cluster.Node) {})

	expectOutput(t, "etcd waits for a restore", edited(awaitsRestore, lacksAgent), "--recover-from", "vip-agents")
	expectOutput(t, "no kube-apiserver works", snap.Healthy(3, lacksAgent, snap.ForEachNode(serverFails), vipFails),
		"once a kube-apiserver is serving.*kubectl -n kube-system get pods", "--server")
	expectOutput(t, "only the VIP is down", snap.Healthy(3, lacksAgent, serverFails(1), vipFails),
		"app=vipctl-agent --server https://192.0.2.2:6443", "once a kube-apiserver")
	expectOutput(t, "the VIP works", snap.Healthy(3, lacksAgent, serverFails(2)), "app=vipctl-agent", "--server|once a kube-apiserver")
}
