// Package etcdfile builds etcd databases for tests.
package etcdfile

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"path/filepath"
	"slices"
	"testing"

	"go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"
)

// Database returns a database with one record for each revision, and the members cp-1 to cp-3 at 10.5.0.2 to 10.5.0.4.
func Database(t testing.TB, revisions int64) []byte {
	t.Helper()
	return DatabaseWithMembers(t, revisions, map[int]uint64{1: 1, 2: 2, 3: 3})
}

// DatabaseWithMembers is like Database, for another cluster. memberIDs maps the number of each node to its member ID.
func DatabaseWithMembers(t testing.TB, revisions int64, memberIDs map[int]uint64) []byte {
	t.Helper()
	check := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	path := filepath.Join(t.TempDir(), "db")
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{NoSync: true, NoFreelistSync: true, NoGrowSync: true, PageSize: PageSize})
	check(err)
	check(db.Update(func(tx *bbolt.Tx) error {
		put := func(name string, key, value []byte) {
			bucket, err := tx.CreateBucketIfNotExists([]byte(name))
			check(err)
			check(bucket.Put(key, value))
		}
		_, err := tx.CreateBucket([]byte("key"))
		check(err)
		for revision := int64(1); revision <= revisions; revision++ {
			record, err := proto.Marshal(&mvccpb.KeyValue{Key: []byte("/registry/secrets"), ModRevision: revision, Value: make([]byte, 100)})
			check(err)
			put("key", slices.Concat(binary.BigEndian.AppendUint64(nil, uint64(revision)), []byte("_"), make([]byte, 8)), record)
		}
		for node, id := range memberIDs {
			member := fmt.Appendf(nil, `{"id":%d,"name":"cp-%d","peerURLs":["https://10.5.0.%d:2380"]}`, id, node, node+1)
			put("members", fmt.Appendf(nil, "%x", id), member)
		}
		put("members_removed", []byte("ab"), []byte("removed"))
		put("meta", []byte("consistent_index"), binary.BigEndian.AppendUint64(nil, uint64(revisions+10)))
		return nil
	}))
	// On Windows, bbolt pads the file to the size of its memory map. WriteTo omits that padding, as in a snapshot of etcd.
	var data bytes.Buffer
	check(db.View(func(tx *bbolt.Tx) error {
		_, err := tx.WriteTo(&data)
		return err
	}))
	check(db.Close())
	return data.Bytes()
}

// PageSize is the size of the pages of Database, in bytes.
const PageSize = 4096

// Snapshot returns the database, followed by its checksum.
func Snapshot(database []byte) []byte {
	sum := sha256.Sum256(database)
	return slices.Concat(database, sum[:])
}
