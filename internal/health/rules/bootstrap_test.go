package rules_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/rules"
	"github.com/vipctl/vipctl/internal/health/rules/etcd"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// Talos 1.15 reports whether a node has etcd data, and lists the etcd service only if it does.
func TestBootstrapFollowsEtcdMembership(t *testing.T) {
	phase := func(phase, memberID string) cluster.Fact[cluster.EtcdMembership] {
		return cluster.Got(cluster.EtcdMembership{Phase: phase, MemberID: memberID, ManagedSince: snap.TestTime.Add(-5 * time.Second)})
	}
	pullingImage := []cluster.Service{{ID: "etcd", State: cluster.ServicePreparing, Since: snap.TestTime.Add(-time.Hour)}}
	for _, tt := range []struct {
		name       string
		membership cluster.Fact[cluster.EtcdMembership]
		service    []cluster.Service
		want       diagnosis.Status
	}{
		{name: "no node has data", membership: phase("joining", ""), want: diagnosis.Fail},
		{name: "the volume is not mounted", membership: phase("preparing", ""), want: diagnosis.Unreadable},
		{name: "interrupted learners may have data", membership: phase("joining", "a1"), want: diagnosis.Unreadable},
		{name: "the request failed", membership: snap.Missing[cluster.EtcdMembership](cluster.Silent), want: diagnosis.Unreadable},
		{name: "members are pulling a new image", membership: phase("member", ""), service: pullingImage, want: diagnosis.Pass},
	} {
		s := snap.Healthy(3)
		for _, n := range s.Each() {
			others := slices.DeleteFunc(slices.Clone(n.Services.Value), func(s cluster.Service) bool { return s.ID == "etcd" })
			n.Services.Value, n.EtcdMembership = slices.Concat(others, tt.service), tt.membership
			n.Members, n.Etcd = snap.Missing[[]cluster.Member](cluster.Absent), snap.Missing[cluster.EtcdStatus](cluster.Absent)
			n.EtcdLater = n.Etcd
		}
		got := rules.Diagnose(s).Run(etcd.BootstrappedID)
		advisesBootstrap := strings.Contains(strings.Join(got.Fix, " "), " bootstrap")
		if got.Status != tt.want || advisesBootstrap != (tt.want == diagnosis.Fail) {
			t.Errorf("%s: outcome = %+v; want %s, and the advice to bootstrap only on failure", tt.name, got, tt.want)
		}
	}
}
