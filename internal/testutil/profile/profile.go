// Package profile lists the ways in which a working cluster differs from the default lab, for tests only.
//
// Two properties must hold for every profile: a profile alone never blocks a command, and a profile never hides a fault.
//
// To add a profile, add a row to All. Its function runs after the fault, and must produce the snapshot that vipctl would
// collect. tests/invariants/profiles_test.go must also build the profile in the lab, or state why the lab cannot.
//
// To add a fault, add a row in faults.go. If a profile makes a fault invisible or harmless, add an exception that names the
// pair, the commands and the reason. An exception that no longer applies fails the test.
package profile

import (
	"cmp"
	"slices"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// Area groups profiles.
type Area string

// These are the possible values of [Area].
const (
	Access     Area = "access" // what vipctl can reach and read
	Shape      Area = "shape"
	OldFlaws   Area = "old flaws"
	RecentPast Area = "recent past"
)

// Profile is one way in which a working cluster differs from the default lab.
type Profile struct {
	Name string
	Area Area

	nodes int // the number of control plane nodes, if not three
	// change converts a snapshot to the snapshot that vipctl would collect under the profile. The snapshot may already
	// have a fault, which change must preserve wherever collection would show the fault.
	change snap.Change
}

// All is the table of profiles.
var All = []Profile{
	{Name: "no-kubeconfig", Area: Access, change: noKubeconfig},
	{Name: "least-role", Area: Access, change: leastRole},
	{Name: "api-only-at-vip", Area: Access, change: apiOnlyAtVIP},
	{Name: "etcd-port-closed", Area: Access, change: etcdPortClosed},
	{Name: "routed", Area: Access, change: routed},
	{Name: "private-vip", Area: Access, change: snap.PrivateSecondVIP},
	{Name: "latency", Area: Access, change: latency},
	{Name: "proxy", Area: Access, change: proxy},

	{Name: "five-nodes", Area: Shape, nodes: 5},
	{Name: "workers", Area: Shape, change: onRespondingNodes(workers)},
	{Name: "two-vips", Area: Shape, change: twoVIPs},
	{Name: "dual-stack", Area: Shape, change: dualStack},
	{Name: "vlan", Area: Shape, change: onRespondingNodes(vlan)},
	{Name: "dns-endpoint", Area: Shape, change: dnsEndpoint},
	{Name: "talos-1.8", Area: Shape, change: onRespondingNodes(talos18)},
	{Name: "mixed-patch-releases", Area: Shape, change: onRespondingNodes(mixedPatchReleases)},
	{Name: "schematic", Area: Shape, change: onRespondingNodes(schematic)},

	{Name: "stale-sysctl", Area: OldFlaws, change: failingController(staleSysctl)},
	{Name: "duplicate-route", Area: OldFlaws, change: failingController(duplicateRoute)},
	{Name: "failing-extension", Area: OldFlaws, change: failingExtension},
	{Name: "retired-node", Area: OldFlaws, change: retiredNode},
	{Name: "discovery-off", Area: OldFlaws, change: onRespondingNodes(discoveryOff)},

	{Name: "planned-reboots", Area: RecentPast, change: plannedReboots},
	{Name: "recent-drill", Area: RecentPast, change: recentDrill},
	{Name: "old-restarts", Area: RecentPast, change: onRespondingNodes(oldRestarts)},
}

// In returns the profiles of one area.
func In(area Area) []Profile {
	return slices.DeleteFunc(slices.Clone(All), func(p Profile) bool { return p.Area != area })
}

// Perfect is the default lab: three flawless nodes, an administrator's credentials and an open network.
var Perfect = Profile{Name: "perfect"}

// Size returns the number of control plane nodes.
func (p Profile) Size() int { return cmp.Or(p.nodes, 3) }

// Cluster returns the snapshot of a cluster that has the profile and the given faults.
func (p Profile) Cluster(faults ...snap.Change) *cluster.Snapshot {
	s := snap.Healthy(p.Size(), faults...)
	p.Apply(s)
	return s
}

// Apply gives the profile to a snapshot from snap.Healthy. Call Apply after all other changes.
func (p Profile) Apply(s *cluster.Snapshot) {
	for ; s != nil; s = s.Earlier {
		addOptionalSources(s)
		if p.change != nil {
			p.change(s)
		}
	}
}

// onRespondingNodes edits the nodes whose Talos API responds. The other nodes have no facts.
func onRespondingNodes(edit func(*cluster.Node)) snap.Change {
	return func(s *cluster.Snapshot) {
		for _, n := range respondingNodes(s) {
			edit(n)
		}
	}
}

func respondingNodes(s *cluster.Snapshot) []*cluster.Node {
	return slices.DeleteFunc(s.Each(), func(n *cluster.Node) bool { return !n.Reachable.Known() })
}
