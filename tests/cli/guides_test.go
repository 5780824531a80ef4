//go:build linux && (integration || slow)

package cli

import (
	"fmt"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/testenv"
	"github.com/vipctl/vipctl/tests/e2etest"
)

var (
	labFlagsComment = regexp.MustCompile(`<!-- lab: (.*) -->`)
	// guideStep matches a hidden command that prepares the next transcript, or else a code block.
	guideStep = regexp.MustCompile(`(?-s:<!-- test: (.*) -->)|` + fence.String())
)

// disruptiveCommands maps the commands that must run only once to the form in which the test runs them.
var disruptiveCommands = map[string]string{
	"vipctl failover-test --mode ": "vipctl failover-test --yes --baseline 1s --settle 2s --cooldown 0s --interval 100ms --probe-timeout 500ms --mode ",
	"vipctl roll ":                 "vipctl roll --yes ",
	"talosctl ":                    "talosctl ",
}

// nightlyGuides are slow. Required tests in tests/doctor, tests/drill and tests/roll cover their procedures.
var nightlyGuides = []string{"drills.md", "nodes.md", "recovery.md", "roll.md"}

// TestGuides follows the transcripts of each page in a lab of its own, and compares the output.
func TestGuides(t *testing.T) {
	t.Parallel()
	for _, page := range documentPaths(t) {
		text := readRepoFile(t, page)
		steps := guideSteps(page, text)
		if path.Dir(page) != "docs" || len(steps) == 0 {
			continue
		}
		t.Run(path.Base(page), func(t *testing.T) {
			if slices.Contains(nightlyGuides, path.Base(page)) {
				testenv.OnlyNightly(t)
			}
			for _, program := range []string{"talosctl", "kubectl"} {
				if _, err := exec.LookPath(program); err != nil && path.Base(page) == "nodes.md" {
					t.Skip("requires the real", program)
				}
			}
			t.Parallel()
			flags := []string{"--lease-ttl", "5s", "--boot-time", "500ms"}
			if m := labFlagsComment.FindStringSubmatch(text); m != nil {
				flags = append(flags, strings.Fields(m[1])...)
			}
			lab := e2etest.NewLab(t, flags...)
			if !slices.Contains(flags, "--no-vip") {
				lab.WaitForNoProblems()
			}
			dir := t.TempDir()
			setUp := fmt.Sprintf("cd %s; export XDG_STATE_HOME=%s PATH=%s:$PATH; ", dir, dir, e2etest.BestTalosctlDir(t))
			for _, step := range steps {
				followStep(lab, setUp, step)
			}
		})
	}
}

// guideSteps returns the commands of a page's transcripts, and the hidden commands between them.
func guideSteps(page, text string) (steps []documentedCommand) {
	for _, m := range guideStep.FindAllStringSubmatch(text, -1) {
		if hidden, code := m[1], dedent(m[3]); hidden != "" {
			steps = append(steps, documentedCommand{page, hidden, ""})
		} else if strings.HasPrefix(code, "$ ") {
			steps = append(steps, parseTranscript(page, code)...)
		}
	}
	return steps
}

// followStep repeats a read-only command until it prints the documented output, because the cluster may still be changing.
func followStep(lab *e2etest.Lab, setUp string, step documentedCommand) {
	t := lab.T
	t.Helper()
	line, runsOnce := step.line, step.output == ""
	for prefix, replacement := range disruptiveCommands {
		if rest, found := strings.CutPrefix(step.line, prefix); found {
			line, runsOnce = replacement+rest, true
		}
	}
	if strings.HasPrefix(line, "vipctl monitor --") { // runs until it is interrupted
		line = "timeout -s INT 5 " + line
	}
	e2etest.Eventually(t, step.line+" prints the documented output", func() (string, bool) {
		r := lab.Shell(setUp + line)
		missing := step.missingLines(r.Stdout + r.Stderr)
		problem := fmt.Sprintf("missing lines: %q\n%s", missing, r)
		if runsOnce && (r.Code != 0 || len(missing) > 0) {
			t.Fatalf("%s: %s", step.line, problem)
		}
		return problem, len(missing) == 0
	})
}
