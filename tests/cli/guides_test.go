//go:build linux && (integration || slow)

package cli

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/internal/testutil/testenv"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/lab"
	"github.com/vipctl/vipctl/tests/e2etest"
)

// guideElement matches a heading, a comment that controls the test, or a code block. See CONTRIBUTING.md.
var guideElement = regexp.MustCompile(`(?m:^#+ (.*)$)|(?-s:<!-- (lab|test|file|exit): (.*) -->)|` + fence.String())

// unattended replaces the start of a command that would prompt, or take too long.
var unattended = strings.NewReplacer(
	"vipctl failover-test --mode ", "vipctl failover-test --yes --baseline 1s --settle 2s --cooldown 0s --interval 100ms --probe-timeout 500ms --mode ",
	"vipctl roll ", "vipctl roll --yes ",
	"vipctl monitor --", "start_and_stop_monitor --",
)

// query matches the commands that change nothing in the cluster. All other commands must succeed at the first attempt.
var query = regexp.MustCompile(`^vipctl (owner|etcd|doctor|can-i|power status|monitor report)[^&|]*$|^vipctl .* --dry-run|^(talosctl|kubectl) [^&|]*\bget `)

// queryLimit is how long a query may take to show the documented state. Only a hang should reach this limit.
const queryLimit = 5 * time.Minute

// slowPass is the result of a drill on a busy machine. TestTiming rejects it.
const slowPass = "PASS (slow)"

// testDirectory matches the directory in which the commands run.
var testDirectory = regexp.MustCompile(`/\S*/Test[^/]*/\d+`)

// nightlyGuides are slow. Required tests in tests/doctor, tests/drill and tests/roll cover their procedures.
var nightlyGuides = append([]string{"drills.md", "roll.md"}, procedureGuides...)

// shellFunctions are available to the hidden commands of a guide.
const shellFunctions = `create_daemonset() {
	printf '{"apiVersion":"apps/v1","kind":"DaemonSet","metadata":{"name":"%s"}}' "$1" |
		kubectl --server https://10.5.0.2:6443 -n kube-system create --validate=false -f -
}
start_monitor() {
	: >monitor.log
	vipctl monitor "$@" >>monitor.log 2>&1 &
	until grep -q Watching monitor.log; do
		kill -0 $! || { cat monitor.log; return 1; }
		sleep 0.1
	done
}
start_and_stop_monitor() {
	start_monitor "$@"
	cat monitor.log
	kill -INT $!
	wait $!
}
`

// procedure is the part of a guide that runs in one lab.
type procedure struct {
	heading  string
	labFlags []string
	files    map[string]string
	steps    []step
}

// step is a command with its expected exit code.
type step struct {
	documentedCommand
	exitCode int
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
	var exitCodes []string
	for _, m := range guideElement.FindAllStringSubmatch(text, -1) {
		switch directive, argument, code := m[2], m[3], dedent(m[5]); {
		case m[1] != "":
			heading = m[1]
		case directive == "lab":
			current = &procedure{heading: heading, labFlags: strings.Fields(argument), files: map[string]string{}}
			all = append(all, current)
		case directive == "test":
			current.steps = append(current.steps, step{where: page, line: argument})
		case directive == "file":
			file = argument
		case directive == "exit":
			exitCodes = strings.Fields(argument)
		case file != "":
			current.files[file], file = code, ""
		case strings.HasPrefix(code, "$ "):
			for _, command := range parseTranscript(page, code) {
				s := step{documentedCommand: command}
				if len(exitCodes) > 0 {
					s.exitCode, _ = strconv.Atoi(exitCodes[0])
					exitCodes = exitCodes[1:]
				}
				current.steps = append(current.steps, s)
			}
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
	waitForDiscovery(lab)
	dir := t.TempDir()
	for name, content := range p.files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return lab, shellFunctions + fmt.Sprintf("cd '%s'; export XDG_STATE_HOME=$PWD PATH=%s:$PATH; ", dir, e2etest.BestTalosctlDir(t))
}

// waitForDiscovery waits until the control plane nodes have discovered each other, as those of a real cluster did long ago.
// Without quorum, discovery is the only source of an unreachable node's name.
func waitForDiscovery(lab *e2etest.Lab) {
	lab.T.Helper()
	file := filepath.Join(lab.T.TempDir(), "snapshot.json")
	e2etest.Eventually(lab.T, "complete discovery", func() (e2etest.Result, bool) {
		r := lab.RunVipctl("doctor", "--save", file)
		s := snap.Load(lab.T, file)
		isIncomplete := func(n *cluster.Node) bool {
			peers := slices.DeleteFunc(n.Discovery.Value, func(p cluster.PeerAddress) bool { return !p.ControlPlane })
			return n.Reachable.Known() && len(peers) < len(s.Nodes)
		}
		return r, !slices.ContainsFunc(s.Each(), isIncomplete)
	})
}

func (p *procedure) follow(t *testing.T) {
	lab, setUp := p.start(t)
	for _, s := range p.steps {
		s.line = unattended.Replace(s.line)
		s.check(lab, setUp)
	}
}

// check runs the command, and compares its exit code and output. It repeats a query until both match, because the cluster
// may still be changing.
func (s step) check(lab *e2etest.Lab, setUp string) {
	t := lab.T
	t.Helper()
	for end := time.Now().Add(queryLimit); ; time.Sleep(200 * time.Millisecond) {
		// The options make each command of a loop or pipeline count. One stream keeps the order that a terminal shows.
		r := lab.Run("bash", "-e", "-o", "pipefail", "-c", setUp+"exec 2>&1; "+s.line)
		output := strings.ReplaceAll(testDirectory.ReplaceAllString(r.Stdout, "/root"), lab.Name, "prod")
		if strings.Contains(output, slowPass) {
			testenv.TimingErrorf(t, "%s: %s: a drill was slower than documented\n%s", s.where, s.line, output)
			output = strings.ReplaceAll(output, slowPass, "PASS")
		}
		var err error
		if s.isTranscript {
			err = matchOutput(s.output, output, runningControlPlanes(lab))
		}
		if r.Code != s.exitCode {
			err = errors.Join(err, fmt.Errorf("exit code %d; want %d", r.Code, s.exitCode))
		}
		if err == nil {
			t.Logf("$ %s\n%s", s.line, output)
			return
		}
		if !query.MatchString(s.line) || time.Now().After(end) {
			t.Fatalf("%s: %s: %v\n%s%s", s.where, s.line, err, output, r.Stderr)
		}
	}
}

// runningControlPlanes returns the nodes that can have won an election.
func runningControlPlanes(l *e2etest.Lab) (names []string) {
	l.T.Helper()
	status, err := l.Status(l.T.Context())
	if err != nil {
		l.T.Fatal(err)
	}
	for _, n := range status.Nodes {
		if n.Role == lab.RoleControlPlane && n.Power != lab.PowerOff {
			names = append(names, n.Name)
		}
	}
	return names
}
