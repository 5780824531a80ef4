//go:build linux && (integration || slow)

package cli

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/tests/e2etest"
)

// TestDocumentedCommands runs each documented code block in a healthy lab. A command with documented output
// must print that output, apart from numbers and node names. All other commands must succeed. Commands are
// retried for a few seconds, because faults do not take effect immediately.
func TestDocumentedCommands(t *testing.T) {
	t.Parallel()
	lab := e2etest.NewLab(t, "--lease-ttl", "5s")
	dir := t.TempDir()
	for name, source := range map[string]string{
		"controlplane.yaml": "controlplane", "worker.yaml": "worker", "clusterconfig/cp-1.yaml": "controlplane", "talos/cp-1.yaml": "controlplane",
	} {
		file := filepath.Join(dir, name)
		text := strings.ReplaceAll(readRepoFile(t, "pkg/lint/internal/schema/talos/"+source+"-1.14.yaml"), "192.0.2.1", "10.5.0.50")
		if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	const run = "01MAAHEKKA1JAT73A71XBDEN2H" // a drill that passed
	if err := os.CopyFS(filepath.Join(dir, "state/vipctl/runs", run), os.DirFS("../../pkg/commands/testdata/releases/97fb248/runs/"+run)); err != nil {
		t.Fatal(err)
	}
	at := "export HOME=" + dir + " XDG_STATE_HOME=" + dir + "/state; cd; "
	const setUpHome = `mkdir .talos .kube; cp $TALOSCONFIG .talos/config; cp $KUBECONFIG .kube/config
		cp $TALOSCONFIG reader.yaml; echo 'machine: {}' >patch.yaml`
	if r := lab.Shell(at + setUpHome); r.Code != 0 {
		t.Fatal(r)
	}
	unused, done := slices.Clone(skippedCommands), map[string]bool{}
	for _, block := range commandLines(t) {
		broken := false
		for _, p := range block {
			i := slices.IndexFunc(skippedCommands, func(e struct{ line, why string }) bool { return strings.HasPrefix(p.line, e.line) })
			if i >= 0 {
				unused[i].line = ""
			}
			// A line with a placeholder, such as "vipctl power status [NODE]", is a synopsis.
			if i >= 0 || (done[p.line] && p.output == "") || regexp.MustCompile(`\b[A-Z]{2,}\b`).MatchString(p.line) {
				continue
			}
			done[p.line] = true
			broken = broken || strings.Contains(p.line, " fault inject ")
			for end := time.Now().Add(30 * time.Second); ; time.Sleep(200 * time.Millisecond) {
				r := lab.Shell(at + p.line)
				missing := p.missingLines(strings.ReplaceAll(r.Stdout+r.Stderr, lab.Name, "default"))
				if len(missing) == 0 && (r.Code == 0 || p.output != "") {
					break
				}
				if time.Now().After(end) {
					t.Errorf("%s has %q, and below it other lines, if any: %q\n%s", p.where, p.line, missing, r)
					break
				}
			}
		}
		if broken {
			lab.Fault("undo", "--all")
			lab.WaitForExitCode(0, "doctor")
		}
	}
	for _, e := range unused {
		if e.line != "" {
			t.Errorf("no document has a command %q", e.line)
		}
	}
}

// missingLines returns the documented output lines that the command did not print.
func (p documentedCommand) missingLines(output string) []string {
	lines := normalizeLines(output)
	return slices.DeleteFunc(normalizeLines(p.output), func(want string) bool { return slices.Contains(lines, want) })
}
