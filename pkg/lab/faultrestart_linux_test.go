//go:build integration || slow

package lab

import (
	"fmt"
	"slices"
	"testing"

	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/vipctl/vipctl/internal/testutil/testenv"
	"github.com/vipctl/vipctl/pkg/lab/truth"
)

// Undo must find its node while the node reboots.
func TestUndoDuringAReboot(t *testing.T) {
	testenv.OnlyNightly(t)
	l := start(t, singleControlPlane)
	req := FaultRequest{Fault: "maintenance", Node: "cp-1"}
	before := lastEventTime(events(t, l), "cp-1", truth.Booted)
	if err := l.Inject(t.Context(), req); err != nil {
		t.Fatal(err)
	}
	if err := l.Undo(t.Context(), req); err != nil {
		t.Fatalf("Undo(%v) during a reboot = %v", req, err)
	}
	eventually(t, "the node has its configuration again", func() bool { return lastEventTime(events(t, l), "cp-1", truth.Booted) > before })
	wantActiveFaults(t, l)
}

// etcd rejects a membership change until all other members have been connected for 5s. A fault that removes a
// member must therefore wait for another member that is restarting.
func TestMemberRemovalWaitsForARestartingMember(t *testing.T) {
	testenv.OnlyNightly(t)
	w := watchNodes(t, start(t))
	w.awaitInitialState()
	w.inject("etcd-kill", "cp-2", nil) // the node restarts etcd after 5s
	w.inject("member-removed", "cp-3", nil)
	eventually(t, "etcd has two voters", func() bool {
		voters, _ := w.members("cp-1")
		return len(voters) == 2
	})
}

func TestFaultsIgnoreTheEtcdClusterOfAnotherNode(t *testing.T) {
	testenv.OnlyNightly(t)
	l := start(t)
	w := watchNodes(t, l)
	w.awaitInitialState()
	w.inject("own-etcd", "cp-3", nil)
	awaitMembers := func(node string, wantVoters, wantLearners int) {
		t.Helper()
		eventually(t, fmt.Sprintf("%s lists %d voters and %d learners", node, wantVoters, wantLearners), func() bool {
			voters, learners := w.members(node)
			return len(voters) == wantVoters && len(learners) == wantLearners
		})
	}
	awaitMembers("cp-3", 1, 0)
	for range 10 { // a client with several endpoints selects one at random
		w.inject("learner", "cp-1", nil)
		awaitMembers("cp-1", 2, 1)
		if err := l.Undo(t.Context(), FaultRequest{Fault: "learner", Node: "cp-1"}); err != nil {
			t.Fatal(err)
		}
		awaitMembers("cp-1", 2, 0)
	}

	r := labClient{t, l}
	etcd := r.etcd(r.talos("10.5.0.2", "admin"), "10.5.0.2")
	isStale := func(key *mvccpb.KeyValue) bool { return string(key.Value) == "nobody" }
	for range 10 {
		w.inject("ghost", "cp-1", map[string]string{"hostname": "nobody"})
		election, err := etcd.Get(t.Context(), "talos:v1:vip:election:", clientv3.WithPrefix())
		if err != nil || !slices.ContainsFunc(election.Kvs, isStale) {
			t.Fatalf("election on cp-1 = %v, %v; want a stale key", election, err)
		}
		w.undo("ghost", "cp-1")
	}
}
