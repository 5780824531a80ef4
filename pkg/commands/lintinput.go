package commands

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/internal/util/userfile"
	"github.com/vipctl/vipctl/pkg/lint"
)

// lintInput lists the files to check. Regular files are read on demand, so that unrelated files do not stay in memory.
type lintInput struct {
	streams *cli.Streams
	files   []lint.File
	seen    map[string]bool
	ignored []string // the files of other types in the directories
	err     error    // the first failure to read a file that the user named
}

// addArguments adds the files in args, and every possible configuration file in the directories in args. Each file is
// added once.
func (in *lintInput) addArguments(args []string) error {
	for _, arg := range args {
		if arg == "-" {
			data, err := readUpTo(lint.MaxSize, in.streams.In)
			if err != nil {
				return fmt.Errorf("stdin: %w", err)
			}
			in.files = append(in.files, lint.File{Name: "stdin", Data: data})
		} else if err := in.addPath(arg); err != nil {
			return explainUnreadableArgument(err)
		}
	}
	return nil
}

func explainUnreadableArgument(err error) error {
	if path, ok := errors.AsType[*fs.PathError](err); ok {
		err = fmt.Errorf("%s: %w", path.Path, path.Err)
	}
	return usererr.WithHint(&usererr.UsageError{Err: err}, "pass a readable configuration file, or the directory that contains it")
}

func (in *lintInput) addPath(path string) error {
	info, err := os.Stat(path)
	switch {
	case err != nil:
		return err
	case info.IsDir():
		return in.addDirectory(path)
	case info.Mode().IsRegular():
		in.addRegularFile(path, false)
	case in.markSeen(path): // a pipe can be read only once
		data, err := readFile(path)
		if err != nil {
			return err
		}
		in.files = append(in.files, lint.File{Name: path, Data: data})
	}
	if filepath.Base(path) == "topf.yaml" { // topf keeps its patches in directories next to this file
		return in.addDirectory(filepath.Dir(path))
	}
	return nil
}

// addDirectory adds the possible configuration files in and below dir. An unreadable entry, such as a dangling
// symbolic link, is skipped with a warning.
func (in *lintInput) addDirectory(dir string) error {
	return filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil && path == dir:
			return err
		case err != nil:
			in.warnSkipped(path, err)
		case entry.IsDir() && path != dir && isIgnoredDir(entry.Name()):
			return fs.SkipDir
		case isRegularOrSymlink(entry) && mayBeConfiguration(path):
			if len(in.files) >= maxFiles {
				return fmt.Errorf("too many files in %s (the limit is %d)", dir, maxFiles)
			}
			in.addRegularFile(path, true)
		case entry.Type().IsRegular() && filepath.Ext(path) != ".md" && len(in.ignored) < maxFiles:
			in.ignored = append(in.ignored, path)
		}
		return nil
	})
}

func (in *lintInput) addRegularFile(path string, found bool) {
	load := func() ([]byte, error) {
		data, err := readRegularFile(path)
		switch {
		case err == nil:
		case found:
			in.warnSkipped(path, err)
		case in.err == nil:
			in.err = explainUnreadableArgument(err)
		}
		return data, err
	}
	siblings := func() (names []string) {
		entries, _ := os.ReadDir(filepath.Dir(path)) // an unreadable directory has no known scripts
		for _, entry := range entries {
			names = append(names, entry.Name())
		}
		return names
	}
	file := lint.File{Name: path, Load: load, Siblings: siblings, Found: found}
	if in.markSeen(path) {
		in.files = append(in.files, file)
		return
	}
	if found {
		return
	}
	// A file that the user names is checked more strictly, even if an earlier directory contains it.
	for i, other := range in.files {
		if other.Found && filepath.Clean(other.Name) == filepath.Clean(path) {
			in.files[i] = file
		}
	}
}

// markSeen records a path and reports whether the path is new.
func (in *lintInput) markSeen(path string) bool {
	path = filepath.Clean(path)
	isNew := !in.seen[path]
	in.seen[path] = true
	return isNew
}

func (in *lintInput) warnSkipped(path string, err error) {
	in.streams.Errorf("warning: skipped %s: %s", path, userfile.StripPath(err))
}

// readRegularFile is like readFile but refuses pipes and devices, which could block forever. It is for the files that
// the user did not name.
func readRegularFile(path string) ([]byte, error) {
	info, err := os.Stat(path)
	isSpecial := err == nil && !info.Mode().IsRegular() && !info.IsDir()
	if isSpecial && path != os.DevNull {
		return nil, &fs.PathError{Op: "read", Path: path, Err: errors.New("not a regular file")}
	}
	return readFile(path)
}

// readFile reads at most lint.MaxSize+1 bytes. The extra byte lets package lint detect a file that is too
// large.
func readFile(path string) ([]byte, error) {
	file, err := userfile.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	var data bytes.Buffer
	if info, err := file.Stat(); err == nil { // one allocation is several times faster than a growing buffer
		data.Grow(int(min(info.Size(), lint.MaxSize)) + 1 + bytes.MinRead)
	}
	if _, err := data.ReadFrom(io.LimitReader(file, lint.MaxSize+1)); err != nil || data.Len() > lint.MaxSize {
		return data.Bytes(), err
	}
	return text.ToUTF8(data.Bytes()), nil
}

// isIgnoredDir reports whether lint skips a subdirectory with this name.
func isIgnoredDir(name string) bool {
	return strings.HasPrefix(name, ".") || name == "node_modules" || name == "testdata"
}

// maxFiles limits the number of files read from directories. More files usually indicate the wrong directory.
const maxFiles = 10_000

// isRegularOrSymlink reports whether entry is a regular file or a symbolic link. Reading a pipe, socket or device could
// block forever.
func isRegularOrSymlink(entry fs.DirEntry) bool {
	return entry.Type()&(fs.ModeDir|fs.ModeNamedPipe|fs.ModeSocket|fs.ModeDevice|fs.ModeCharDevice) == 0
}

// mayBeConfiguration reports whether the file name suggests a configuration file, patch or template.
func mayBeConfiguration(path string) bool {
	name := strings.ToLower(filepath.Base(path))
	return lint.IsTemplate(name) || slices.Contains([]string{".yaml", ".yml", ".json", ".patch"}, filepath.Ext(name)) ||
		slices.Contains([]string{"talosconfig", "kubeconfig"}, name)
}

// vipSetting matches a line of any language that assigns an IP address to a name such as cluster_vip, except in a comment.
var vipSetting = text.LazyRegexp(`(?im)^[^#/\n]*(vip|virtual_?ip|shared_?ip)\w*["']?[ \t]*[:?]?[:=][^#\n]*(\d+(\.\d+){3}|[\da-f]::[\da-f])`)

// findSkippedVIP returns a file that lint did not check, but that seems to set a VIP. It returns "" if there is none.
func (in *lintInput) findSkippedVIP(skipped []lint.Left) string {
	const maxSourceSize = 64 << 10 // larger files are rarely written by hand, and slow to search
	paths := slices.Clone(in.ignored)
	for _, file := range skipped {
		paths = append(paths, file.Name)
	}
	for _, path := range paths {
		data, _ := readRegularFile(path) // an unreadable file shows nothing
		if isSource := len(data) < maxSourceSize && bytes.IndexByte(data, 0) < 0; isSource && vipSetting().Match(data) {
			return path
		}
	}
	return ""
}
