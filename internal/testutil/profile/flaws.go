package profile

import (
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

var (
	// siderolabs/talos#9622
	staleSysctl = cluster.ControllerFailure{
		Controller: "runtime.KernelParamSpecController",
		Error:      "1 error occurred: * open /proc/sys/net/ipv4/tcp_tw_recycle: no such file or directory",
	}
	// siderolabs/talos#7162
	duplicateRoute = cluster.ControllerFailure{
		Controller: "network.RouteSpecController",
		Error:      "1 error occurred: * error adding route: netlink receive: file exists",
	}
)

// failingController makes a controller fail on every node from each boot on.
func failingController(failure cluster.ControllerFailure) snap.Change {
	return func(s *cluster.Snapshot) {
		for _, n := range s.Each() {
			if !n.FailingControllers.Known() {
				continue
			}
			f := failure
			f.First, f.Last = n.BootTime.Value, s.TakenAt
			f.Count = 3 + int(f.Last.Sub(f.First).Minutes()) // the backoff soon reaches a minute
			n.FailingControllers.Value = append(n.FailingControllers.Value, f)
		}
	}
}

// failingExtension adds an extension service that exits right after each start. The boot completes, because the service
// has run, but Talos never reports the node as ready.
func failingExtension(s *cluster.Snapshot) {
	const id, restartDelay = "ext-nut-client", 5 * time.Second
	service := cluster.Service{
		ID: id, State: "Waiting", Since: s.TakenAt,
		Why:     `Error running Containerd(` + id + `), going to restart forever: task "` + id + `" failed: exit code 1`,
		EndedAt: cluster.TimesOf(s.TakenAt.Add(-2*restartDelay), s.TakenAt.Add(-restartDelay), s.TakenAt),
	}
	for _, n := range s.Each() {
		if n.Services.Known() {
			n.Services.Value = append(n.Services.Value, service)
		}
		if !n.Stage.Known() {
			continue
		}
		unmet := slices.Clone(n.Stage.Value.Unmet)
		if i := slices.IndexFunc(unmet, func(c string) bool { return strings.HasPrefix(c, "services: ") }); i >= 0 {
			unmet[i] += ", " + id + " not running"
		} else {
			unmet = append(unmet, "services: "+id+" not running")
		}
		n.Stage.Value.Ready, n.Stage.Value.Unmet = false, unmet
	}
}

// retiredNode leaves a node that no longer exists among the talosconfig's endpoints. Without an etcd member list, the
// collector takes the endpoint for a node.
func retiredNode(s *cluster.Snapshot) {
	addr := snap.NodeAddr(9)
	endpoint := cluster.Endpoint{Name: addr.String(), Addresses: []netip.Addr{addr}}
	if slices.ContainsFunc(s.Each(), func(n *cluster.Node) bool { return len(n.Members.Value) > 0 }) {
		endpoint.Error = "unreachable"
	} else {
		s.Nodes = append(s.Nodes, cluster.Node{Name: addr.String(), Addr: addr})
		snap.Down(len(s.Nodes), cluster.NoConnection)(s)
	}
	s.Endpoints = append(s.Endpoints, endpoint)
}

func discoveryOff(n *cluster.Node) {
	n.Discovery = cluster.Got([]cluster.PeerAddress{})
	n.PrismServers = cluster.Got([]string{snap.TestVIP.String(), "localhost"})
}
