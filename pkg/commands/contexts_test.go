package commands

import (
	"context"
	"encoding/json"
	"errors"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/cli/factory"
	"github.com/vipctl/vipctl/internal/cli/factory/factorytest"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/collect"
	"github.com/vipctl/vipctl/pkg/config"
	"github.com/vipctl/vipctl/pkg/kube"
	"github.com/vipctl/vipctl/pkg/report"
)

// writeContexts writes a talosconfig with the named contexts, each at an address where nothing listens, and returns its
// path.
func writeContexts(t *testing.T, names ...string) string {
	t.Helper()
	text := "context: " + names[0] + "\ncontexts:\n"
	for _, name := range names {
		text += "  " + name + ":\n    endpoints: [127.0.0.1:1]\n"
	}
	return factorytest.WriteTempFile(t, "talosconfig", text)
}

// TestSeveralContexts runs a fake query against the contexts a, b and c. Each query immediately returns an
// error, an exit code or success.
func TestSeveralContexts(t *testing.T) {
	unreachable := errors.New("no Talos node answers")
	path := writeContexts(t, "c", "b", "a")
	for _, tt := range []struct {
		name         string
		contextFlag  string // the value of --context, or "" for --all-contexts
		results      map[string]any
		wantContexts []string // in order
		wantFailed   []string
		wantCode     cli.ExitCode
	}{
		{name: "--all-contexts sorts the contexts", wantContexts: []string{"a", "b", "c"}, wantCode: 0},
		{
			name:         "named contexts keep their order and are deduplicated",
			contextFlag:  "c,a,c",
			wantContexts: []string{"c", "a"},
			wantCode:     0,
		},
		{
			name:         "an unreachable cluster is listed and sets the exit code",
			results:      map[string]any{"b": unreachable},
			wantContexts: []string{"a", "b", "c"},
			wantFailed:   []string{"b"},
			wantCode:     1,
		},
		{
			name:         "a problem takes precedence over an unreachable cluster",
			results:      map[string]any{"b": unreachable, "a": cli.ExitProblemFound},
			wantContexts: []string{"a", "b", "c"},
			wantFailed:   []string{"b"},
			wantCode:     3,
		},
		{
			name:         "a split brain takes precedence over every other result",
			results:      map[string]any{"a": cli.ExitInconclusive, "b": unreachable, "c": cli.ExitSplitBrain},
			wantContexts: []string{"a", "b", "c"},
			wantFailed:   []string{"b"},
			wantCode:     6,
		},
		{
			name:         "one misconfigured context is not a usage error",
			results:      map[string]any{"b": usererr.Usagef("no endpoints")},
			wantContexts: []string{"a", "b", "c"},
			wantFailed:   []string{"b"},
			wantCode:     1,
		},
	} {
		h := newHarness(t)
		h.F.Flags.Talosconfig = path
		if h.F.Flags.AllContexts = tt.contextFlag == ""; tt.contextFlag != "" {
			h.F.Flags.Contexts = strings.Split(tt.contextFlag, ",")
		}
		items, code, err := queryContexts(t.Context(), h.F, func(_ context.Context, f *factory.Factory) (*string, cli.ExitCode, error) {
			cfg, err := f.Talosconfig()
			if err != nil {
				return nil, 0, err
			}
			f.Streams.WriteLines([]string{"warning: asked", "and answered"})
			switch result := tt.results[cfg.Context].(type) {
			case error:
				return nil, 0, result
			case cli.ExitCode:
				return &cfg.Context, result, nil
			}
			return &cfg.Context, 0, nil
		})
		var contexts, failed []string
		for _, i := range items {
			var name string
			if i.Failure != nil {
				name = i.Failure.Context
				failed = append(failed, name)
			} else {
				name = *i.Document
			}
			contexts = append(contexts, name)
			if want := name + ": warning: asked\n" + name + ": and answered\n"; !strings.Contains(h.Err.String(), want) {
				t.Errorf("%s: stderr = %q; want %q", tt.name, h.Err, want)
			}
		}
		if err != nil || code != tt.wantCode {
			t.Errorf("%s: exit code %d, %v; want %d", tt.name, code, err, tt.wantCode)
		}
		if diff := cmp.Diff(tt.wantContexts, contexts); diff != "" {
			t.Errorf("%s: contexts (-want +got):\n%s", tt.name, diff)
		}
		if diff := cmp.Diff(tt.wantFailed, failed); diff != "" {
			t.Errorf("%s: failed contexts (-want +got):\n%s", tt.name, diff)
		}
	}
}

// If every Talos node is unreachable, table output includes the partial results, but JSON output contains
// only the error. The exit code is 1 in both cases.
func TestQueryWithAllNodesUnreachable(t *testing.T) {
	for format, want := range map[string]string{report.Table: "CLUSTER", report.JSON: ""} {
		h := newHarness(t)
		h.F.Flags.Output, h.F.Flags.Timeout = format, time.Second
		err := runQuery(t.Context(), h.F, report.KindStatus, func(context.Context, *factory.Factory) (*report.StatusReport, cli.ExitCode, error) {
			return report.NewStatus([]report.ClusterStatus{{Context: "lab"}}), cli.ExitProblemFound, usererr.WithHint(&collect.NoNodeAvailableError{}, "try again")
		})
		if got, _, _ := strings.Cut(h.Out.String(), " "); got != want || cli.CodeOf(err) != cli.ExitFailed {
			t.Errorf("as %s: %q, %v; want %q and exit code 1", format, h.Out, err, want)
		}
	}
}

func TestInvalidContextCombinations(t *testing.T) {
	path := writeContexts(t, "a", "b", "c")
	for _, tt := range []struct{ args, err, hint string }{
		{args: "owner --context a,bb", err: `has no context "bb"`, hint: "did you mean --context b?"},
		{args: "etcd --all-contexts --context a", err: "--all-contexts", hint: "--context"},
		{args: "owner --all-contexts -n cp-1", err: "--nodes", hint: "--context"},
		{args: "owner --context a,b --vip 10.5.0.50", err: "--vip", hint: "--context"},
		{args: "doctor --all-contexts --save x", err: "--save", hint: "--context"},
		{args: "owner --context a,b --watch", err: "--watch", hint: "--context"},
	} {
		stdout, stderr, code := vipctl(t, tt.args+" --talosconfig "+path)
		if code != 2 || !strings.Contains(stderr, tt.err) || !strings.Contains(stderr, "\nhint: ") || !strings.Contains(stderr, tt.hint) || stdout != "" {
			t.Errorf("vipctl %s = exit code %d, %q; want 2, %q and %q", tt.args, code, stderr, tt.err, tt.hint)
		}
	}
}

// TestListsOfUnreachableContexts checks the printed documents. A single context does not produce a list.
func TestListsOfUnreachableContexts(t *testing.T) {
	path := writeContexts(t, "b", "a")
	for command, kind := range map[string]string{"owner": "OwnershipList", "etcd": "EtcdReportList", "doctor": "DoctorReportList"} {
		stdout, _, code := vipctl(t, command+" --all-contexts -o json --timeout 2s --talosconfig "+path)
		var doc struct {
			Kind  string
			Items []report.ErrorReport
		}
		if err := json.Unmarshal([]byte(stdout), &doc); err != nil || code != 1 || doc.Kind != kind || len(doc.Items) != 2 {
			t.Fatalf("%s = exit code %d, %v, %s; want 1 and a %s with two items", command, code, err, stdout, kind)
		}
		for i, context := range []string{"a", "b"} {
			e := doc.Items[i]
			if e.Context != context || e.ExitCode != 1 {
				t.Errorf("%s: item %d = %+v; want context %s and exit code 1", command, i, e, context)
			}
			if !strings.Contains(e.Hint, "single --context") || !strings.Contains(e.Error, "127.0.0.1") {
				t.Errorf("%s: item %d = %+v; want the reason why %s could not be queried", command, i, e, context)
			}
		}
	}
	stdout, _, code := vipctl(t, "owner --all-contexts --timeout 2s --talosconfig "+path)
	const message = "error: cannot query any control plane node"
	if code != 1 || !strings.HasPrefix(stdout, "a: "+message) || !strings.Contains(stdout, "\nb: "+message) {
		t.Errorf("owner --all-contexts = exit code %d,\n%s\nwant 1 and an error for each context", code, stdout)
	}
	for _, args := range []string{"", " --context a", " --context a,a"} {
		stdout, _, _ := vipctl(t, "owner -o json --timeout 2s --talosconfig "+path+args)
		var doc struct{ Kind, Context string }
		if err := json.Unmarshal([]byte(stdout), &doc); err != nil || doc.Kind != report.KindError || doc.Context != "" {
			t.Errorf("owner%s wrote %s; want one Error without a context", args, stdout)
		}
	}
}

// TestContextConcurrencyIsLimited checks the limit on concurrent queries, and that no query starts after Ctrl-C.
func TestContextConcurrencyIsLimited(t *testing.T) {
	names := make([]string, 2*factory.MaxParallel)
	for i := range names {
		names[i] = "c" + strings.Repeat("x", i)
	}
	h := newHarness(t)
	h.F.Flags.AllContexts, h.F.Flags.Talosconfig = true, writeContexts(t, names...)
	var inFlight, peak atomic.Int32
	var once sync.Once
	full := make(chan struct{})
	items, _, err := queryContexts(t.Context(), h.F, func(context.Context, *factory.Factory) (*string, cli.ExitCode, error) {
		n := inFlight.Add(1)
		defer inFlight.Add(-1)
		for old := peak.Load(); n > old && !peak.CompareAndSwap(old, n); old = peak.Load() {
		}
		if n == factory.MaxParallel {
			once.Do(func() { close(full) })
		}
		<-full
		return new("asked"), 0, nil
	})
	if err != nil || len(items) != len(names) || peak.Load() != factory.MaxParallel {
		t.Errorf("%d items, %d concurrent queries, %v; want %d and %d", len(items), peak.Load(), err, len(names), factory.MaxParallel)
	}
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	if _, _, err := queryContexts(canceled, h.F, func(context.Context, *factory.Factory) (*string, cli.ExitCode, error) {
		t.Error("a context was queried after Ctrl-C")
		return nil, 0, nil
	}); !errors.Is(err, context.Canceled) {
		t.Errorf("queryContexts() = %v, want context.Canceled", err)
	}
}

// A VIP or kubeconfig from a file or the environment applies to one cluster, so multi-context queries must
// ignore it.
func TestContextsAreIsolated(t *testing.T) {
	h := newHarness(t)
	h.F.Flags.AllContexts, h.F.Flags.Talosconfig, h.F.Flags.Timeout = true, writeContexts(t, "a", "b"), time.Second
	shared := &config.Config{VIPs: []netip.Addr{netip.MustParseAddr("10.5.0.50")}}
	h.F.Config = func() (*config.Config, error) { return shared, nil }
	h.F.Kube = func() (*kube.Client, error) { return nil, errors.New("the kubeconfig was read") }
	_, open, err := h.F.Contexts()
	if err != nil {
		t.Fatal(err)
	}
	perContext := open("b")
	cfg, err := perContext.Config()
	if err != nil || len(cfg.VIPs) > 0 || len(shared.VIPs) != 1 {
		t.Errorf("per-context configuration = %+v, %v; want no VIP, and the shared configuration unchanged", cfg, err)
	}
	if _, err := perContext.Kube(); err != nil {
		t.Errorf("per-context Kubernetes client: %v; want a client without a kubeconfig", err)
	}
}
