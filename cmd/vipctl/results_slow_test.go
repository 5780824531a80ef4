//go:build linux && slow

package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/report"
)

// TestEveryResult runs a drill for each possible result. With -update, it saves the reports for the tests of
// pkg/report, which render them in every format.
func TestEveryResult(t *testing.T) {
	t.Parallel()
	lab := newLab(t, "--lease-ttl", "5s", "--boot-time", "3s")
	drill := func(args ...string) *run { return lab.start("", slices.Concat(quickFlags, args)...) }
	for _, tt := range []struct {
		name   string
		result chaos.Result
		do     func() *run
		undo   func()
	}{
		{"pass", chaos.ResultPass, func() *run { return drill("--mode", "hard", "--max-outage", "20s") }, nil},
		{"too-slow", chaos.ResultObjectiveMissed, func() *run { return drill("--mode", "hard", "--max-outage", "1s") }, nil},
		{"lost-announcement", chaos.ResultPass, func() *run {
			lab.fault("inject", "lose-garp") // unlike a rebooting owner, a powered-off owner forwards no packets
			return drill("--mode", "hard")
		}, func() { lab.fault("undo", "lose-garp") }},
		{"inconclusive", chaos.ResultInconclusive, func() *run { return drill("--mode", "soft", "--max-outage", "10ms") }, nil},
		{"interrupted", chaos.ResultInterrupted, func() *run {
			r := drill("--mode", "graceful")
			r.waitForStderr(" acquired 10.5.0.50")
			r.signal(syscall.SIGINT)
			return r
		}, nil},
		{"two-owners", chaos.ResultSplitBrain, func() *run {
			r := drill("--mode", "hard", "--settle", "20s")
			r.waitForStderr("Waiting for the cluster")
			owner, _, other := lab.roles()
			lab.fault("inject", "leftover-vip", other)
			r.waitForStderr(chaos.ErrSplitBrain.Error())
			lab.fault("undo", "leftover-vip")
			lab.waitForRecovery(owner)
			return r
		}, nil},
		{"not-recovered", chaos.ResultNotRecovered, func() *run { return drill("--mode", "graceful", "--recovery-timeout", "1s") }, nil},
		{"dry-run", chaos.ResultPass, func() *run { return drill("--mode", "hard", "--dry-run") }, nil},
		{"refused", chaos.ResultRefused, func() *run {
			_, _, other := lab.roles()
			lab.fault("inject", "power-off", other)
			return drill("--mode", "graceful")
		}, func() { lab.fault("undo", "--all") }},
	} {
		lab.waitForNoProblems()
		r := tt.do()
		ended := r.wait()
		var doc report.DrillReport
		ended.decode(t, &doc)
		if tt.undo != nil {
			tt.undo()
		}
		switch {
		case doc.Result != tt.result:
			t.Errorf("%s: %s; want %s\n%s", tt.name, doc.Result, tt.result, ended)
		case tt.name == "lost-announcement" && doc.Drills[0].Cause == "":
			t.Errorf("%s: no cause is named\n%s", tt.name, ended)
		case *update:
			output := strings.ReplaceAll(ended.stdout, r.state, "/home/ann/.local/state")
			if err := os.WriteFile(filepath.Join("../../pkg/report/testdata/results", tt.name+".json"), []byte(output), 0o644); err != nil {
				t.Fatal(err)
			}
		}
	}
}
