package nodes

import (
	"slices"

	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

const (
	// The kubelet's default hard eviction thresholds, in percent of available space.
	imageFSEvictionPercent = 15
	nodeFSEvictionPercent  = 10
	// walSegmentBytes is the size of a file of etcd's write-ahead log, rounded up from 64 MB.
	walSegmentBytes = 64 << 20
)

// DiskSpaceID is the ID of DiskSpaceCheck.
const DiskSpaceID = "disk-space"

// DiskSpaceCheck verifies that etcd and the kubelet have enough disk space.
var DiskSpaceCheck = diagnosis.Check{
	ID:       DiskSpaceID,
	Category: diagnosis.CategoryNodes,
	Title:    "etcd and the kubelet have enough disk space",
	Impact:   "etcd exits when its disk is full.",
	Evidence: []diagnosis.Evidence{
		diagnosis.FromEachNode("disk usage", func(n *cluster.Node) cluster.Fact[cluster.DiskUsage] { return n.DiskUsage }).RequiredIfReadable(),
	},
	Rules: []diagnosis.Rule{checkDiskSpace},
	Details: []string{
		"etcd shares the `EPHEMERAL` partition (`/var`) with container images, logs and pod data. The check warns if less " +
			"than 15% is available, and fails below 10%. These are the kubelet's default eviction thresholds, " +
			"`imagefs.available` and `nodefs.available`. Usage of up to 85% is normal, because the kubelet keeps " +
			"unused images until then. vipctl does not read custom thresholds.",
		"The check also fails if the available space is less than the etcd database size plus 128 MiB. etcd writes " +
			"a second copy of its database when it defragments or receives an etcd snapshot from the leader, and it " +
			"preallocates write-ahead log files of 64 MB.",
		"On Talos v1.14, a node can have separate partitions. The etcd limit then applies to `ETCD`, the 10% " +
			"limit to `KUBELET` and `CRI`, and the 15% limit to `CRI`.",
		"Talos lists all mounts in one call, which hangs if a network file system is unreachable. The check is then " +
			"skipped after 3s, and `vipctl monitor` retries at increasing intervals of up to 6 hours.",
	},
}

var diskNearlyFull = diagnosis.Type{
	Check: DiskSpaceID, Severity: diagnosis.Fail, MayBlock: diagnosis.WithBoot,
	Summary:     "the {volume} partition on {nodes} is {full}",
	Evidence:    "{node} has {available} of {total} available ({percent}%).",
	BlockReason: "the node's {volume} partition is {full}, so its services may not start again",
	Fix: []string{
		"Find what uses the space, then remove that data or enlarge the partition. Do not delete /var/lib/etcd:",
		"$ talosctl -n {addresses} usage -H -d 2 /var",
	},
}

// partition is a file system that etcd, the kubelet or the container runtime writes to.
type partition struct {
	cluster.Capacity
	volume                         string
	hasEtcd, hasKubelet, hasImages bool
}

func checkDiskSpace(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	for _, n := range d.Nodes.Each() {
		usage := n.DiskUsage.Value
		for _, p := range []partition{
			{
				Capacity: usage.Ephemeral, volume: cluster.EphemeralVolume,
				hasEtcd: usage.Etcd.Total == 0, hasKubelet: usage.Kubelet.Total == 0, hasImages: usage.CRI.Total == 0,
			},
			{Capacity: usage.Etcd, volume: cluster.EtcdVolume, hasEtcd: true},
			{Capacity: usage.Kubelet, volume: cluster.KubeletVolume, hasKubelet: true},
			{Capacity: usage.CRI, volume: cluster.CRIVolume, hasImages: true},
		} {
			if p.Total > 0 {
				checkPartition(found, n, p)
			}
		}
	}
}

func checkPartition(found *diagnosis.Report, n *cluster.Node, p partition) {
	percent := int(100 * float64(p.Available) / float64(p.Total))
	etcdHeadroom := uint64(max(0, n.LatestEtcd().Value.DBSize)) + 2*walSegmentBytes // a second database and two WAL files
	isTooFullForEtcd := p.hasEtcd && p.Available < etcdHeadroom
	isTooFullForPods := (p.hasKubelet || p.hasImages) && percent < nodeFSEvictionPercent
	evictsPods := isTooFullForPods || (p.hasImages && percent < imageFSEvictionPercent)
	if !isTooFullForEtcd && !evictsPods {
		return
	}
	s := found.Add(&diskNearlyFull, n.Name).With("volume", p.volume).With("percent", percent).With("full", "nearly full").
		With("available", text.ByteSize(p.Available)).With("total", text.ByteSize(p.Total))
	if p.Available < 1<<20 {
		s.With("full", "full")
	}
	if evictsPods {
		s.Impact = "With its default thresholds, the kubelet evicts pods. "
	}
	if p.hasEtcd {
		s.Impact += "etcd stores its data on this partition, and exits when the partition is full."
	}
	if p.hasEtcd && p.Available < walSegmentBytes {
		s.Breaks = diagnosis.EtcdStorage
	}
	if !isTooFullForEtcd && !isTooFullForPods {
		s.Severity, s.IsLatent, s.MayBlock = diagnosis.Warn, true, nil
	}
	if diskSize := sizeOfUnusedDisk(n, p.volume); diskSize > 0 {
		s.With("diskSize", text.ByteSize(diskSize)).Evidence += " The partition is far smaller than its disk ({diskSize})."
		s.AddFix("Check whether maxSize or grow in the VolumeConfig, or a later partition, limits its size:",
			"$ talosctl -n {addresses} get discoveredvolumes")
	}
}

// sizeOfUnusedDisk returns the size of a volume's disk if the volume could be more than twice as large. Otherwise it returns 0.
func sizeOfUnusedDisk(n *cluster.Node, id string) uint64 {
	volumes := n.Volumes.Value
	i := slices.IndexFunc(volumes, func(v cluster.Volume) bool { return v.ID == id && v.Size > 0 })
	if i < 0 {
		return 0
	}
	allocated := volumes[i].Size
	for _, other := range volumes {
		if other.Disk == volumes[i].Disk {
			allocated += other.Size
		}
	}
	if allocated >= volumes[i].DiskSize {
		return 0
	}
	return volumes[i].DiskSize
}
