package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/vipctl/vipctl/internal/backup/etcddb"
	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/restore"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/talos"
)

// transfer writes the data of a node to a file. It reports whether the source changed during the transfer.
type transfer func(context.Context, *talos.NodeClient, *partialFile) (wasModified bool, err error)

func transferSnapshot(ctx context.Context, node *talos.NodeClient, file *partialFile) (bool, error) {
	err := node.CopyEtcdSnapshot(ctx, file)
	if err == nil && !file.hasChecksum() {
		err = errors.New("the snapshot is incomplete, or does not match its checksum")
	}
	return false, err
}

func transferDatabase(ctx context.Context, node *talos.NodeClient, file *partialFile) (bool, error) {
	return node.CopyEtcdDatabase(ctx, file)
}

// saveAnyData saves a snapshot if the node's etcd serves one, and otherwise the database file.
func (b *Backup) saveAnyData(ctx context.Context, s *cluster.Snapshot, n *cluster.Node) (restore.Copy, error) {
	if status := n.LatestEtcd(); !status.Known() && status.Reason != cluster.Unauthorized {
		database, err := b.save(ctx, s, n, transferDatabase)
		if database.State == restore.Denied {
			database.Error = "etcd is not responding, and reading its database file is " + database.Error
		}
		return database, err
	}
	snapshot, err := b.save(ctx, s, n, transferSnapshot)
	if err != nil || snapshot.State != restore.Failed {
		return snapshot, err
	}
	database, err := b.save(ctx, s, n, transferDatabase)
	if database.File == "" && database.Error != snapshot.Error {
		database.Error = fmt.Sprintf("%s (reading the database file also failed: %s)", snapshot.Error, database.Error)
	}
	return database, err
}

// save copies and verifies the data of one node. A failure of the node is a state of the copy. A failure of this machine
// is an error, because it must not make the node count as lost.
func (b *Backup) save(ctx context.Context, s *cluster.Snapshot, n *cluster.Node, run transfer) (restore.Copy, error) {
	file, err := createPartialFile(b.Directory, func(size int64) { b.OnProgress(n.Name, size) })
	if err != nil {
		return restore.Copy{}, b.writeError(err)
	}
	defer file.discard()

	wasModified, transferErr := run(ctx, b.Observer.Talos.Node(*n), file)
	if err := cmp.Or(ctx.Err(), b.writeError(file.buffer.Flush())); err != nil {
		return restore.Copy{}, err
	}
	if transferErr != nil {
		return failedCopy(n, transferErr), nil
	}
	synced := make(chan error, 1)
	go func() { synced <- file.file.Sync() }() // the disk works while the CPU verifies
	result, err := etcddb.Verify(ctx, file.file.Name())
	if err != nil {
		err = fmt.Errorf("cannot verify the copy of %s: %w", n.Name, err)
	}
	if err := cmp.Or(ctx.Err(), b.writeError(<-synced), err); err != nil {
		return restore.Copy{}, err
	}
	if result.Damage != "" && wasModified {
		return failedCopy(n, errors.New("etcd modified the database during the transfer")), nil
	}
	if result.Damage == "" && hasCorruptAlarm(s, n) {
		result = etcddb.Result{Damage: "etcd raised a CORRUPT alarm for this member"}
	}
	saved, err := publish(file, fileName(s, n), result)
	saved.Node = n.Name
	return saved, b.writeError(err)
}

// publish gives a complete copy a name that shows the result of its verification.
func publish(file *partialFile, name string, result etcddb.Result) (restore.Copy, error) {
	if result.Damage != "" {
		path, err := file.publish(name, corruptExtension)
		return restore.Copy{State: restore.Corrupt, Error: result.Damage, File: path, Size: file.size}, err
	}
	if !file.hasChecksum() {
		if err := file.appendChecksum(); err != nil {
			return restore.Copy{}, err
		}
	}
	path, err := file.publish(fmt.Sprintf("%s-rev%d", name, result.Revision), ".snapshot")
	return restore.Copy{State: restore.Valid, File: path, Size: file.size, Contents: result.Contents}, err
}

func failedCopy(n *cluster.Node, err error) restore.Copy {
	state := restore.Failed
	switch cluster.See(false, err).Reason {
	case cluster.Absent:
		state = restore.Absent
	case cluster.Unauthorized:
		state = restore.Denied
	default:
	}
	return restore.Copy{Node: n.Name, State: state, Error: err.Error()}
}

// hasCorruptAlarm reports whether etcd has found that the data of the node's member differs from that of the other members.
func hasCorruptAlarm(s *cluster.Snapshot, n *cluster.Node) bool {
	return slices.ContainsFunc(analysis.Analyze(s).ConsolidatedAlarms(), func(a cluster.Alarm) bool {
		return analysis.IsCorruptAlarm(a) && a.MemberID != "" && a.MemberID == n.LatestEtcd().Value.MemberID
	})
}

// writeError describes a failure of the local file system. It returns nil for nil.
func (b *Backup) writeError(err error) error {
	if err == nil {
		return nil
	}
	if pathErr, ok := errors.AsType[*fs.PathError](err); ok { // the temporary file no longer exists
		err = pathErr.Err
	}
	return usererr.WithHint(fmt.Errorf("cannot write to %s: %w", b.Directory, err), "specify a writable directory that has enough free space")
}
