//go:build linux && (integration || slow)

package roll

import (
	"fmt"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/pkg/lab"
	"github.com/vipctl/vipctl/tests/e2etest"
)

// secretSettings has a secret in each kind of setting that a lab node accepts.
const secretSettings = `machine:
  env: {PROXY_USER: %[1]s}
  files: [{path: /var/%[2]d, op: create, permissions: 0o600, content: %[1]s}]
  install: {extraKernelArgs: [option=%[1]s]}
  kubelet: {extraConfig: {staticPodURLHeader: {X-Name: [%[1]s]}}}
  nodeAnnotations: {example.com/note: %[1]s}
  registries:
    config: {example.com: {auth: {username: a, password: %[1]s}}}
    mirrors: {example.com: {endpoints: ["https://user:%[1]s@example.com"]}}
cluster:
  controllerManager: {extraArgs: {custom: %[1]s, client-secret: %[1]s}, env: {NAME: %[1]s}}
  extraManifests: ["https://example.com/%[1]s/a.yaml"]
  extraManifestHeaders: {X-Name: %[1]s}
  inlineManifests: [{name: manifest-%[2]d, contents: %[1]s}]
---
apiVersion: v1alpha1
kind: ExtensionServiceConfig
name: extension
environment: [NAME=%[1]s]
`

const patchAndFail = `--all --no-reboot -- sh -c 'talosctl -n {} patch mc --mode no-reboot -p @patch.yaml && test -e corrected'`

func TestUndoOfAStoppedRoll(t *testing.T) {
	t.Parallel()
	shared := newRollLab(t, lab.Spec{TalosVersion: "v1.12.6"})

	t.Run("is printed while the node has the change", func(t *testing.T) {
		l := shareLab(t, shared.Lab)
		const readConfig = "talosctl -n $(address $A) get machineconfig v1alpha1"
		original := l.shell(readConfig)
		l.writeFile("patch.yaml", "machine: {nodeLabels: {typo: a}, sysctls: {vm.swappiness: '1'}}")
		stopped := l.roll(patchAndFail)
		if stopped.Code != e2etest.ExitStopped || len(stopped.Roll.Undo) != 1 {
			t.Fatalf("want a stop with one undo\n%s", stopped.Result)
		}
		undo := stopped.Roll.Undo[0].Fix[1].Text
		expectUndo := func(want bool) {
			t.Helper()
			for _, command := range []string{"doctor", "runs show " + stopped.RunID, "roll --continue --dry-run", "roll --all --dry-run"} {
				if r := l.shell("vipctl " + command); strings.Contains(r.Stdout+r.Stderr, undo) != want {
					t.Errorf("want the undo: %t\n%s", want, r)
				}
			}
		}
		expectUndo(true)
		if l.mustRun(undo); original.Code != 0 || l.shell(readConfig).Stdout != original.Stdout {
			t.Errorf("%s has not restored the configuration\n%s", undo, original)
		}
		expectUndo(false)
	})

	t.Run("has no secret", func(t *testing.T) {
		l := shareLab(t, shared.Lab)
		l.writeFile("planted.yaml", fmt.Sprintf(secretSettings, "firstplanted", 1))
		l.writeFile("patch.yaml", fmt.Sprintf(secretSettings, "secondplanted", 2))
		l.mustRun("talosctl -n $(address $A) patch mc --mode no-reboot -p @planted.yaml")
		stopped := l.roll(patchAndFail)
		output := stopped.Stdout + stopped.Stderr
		if !strings.Contains(output, "edit machineconfig") || !strings.Contains(output, "machine.env.PROXY_USER") {
			t.Fatalf("want the names of the settings, and the editor\n%s", stopped.Result)
		}
		for _, command := range []string{
			"doctor -o json --save $XDG_STATE_HOME/snapshot.json", "runs show last", "runs show last -o html", "recover", "roll --continue --yes",
		} {
			r := l.shell("vipctl " + command)
			output += r.Stdout + r.Stderr
		}
		files := l.shell(`find "$XDG_STATE_HOME" -type f -exec cat {} +`).Stdout
		if strings.Contains(output+files, "planted") || !strings.Contains(files, "PROXY_USER") {
			t.Errorf("a secret is in the output or the files, or the record is missing:\n%s\n%s", output, files)
		}
	})
}
