package runstate

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/adrg/xdg"

	"github.com/vipctl/vipctl/internal/drill/talosctl"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/runs"
)

func TestReleaseBeforeUpgrade(t *testing.T) {
	roll := func(node, before, after string, verb talosctl.Verb) Progress {
		return Progress{
			Cluster: "one",
			Records: []*Record{{
				Name: node, Versions: &Versions{Before: before, After: after}, Change: &Change{Calls: []talosctl.Call{{Verb: verb, Understood: true}}},
			}},
		}
	}
	upgrade := roll("cp-1", "v1.10.9", "v1.11.6", talosctl.Upgrade)
	for name, tt := range map[string]struct {
		rolls []Progress
		want  string
	}{
		"no roll":             {},
		"upgrade":             {rolls: []Progress{upgrade}, want: "v1.10.9"},
		"a later reboot":      {rolls: []Progress{upgrade, roll("cp-1", "v1.11.6", "v1.11.6", talosctl.Reboot)}, want: "v1.10.9"},
		"a later schematic":   {rolls: []Progress{upgrade, roll("cp-1", "v1.11.6", "v1.11.6", talosctl.Upgrade)}, want: "v1.11.6"},
		"another node":        {rolls: []Progress{roll("cp-2", "v1.10.9", "v1.11.6", talosctl.Upgrade)}},
		"a later manual step": {rolls: []Progress{roll("cp-1", "v1.10.9", "v1.11.5", talosctl.Upgrade)}},
	} {
		synctest.Test(t, func(t *testing.T) {
			home := xdg.StateHome
			xdg.StateHome = t.TempDir()
			defer func() { xdg.StateHome = home }()
			for _, progress := range tt.rolls {
				time.Sleep(time.Minute) // runs are ordered by their start
				run, err := runs.Begin()
				if err != nil {
					t.Fatal(err)
				}
				defer run.Close()
				if err := run.KeepRoll(progress); err != nil {
					t.Fatal(err)
				}
			}
			n := cluster.Node{Name: "cp-1", Cluster: cluster.Got("one"), Version: cluster.Got(cluster.Version{Tag: "v1.11.6"})}
			if got := ReleaseBeforeUpgrade(n); got != tt.want {
				t.Errorf("%s: ReleaseBeforeUpgrade = %q; want %q", name, got, tt.want)
			}
		})
	}
}
