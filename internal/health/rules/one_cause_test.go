package rules_test

import (
	"net/netip"
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// doctor's output is in testdata/doctor-one-cause.txt.
func TestOneCauseIsOneProblem(t *testing.T) {
	removeVIPs := func(s *cluster.Snapshot) *cluster.Snapshot {
		snap.NoVIPs(s)
		s.Earlier, s.ClusterEndpoint, s.Kubeconfig = nil, nil, nil
		for _, n := range s.Each() {
			n.VIPs, n.Endpoint = cluster.Got([]netip.Addr{}), cluster.Got("https://"+s.Nodes[0].At()+":6443")
		}
		return s
	}
	load := func(name string) *cluster.Snapshot { return snapshot(t, "../causes/"+name) }
	expectProblems(t, "doctor-one-cause.txt", []doctorCase{
		{name: "a VIP is the address of a node", snapshot: load("vip-is-the-address-of-a-node"), problems: "fail vip-configured-alike [cp-1]"},
		{
			name: "the only node waits for the bootstrap", snapshot: load("only-node-waits-for-bootstrap"),
			problems: "fail etcd-bootstrapped []; note vip-configured-alike []",
		},
		{name: "three nodes wait for the bootstrap", snapshot: removeVIPs(load("bootstrap-forgotten")), problems: "fail etcd-bootstrapped []"},
		{
			name: "halfway through a change of address", snapshot: load("talos-main-address-change-halfway"),
			problems: "warn vip-configured-alike [cp-1 cp-2 cp-3]; note time-server-answers [cp-1 cp-2 cp-3]",
		},
		{name: "six dead endpoints", snapshot: load("six-dead-endpoints"), problems: "warn endpoint-not-vip []"},
		{name: "one endpoint", snapshot: load("one-talosconfig-endpoint"), problems: "note endpoint-not-vip []"},
	})
}
