package backup

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"syscall"
)

// bufferSize combines the 1 KiB chunks that Talos sends into fewer writes.
const bufferSize = 256 << 10

// partialFile is a copy that is not verified yet. Its name marks it as such, in case this process is killed.
type partialFile struct {
	*digest
	file       *os.File
	buffer     *bufio.Writer // keeps the first write error
	onProgress func(size int64)
}

// createPartialFile creates a file that only its owner can read, except on Windows.
func createPartialFile(directory string, onProgress func(size int64)) (*partialFile, error) {
	file, err := os.CreateTemp(directory, "incomplete-*.part")
	if err != nil {
		return nil, err
	}
	return &partialFile{file: file, buffer: bufio.NewWriterSize(file, bufferSize), digest: newDigest(), onProgress: onProgress}, nil
}

func (p *partialFile) Write(data []byte) (int, error) {
	_, _ = p.digest.Write(data) // never fails
	p.onProgress(p.size)
	return p.buffer.Write(data)
}

// appendChecksum turns a database into a snapshot, so that a restore detects later damage and needs no extra flag.
func (p *partialFile) appendChecksum() error {
	padding := make([]byte, (sectorSize-p.size%sectorSize)%sectorSize)
	p.hash.Write(slices.Concat(p.tail, padding))
	written, err := p.file.Write(p.hash.Sum(padding))
	p.size += int64(written)
	return err
}

// publish syncs the file, gives it a name that no other file has, and returns its path.
func (p *partialFile) publish(name, extension string) (string, error) {
	if err := cmp.Or(p.file.Sync(), p.file.Close()); err != nil {
		return "", err
	}
	directory := filepath.Dir(p.file.Name())
	path := filepath.Join(directory, name+extension)
	for attempt := 2; ; attempt++ {
		err := linkOrRename(p.file.Name(), path)
		if err == nil {
			return path, syncDirectory(directory)
		}
		if !errors.Is(err, fs.ErrExist) {
			return "", err
		}
		path = filepath.Join(directory, fmt.Sprintf("%s.%d%s", name, attempt, extension))
	}
}

// discard removes the temporary name. A published file remains.
func (p *partialFile) discard() {
	_ = p.file.Close()
	_ = os.Remove(p.file.Name())
}

// linkOrRename fails if the target exists. Only a link does that atomically, but FAT and some network file systems have no links.
func linkOrRename(source, target string) error {
	if os.Link(source, target) == nil {
		return nil
	}
	if _, err := os.Lstat(target); !errors.Is(err, fs.ErrNotExist) {
		return cmp.Or(err, fs.ErrExist)
	}
	return os.Rename(source, target)
}

// syncDirectory makes a new name survive a power loss, where the file system supports that.
func syncDirectory(path string) error {
	directory, err := os.Open(path)
	if err == nil {
		defer directory.Close()
		err = directory.Sync()
	}
	if runtime.GOOS == "windows" || errors.Is(err, syscall.EINVAL) || errors.Is(err, errors.ErrUnsupported) || errors.Is(err, fs.ErrPermission) {
		return nil
	}
	return err
}
