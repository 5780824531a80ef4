package roll

import (
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/chaos"
)

func TestPlanWarnsOfSlips(t *testing.T) {
	for command, want := range map[string]string{
		upgradeWithoutImage:                             "without --image",
		upgradeWithoutImage + " --talos-version 1.15.0": "skips Talos 1.14",
		upgradeWithoutImage + " --talos-version 1.14.1 --schematic-id " + oldSchematic: "",
		upgradeWithoutImage + " --talos-version 1.14.1 --schematic-id " + newSchematic: "system extensions",
		upgrade + ":v1.12.6":                                                    "downgrades cp-2",
		upgrade + ":v1.14.1":                                                    "system extensions",
		upgrade + "/" + oldSchematic + ":v1.14.1":                               "",
		"sh -c " + upgrade + "/$SCHEMATIC:v1.14.1":                              "",
		patch + " --mode no-reboot":                                             "--no-reboot",
		patch + " --mode=try":                                                   "--no-reboot",
		patch + " -m staged":                                                    "cannot be verified",
		"sh -c " + patch + " --mode staged && " + reboot:                        "",
		"sh -c talosctl -n {},cp-3 patch mc && " + reboot:                       "configuration of cp-3",
		patch + " --mode try":                                                   "reverts",
		"talosctl -n {} apply-config -f cp-1.yaml":                              "same configuration",
		"talosctl -n {} apply-config -f {}.yaml":                                "",
		"sh -c (talosctl -n {} shutdown)":                                       "does not return",
		"talosctl -n {} shutdown":                                               "does not return",
		"talosctl -n {} reset --reboot":                                         "does not return",
		"talosctl -n {} reset --reboot --system-labels-to-wipe STATE,EPHEMERAL": "does not return",
		"talosctl -n {} reset --reboot --system-labels-to-wipe EPHEMERAL":       "",
		"talosctl -n {} upgrade-k8s":                                            "without a roll",
		"talosctl -n {} upgrade-k8s --to 1.36.0":                                "-n NODE -e NODE upgrade-k8s",
		"task reboot":                                                           "needs --nodes",
		"task reboot NODE={}":                                                   "",
		reboot:                                                                  "",
	} {
		simulate(t, command, func(t *testing.T, c *simulation) {
			r := c.newRoll(command)
			r.NoReboot = false
			if _, _, err := r.Plan(t.Context()); err != nil {
				t.Fatal(err)
			}
			if got := strings.Join(r.Warnings(r.latest.State), "\n"); !strings.Contains(got, want) || (got == "") != (want == "") {
				t.Errorf("warnings = %q; want %q", got, want)
			}
		})
	}
}

func TestPlanShowsTheWarningsOfCanI(t *testing.T) {
	for command, want := range map[string]string{"": "cp-2 is down", patch: "change restarts"} {
		simulate(t, want, func(t *testing.T, c *simulation) {
			c.during(0, forever, snap.SetClusterEndpoint("https://"+c.snapshot().Nodes[1].At()+":6443"))
			r := c.newRoll(command)
			if _, _, err := r.Plan(t.Context()); err != nil || !strings.Contains(strings.Join(r.Warnings(r.latest.State), " "), want) {
				t.Errorf("error = %v, warnings = %q; want a warning about the endpoint", err, r.Warnings(r.latest.State))
			}
		})
	}
}

func TestCommandMustNotChangeAnotherNode(t *testing.T) {
	const refused = chaos.ResultRefused
	other := snap.Healthy(3).Nodes[2].At()
	runCases(t, map[string]rollCase{
		"script":  {command: `sh -c echo {}; talosctl -n "cp-1,cp-3" reboot`, want: refused, wantErr: "cp-1 and cp-3"},
		"wrapper": {command: "mise exec -- talosctl -n {},cp-3 reboot", want: refused, wantErr: "would change cp-3"},
		"etcd":    {command: "talosctl -n {},cp-3 etcd leave", want: refused, wantErr: "would change cp-3"},
		"patch":   {command: patch + " -n cp-3", want: refused, wantErr: "would change cp-3"},
		"alias of apply-config, as released": {
			command: "talosctl -n {},cp-3 apply -f {}.yaml", effect: rebootsInto(noChange), want: chaos.ResultPass, wantActed: allNodes,
		},
		"query of all nodes": {
			command: "sh -c talosctl -n $NODES etcd status && " + reboot, effect: rebootsInto(noChange), want: chaos.ResultPass, wantActed: allNodes,
		},
		"second node":   {command: "talosctl -n {}," + other + " reboot", want: refused, wantErr: "would change cp-3"},
		"swapped flags": {command: "talosctl -e {} --nodes=cp-3 reboot", want: refused, wantErr: "would change cp-3"},
		"endpoint":      {command: "talosctl -e " + other + " -n {} reboot", effect: rebootsInto(noChange), want: chaos.ResultPass, wantActed: allNodes},
	})
}
