package checks

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/health/rules"
	"github.com/vipctl/vipctl/internal/testutil/golden"
)

// The outcome of rebooting these owners is known, so a yes must predict at least the measured downtime.
func TestRebootOfUnhealthyOwner(t *testing.T) {
	for _, tt := range []struct {
		snapshot, node string
		answer         string
		blocker        string // the ID of a blocker
		seconds        float64
	}{
		{"../owners/partitioned-from-etcd", "cp-1", No, BlockerOwner, 0},        // down for 28s
		{"../owners/partitioned-and-etcd-timeout", "cp-2", No, BlockerOwner, 0}, // down for 49s
		{"../owners/recently-partitioned", "cp-2", CannotSay, BlockerOwner, 0},
		{"leftover-vip-other", "cp-2", CannotSay, BlockerOwner, 0}, // down for 12s
		{"leftover-vip-other", "cp-1", Yes, "", 53},                // the doctor's advice
		{"static-vip-other", "cp-3", CannotSay, BlockerOwner, 0},
		{"split-brain-other", "cp-1", CannotSay, BlockerOwner, 0},
		{"split-brain-other", "cp-2", CannotSay, BlockerOwner, 0},
		{"split-brain-other", "cp-3", Yes, "", 0},
		{"time-servers-lost", "cp-1", CannotSay, rules.TimeServers, 1}, // the node did not recover
		{"talos-healthy", "cp-1", Yes, "", 1},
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
		hasBlocker := tt.blocker == "" || slices.ContainsFunc(p.Blockers, func(b Blocker) bool { return b.ID == tt.blocker })
		if p.Answer != tt.answer || !hasBlocker || seconds != tt.seconds {
			t.Errorf("%s: can I reboot %s? %s: %+v (downtime %vs); want %s: blocker %q (%vs)", tt.snapshot, tt.node, p.Answer, p.Blockers, seconds, tt.answer, tt.blocker, tt.seconds)
		}
		if p.Answer == Yes {
			continue
		}
		refused, isRefused := errors.AsType[*GuardError](a.Guard(Aim{VIP: a.VIPs[0].Addr, Target: tt.node, Owner: tt.node}))
		if !isRefused {
			t.Errorf("%s: the guard lets a drill reboot %s", tt.snapshot, tt.node)
		} else if _, remaining := refused.Accept(Acceptable()); remaining == nil {
			t.Errorf("%s: --accept lets a drill reboot %s; want a blocker that cannot be overridden", tt.snapshot, tt.node)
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
