//go:build integration || slow || race

package drillcmd

import (
	"fmt"
	"strings"
	"testing"

	"github.com/adrg/xdg"

	"github.com/vipctl/vipctl/internal/drill/clusterlock"
	"github.com/vipctl/vipctl/internal/drill/powerctl"
	"github.com/vipctl/vipctl/internal/drill/recovery"
	"github.com/vipctl/vipctl/internal/drill/restorer"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// Another user's drill has ended, but its target may still lose power.
func TestDrillWaitsForRestorersOfOtherUsers(t *testing.T) {
	run, u, requests := beginPowerCycle(t, "cp-1")
	sw, err := u.Power.Switch()
	if err != nil {
		t.Fatal(err)
	}
	u.Cluster = snap.UniqueClusterID(t)
	end, err := restorer.ArmRecovery(t.Context(), u, run, chaos.NewTrackedSwitch(powerctl.AsChaosSwitch(sw), u.CutRequested), nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("XDG_STATE_HOME", t.TempDir())
	xdg.Reload()
	end(true)
	var log strings.Builder
	cutPowerDuringWait := func(format string, args ...any) {
		fmt.Fprintf(&log, format, args...)
		applyDelayedPowerCut(t)
	}
	snapshot := &cluster.Snapshot{Nodes: []cluster.Node{{Name: "cp-1", Cluster: cluster.Got(u.Cluster)}, {Name: "cp-2"}}}
	if err := recovery.AwaitPendingCuts(t.Context(), cutPowerDuringWait, snapshot); err != nil || clusterlock.HasRestorer(u.Cluster, "cp-1") {
		t.Errorf("AwaitPendingCuts = %v; want it to wait for the power restorer", err)
	}
	if got := requests(); got != "on cp-1" {
		t.Errorf("requests = %q; want cp-1 powered on before the wait ends", got)
	}
	if strings.Count(log.String(), "cp-1") != 1 {
		t.Errorf("log = %q; want one line about the wait for cp-1", log.String())
	}
}
