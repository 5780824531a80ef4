//go:build linux && (integration || slow)

package cli

import (
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/testenv"
	"github.com/vipctl/vipctl/tests/e2etest"
)

// guideElement matches a heading, a comment that controls the test, or a code block. See CONTRIBUTING.md.
var guideElement = regexp.MustCompile(`(?m:^#+ (.*)$)|(?-s:<!-- (lab|test|file): (.*) -->)|` + fence.String())

// unattended replaces the start of a command that would prompt, or take too long.
var unattended = strings.NewReplacer(
	"vipctl failover-test --mode ", "vipctl failover-test --yes --baseline 1s --settle 2s --cooldown 0s --interval 100ms --probe-timeout 500ms --mode ",
	"vipctl roll ", "vipctl roll --yes ",
	"vipctl monitor --", "timeout -s INT 5 vipctl monitor --",
)

// disruptiveCommand matches the commands that must succeed at the first attempt.
var disruptiveCommand = regexp.MustCompile(`vipctl (failover-test --mode|roll) |(^|&& )talosctl |kubectl .*(delete|restart) `)

// nightlyGuides are slow. Required tests in tests/doctor, tests/drill and tests/roll cover their procedures.
var nightlyGuides = append([]string{"drills.md", "roll.md"}, procedureGuides...)

// shellFunctions are available to the hidden commands of a guide.
const shellFunctions = `create_daemonset() {
	printf '{"apiVersion":"apps/v1","kind":"DaemonSet","metadata":{"name":"%s"}}' "$1" |
		kubectl --server https://10.5.0.2:6443 -n kube-system create --validate=false -f -
}
`

// procedure is the part of a guide that runs in one lab.
type procedure struct {
	heading  string
	labFlags []string
	files    map[string]string
	steps    []documentedCommand
}

// TestGuides follows the transcripts of each page, and compares the output.
func TestGuides(t *testing.T) {
	t.Parallel()
	for _, page := range documentPaths(t) {
		if path.Dir(page) != "docs" {
			continue
		}
		name := path.Base(page)
		for _, p := range parseProcedures(page, readRepoFile(t, page)) {
			t.Run(name+"/"+p.heading, func(t *testing.T) {
				if slices.Contains(nightlyGuides, name) {
					testenv.OnlyNightly(t)
				}
				for _, program := range []string{"talosctl", "kubectl"} {
					if _, err := exec.LookPath(program); err != nil && slices.Contains(procedureGuides, name) {
						t.Skip("requires the real", program)
					}
				}
				t.Parallel()
				p.follow(t)
			})
		}
	}
}

// parseProcedures returns the transcripts of a page with their files and hidden commands, grouped by lab.
func parseProcedures(page, text string) []*procedure {
	current := &procedure{heading: "start", files: map[string]string{}}
	all := []*procedure{current}
	var heading, file string
	for _, m := range guideElement.FindAllStringSubmatch(text, -1) {
		switch directive, argument, code := m[2], m[3], dedent(m[5]); {
		case m[1] != "":
			heading = m[1]
		case directive == "lab":
			current = &procedure{heading: heading, labFlags: strings.Fields(argument), files: map[string]string{}}
			all = append(all, current)
		case directive == "test":
			current.steps = append(current.steps, documentedCommand{where: page, line: argument})
		case directive == "file":
			file = argument
		case file != "":
			current.files[file], file = code, ""
		case strings.HasPrefix(code, "$ "):
			current.steps = append(current.steps, parseTranscript(page, code)...)
		}
	}
	return slices.DeleteFunc(all, func(p *procedure) bool { return len(p.steps) == 0 })
}

// start starts the lab, and writes the files. It returns the shell commands that must precede each step.
func (p *procedure) start(t *testing.T) (lab *e2etest.Lab, setUp string) {
	t.Helper()
	lab = e2etest.NewLab(t, append([]string{"--lease-ttl", "5s", "--boot-time", "500ms", "--kubelet-delay", "2s"}, p.labFlags...)...)
	if slices.Contains(p.labFlags, "--no-vip") || slices.Contains(p.labFlags, "--endpoint") { // doctor reports these labs
		lab.WaitForExitCode(0, "can-i", "reboot")
	} else {
		lab.WaitForNoProblems()
	}
	dir := t.TempDir()
	for name, content := range p.files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return lab, shellFunctions + fmt.Sprintf("cd '%s'; export XDG_STATE_HOME=$PWD PATH=%s:$PATH; ", dir, e2etest.BestTalosctlDir(t))
}

func (p *procedure) follow(t *testing.T) {
	lab, setUp := p.start(t)
	for _, step := range p.steps {
		followStep(lab, setUp, step)
	}
}

// followStep repeats a read-only command until it prints the documented output, because the cluster may still be changing.
func followStep(lab *e2etest.Lab, setUp string, step documentedCommand) {
	t := lab.T
	t.Helper()
	runsOnce := step.output == "" || (disruptiveCommand.MatchString(step.line) && !strings.Contains(step.line, "--dry-run"))
	e2etest.Eventually(t, step.line+" prints the documented output", func() (string, bool) {
		r := lab.Shell(setUp + unattended.Replace(step.line))
		missing := step.missingLines(r.Stdout + r.Stderr)
		problem := fmt.Sprintf("missing lines: %q\n%s", missing, r)
		if runsOnce && (r.Code != 0 || len(missing) > 0) {
			t.Fatalf("%s: %s", step.line, problem)
		}
		if len(missing) == 0 {
			t.Logf("$ %s\n%s%s", step.line, r.Stderr, r.Stdout)
		}
		return problem, len(missing) == 0
	})
}
