//go:build unix

package userfile

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

func TestRead(t *testing.T) {
	defer func(was time.Duration) { pipeTimeout = was }(pipeTimeout)
	dir := t.TempDir()
	path := func(name, content string) string {
		file := filepath.Join(dir, name)
		if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		return file
	}
	pipe := filepath.Join(dir, "pipe")
	if err := syscall.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	out, in, err := os.Pipe() // like the shell's process substitution, <(command)
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	_, _ = in.WriteString("url\n")
	_ = in.Close()

	go func() { _ = os.WriteFile(pipe, []byte("late"), 0) }() // opens the pipe while Read waits
	if data, err := Read(pipe, 1<<20); string(data) != "late" || err != nil {
		t.Errorf("Read of a pipe with a late writer = %q, %v", data, err)
	}
	for _, tt := range []struct{ path, want, err string }{
		{path("file", "text"), "text", ""},
		{path("full", strings.Repeat("x", 1<<20)), strings.Repeat("x", 1<<20), ""},
		{path("large", strings.Repeat("x", 1<<20+1)), "", "1 MiB"},
		{fmt.Sprintf("/dev/fd/%d", out.Fd()), "url\n", ""},
		{os.DevNull, "", ""},
		{"/dev/zero", "", "1 MiB"},
		{dir, "", "is a directory"},
		{filepath.Join(dir, "none"), "", "no such file"},
	} {
		data, err := Read(tt.path, 1<<20)
		if tt.err == "" && (err != nil || string(data) != tt.want) || tt.err != "" && (err == nil || !strings.Contains(err.Error(), tt.err)) {
			t.Errorf("%s: %d bytes, %v; want %d and %q", tt.path, len(data), err, len(tt.want), tt.err)
		}
	}

	pipeTimeout = time.Millisecond // only for the case that can never succeed
	if _, err := Read(pipe, 1<<20); err == nil || !strings.Contains(err.Error(), "no process") {
		t.Errorf("Read of a pipe without a writer = %v; want a timeout", err)
	}
}
