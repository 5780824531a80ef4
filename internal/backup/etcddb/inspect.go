package etcddb

import (
	"cmp"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"os"

	"go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"github.com/vipctl/vipctl/internal/health/restore"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// The layout of the database is defined in etcd's server/storage/schema/bucket.go and server/storage/mvcc/revision.go.
const (
	// revisionSize is the size of a revision: the main revision, an underscore and the sub-revision.
	revisionSize = 8 + 1 + 8
	indexSize    = 8
)

// inspect makes the checks that a restore makes, and reads the revision and the members.
func inspect(path string) (contents restore.Contents, err error) {
	info, err := os.Stat(path)
	if err != nil {
		return contents, err
	}
	if info.Size() == 0 { // bbolt would try to initialize the file
		return contents, errors.New("the database is empty")
	}
	db, err := bbolt.Open(path, 0, &bbolt.Options{ReadOnly: true, Timeout: lockTimeout})
	if err != nil {
		return contents, err
	}
	defer func() { _ = db.Close() }()
	err = db.View(func(tx *bbolt.Tx) error {
		if tx.Size() > info.Size() {
			return fmt.Errorf("the database is truncated to %d of %d bytes", info.Size(), tx.Size())
		}
		if <-tx.Check() != nil { // the error can quote the data, which includes Secrets
			return errors.New(damagedPages)
		}
		for _, name := range []string{"key", "meta", "members", "members_removed"} {
			if tx.Bucket([]byte(name)) == nil {
				return fmt.Errorf("the database has no bucket %q", name)
			}
		}
		return cmp.Or(readRevision(tx, &contents), readMembers(tx, &contents))
	})
	return contents, err
}

const damagedPages = "the database has damaged pages"

// readRevision decodes every record, and stores the latest revision and the Raft index.
func readRevision(tx *bbolt.Tx, contents *restore.Contents) error {
	meta := tx.Bucket([]byte("meta"))
	if index := meta.Get([]byte("consistent_index")); len(index) == indexSize {
		contents.Index = binary.BigEndian.Uint64(index)
	}
	if compacted := meta.Get([]byte("finishedCompactRev")); len(compacted) >= revisionSize { // a compaction can remove the last record
		contents.Revision = int64(binary.BigEndian.Uint64(compacted))
	}
	var record mvccpb.KeyValue
	return tx.Bucket([]byte("key")).ForEach(func(key, value []byte) error {
		if len(key) < revisionSize || len(key) > revisionSize+1 || key[8] != '_' {
			return errors.New("the database has an invalid revision")
		}
		revision, isDeletion := int64(binary.BigEndian.Uint64(key)), len(key) > revisionSize
		if len(value) > 0 { // the record of "etcdutl snapshot restore --bump-revision" is empty
			if err := proto.Unmarshal(value, &record); err != nil || (!isDeletion && record.GetModRevision() != revision) {
				return fmt.Errorf("the record of revision %d is damaged", revision)
			}
		}
		contents.Revision = max(contents.Revision, revision)
		return nil
	})
}

func readMembers(tx *bbolt.Tx, contents *restore.Contents) error {
	removed := tx.Bucket([]byte("members_removed")).Cursor()
	for id, _ := removed.First(); id != nil; id, _ = removed.Next() {
		contents.RemovedIDs = append(contents.RemovedIDs, formatMemberID(id))
	}
	return tx.Bucket([]byte("members")).ForEach(func(id, value []byte) error {
		var stored struct {
			Name      string
			PeerURLs  []string
			IsLearner bool
		}
		if json.Unmarshal(value, &stored) != nil {
			return errors.New("the member list is damaged")
		}
		contents.Members = append(contents.Members,
			cluster.Member{ID: formatMemberID(id), Hostname: stored.Name, PeerURLs: stored.PeerURLs, Learner: stored.IsLearner})
		return nil
	})
}

// formatMemberID pads a hexadecimal ID, as cluster.Member does.
func formatMemberID(id []byte) string { return fmt.Sprintf("%016s", id) }
