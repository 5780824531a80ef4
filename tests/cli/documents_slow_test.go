//go:build linux && slow

package cli

import (
	"html"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/testenv"
	"github.com/vipctl/vipctl/pkg/lab/labtest"
	"github.com/vipctl/vipctl/tests/e2etest"
)

// TestDocumentedLabRuns runs each "vipctl lab run" command in the documentation verbatim.
func TestDocumentedLabRuns(t *testing.T) {
	t.Parallel()
	labtest.RequireLab(t)
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	bin := t.TempDir()
	if err := os.Symlink(self, filepath.Join(bin, "vipctl")); err != nil {
		t.Fatal(err)
	}
	done := map[string]bool{}
	for _, block := range commandLines(t) {
		for _, p := range block {
			line := strings.TrimPrefix(p.line, "go run ./cmd/")
			if !strings.HasPrefix(line, "vipctl lab run ") || done[line] {
				continue
			}
			done[line] = true
			shell := e2etest.Command(t, "-c", line)
			shell.Path, shell.Args[0] = "/bin/sh", "sh"
			shell.Env = append(shell.Env, "PATH="+bin+":"+os.Getenv("PATH"))
			r := e2etest.RunCommand(t, shell)
			if r.Code != 0 || (p.isTranscript && matchOutput(p.output, r.Stdout+r.Stderr, []string{"cp-1", "cp-2", "cp-3"}) != nil) {
				t.Errorf("%s has %q, and below it %s\n%s", p.where, p.line, p.output, r)
			}
		}
	}
	if len(done) == 0 {
		t.Error("no document contains a lab run command")
	}
}

// TestDemoAsDocumented runs the demo with Talos's real lease. It checks the documented time limit, and that the README
// shows what the demo prints.
func TestDemoAsDocumented(t *testing.T) {
	t.Parallel()
	const limit = 150 * time.Second
	d := newDemo(t)
	start := time.Now()
	r := e2etest.RunCommand(t, d.Cmd)
	if elapsed := time.Since(start); elapsed > limit {
		testenv.TimingErrorf(t, "the demo took %s; want at most %s", elapsed, limit)
	}
	checkDemoOutput(t, r, time.Minute)
	d.checkNothingIsLeft(t)

	// Only the commands and table headers are the same in every run. The other lines depend on which node leads etcd and
	// on which probes failed.
	stable := regexp.MustCompile(`^\$ vipctl (owner|etcd|doctor|failover-test .*--yes)$|^# |^[A-Z]+  [A-Z ]+$`)
	sample := fence.FindAllStringSubmatch(readRepoFile(t, "README.md"), 2)[1][2] // follows the demo command
	output := normalizeLines(r.Stdout)
	for source, lines := range map[string][]string{"README": strings.Split(sample, "\n"), "picture": pictureRows(t)} {
		lines = slices.DeleteFunc(lines, func(line string) bool { return !stable.MatchString(line) })
		if len(lines) < 3 {
			t.Errorf("the %s has only these commands and headers: %q", source, lines)
		}
		for _, line := range lines {
			if !slices.Contains(output, normalizeLines(line)[0]) {
				t.Errorf("the %s has %q, but the demo printed\n%s", source, line, r.Stdout)
			}
		}
	}
}

// pictureRows returns the text of the README's picture.
func pictureRows(t *testing.T) (rows []string) {
	t.Helper()
	tag := regexp.MustCompile(`<.*?>`)
	for _, row := range regexp.MustCompile(`(?m)^<text x.*$`).FindAllString(readRepoFile(t, "docs/images/drill.svg"), -1) {
		rows = append(rows, html.UnescapeString(tag.ReplaceAllString(row, "")))
	}
	return rows
}
