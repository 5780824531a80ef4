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

	"github.com/vipctl/vipctl/tests/e2etest"
)

// TestDocumentedCommands runs the documented commands in a healthy lab. Each command must succeed, and print its
// documented output. TestGuides covers the transcripts in docs/.
func TestDocumentedCommands(t *testing.T) {
	t.Parallel()
	lab := e2etest.NewLab(t, "--lease-ttl", "5s")
	lab.WaitForNoProblems()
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
		for _, p := range block {
			if p.isTranscript && strings.HasPrefix(p.where, "docs/") {
				continue
			}
			i := slices.IndexFunc(skippedCommands, func(e struct{ line, why string }) bool { return strings.HasPrefix(p.line, e.line) })
			if i >= 0 {
				unused[i].line = ""
			}
			// A line with a placeholder, such as "vipctl power status [NODE]", is a synopsis.
			if i >= 0 || (done[p.line] && p.output == "") || regexp.MustCompile(`\b[A-Z]{2,}\b`).MatchString(p.line) {
				continue
			}
			done[p.line] = true
			step{documentedCommand: p}.check(lab, at)
		}
	}
	for _, e := range unused {
		if e.line != "" {
			t.Errorf("no document has a command %q", e.line)
		}
	}
}
