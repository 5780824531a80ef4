//go:build linux && slow

package drill

import (
	"flag"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/report"
	"github.com/vipctl/vipctl/tests/e2etest"
)

var update = flag.Bool("update", false, "rewrite pkg/report/testdata/results")

// TestEveryResult runs a drill for each possible result. With -update, it saves the reports for the tests of
// pkg/report, which render them in every format.
func TestEveryResult(t *testing.T) {
	t.Parallel()
	lab := e2etest.NewLab(t, "--lease-ttl", "5s", "--boot-time", "3s")
	drill := func(args ...string) *e2etest.Process {
		return lab.Start("", slices.Concat(e2etest.QuickFlags, args)...)
	}
	for _, tt := range []struct {
		name   string
		result chaos.Result
		do     func() *e2etest.Process
		undo   func()
	}{
		{"pass", chaos.ResultPass, func() *e2etest.Process { return drill("--mode", "hard", "--max-outage", "20s") }, nil},
		{"too-slow", chaos.ResultObjectiveMissed, func() *e2etest.Process { return drill("--mode", "hard", "--max-outage", "1s") }, nil},
		{"lost-announcement", chaos.ResultPass, func() *e2etest.Process {
			lab.Fault("inject", "lose-garp") // unlike a rebooting owner, a powered-off owner forwards no packets
			return drill("--mode", "hard")
		}, func() { lab.Fault("undo", "lose-garp") }},
		{"inconclusive", chaos.ResultInconclusive, func() *e2etest.Process {
			target, _, _ := lab.Roles()
			r := drill("--mode", "soft", "--settle", "10s")
			r.WaitForStderr(" acquired 10.5.0.50")
			owner, _, _ := lab.Roles()
			third := slices.DeleteFunc([]string{"cp-1", "cp-2", "cp-3"}, func(n string) bool { return n == target || n == owner })[0]
			lab.Fault("inject", "power-off", third) // the third node reboots during the measurement
			lab.Fault("undo", "power-off")
			return r
		}, nil},
		{"interrupted", chaos.ResultInterrupted, func() *e2etest.Process {
			r := drill("--mode", "graceful")
			r.WaitForStderr(" acquired 10.5.0.50")
			r.Signal(syscall.SIGINT)
			return r
		}, nil},
		{"two-owners", chaos.ResultSplitBrain, func() *e2etest.Process {
			r := drill("--mode", "hard", "--settle", "20s")
			r.WaitForStderr("Waiting for the cluster")
			owner, _, other := lab.Roles()
			lab.Fault("inject", "leftover-vip", other)
			r.WaitForStderr(chaos.ErrSplitBrain.Error())
			lab.Fault("undo", "leftover-vip")
			lab.WaitForRecovery(owner)
			return r
		}, nil},
		{"not-recovered", chaos.ResultNotRecovered, func() *e2etest.Process { return drill("--mode", "graceful", "--recovery-timeout", "1s") }, nil},
		{"dry-run", chaos.ResultPass, func() *e2etest.Process { return drill("--mode", "hard", "--dry-run") }, nil},
		{"refused", chaos.ResultRefused, func() *e2etest.Process {
			_, _, other := lab.Roles()
			lab.Fault("inject", "power-off", other)
			return drill("--mode", "graceful")
		}, func() { lab.Fault("undo", "--all") }},
	} {
		lab.WaitForNoProblems()
		r := tt.do()
		ended := r.Wait()
		var doc report.DrillReport
		ended.Decode(t, &doc)
		if tt.undo != nil {
			tt.undo()
		}
		switch {
		case doc.Result != tt.result:
			t.Errorf("%s: %s; want %s\n%s", tt.name, doc.Result, tt.result, ended)
		case tt.name == "lost-announcement" && doc.Drills[0].Cause == "":
			t.Errorf("%s: no cause is named\n%s", tt.name, ended)
		case *update:
			output := strings.ReplaceAll(ended.Stdout, r.StateDir, "/home/ann/.local/state")
			if err := os.WriteFile(filepath.Join("../../pkg/report/testdata/results", tt.name+".json"), []byte(output), 0o644); err != nil {
				t.Fatal(err)
			}
		}
	}
}
