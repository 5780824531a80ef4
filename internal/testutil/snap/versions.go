package snap

import (
	"github.com/vipctl/vipctl/pkg/cluster"
)

// RunsEtcd gives node i a Talos release with an etcd version, a storage version and a readable configuration.
func RunsEtcd(i int, talos, version, storage string) Change {
	return EditNode(i, func(n *cluster.Node) {
		if !n.Reachable.Known() {
			return
		}
		n.Version.Value.Tag, n.EtcdConfig.Value.Image = talos, "registry.k8s.io/etcd:v"+version
		n.Etcd.Value.Version, n.Etcd.Value.StorageVersion = version, storage
		n.ConfigLayout = cluster.Got(cluster.ConfigLayout{})
	})
}

// PinEtcdImage pins the etcd image of node i.
func PinEtcdImage(i int, image string) Change {
	return EditNode(i, func(n *cluster.Node) { n.EtcdConfig.Value.Image, n.ConfigLayout.Value.EtcdImage = image, image })
}

// DowngradedTooFar makes node i run Talos 1.13, whose etcd cannot read the data of etcd 3.7.
func DowngradedTooFar(i int) Change {
	return func(s *cluster.Snapshot) {
		RunsEtcd(i, "v1.13.9", "3.6.12", "")(s)
		EtcdStopped(i)(s)
		EtcdError(i, `discovery failed: version "3.7.0" is not supported`)(s)
	}
}
