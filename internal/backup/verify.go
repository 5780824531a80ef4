package backup

import (
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"math"
	"os"
	"path/filepath"

	"github.com/vipctl/vipctl/internal/backup/etcddb"
	"github.com/vipctl/vipctl/internal/health/restore"
	"github.com/vipctl/vipctl/internal/util/userfile"
)

// FileState is the result of verifying an existing file.
type FileState string

// The states of a file. Only a valid file can be restored.
const (
	FileValid       FileState = "valid"
	FileCorrupt     FileState = "corrupt"     // truncated or damaged
	FileEmpty       FileState = "empty"       // without bytes, or without keys
	FileUnsupported FileState = "unsupported" // in another format, such as gzip
	FileUnreadable  FileState = "unreadable"  // the verification did not finish
)

// minDatabaseSize is the size of the four pages with which bbolt creates a database.
const minDatabaseSize = 4 * 4096

// Verification describes an existing snapshot or database file.
type Verification struct {
	State       FileState
	Error       string // the reason why the file is not valid
	Size        int64  // in bytes
	HasChecksum bool
	restore.Contents
}

// VerifyFile checks whether a file can be restored. It never changes the file.
func VerifyFile(ctx context.Context, path string) Verification {
	file, err := readStoredFile(ctx, path)
	if err != nil {
		return Verification{State: FileUnreadable, Error: userfile.StripPath(err).Error()}
	}
	v := Verification{Size: file.size, HasChecksum: file.hasChecksum()}
	if v.State, v.Error = file.classify(); v.State == FileValid {
		v.Contents = file.database.Contents
	}
	return v
}

// storedFile holds the facts about an existing file.
type storedFile struct {
	*digest
	name     string
	header   []byte
	database etcddb.Result
}

func readStoredFile(ctx context.Context, path string) (*storedFile, error) {
	if err := userfile.Check(path, math.MaxInt64); err != nil {
		return nil, err
	}
	path, err := filepath.EvalSymlinks(path) // /dev/stdin is another file in the child process
	if err != nil {
		return nil, err
	}
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	stop := context.AfterFunc(ctx, func() { _ = file.Close() }) // interrupts the copy
	defer stop()

	stored := &storedFile{digest: newDigest(), name: filepath.Base(path), header: make([]byte, sectorSize)}
	if _, err := file.ReadAt(stored.header, 0); err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	if _, err := io.Copy(stored.digest, file); err != nil {
		return nil, err
	}
	stored.database, err = etcddb.Verify(ctx, path)
	return stored, err
}

func (f *storedFile) classify() (state FileState, reason string) {
	if f.size == 0 {
		return FileEmpty, "the file is empty"
	}
	if f.database.Damage != "" && !databaseSignature.matches(f.header) {
		return FileUnsupported, describeFormat(f.header)
	}
	if damage := f.findDamage(); damage != "" {
		return FileCorrupt, damage
	}
	if f.database.Revision == 0 {
		return FileEmpty, "the database has no keys"
	}
	return FileValid, ""
}

// findDamage returns the most specific sign of damage, or "".
func (f *storedFile) findDamage() string {
	trailerSize := f.size % sectorSize
	switch {
	case f.size < minDatabaseSize:
		return "the file is truncated"
	case f.database.Damage != "":
		return f.database.Damage
	case filepath.Ext(f.name) == corruptExtension: // the data can be well-formed, and still differ from that of the other members
		return "the backup marked this copy as corrupt"
	case f.hasChecksum():
		return ""
	case trailerSize == sha256.Size:
		return "the snapshot is damaged, and does not match its checksum"
	case trailerSize != 0:
		return "the file is truncated, or has extra data at its end"
	case snapshotName().MatchString(f.name):
		return "the file is truncated, and lacks the checksum that the backup wrote"
	default:
		return "" // a database file has no checksum
	}
}
