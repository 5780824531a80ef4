package checks

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/health/rules/nodes"
	"github.com/vipctl/vipctl/internal/testutil/golden"
)

// The outcome of rebooting these owners is known, so a yes must predict at least the measured downtime.
func TestRebootOfUnhealthyOwner(t *testing.T) {
	for _, tt := range []struct {
		snapshot, node string
		want           string
		wantBlocker    string  // the ID of one of the blockers
		wantSeconds    float64 // the predicted downtime
		canOverride    bool    // --accept lets a drill reboot the node
	}{
		{
			snapshot:    "../owners/partitioned-from-etcd",
			node:        "cp-1",
			wantBlocker: BlockerOwner,
			want:        No, // down for 28s
		},
		{
			snapshot:    "../owners/partitioned-and-etcd-timeout",
			node:        "cp-2",
			wantBlocker: BlockerOwner,
			want:        No, // down for 49s
		},
		{snapshot: "../owners/recently-partitioned", node: "cp-2", wantBlocker: BlockerOwner, want: CannotSay},
		{
			snapshot:    "leftover-vip-other",
			node:        "cp-2",
			wantBlocker: BlockerOwner,
			want:        CannotSay, // down for 12s
		},
		{
			snapshot:    "leftover-vip-other",
			node:        "cp-1",
			wantSeconds: 53,
			want:        Yes, // the doctor's advice
		},
		{snapshot: "static-vip-other", node: "cp-3", wantBlocker: BlockerOwner, want: CannotSay},
		{snapshot: "split-brain-other", node: "cp-1", wantBlocker: BlockerOwner, want: CannotSay},
		{snapshot: "split-brain-other", node: "cp-2", wantBlocker: BlockerOwner, want: CannotSay},
		{snapshot: "split-brain-other", node: "cp-3", want: Yes},
		{
			snapshot:    "time-servers-lost",
			node:        "cp-1",
			wantSeconds: 1,
			wantBlocker: nodes.TimeServersID,
			canOverride: true,
			want:        CannotSay, // the node did not recover
		},
		{snapshot: "talos-healthy", node: "cp-1", wantSeconds: 1, want: Yes},
	} {
		a := Assess(snapshot(t, tt.snapshot))
		p, err := a.CanI(Reboot, tt.node)
		if err != nil {
			t.Fatal(err)
		}
		seconds := 0.0
		for _, v := range p.VIPs {
			if v.Seconds != nil {
				seconds = *v.Seconds
			}
		}
		label := fmt.Sprintf("%s, reboot of %s", tt.snapshot, tt.node)
		if p.Answer != tt.want {
			t.Errorf("%s: Answer = %s; want %s", label, p.Answer, tt.want)
		}
		if tt.wantBlocker != "" && !slices.Contains(blockerIDs(p.Blockers), tt.wantBlocker) {
			t.Errorf("%s: blockers = %+v; want %s among them", label, p.Blockers, tt.wantBlocker)
		}
		if seconds != tt.wantSeconds {
			t.Errorf("%s: downtime = %vs; want %vs", label, seconds, tt.wantSeconds)
		}
		if p.Answer == Yes {
			continue
		}
		refused, isRefused := errors.AsType[*GuardError](a.Guard(DrillTarget{VIP: a.VIPs[0].Addr, Target: tt.node, Owner: tt.node}))
		if !isRefused {
			t.Errorf("%s: the guard lets a drill reboot %s", tt.snapshot, tt.node)
			continue
		}
		if _, remaining := refused.Accept(Acceptable()); (remaining == nil) != tt.canOverride {
			t.Errorf("%s: accepting every ID leaves %v; want all blockers overridden: %t", label, remaining, tt.canOverride)
		}
		if accepted, _ := refused.Accept([]string{tt.wantBlocker}); tt.canOverride && len(accepted) == 0 {
			t.Errorf("%s: --accept %s overrides no blocker", label, tt.wantBlocker)
		}
	}
}

// testdata/reboots.txt has the can-i result for a reboot of each node in each saved snapshot.
func TestRebootsOnSavedSnapshots(t *testing.T) {
	files, err := filepath.Glob("testdata/*/*.json")
	if err != nil || len(files) == 0 {
		t.Fatal(files, err)
	}
	slices.Sort(files)
	got := ""
	for _, file := range files {
		name := strings.TrimSuffix(strings.TrimPrefix(file, "testdata/"), ".json")
		got += name + "\n"
		list, err := Assess(snapshot(t, "../"+name)).InOrder(Reboot)
		if err != nil {
			t.Fatal(err)
		}
		for _, p := range list {
			got += fmt.Sprintf("  %s %s: %s\n", p.Node, p.Answer, p.Reason)
			for _, v := range p.VIPs {
				if v.Seconds != nil {
					got += fmt.Sprintf("    %s to %s within %g s\n", v.VIP, strings.Join(v.To, " or "), *v.Seconds)
				}
			}
		}
	}
	golden.Compare(t, "testdata/reboots.txt", got)
}
