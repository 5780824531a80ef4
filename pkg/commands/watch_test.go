package commands

import (
	"context"
	"encoding/json"
	"net/netip"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/cli/factory/factorytest"
	"github.com/vipctl/vipctl/internal/observer"
	"github.com/vipctl/vipctl/internal/observer/ownerwatch"
	"github.com/vipctl/vipctl/pkg/report"
	"github.com/vipctl/vipctl/pkg/talos"
	"github.com/vipctl/vipctl/pkg/talos/talostest"
)

// proxyWarning is what "owner --watch" prints for the cluster of the harness, which is behind a proxy.
const proxyWarning = "warning: the API at 10.5.0.50 is not checked: the nodes are accessed through a proxy or tunnel\n"

// startWatch runs "vipctl owner --watch args...". Calling end interrupts the command like Ctrl-C.
func startWatch(t *testing.T, h *factorytest.Harness, args ...string) (end func() cli.ExitCode) {
	ctx, cancel := context.WithCancel(t.Context())
	code := make(chan cli.ExitCode, 1)
	go func() { code <- h.RunContext(ctx, append([]string{"owner", "--watch"}, args...)...) }()
	time.Sleep(100 * time.Millisecond)
	return func() cli.ExitCode {
		cancel()
		return <-code
	}
}

// TestWatch changes a cluster step by step, and checks what is printed after each step.
func TestWatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHarness(t)
		nodes := h.SetUpCluster()
		end := startWatch(t, h)
		read := 0
		for _, step := range []struct {
			name string
			do   func()
			wait time.Duration
			want string // a pattern for the row, without its time and padding
		}{
			{name: "the initial poll", do: func() {}, want: `^10.5.0.50 cp-1 `},
			{
				name: "the owner releases the VIP",
				do:   func() { nodes[0].ReleaseVIP(factorytest.TheVIP) },
				wait: 2 * time.Second,
				want: `^10.5.0.50 - Down`,
			},
			{
				name: "another node acquires the VIP",
				do:   func() { nodes[1].AcquireVIP(factorytest.TheVIP) },
				want: `^10.5.0.50 cp-2 .*cp-1.* 2\.1s`,
			},
			{name: "an unrelated address is ignored", do: func() { nodes[1].AddAddress("10.5.0.77/32") }, want: ""},
			{name: "a second node acquires the VIP", do: func() { nodes[2].AcquireVIP(factorytest.TheVIP) }, want: ""},
			{
				name: "two nodes own the VIP for two seconds",
				do:   func() {},
				wait: 2 * time.Second,
				want: `^10.5.0.50 multi Split.* cp-2 and cp-3 `,
			},
			{
				name: "the second owner releases the VIP",
				do:   func() { nodes[2].ReleaseVIP(factorytest.TheVIP) },
				want: `^10.5.0.50 cp-2 `,
			},
			{
				name: "a node becomes unreachable",
				do:   func() { nodes[2].SetResponseHook(talostest.Hang) },
				wait: 5 * time.Second,
				want: `^- - cp-3 .*unreachable`,
			},
			{
				name: "the unreachable node reconnects",
				do:   func() { nodes[2].SetResponseHook(nil) },
				wait: 10 * time.Second,
				want: `^- - cp-3 .*again`,
			},
			{
				name: "a node joins",
				do: func() {
					cp4 := h.Network.StartNode("cp-4", "10.5.0.5")
					for _, n := range nodes {
						n.SetMembers(append(nodes, cp4)...)
					}
				},
				wait: ownerwatch.DiscoveryInterval,
				want: `^- - cp-4 \(10.5.0.5\) joined`,
			},
			{
				name: "a node is powered off",
				do:   func() { nodes[2].SetResponseHook(talostest.Hang) },
				wait: 4 * time.Second,
				want: `^- - cp-3 .*unreachable`,
			},
			{
				name: "the powered-off node leaves the cluster",
				do: func() {
					nodes[0].SetMembers(nodes[:2]...)
					nodes[1].SetMembers(nodes[:2]...)
				},
				wait: 15 * time.Second,
				want: `^- - cp-3 \(10.5.0.4\) left`,
			},
		} {
			step.do()
			time.Sleep(step.wait + 100*time.Millisecond)
			all := h.Out.String()
			var got []string
			for line := range strings.Lines(all[read:]) {
				if cells := strings.Fields(line); cells[0] != "TIME" {
					got = append(got, strings.Join(cells[1:], " "))
				}
			}
			read = len(all)
			if text := strings.Join(got, "\n"); !regexp.MustCompile(step.want).MatchString(text) || (step.want == "" && text != "") || len(got) > 1 {
				t.Errorf("%s: got\n%s\nwant one line\n%s", step.name, text, step.want)
			}
		}
		if code := end(); code != 130 || h.Err.String() != proxyWarning {
			t.Errorf("Ctrl-C: exit code %d, stderr %q; want 130 and only the warning about the proxy", code, h.Err)
		}
	})
}

func TestWatchPrintsOneAlignedRowForEachChange(t *testing.T) {
	type step func(nodes []*talostest.Node)
	acquire := func(i int) step { return func(nodes []*talostest.Node) { nodes[i].AcquireVIP(factorytest.TheVIP) } }
	release := func(i int) step { return func(nodes []*talostest.Node) { nodes[i].ReleaseVIP(factorytest.TheVIP) } }
	hang := func(i int) step { return func(nodes []*talostest.Node) { nodes[i].SetResponseHook(talostest.Hang) } }
	for _, tt := range []struct {
		name   string
		before step
		steps  []step // 0.3s apart
		want   []string
	}{
		{name: "the release comes first", steps: []step{release(0), acquire(1)}, want: []string{"^Owned", `^Failed over from cp-1 after 0\.3s$`}},
		{name: "the acquisition comes first", steps: []step{acquire(1), release(0)}, want: []string{"^Owned", "^Failed over from cp-1$"}},
		{
			name: "another node is down", before: hang(2), steps: []step{release(0), acquire(1)},
			want: []string{"^Owned", "^cp-3 is unreachable", `^Failed over from cp-1 after 0\.3s$`},
		},
		{
			name: "an agent moves the VIP before the crash is detected", steps: []step{hang(0), acquire(1)},
			want: []string{"^Owned", "^cp-1 is unreachable", `^Failed over from cp-1 after 0\.\ds$`},
		},
		{name: "the owner returns", steps: []step{release(0), acquire(0)}, want: []string{"^Owned", "^Down", "^cp-1 owns"}},
		{name: "a brief second owner", steps: []step{acquire(1), release(1)}, want: []string{"^Owned", "^Disputed: cp-1 and cp-2", "^cp-1 owns"}},
		{name: "a split brain at the start", before: acquire(1), want: []string{"^Split brain: cp-1 and cp-2"}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := newHarness(t)
				nodes := h.SetUpCluster()
				if tt.before != nil {
					tt.before(nodes)
				}
				end := startWatch(t, h)
				for h.Out.String() == "" {
					time.Sleep(100 * time.Millisecond)
				}
				if tt.before != nil {
					time.Sleep(10 * time.Second)
				}
				for _, do := range tt.steps {
					do(nodes)
					time.Sleep(300 * time.Millisecond)
				}
				time.Sleep(10 * time.Second)
				end()
				lines := strings.Split(strings.TrimSpace(h.Out.String()), "\n")
				if len(lines) != 1+len(tt.want) {
					t.Fatalf("want %d rows:\n%s", len(tt.want), h.Out)
				}
				for i, want := range tt.want {
					if event := lines[1+i][strings.Index(lines[0], "EVENT"):]; !regexp.MustCompile(want).MatchString(event) {
						t.Errorf("the EVENT column of row %d does not match %s:\n%s", i+1, want, h.Out)
					}
				}
			})
		})
	}
}

func TestWatchInJSON(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHarness(t)
		nodes := h.SetUpCluster()
		end := startWatch(t, h, "-o", "json")
		nodes[0].ReleaseVIP(factorytest.TheVIP)
		time.Sleep(time.Second)
		nodes[2].SetResponseHook(talostest.Hang)
		time.Sleep(5 * time.Second)
		end()
		type event struct{ Type, Context, Verdict string }
		var got []event
		for line := range strings.Lines(h.Out.String()) {
			var e report.OwnershipEvent
			if err := json.Unmarshal([]byte(line), &e); err != nil {
				t.Fatalf("%q: %v; want a JSON value on each line", line, err)
			}
			got = append(got, event{Type: e.Type, Context: e.Context, Verdict: e.Verdict})
			if e.Type == report.EventGap && (e.HeardAt == nil || e.SinceSeconds == nil || *e.SinceSeconds != e.At.Sub(*e.HeardAt).Seconds()) {
				t.Errorf("%s; want the length of the gap in sinceSeconds", line)
			}
		}
		want := []event{
			{Type: "look", Context: "lab", Verdict: "owned"},
			{Type: "change", Context: "lab", Verdict: "unowned"},
			{Type: "gap", Context: "lab"},
			{Type: "change", Context: "lab", Verdict: "unknown"},
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("events (-want +got):\n%s", diff)
		}
	})
}

// A watch of an unreachable cluster exits with an error.
func TestWatchOfUnreachableCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHarness(t)
		for _, n := range h.SetUpCluster() {
			n.SetResponseHook(talostest.Hang)
		}
		code := h.Run("owner", "--watch")
		if code != 1 || !strings.HasPrefix(h.Err.String(), "error: cannot query any control plane node") {
			t.Errorf("owner --watch = exit code %d, %q; want 1 and an error that no node is reachable", code, h.Err)
		}
		if h.Out.String() != "" {
			t.Errorf("stdout = %q; want no output", h.Out)
		}
	})
}

// A watch of a cluster without a VIP prints a warning.
func TestWatchWithoutAVIP(t *testing.T) {
	state := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		for _, command := range [][]string{{"owner", "--watch"}, {"monitor", "--state", state}} {
			h := newHarness(t)
			for _, n := range h.SetUpCluster() {
				n.ReleaseVIP(factorytest.TheVIP)
				n.ConfigureVIPs()
			}
			ctx := cancelAfter(t, time.Minute)
			if code := h.RunContext(ctx, command...); code != 130 || strings.Count(h.Err.String(), "no VIP found yet") != 1 {
				t.Errorf("%s = exit code %d, stderr %q; want 130 and one warning that no VIP was found", command, code, h.Err)
			}
		}
	})
}

// The VIP can become unreachable without an owner change.
func TestWatchProbesTheVIP(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHarness(t)
		h.SetUpCluster()
		h.F.Flags.Timeout = 5 * time.Second
		o, err := h.F.NewObserver(observer.CollectOptions{Facts: talos.Ownership, NodesOnly: true})
		if err != nil {
			t.Fatal(err)
		}
		first, err := o.Collect(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		begun := time.Now()
		type event struct {
			At               time.Duration
			Type, VIP, Error string
			HeardAt          *time.Duration
			SinceSeconds     *float64
		}
		var got []event
		w := ownerwatch.New(o, func(e report.OwnershipEvent) error {
			summary := event{At: e.At.Sub(begun), Type: e.Type, VIP: e.VIP, SinceSeconds: e.SinceSeconds}
			if e.HeardAt != nil {
				summary.HeardAt, summary.Error = new(e.HeardAt.Sub(begun)), e.Error
			}
			got = append(got, summary)
			return nil
		})
		if w.Probe != nil {
			t.Error("the VIP is probed through a proxy; want no probe")
		}
		w.Probe = func(context.Context, netip.Addr) string { // fails once at 10s, and from 20s to 32s
			if at := time.Since(begun); at == 10*time.Second || (at >= 20*time.Second && at < 32*time.Second) {
				return "connection refused"
			}
			return ""
		}
		ctx := cancelAfter(t, time.Minute)
		_ = w.Run(ctx, first)
		want := []event{
			{At: 0, Type: "look", VIP: "10.5.0.50"},
			{At: 22 * time.Second, Type: "silent", VIP: "10.5.0.50", HeardAt: new(18 * time.Second), Error: "connection refused"},
			{At: 32 * time.Second, Type: "answers", VIP: "10.5.0.50", SinceSeconds: new(14.0)},
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("events (-want +got):\n%s", diff)
		}
	})
}

// cancelAfter returns a context that is canceled after d, as if by Ctrl-C. Unlike a deadline, the
// cancellation is not announced to the nodes in advance.
func cancelAfter(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithCancel(t.Context())
	time.AfterFunc(d, cancel)
	return ctx
}
