//go:build slow

package lint

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/testenv"
)

// Coverage counters measure the work as executed statements, which do not depend on the host or its load. One
// statement can copy a whole slice, so the test also compares the bytes that a separate process allocates.
func TestWorkGrowsLinearlyWithMachines(t *testing.T) {
	dir := t.TempDir()
	binary, profile := filepath.Join(dir, "lint.test.exe"), filepath.Join(dir, "profile")
	run := func(name string, args ...string) string {
		out, err := exec.CommandContext(t.Context(), name, args...).CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v\n%s", name, err, out)
		}
		return string(out)
	}
	if out, err := testenv.Go(t, "test", "-c", "-covermode=count", "-coverpkg=./...", "-o", binary).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	perMachine := func(n int) map[string]int {
		benchmark := fmt.Sprintf("BenchmarkLintOfMachineDirectories/%d_machines", n)
		out := run(binary, "-test.run=^$", "-test.bench="+benchmark, "-test.benchtime=1x", "-test.coverprofile="+profile)
		match := regexp.MustCompile(`(\d+) B/op`).FindStringSubmatch(out)
		if match == nil {
			t.Fatalf("%s did not run:\n%s", benchmark, out)
		}
		allocated, _ := strconv.Atoi(match[1])
		return map[string]int{"statements": countStatements(t, profile) / n, "bytes": allocated / n}
	}
	few, many := perMachine(150), perMachine(1500)
	for unit := range few {
		t.Logf("%s per machine: %d with 150 machines, %d with 1500", unit, few[unit], many[unit])
		if few[unit] == 0 || many[unit] > few[unit]*102/100 { // the fixed cost of a machine would hide quadratic work in a wider margin
			t.Errorf("want at most 2%% more %s per machine with ten times the machines", unit)
		}
	}
}

// countStatements returns the number of executed statements in a coverage profile.
func countStatements(t *testing.T, profile string) (total int) {
	t.Helper()
	data, err := os.ReadFile(profile)
	if err != nil {
		t.Fatal(err)
	}
	_, blocks, _ := strings.Cut(string(data), "\n") // the first line names the mode
	for line := range strings.Lines(blocks) {
		var position string
		var statements, count int
		if _, err := fmt.Sscan(line, &position, &statements, &count); err != nil {
			t.Fatalf("%q: %v", line, err)
		}
		total += statements * count
	}
	return total
}
