package monitorcmd

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/vipctl/vipctl/internal/cli/factory/factorytest"
	"github.com/vipctl/vipctl/pkg/talos/talostest"
)

func TestMonitorRecordsASplitBrain(t *testing.T) {
	type changes map[int]func(nodes []*talostest.Node) // by second. The monitor runs from second 1 to second 60.
	acquire := func(nodes []*talostest.Node) { nodes[1].AcquireVIP(factorytest.TheVIP) }
	release := func(nodes []*talostest.Node) { nodes[1].ReleaseVIP(factorytest.TheVIP) }
	crash := func(nodes []*talostest.Node) { nodes[0].SetResponseHook(talostest.Hang) }
	crashAll := func(nodes []*talostest.Node) {
		for _, n := range nodes {
			n.SetResponseHook(talostest.Hang)
		}
	}
	for name, tt := range map[string]struct {
		changes changes
		want    []string
	}{
		"at the start":                {changes: changes{0: acquire}, want: []string{"began"}},
		"ending soon after the start": {changes: changes{0: acquire, 6: release}, want: []string{"began", "ended"}},
		"later":                       {changes: changes{10: acquire, 30: release}, want: []string{"began", "ended"}},
		"one owner is powered off":    {changes: changes{0: acquire, 30: crash}, want: []string{"began", "ended"}},
		"the monitor is disconnected": {changes: changes{0: acquire, 30: crashAll}, want: []string{"began"}},
		"a brief overlap":             {changes: changes{10: acquire, 12: release}},
		"a move after a crash":        {changes: changes{10: crash, 11: acquire}},
	} {
		t.Run(name, func(t *testing.T) {
			state := t.TempDir()
			synctest.Test(t, func(t *testing.T) {
				h := newHarness(t)
				nodes := h.SetUpCluster()
				ctx, stop := context.WithCancel(t.Context())
				time.AfterFunc(time.Minute, stop)
				for second, change := range tt.changes {
					time.AfterFunc(time.Duration(second)*time.Second, func() { change(nodes) })
				}
				time.Sleep(time.Second)
				h.RunContext(ctx, "monitor", "--state", state, "-o", "json")
				var got []string
				for _, e := range parseEvents(t, h.Out.String()) {
					if e.Type == "splitBrain" {
						got = append(got, map[bool]string{true: "began", false: "ended"}[e.Seconds == nil])
					}
				}
				if diff := cmp.Diff(tt.want, got); diff != "" {
					t.Errorf("split brain events (-want +got):\n%s", diff)
				}
				for format, want := range map[string]string{"table": "split brain", "json": `"splitBrains"`} {
					out, stderr, _ := newHarness(t).RunLine("monitor report --state " + state + " -o " + format)
					if strings.Count(out, want) != min(1, len(tt.want)) || stderr != "" {
						t.Errorf("want %s in the report only after a split brain:\n%s%s", want, out, stderr)
					}
				}
			})
		})
	}
}
