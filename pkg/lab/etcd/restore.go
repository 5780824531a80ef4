//go:build linux

package etcd

import (
	"go.etcd.io/etcd/etcdutl/v3/snapshot"
	"go.etcd.io/etcd/server/v3/storage/wal"
	"go.uber.org/zap"
)

// Restore creates the data directory of a single-member cluster from a snapshot file, with the same library as Talos
// (recoverFromSnapshot in internal/app/machined/pkg/system/services/etcd.go). A copy of a member's database has no hash.
func Restore(cfg Config, snapshotPath string, skipsHashCheck bool) error {
	wal.SegmentSizeBytes = segmentBytes
	return snapshot.NewV3(zap.NewNop()).Restore(snapshot.RestoreConfig{
		SnapshotPath:   snapshotPath,
		Name:           cfg.Name,
		OutputDataDir:  cfg.Dir,
		PeerURLs:       []string{PeerURL(cfg.Addr)},
		InitialCluster: cfg.Name + "=" + PeerURL(cfg.Addr),
		SkipHashCheck:  skipsHashCheck,
	})
}
