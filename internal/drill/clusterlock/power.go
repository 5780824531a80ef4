package clusterlock

import (
	"context"
	"errors"
	"net/netip"

	"github.com/vipctl/vipctl/internal/drill/hostlock"
	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/kube"
)

// RestorerLockName returns the name of the host lock that a power restorer holds until the node's power is restored.
func RestorerLockName(clusterID, node string) string { return clusterID + "." + node }

// HasRestorer reports whether any user of this host has a power restorer running for the node.
func HasRestorer(clusterID, node string) bool {
	_, err := hostlock.Check(RestorerLockName(clusterID, node))
	_, busy := errors.AsType[*hostlock.BusyError](err)
	return busy
}

// AcquireForPowerCut locks the cluster while a user cuts power to a node. It refuses while a drill or roll is running,
// or while another node's power is being restored, because two nodes would be down at once.
func AcquireForPowerCut(ctx context.Context, client *kube.Client, snapshot *cluster.Snapshot, node string) (*Lock, error) {
	client.LeaseDuration = chaos.CutLimit
	lock, err := Acquire(ctx, client, snapshot, netip.Addr{})
	if err != nil {
		return nil, powerCutError(err, node)
	}
	for _, other := range snapshot.Nodes {
		if other.Name != node && HasRestorer(runstate.ClusterID(snapshot), other.Name) {
			lock.Release()
			return nil, powerCutError(usererr.Refusef("vipctl is still restoring power to %s", other.Name), node)
		}
	}
	return lock, nil
}

// powerCutError explains how to override the lock. A refusal becomes an overridable blocker.
func powerCutError(err error, node string) error {
	if _, isRefused := errors.AsType[*usererr.RefusedError](err); !isRefused {
		return usererr.WithHint(err, "to cut power to %s without the cluster lock, add --accept %s", node, checks.BlockerDrill)
	}
	running := checks.Blocker{ID: checks.BlockerDrill, Reason: err.Error(), Certain: true, Overridable: true}
	refusal := &usererr.RefusedError{Err: &checks.BlockedError{Blockers: []checks.Blocker{running}}}
	return usererr.WithHint(refusal, "cutting power to %s now could take two nodes down at once", node)
}
