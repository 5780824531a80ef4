// Package factorytest runs command lines in tests.
package factorytest

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/cli/factory"
	"github.com/vipctl/vipctl/pkg/talos"
	"github.com/vipctl/vipctl/pkg/talos/talostest"
)

// Buffer is a bytes.Buffer that a test can read while a command writes to it.
type Buffer struct {
	mu  sync.Mutex
	all bytes.Buffer
}

func (b *Buffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.all.Write(p)
}

func (b *Buffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.all.String()
}

// Harness runs command lines in this process, with buffers for streams and no terminal.
type Harness struct {
	t        *testing.T
	F        *factory.Factory
	root     func(*factory.Factory) *cobra.Command
	Out, Err *Buffer
	Network  *talostest.Network
}

// New returns a Harness for the command tree that root builds.
func New(t *testing.T, root func(*factory.Factory) *cobra.Command) *Harness {
	t.Helper()
	h := &Harness{t: t, root: root, Out: &Buffer{}, Err: &Buffer{}}
	streams := &cli.Streams{In: strings.NewReader(""), Out: h.Out, Err: h.Err}
	h.F = factory.New(streams, &factory.Interrupts{Abandon: make(chan struct{}), Stop: func() {}})
	return h
}

// Run executes "vipctl args..." and returns its exit code.
func (h *Harness) Run(args ...string) cli.ExitCode {
	h.t.Helper()
	return h.RunContext(h.t.Context(), args...)
}

// RunContext is like Run, but canceling ctx interrupts the command as Ctrl-C does.
func (h *Harness) RunContext(ctx context.Context, args ...string) cli.ExitCode {
	return h.F.Execute(ctx, h.root(h.F), args)
}

// RunLine runs a command line, which is split at spaces.
func (h *Harness) RunLine(line string) (stdout, stderr string, code cli.ExitCode) {
	h.t.Helper()
	code = h.Run(strings.Fields(line)...)
	return h.Out.String(), h.Err.String(), code
}

// TheVIP is the VIP of the cluster that Harness.SetUpCluster creates.
const TheVIP = "10.5.0.50"

// SetUpCluster creates the fake nodes cp-1, cp-2 and cp-3 at 10.5.0.2 to 10.5.0.4. cp-1 owns the VIP. The nodes
// are behind a proxy, so commands only query the Talos API.
func (h *Harness) SetUpCluster() []*talostest.Node {
	h.t.Helper()
	w := talostest.New(h.t)
	h.Network = w
	nodes := w.StartThreeNodeCluster()
	nodes[0].AcquireVIP(TheVIP)
	w.StartNode("proxy", "10.5.0.9")
	cfg, err := talos.Load(talos.Options{Talosconfig: w.WriteTalosconfig(time.Hour, "10.5.0.9"), Nodes: []string{"10.5.0.2", "10.5.0.3", "10.5.0.4"}})
	if err != nil {
		h.t.Fatal(err)
	}
	cfg.Dial, cfg.Forwarded = w.Dial, true
	h.F.Talosconfig = func() (*talos.Config, error) { return cfg, nil }
	return nodes
}

// WriteTempFile creates a temporary file with the given name and content, and returns its path.
func WriteTempFile(t *testing.T, name, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}
