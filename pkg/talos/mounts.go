package talos

import (
	"context"
	"sync"
	"time"

	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/constants"

	"github.com/vipctl/vipctl/pkg/cluster"
)

var errMountsTimedOut = newMissingError(cluster.Silent, "listing the mounts timed out (a network file system may be unreachable)")

// readDiskUsage reads the usage of EPHEMERAL, and of the partitions of etcd, the kubelet and the container runtime if the node has them.
func readDiskUsage(ctx context.Context, c *connection) (cluster.DiskUsage, error) {
	var usage cluster.DiskUsage
	nodeID, err := readID(ctx, c)
	if err != nil {
		return usage, err
	}
	if mountsBackoff.isBackingOff(nodeID) {
		return usage, errMountsTimedOut
	}
	m, err := firstMessage(c.Mounts(ctx))
	if isTimeout(err) {
		mountsBackoff.recordTimeout(nodeID)
		return usage, errMountsTimedOut
	}
	if err != nil {
		return usage, err
	}
	mountsBackoff.reset(nodeID)

	mounts := map[string]*machineapi.MountStat{}
	for _, mount := range m.GetStats() { // a later mount hides an earlier mount on the same path
		mounts[mount.GetMountedOn()] = mount
	}
	ephemeral := mounts[constants.EphemeralMountPoint]
	capacityOf := func(mount *machineapi.MountStat) cluster.Capacity {
		if mount != ephemeral && mount.GetFilesystem() == ephemeral.GetFilesystem() { // a bind mount
			return cluster.Capacity{}
		}
		return cluster.Capacity{Total: mount.GetSize(), Available: mount.GetAvailable()}
	}
	usage = cluster.DiskUsage{
		Ephemeral: capacityOf(ephemeral),
		Etcd:      capacityOf(mounts[constants.EtcdDataPath]),
		Kubelet:   capacityOf(mounts["/var/lib/kubelet"]),
		CRI:       capacityOf(mounts["/var/lib/containerd"]),
	}
	if usage.Ephemeral.Total == 0 {
		return cluster.DiskUsage{}, newMissingError(cluster.Absent, "EPHEMERAL is not mounted")
	}
	return usage, nil
}

// mountsBackoff limits the Mounts calls to nodes on which the call hangs. Talos calls statfs on every mount,
// including pod volumes, and does not cancel that call. While an NFS server is down, each request therefore
// blocks another thread of machined. The state is global because the monitor creates a Client for each poll.
var mountsBackoff = nodeBackoff{nodes: map[string]timeouts{}}

// The limits of the delay after a timeout. A roll polls every second, and one call can keep machined busy for minutes.
const minBackoff, maxBackoff = 10 * time.Minute, 6 * time.Hour

// nodeBackoff delays a request for as long as the request has been timing out, which doubles the delay each time.
type nodeBackoff struct {
	mu    sync.Mutex
	nodes map[string]timeouts // by node ID
}

// timeouts is a series of consecutive timeouts.
type timeouts struct{ first, last time.Time }

func (b *nodeBackoff) isBackingOff(nodeID string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	series := b.nodes[nodeID]
	delay := min(max(series.last.Sub(series.first), minBackoff), maxBackoff)
	return time.Since(series.last).Abs() < delay
}

func (b *nodeBackoff) recordTimeout(nodeID string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	series := b.nodes[nodeID]
	series.last = time.Now()
	if series.first.IsZero() {
		series.first = series.last
	}
	b.nodes[nodeID] = series
}

func (b *nodeBackoff) reset(nodeID string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.nodes, nodeID)
}
