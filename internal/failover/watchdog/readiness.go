package watchdog

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/vipctl/vipctl/internal/health/quorum"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/etcd"
)

// checkReadiness returns the reason why the watchdog could not move a VIP if the owner's kube-apiserver stopped now, or
// nil if it could. The caller must hold mu.
func (w *Watchdog) checkReadiness(v *vip) error {
	reached := 0
	for _, n := range w.nodes {
		if n.observed.TCP.IsUp() {
			reached++
		}
	}
	if !quorum.IsMajority(reached, len(w.nodes)) {
		return fmt.Errorf("only %d of %d control plane nodes are reachable from this host", reached, len(w.nodes))
	}
	if len(v.queue) == 0 {
		return fmt.Errorf("no node is in the election for %s", v.addr)
	}
	ownerName := v.queue[0].Hostname
	owner, server := w.nodeByName(ownerName), apiServerAddr(w.cluster, v.addr)
	isStandby := func(c cluster.Candidate) bool { return c.Hostname != ownerName }
	isServingStandby := func(c cluster.Candidate) bool {
		n := w.nodeByName(c.Hostname)
		return isStandby(c) && n != nil && n.observed.TCP.IsUp() && n.observed.Ready.IsUp()
	}
	switch {
	case owner == nil:
		return fmt.Errorf("%s won the VIP election but is not a known control plane node", ownerName)
	case !slices.ContainsFunc(v.queue, isStandby):
		return fmt.Errorf("%s is the only node in the election for %s", ownerName, v.addr)
	case !owner.observed.Etcd.IsUp():
		return withFirewallHint(fmt.Errorf("etcd on %s is unreachable", ownerName), etcd.Port)
	case !owner.observed.Ready.IsUp():
		return withFirewallHint(fmt.Errorf("kube-apiserver on %s is unreachable or not ready", ownerName), server.Port())
	case !slices.ContainsFunc(v.queue, isServingStandby):
		return withFirewallHint(errors.New("no standby node is serving the Kubernetes API"), server.Port())
	case !v.listening.IsUp():
		return fmt.Errorf("%s is unreachable from this host", server)
	}
	return nil
}

// startupErr returns the reason why the watchdog has never been ready, or nil if it has been. The caller must hold mu.
func (w *Watchdog) startupErr() error {
	if w.hasBeenReady {
		return nil
	}
	return w.checkReadiness(w.vips[slices.MinFunc(slices.Collect(maps.Keys(w.vips)), netip.Addr.Compare)])
}

func withFirewallHint(err error, port uint16) error {
	return fmt.Errorf("%w (check that the firewall allows this host to reach port %d on the control plane nodes)", err, port)
}
