package backup

import (
	"bytes"
	"crypto/sha256"
	"hash"
)

// A snapshot is a database whose size is a multiple of sectorSize, followed by its SHA-256 checksum (hasChecksum in etcd's
// etcdutl/snapshot/v3_snapshot.go).
const sectorSize = 512

// digest is a writer that hashes a database or a snapshot.
type digest struct {
	size int64
	hash hash.Hash // of all data before tail
	tail []byte    // the last bytes, which may be a checksum
}

func newDigest() *digest { return &digest{hash: sha256.New()} }

func (d *digest) Write(data []byte) (int, error) {
	d.tail = append(d.tail, data...)
	if excess := len(d.tail) - sha256.Size; excess > 0 {
		d.hash.Write(d.tail[:excess])
		d.tail = append(d.tail[:0], d.tail[excess:]...)
	}
	d.size += int64(len(data))
	return len(data), nil
}

// hasChecksum reports whether the data ends with its own checksum.
func (d *digest) hasChecksum() bool {
	return d.size%sectorSize == sha256.Size && bytes.Equal(d.hash.Sum(nil), d.tail)
}
