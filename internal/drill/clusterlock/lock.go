// Package clusterlock prevents two runs from disrupting a cluster at the same time. A file lock excludes runs on this
// host, and a Kubernetes Lease excludes runs on other hosts.
package clusterlock

import (
	"context"
	"errors"
	"net/netip"

	"github.com/vipctl/vipctl/internal/drill/hostlock"
	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/kube"
)

// ErrNotRenewed means that no kube-apiserver accepted the renewal of the Lease. A retry may succeed.
var ErrNotRenewed = errors.New("cannot renew the Kubernetes Lease")

// Lock is an acquired cluster lock.
type Lock struct {
	// Host is the file lock on this host.
	Host *hostlock.Lock
	// LeaseFailure is the reason why the Kubernetes Lease could not be acquired, or "" if it is held.
	LeaseFailure string

	lease *kube.Lease
}

// Acquire locks the cluster, or refuses if another run holds the lock. If the Kubernetes Lease is unavailable for
// another reason, such as missing permissions, Acquire locks only this host and sets LeaseFailure.
func Acquire(ctx context.Context, client *kube.Client, snapshot *cluster.Snapshot, vip netip.Addr) (*Lock, error) {
	host, err := AcquireHostLock(snapshot, vip)
	if err != nil {
		return nil, err
	}
	nodes := runstate.NodeAddresses(snapshot)
	client.Ahead = checks.Assess(snapshot).NodeClockOffset()
	lease, err := client.HoldLease(ctx, nodes, HolderIdentity())
	held, isHeld := errors.AsType[*kube.HeldError](err)
	if isHeld && hasExited(held.Holder, host.DeadHolder) {
		client.DropLease(nodes, held.Holder)
		lease, err = client.HoldLease(ctx, nodes, HolderIdentity())
		held, isHeld = errors.AsType[*kube.HeldError](err)
	}
	if isHeld {
		host.Release()
		return nil, &usererr.RefusedError{Err: remedy.For(snapshot).Hint(held)}
	}
	if err != nil {
		return &Lock{Host: host, LeaseFailure: err.Error()}, nil //nolint:nilerr // the plan warns about the missing Lease
	}
	return &Lock{Host: host, lease: lease}, nil
}

// Release releases the Kubernetes Lease and then the host lock.
func (l *Lock) Release() {
	if l.lease != nil && l.lease.Close() != nil {
		recordStaleLease()
	}
	l.Host.Release()
}

// Renew returns an error if another run may have started since Acquire, because the Kubernetes Lease expires while this
// host is suspended or disconnected. Call it immediately before disrupting a node. l is nil in a dry run.
func (l *Lock) Renew(ctx context.Context) error {
	if l == nil || l.lease == nil {
		return nil
	}
	err := l.lease.Renew(ctx)
	if held, isHeld := errors.AsType[*kube.HeldError](err); isHeld {
		return usererr.Refusef("this run lost its Kubernetes Lease, possibly because this host was suspended: %w", held)
	}
	if err != nil {
		return usererr.WithCommandHint(usererr.Refusef("%w: %w", ErrNotRenewed, err),
			"another drill or roll may have started. To check the cluster, run", "vipctl doctor")
	}
	return nil
}
