package snap

import (
	"fmt"
	"time"

	"github.com/vipctl/vipctl/pkg/cluster"
)

func capacityMiB(total, available uint64) cluster.Capacity {
	return cluster.Capacity{Total: total << 20, Available: available << 20}
}

// ephemeralVolume returns a ready EPHEMERAL volume on a disk of 100 GiB.
func ephemeralVolume(sizeMiB uint64) cluster.Volume {
	return cluster.Volume{ID: cluster.EphemeralVolume, Phase: "ready", Size: sizeMiB << 20, Disk: "/dev/sda", DiskSize: 100 << 30}
}

// SetEphemeralSpace sets the size and the available space of node i's EPHEMERAL partition in MiB.
func SetEphemeralSpace(i int, total, available uint64) Change {
	return EditNode(i, func(n *cluster.Node) {
		n.DiskUsage.Value.Ephemeral = capacityMiB(total, available)
		n.Volumes = cluster.Got([]cluster.Volume{ephemeralVolume(total)})
	})
}

// AddEtcdPartition gives node i's etcd its own partition. The sizes are in MiB.
func AddEtcdPartition(i int, total, available uint64) Change {
	return EditNode(i, func(n *cluster.Node) { n.DiskUsage.Value.Etcd = capacityMiB(total, available) })
}

// SetAvailableMemory sets how many MiB of node i's 4 GiB are available.
func SetAvailableMemory(i int, available uint64) Change {
	return EditNode(i, func(n *cluster.Node) { n.Memory = cluster.Got(capacityMiB(4096, available)) })
}

// FailedVolume makes a failed volume the only volume of node i.
func FailedVolume(i int, id, message string) Change {
	return EditNode(i, func(n *cluster.Node) {
		n.Volumes = cluster.Got([]cluster.Volume{{ID: id, Phase: cluster.VolumeFailed, Error: message}})
	})
}

// AddDiagnostic adds a Talos diagnostic to node i.
func AddDiagnostic(i int, id, message string, details ...string) Change {
	return EditNode(i, func(n *cluster.Node) {
		n.Diagnostics.Value = append(n.Diagnostics.Value, cluster.Diagnostic{ID: id, Message: message, Details: details})
	})
}

// AddressOverlap adds the diagnostic that node i's address is in the service subnet.
func AddressOverlap(i int) Change {
	return AddDiagnostic(i, "address-overlap", "host and Kubernetes pod/service CIDR addresses overlap",
		fmt.Sprintf(`host routed addresses: ["%s/24"]`, NodeAddr(i)),
		`Kubernetes pod CIDRs: ["10.244.0.0/16"]`, `Kubernetes service CIDRs: ["192.0.0.0/16"]`)
}

// FailingController makes a Talos controller on node i fail for the last minute.
func FailingController(i int, controller, message string) Change {
	return func(s *cluster.Snapshot) {
		failure := cluster.ControllerFailure{Controller: controller, Error: message, Count: 8, First: s.TakenAt.Add(-time.Minute), Last: s.TakenAt}
		n := &s.Nodes[i-1]
		n.FailingControllers.Value = append(n.FailingControllers.Value, failure)
	}
}
