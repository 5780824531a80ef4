package drillcmd

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/user"
	"path/filepath"
	"sync"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/cli/factory"
	"github.com/vipctl/vipctl/internal/drill/hostlock"
	"github.com/vipctl/vipctl/internal/observer"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/kube"
	"github.com/vipctl/vipctl/pkg/runs"
)

// lock keeps others from starting a drill on the cluster: on this machine with a file lock, and elsewhere with a Lease in
// Kubernetes. If the credentials do not allow a Lease, noLease says why.
func (w *drillWorld) lock(ctx context.Context, snapshot *cluster.Snapshot) (unlock func(), noLease string, err error) {
	if w.machineLock, err = lockMachine(snapshot, w.vip); err != nil {
		return nil, "", err
	}
	free, died := w.machineLock.Release, w.machineLock.Died
	nodes := addressesOf(snapshot)
	w.Kube.Ahead = checks.Assess(snapshot).ClockAhead()
	w.lease, err = w.Kube.HoldLease(ctx, nodes, holder())
	held, isHeld := errors.AsType[*kube.HeldError](err)
	if isHeld && held.Holder == died { // it held this machine's lock, which its process has released by dying
		w.Kube.DropLease(nodes, died)
		w.lease, err = w.Kube.HoldLease(ctx, nodes, holder())
		held, isHeld = errors.AsType[*kube.HeldError](err)
	}
	if isHeld {
		free()
		return nil, "", &cli.RefusedError{Err: held}
	}
	if err != nil {
		return free, err.Error(), nil //nolint:nilerr // the plan says why there is none
	}
	return func() { w.lease.Release(); free() }, "", nil
}

// lookAtLocks says whether lock would succeed, and changes nothing.
func (w *drillWorld) lookAtLocks(ctx context.Context, snapshot *cluster.Snapshot) (noLease string, err error) {
	if err := refuseCommand(clusterID(snapshot)); err != nil {
		return "", err
	}
	died, err := hostlock.Look(machineLockName(snapshot, w.vip))
	if err != nil {
		return "", machineLockError(err)
	}
	err = w.Kube.CheckLease(ctx, observer.APIServers(snapshot))
	switch held, isHeld := errors.AsType[*kube.HeldError](err); {
	case isHeld && held.Holder != died:
		return "", &cli.RefusedError{Err: held}
	case err != nil && !isHeld:
		return err.Error(), nil
	}
	return "", nil
}

// ofRoll is set in the environment of a roll's command.
const ofRoll = "VIPCTL_ROLL"

// Running returns an error that names the drill or roll that is running on the cluster; nil if there is none, or that is
// unknown. The command of a roll gets nil, because the roll waits for it.
func Running(ctx context.Context, o *observer.Observer, snapshot *cluster.Snapshot) error {
	if os.Getenv(ofRoll) != "" {
		return nil
	}
	_, err := (&drillWorld{Observer: o}).lookAtLocks(ctx, snapshot)
	if refused, ok := errors.AsType[*cli.RefusedError](err); ok {
		return refused
	}
	if err != nil { // the lock of this machine cannot be read, perhaps because another user has it
		if held, ok := errors.AsType[*kube.HeldError](o.Kube.CheckLease(ctx, observer.APIServers(snapshot))); ok {
			return held
		}
	}
	return nil
}

// stillLocked returns an error if another drill can have started since lock: a Lease expires while this machine sleeps or is
// cut off. Call it right before a node is disturbed.
func (w *drillWorld) stillLocked(ctx context.Context) error {
	if w.lease == nil { // a dry run, or the credentials do not allow a Lease
		return nil
	}
	err := w.lease.Renew(ctx)
	if held, isHeld := errors.AsType[*kube.HeldError](err); isHeld {
		return cli.Refusef("this run lost its Kubernetes Lease, possibly because this machine was suspended: %w", held)
	}
	if err != nil {
		return cli.WithCommand(cli.Refusef("cannot renew the Kubernetes Lease, so another run may have started: %w", err), "to check the cluster, run", "vipctl doctor")
	}
	return nil
}

// lockForCut locks the cluster while a person cuts a node's power. It refuses if a drill or a roll is running, or if the
// power of another node is still to be restored: two nodes would be down at once. If the cluster cannot be seen, nothing is
// locked.
func lockForCut(ctx context.Context, f *factory.Factory, snapshot *cluster.Snapshot, node string) (unlock func(), err error) {
	if clusterID(snapshot) == "" {
		return func() {}, nil
	}
	w, err := newDrillWorld(f)
	if err != nil {
		return nil, err
	}
	w.Kube.LeaseDuration = chaos.CutLimit
	unlock, _, err = w.lock(ctx, snapshot)
	if err == nil {
		for _, n := range snapshot.Nodes {
			if n.Name != node && isGuarded(clusterID(snapshot), n.Name) {
				unlock()
				err = cli.Refusef("vipctl is still restoring power to %s", n.Name)
				break
			}
		}
	}
	if _, isRefused := errors.AsType[*cli.RefusedError](err); isRefused {
		running := checks.Blocker{ID: checks.BlockerDrill, Reason: err.Error(), Certain: true, Overridable: true}
		return nil, cli.WithHint(refusal([]checks.Blocker{running}), "cutting power to %s now could take two nodes down at once", node)
	}
	if err != nil {
		return nil, cli.WithHint(err, "to cut power to %s without the lock, add --accept %s", node, checks.BlockerDrill)
	}
	return unlock, nil
}

// guardianLock is the name of the lock that a guardian holds until the node's power is restored.
func guardianLock(cluster, node string) string { return cluster + "." + node }

// isGuarded reports whether a guardian is at work for the node, whichever user of this machine started it.
func isGuarded(cluster, node string) bool {
	_, err := hostlock.Look(guardianLock(cluster, node))
	_, busy := errors.AsType[*hostlock.BusyError](err)
	return busy
}

func addressesOf(s *cluster.Snapshot) (list []netip.Addr) {
	for _, n := range s.Nodes {
		if n.Addr.IsValid() {
			list = append(list, n.Addr)
		}
	}
	return list
}

// lockMachine keeps others on this machine from starting a drill on the cluster, until the lock is released and the command
// of a roll has ended.
func lockMachine(snapshot *cluster.Snapshot, vip netip.Addr) (*hostlock.Lock, error) {
	if err := refuseCommand(clusterID(snapshot)); err != nil {
		return nil, err
	}
	lock, err := hostlock.Take(holder(), machineLockName(snapshot, vip))
	if err != nil {
		return nil, machineLockError(err)
	}
	for run := range rolls(runs.All(), clusterID(snapshot)) { // killed ones leave it behind, and their commands have ended
		_ = os.Remove(filepath.Join(run.Path, "talosconfig"))
	}
	return lock, nil
}

// machineLockName names the lock of a cluster. vip stands for a cluster whose ID is unknown.
func machineLockName(snapshot *cluster.Snapshot, vip netip.Addr) string {
	return cmp.Or(clusterID(snapshot), vip.String())
}

func machineLockError(err error) error {
	busy, ok := errors.AsType[*hostlock.BusyError](err)
	if !ok {
		return fmt.Errorf("cannot acquire the local lock: %w", err)
	}
	for run, u := range unfinished() { // only those of this user
		if u.Holder == busy.Holder {
			return &cli.RefusedError{Err: cli.WithHint(busy, "%s. The run directory is %s", busy.Hint(), run.Path)}
		}
	}
	return &cli.RefusedError{Err: busy}
}

// holder names this process to others who want to start a drill. Its random end makes it unique: two containers can have the
// same user, host name and PID.
var holder = sync.OnceValue(newHolder)

func newHolder() string {
	name := "unknown"
	if u, err := user.Current(); err == nil {
		name = u.Username
	}
	host, _ := os.Hostname()
	return fmt.Sprintf("%s@%s (PID %d, %s)", name, host, os.Getpid(), rand.Text()[:10])
}

// clusterID returns the ID of the cluster, "" if it is unknown.
func clusterID(snapshot *cluster.Snapshot) (id string) {
	if snapshot == nil {
		return ""
	}
	for _, n := range snapshot.Nodes {
		id = cmp.Or(id, n.Cluster.Value)
	}
	return id
}
