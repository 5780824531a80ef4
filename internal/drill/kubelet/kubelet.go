// Package kubelet restarts the kubelet of a node so that "vipctl recover" can complete the restart if vipctl is killed.
package kubelet

import (
	"context"
	"errors"
	"time"

	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/internal/observer"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/runs"
	"github.com/vipctl/vipctl/pkg/talos"
)

// Restart restarts the kubelet of a node. It keeps an undo record for as long as the kubelet may be stopped. A restart
// can end an outage, so Restart proceeds with a warning if it cannot save the record.
func Restart(ctx context.Context, o *observer.Observer, node cluster.Node, warn func(format string, args ...any)) error {
	run, err := saveUndoRecord(o, node)
	if err != nil {
		warn("warning: %v. If vipctl is killed now, the kubelet on %s stays stopped.", runstate.WrapSaveError(err), node.Name)
	}
	err = o.Talos.Node(node).RestartService(ctx, "kubelet")
	if run != nil && !errors.Is(err, talos.ErrServiceMayBeStopped) {
		_ = run.Remove() // if this fails, "vipctl recover" finds the kubelet running
	}
	return err
}

func saveUndoRecord(o *observer.Observer, node cluster.Node) (*runs.Run, error) {
	run, err := runs.Begin()
	if err != nil {
		return nil, err
	}
	defer func() { _ = run.Close() }()
	return run, run.KeepUndo(runstate.Undo{
		Start:       time.Now(),
		Mode:        runstate.KubeletRestartMode,
		Cluster:     node.Cluster.Value,
		Target:      node.Name,
		Talosconfig: o.Talosconfig.Path,
		Config:      o.Settings.Path,
		Before:      &cluster.Snapshot{Context: o.Talosconfig.Context, Nodes: []cluster.Node{node}},
	})
}
