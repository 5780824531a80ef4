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

// TestEveryResult does drills that end in each way there is. With -update it keeps their reports for
// the tests of pkg/report, which show them in every format.
func TestEveryResult(t *testing.T) {
	lab := newLab(t, "--lease-ttl", "5s", "--boot-time", "3s")
	drill := func(args ...string) *run { return lab.start("", slices.Concat(quick, args)...) }
	for _, tt := range []struct {
		name   string
		result chaos.Result
		do     func() *run
		undo   func()
	}{
		{"pass", chaos.ResultPass, func() *run { return drill("--mode", "hard", "--max-outage", "20s") }, nil},
		{"too-slow", chaos.ResultObjectiveMissed, func() *run { return drill("--mode", "hard", "--max-outage", "1s") }, nil},
		{"lost-announcement", chaos.ResultPass, func() *run {
			lab.fault("inject", "lose-garp") // the dead owner forwards nothing, as one that reboots does for a while
			return drill("--mode", "hard")
		}, func() { lab.fault("undo", "lose-garp") }},
		{"inconclusive", chaos.ResultInconclusive, func() *run { return drill("--mode", "soft", "--max-outage", "10ms") }, nil},
		{"interrupted", chaos.ResultInterrupted, func() *run {
			r := drill("--mode", "graceful")
			r.until(" acquired 10.5.0.50")
			r.signal(syscall.SIGINT)
			return r
		}, nil},
		{"two-owners", chaos.ResultSplitBrain, func() *run {
			r := drill("--mode", "hard", "--settle", "20s")
			r.until("Waiting for the cluster")
			owner, _, other := lab.parts()
			lab.fault("inject", "leftover-vip", other)
			r.until(chaos.ErrSplitBrain.Error())
			lab.fault("undo", "leftover-vip")
			lab.untilWhole(owner)
			return r
		}, nil},
		{"not-whole", chaos.ResultNotRecovered, func() *run { return drill("--mode", "graceful", "--recovery-timeout", "1s") }, nil},
		{"dry-run", chaos.ResultPass, func() *run { return drill("--mode", "hard", "--dry-run") }, nil},
		{"refused", chaos.ResultRefused, func() *run {
			_, _, other := lab.parts()
			lab.fault("inject", "power-off", other)
			return drill("--mode", "graceful")
		}, func() { lab.fault("undo", "--all") }},
	} {
		lab.untilSound()
		r := tt.do()
		ended := r.end()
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
			said := strings.ReplaceAll(ended.stdout, r.state, "/home/ann/.local/state")
			if err := os.WriteFile(filepath.Join("../../pkg/report/testdata/results", tt.name+".json"), []byte(said), 0o644); err != nil {
				t.Fatal(err)
			}
		}
	}
}
