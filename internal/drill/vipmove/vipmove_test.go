package vipmove

import (
	"net/http"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/observer"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/talos"
)

// TestNextOwnerMustServe plans the move of a VIP while some kube-apiservers are not ready.
func TestNextOwnerMustServe(t *testing.T) {
	for name, tt := range map[string]struct {
		isUnready func(isOwner bool) bool
		wantMove  bool
	}{
		"all are ready":                             {func(bool) bool { return false }, true},
		"only the owner is ready":                   {func(isOwner bool) bool { return !isOwner }, false},
		"the owner is not ready":                    {func(isOwner bool) bool { return isOwner }, true},
		"none is ready, as when etcd has no leader": {func(bool) bool { return true }, true},
	} {
		now := healthyCluster(t)
		for i := range now.Snapshot.Nodes {
			n := &now.Snapshot.Nodes[i]
			if isOwner := n.Name == now.Owner; tt.isUnready(isOwner) {
				n.APIServer.Value.Status = http.StatusInternalServerError
				if isOwner {
					now.Snapshot.VIPs[0].APIServer.Value.Status = http.StatusInternalServerError
				}
			}
		}
		assessment := checks.Assess(now.Snapshot)
		if _, err := planMove(&observer.Observer{}, assessment, assessment.VIPs[0]); (err == nil) != tt.wantMove {
			t.Errorf("%s: planMove = %v; want success: %v", name, err, tt.wantMove)
		}
	}
}

// A user who already has the os:admin role is not told to obtain it.
func TestHintWhenVIPHasNoOwner(t *testing.T) {
	now := healthyCluster(t)
	for i := range now.Snapshot.Nodes {
		now.Snapshot.Nodes[i].Addresses.Value = nil
	}
	assessment := checks.Assess(now.Snapshot)
	obs := &observer.Observer{Talosconfig: &talos.Config{}}
	if _, err := planMove(obs, assessment, assessment.VIPs[0]); err == nil || !strings.HasSuffix(usererr.HintOf(err), "vipctl doctor") {
		t.Errorf("planMove = %v, with the hint %q; want vipctl doctor", err, usererr.HintOf(err))
	}
}

// A move takes the VIP only from the node that won the etcd election.
func TestMovePlanListsSecondOwner(t *testing.T) {
	now := healthyCluster(t)
	addr := now.Snapshot.VIPs[0].Addr
	second := &now.Snapshot.Nodes[0]
	if second.Name == now.Owner {
		second = &now.Snapshot.Nodes[1]
	}
	second.Addresses.Value = append(slices.Clone(second.Addresses.Value), cluster.Address{Prefix: netip.PrefixFrom(addr, 32), Link: "eth0"})
	now.Snapshot.VIPs[0].Elections = []cluster.ElectionView{{Election: cluster.Got(cluster.Election{Revision: 1, Candidates: []cluster.Candidate{
		{Hostname: now.Snapshot.Node(now.Owner).Hostname.Value, Lease: "1"}, {Hostname: second.Hostname.Value, Lease: "2"},
	}})}}
	assessment := checks.Assess(now.Snapshot)
	m, _ := planMove(&observer.Observer{Talosconfig: &talos.Config{}}, assessment, assessment.VIPs[0])
	if m.From != now.Owner || !slices.Equal(m.AlsoOn, []string{second.Name}) {
		t.Errorf("from = %s, AlsoOn = %v; want %s and %s", m.From, m.AlsoOn, now.Owner, second.Name)
	}
}

// healthyCluster returns the state of a three-node cluster in which one node owns the VIP.
func healthyCluster(t *testing.T) (now chaos.State) {
	t.Helper()
	data, err := os.ReadFile("../../../pkg/checks/testdata/snapshots/healthy.json")
	if err != nil {
		t.Fatal(err)
	}
	if now.Snapshot, err = cluster.Parse(data); err != nil {
		t.Fatal(err)
	}
	now.Owner = checks.Assess(now.Snapshot).VIPs[0].Owner
	return now
}
