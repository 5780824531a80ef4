//go:build integration || slow || race

package commands

import (
	"os"
	"testing"

	"github.com/vipctl/vipctl/internal/cli"
)

// A watch exits successfully when its reader, such as head(1), exits, even if the cluster does not change.
func TestWatchWithoutAReader(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = w.Close() }()
	h := newHarness(t)
	h.SetUpCluster()
	h.F.Streams.Out = w
	end := make(chan cli.ExitCode, 1)
	go func() { end <- h.Run("owner", "--watch") }()
	if _, err := r.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	_ = r.Close()
	if code := <-end; code != 0 || h.Err.String() != proxyWarning {
		t.Errorf("after the pipe was closed: exit code %d, stderr %q; want 0 and only the warning about the proxy", code, h.Err)
	}
}
