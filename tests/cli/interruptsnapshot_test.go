//go:build linux

package cli

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/vipctl/vipctl/tests/e2etest"
)

// The input of --from may be a pipe that is never written to.
func TestInterruptWhileReadingSnapshot(t *testing.T) {
	t.Parallel()
	pipe := filepath.Join(t.TempDir(), "snapshot")
	if err := syscall.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, command := range []string{"owner", "etcd", "doctor"} {
		r := e2etest.Start(t, "", command, "--from", pipe, "-o", "json")
		writer := openPipeWriter(t, pipe) // never writes
		r.Signal(syscall.SIGINT)
		exited := r.Wait()
		_ = writer.Close()
		var doc struct {
			Kind, Error string
			ExitCode    int
		}
		exited.Decode(t, &doc)
		if exited.Code != 130 || doc.Kind != "Error" || doc.Error != "interrupted" || doc.ExitCode != 130 || exited.Stderr != "error: interrupted\n" {
			t.Errorf("want it interrupted, exit code 130\n%s", exited)
		}
	}
}

// openPipeWriter waits until the named pipe has a reader, and opens it for writing.
func openPipeWriter(t *testing.T, pipe string) *os.File {
	t.Helper()
	for end := time.Now().Add(time.Minute); ; time.Sleep(5 * time.Millisecond) {
		file, err := os.OpenFile(pipe, os.O_WRONLY|syscall.O_NONBLOCK, 0)
		if err == nil {
			return file
		}
		if !errors.Is(err, syscall.ENXIO) || time.Now().After(end) {
			t.Fatalf("the pipe has no reader: %v", err)
		}
	}
}
