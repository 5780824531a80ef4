//go:build integration || slow || race

package monitorcmd

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/vipctl/vipctl/internal/cli/factory/factorytest"
	"github.com/vipctl/vipctl/internal/testutil/testenv"
	"github.com/vipctl/vipctl/pkg/talos/talostest"
)

// Behind a proxy the VIP is not probed, but the nodes still report its moves.
func TestMonitorBehindAProxy(t *testing.T) {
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

// The outage is recorded once, however many monitors observe it.
func TestMonitorRestartsDuringAnOutage(t *testing.T) {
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
