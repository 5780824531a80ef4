//go:build integration || slow

package roll

import (
	"testing"

	"github.com/vipctl/vipctl/pkg/chaos"
)

func TestPlanRefusesOnlyWhatIsCertain(t *testing.T) {
	t.Setenv("NODES", "cp-1,cp-2,cp-3")
	cases := map[string]rollCase{}
	for name, command := range map[string]string{
		"verb in a file name":    "sh -c " + reboot + " && talosctl -n $NODES etcd status >> reboot.log",
		"verb in a comment":      "sh -c " + reboot + "; talosctl -n cp-1,cp-3 version # after the reboot",
		"verb before the node":   "sh -c talosctl -n cp-1,cp-3 version > upgrade-{}.txt; " + reboot,
		"variable that env sets": "env NODES={} sh -c talosctl -n $NODES reboot",
		"script selects a call":  "sh -c if [ {} = 192.0.2.3 ]; then talosctl -n cp-3 reboot; else " + reboot + "; fi",
		"another cluster":        "sh -c talosctl --context test -n cp-1,cp-3 reboot; " + reboot,
		"dry run":                "sh -c talosctl -n cp-1,cp-3 apply -m reboot --dry-run; " + reboot,
	} {
		cases[name] = rollCase{command: command, effect: rebootsInto(noChange), want: chaos.ResultPass, wantActed: allNodes}
	}
	cases["private image with its own tags"] = rollCase{
		command: upgrade + ":1.0.3", effect: rebootsInto(release("v1.14.1")), want: chaos.ResultPass, wantActed: allNodes, wantCaveat: "Image not verified",
	}
	cases["official image of Talos 1.0"] = rollCase{
		command: "talosctl -n {} upgrade -i ghcr.io/siderolabs/installer:v1.0.3", want: chaos.ResultRefused, wantErr: "too new to downgrade",
	}
	runCases(t, cases)
}
