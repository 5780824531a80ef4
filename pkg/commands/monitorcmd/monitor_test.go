package monitorcmd

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"

	"github.com/vipctl/vipctl/internal/cli/factory"
	"github.com/vipctl/vipctl/internal/cli/factory/factorytest"
	"github.com/vipctl/vipctl/internal/testutil/testenv"
	"github.com/vipctl/vipctl/pkg/report"
	"github.com/vipctl/vipctl/pkg/talos/talostest"
)

// Behind a proxy the VIP is not probed, but the nodes still report its moves.
func TestMonitorBehindAProxy(t *testing.T) {
	testenv.OnlyIntegration(t)
	state := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		h := newHarness(t)
		nodes := h.SetUpCluster()
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			if code := h.RunContext(ctx, "monitor", "-o", "json", "--state", state, "--cluster-name", "berlin"); code != 130 {
				t.Errorf("Ctrl-C: exit code %d; want 130", code)
			}
		}()
		time.Sleep(10 * time.Second)
		nodes[0].ReleaseVIP(factorytest.TheVIP)
		time.Sleep(200 * time.Millisecond)
		nodes[1].AcquireVIP(factorytest.TheVIP)
		time.Sleep(5 * time.Minute)
		nodes[1].ReleaseVIP(factorytest.TheVIP)
		time.Sleep(100 * time.Second)
		nodes[2].AcquireVIP(factorytest.TheVIP)
		time.Sleep(5 * time.Minute)
		cancel()
		<-ended
		events := parseEvents(t, h.Out.String())
		for _, e := range events {
			if e.Context != "berlin" {
				t.Errorf("event context = %q; want berlin: %+v", e.Context, e)
			}
		}
		want := []eventSummary{
			{Type: "watching", NewOwner: "cp-1"},
			{Type: "outage", OldOwner: "cp-1", NewOwner: "cp-2", Duration: new(200 * time.Millisecond)},
			{Type: "down", OldOwner: "cp-2"},
			{Type: "outage", OldOwner: "cp-2", NewOwner: "cp-3", Duration: new(100 * time.Second)},
		}
		if diff := cmp.Diff(want, summarizeEvents(events, 100*time.Millisecond)); diff != "" {
			t.Errorf("events (-want +got):\n%s\n%s", diff, h.Err)
		}
	})
	for range 2 {
		out, stderr, code := newHarness(t).RunLine("monitor report --since 20000d --state " + state)
		if code != 0 || !strings.Contains(out, "unknown") || !strings.Contains(out, "cp-2  cp-3") {
			t.Errorf("monitor report = exit code %d, %s%s; want an unknown availability, and the moves", code, out, stderr)
		}
		_ = os.Remove(filepath.Join(state, "alive")) // the report must not depend on the liveness file
	}
}

func TestMonitorRejectsInvalidOptions(t *testing.T) {
	for line, want := range map[string]string{
		"monitor --keep soon":                   "--keep: \"soon\"",
		"monitor --look-every -1s":              "-1s",
		"monitor report --since never":          "--since: \"never\"",
		"monitor report --state " + t.TempDir(): "--state",
		"monitor --talosconfig /no/such/file":   "/no/such/file",
		"monitor report -o html":                "output format \"html\"",
	} {
		if _, stderr, code := newHarness(t).RunLine(line); code != 2 || !strings.Contains(stderr, want) || !strings.Contains(stderr, "hint: ") {
			t.Errorf("vipctl %s = exit code %d, %s; want 2, %q, and a hint", line, code, stderr, want)
		}
	}
}

// An entry that lacks the fields required by its type counts as unreadable.
func TestMonitorSkipsCorruptedRecords(t *testing.T) {
	now := time.Now().UTC()
	at := func(minutes int) string { return now.Add(time.Duration(minutes) * time.Minute).Format(time.RFC3339) }
	validRecords := fmt.Sprintf(`{"type":"watching","at":%q,"vip":"10.5.0.50","newOwner":"cp-1"}
{"id":"a","type":"outage","at":%q,"vip":"10.5.0.50","startedAt":%q,"seconds":7,"lowerSeconds":6,"upperSeconds":8,"oldOwner":"cp-1","newOwner":"cp-2"}
`, at(-60), at(-30), at(-30))
	for _, line := range []string{
		`{"id":"b","type":"outage","at":%q,"vip":"10.5.0.50","seconds":1,"lowerSeconds":1}`,
		`{"id":"b","type":"outage","at":%q,"vip":"10.5.0.50","startedAt":%[1]q,"seconds":1}`,
		`{"id":"b","type":"cause","at":%q,"vip":"10.5.0.50"}`,
		`{"id":"b","type":"down","at":%q,"vip":"10.5.0.50"}`,
		`{"id":"b","type":"gap","at":%q,"vip":"10.5.0.50"}`,
		`{"type":"gap","at":%q}`,
		`{"type":"watching","at":%q}`,
		`{"at":%q}`,
		`{"type":"down","startedAt":%q,"vip":"10.5.0.50"}`,
	} {
		line = fmt.Sprintf(line, at(-10))
		dir := t.TempDir()
		text := fmt.Sprintf("{\"apiVersion\":%q,\"kind\":%q}\n%s%s\n", journalHeader.APIVersion, journalHeader.Kind, validRecords, line)
		if err := os.WriteFile(filepath.Join(dir, "events.jsonl"), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		out, stderr, code := newHarness(t).RunLine("monitor report --state " + dir)
		if code != 0 || strings.Count(out, "cp-1  cp-2") != 1 || !strings.Contains(stderr, "1 unreadable") {
			t.Errorf("with %s: exit code %d, %s%s; want the one outage, and a warning", line, code, out, stderr)
		}
		h := newHarness(t)
		rec, err := openRecorder(h.F, &monitorOptions{State: dir}, "table", time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		if err := rec.close(); err != nil {
			t.Fatal(err)
		}
	}
}

// eventSummary holds the fields of a monitor event that the tests compare. The fake nodes have no boot data, so the
// cause is omitted.
type eventSummary struct {
	Type, OldOwner, NewOwner string
	Duration                 *time.Duration
}

// parseEvents parses the output of "vipctl monitor -o json".
func parseEvents(t *testing.T, output string) (events []report.MonitorEvent) {
	t.Helper()
	for line := range strings.Lines(output) {
		var e report.MonitorEvent
		if err := json.Unmarshal([]byte(line), &e); err != nil {
			t.Fatalf("%q: %v; want a JSON value on each line", line, err)
		}
		events = append(events, e)
	}
	return events
}

// summarizeEvents summarizes the events, and rounds their durations to the given precision.
func summarizeEvents(events []report.MonitorEvent, precision time.Duration) (summaries []eventSummary) {
	for _, e := range events {
		summary := eventSummary{Type: string(e.Type), OldOwner: e.OldOwner, NewOwner: e.NewOwner}
		if e.Seconds != nil {
			summary.Duration = new(time.Duration(*e.Seconds * float64(time.Second)).Round(precision))
		}
		summaries = append(summaries, summary)
	}
	return summaries
}

// The outage is recorded once, however many monitors observe it.
func TestMonitorRestartsDuringAnOutage(t *testing.T) {
	testenv.OnlyIntegration(t)
	testenv.RaceOnlyNightly(t)
	for _, tt := range []struct {
		name       string
		during     func(nodes []*talostest.Node) // while the first monitor runs
		between    func(nodes []*talostest.Node) // while no monitor runs
		afterwards func(nodes []*talostest.Node) // while the second monitor runs
		want       []eventSummary
	}{
		{
			name:       "the outage outlasts the restart",
			during:     func(nodes []*talostest.Node) { nodes[0].ReleaseVIP(factorytest.TheVIP) },
			between:    func([]*talostest.Node) {},
			afterwards: func(nodes []*talostest.Node) { nodes[1].AcquireVIP(factorytest.TheVIP) },
			want: []eventSummary{
				{Type: "watching", NewOwner: "cp-1"},
				{Type: "down", OldOwner: "cp-1"},
				{Type: "watching"},
				{Type: "down", OldOwner: "cp-1"},
				{Type: "outage", OldOwner: "cp-1", NewOwner: "cp-2", Duration: new(430 * time.Second)},
			},
		},
		{
			name:       "the outage ends during the restart",
			during:     func(nodes []*talostest.Node) { nodes[0].ReleaseVIP(factorytest.TheVIP) },
			between:    func(nodes []*talostest.Node) { nodes[1].AcquireVIP(factorytest.TheVIP) },
			afterwards: func([]*talostest.Node) {},
			want: []eventSummary{
				{Type: "watching", NewOwner: "cp-1"},
				{Type: "down", OldOwner: "cp-1"},
				{Type: "watching", NewOwner: "cp-2"},
				{Type: "outage", OldOwner: "cp-1", NewOwner: "cp-2", Duration: new(310 * time.Second)},
			},
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			state := t.TempDir()
			synctest.Test(t, func(t *testing.T) {
				h := newHarness(t)
				nodes := h.SetUpCluster()
				watch := func(during func([]*talostest.Node)) {
					ctx, cancel := context.WithCancel(t.Context())
					ended := make(chan struct{})
					go func() {
						defer close(ended)
						h.RunContext(ctx, "monitor", "-o", "json", "--state", state)
					}()
					time.Sleep(2 * time.Minute)
					during(nodes)
					time.Sleep(5 * time.Minute)
					cancel()
					<-ended
				}
				watch(tt.during)
				tt.between(nodes)
				time.Sleep(10 * time.Second)
				watch(tt.afterwards)
				got := summarizeEvents(parseEvents(t, h.Out.String()), time.Second)
				if diff := cmp.Diff(tt.want, got); diff != "" {
					t.Errorf("events (-want +got):\n%s\n%s", diff, h.Err)
				}
			})
		})
	}
}

func TestMain(m *testing.M) {
	os.Exit(testenv.Run(func() int {
		_ = os.Setenv("GOGC", "100") // keeps the monitor from slowing down the whole test process
		return m.Run()
	}))
}

func newHarness(t *testing.T) *factorytest.Harness {
	t.Helper()
	return factorytest.New(t, func(f *factory.Factory) *cobra.Command {
		return f.ConfigureRoot(&cobra.Command{Use: "vipctl"}, New(f, nil)...)
	})
}
