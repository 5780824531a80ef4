//go:build linux && slow

package roll

import (
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"github.com/vipctl/vipctl/pkg/lab"
	"github.com/vipctl/vipctl/pkg/lab/truth"
	"github.com/vipctl/vipctl/pkg/report"
	"github.com/vipctl/vipctl/tests/e2etest"
)

func init() {
	rollScenarios = slices.Concat(rollScenarios, harmfulRolls, degradedClusterRolls, identityRolls, commandRolls, vipRolls)
}

// harmfulRolls break something or have no effect.
var harmfulRolls = []rollScenario{
	{
		name:      "terminates the command when another node is lost",
		args:      `$A --node-timeout 25s -- sh -c 'vipctl lab fault inject power-off $B; sleep 15; talosctl -n {} reboot'`,
		wantCodes: []int{e2etest.ExitNotRecovered}, wantStarted: "$A", wantError: "$B",
		check: checkNoSequenceOnTarget,
	},
	{
		name:      "stops although the lost node returns",
		prepare:   restorePowerLater,
		args:      `$A --node-timeout 1m -- sh -c 'vipctl lab fault inject power-off $B; sleep 15; talosctl -n {} reboot'`,
		wantCodes: []int{e2etest.ExitStopped}, wantStarted: "$A", wantBooted: "$B", wantError: "$B",
		check: checkNoSequenceOnTarget,
	},
	{
		name:      "stops at an unreachable time server",
		args:      `$A $OWNER --node-timeout 20s --no-reboot -- sh -c 'vipctl lab fault inject no-time-server $(cat {}.name)'`,
		wantCodes: []int{e2etest.ExitStopped}, wantStarted: "$A", wantError: "time server",
	},
	{
		name:      "stops at a bad etcd flag",
		args:      "$A $OWNER --node-timeout 20s --no-reboot -- " + e2etest.PatchCommand(e2etest.BadEtcdFlagPatch),
		wantCodes: []int{e2etest.ExitStopped}, wantStarted: "$A", wantError: "etcd",
	},
	{
		name:      "stops at a bad kube-apiserver flag",
		args:      "$A $OWNER --node-timeout 35s --no-reboot -- " + e2etest.PatchCommand(e2etest.BadAPIServerFlagPatch),
		wantCodes: []int{e2etest.ExitNotRecovered}, wantStarted: "$A", wantPatched: "$A", wantError: "kube-apiserver",
	},
	{
		name:      "stops at a bad kubelet flag",
		args:      "$A $OWNER --node-timeout 20s --no-reboot -- " + e2etest.PatchCommand(e2etest.BadKubeletFlagPatch),
		wantCodes: []int{e2etest.ExitNotRecovered}, wantStarted: "$A", wantError: "kubelet",
	},
	{
		name:      "stops at a setting that a controller rejects",
		args:      "$A $OWNER --node-timeout 20s --no-reboot -- " + e2etest.PatchCommand(e2etest.BadKubeletFieldPatch),
		wantCodes: []int{e2etest.ExitStopped}, wantStarted: "$A", wantError: "maxPod",
		check: func(l *rollLab, _ rollResult) {
			l.shell("vipctl can-i reboot $A").AssertOutput(l.T, e2etest.ExitStopped, "maxPod")
		},
	},
	{
		name:      "names the rejected setting after a reboot",
		args:      "$A $OWNER --node-timeout 90s -- " + e2etest.PatchCommand(e2etest.BadKubeletFieldPatch) + " --mode reboot",
		wantCodes: []int{e2etest.ExitNotRecovered}, wantStarted: "$A", wantBooted: "$A", wantError: "maxPod",
	},
	{
		name:      "stops at a rollback despite --no-reboot",
		faults:    []string{"upgrade-rollback $A"},
		args:      "$A $OWNER --no-reboot -- talosctl -n {} upgrade --image registry.test/installer:v1.14.9",
		wantCodes: []int{e2etest.ExitStopped}, wantStarted: "$A", wantBooted: "$A", wantError: "instead of v1.14.9",
	},
	{
		name:      "does not reboot a node 4s after another lost power",
		args:      `$A --node-timeout 25s -- sh -c 'vipctl lab fault inject power-off $B; sleep 4; talosctl -n {} reboot'`,
		wantCodes: []int{e2etest.ExitNotRecovered}, wantStarted: "$A", wantError: "$B",
		check: checkNoSequenceOnTarget,
	},
	{
		name:      "refuses an unsupported version step",
		spec:      lab.Spec{TalosVersion: "v1.13.9"},
		args:      "--all --dry-run -- talosctl -n {} upgrade --image registry.test/installer:v1.9.0",
		wantCodes: []int{e2etest.ExitRefused}, wantError: "too new",
		check: func(l *rollLab, _ rollResult) {
			l.shell("vipctl can-i upgrade $A --image registry.test/installer:v1.9.0").AssertOutput(l.T, e2etest.ExitStopped, "too new")
		},
	},
	{
		name:      "stops at a rollback to another schematic",
		faults:    []string{"upgrade-rollback $A"},
		args:      "$A -- talosctl -n {} upgrade --image " + e2etest.OtherSchematicImage,
		wantCodes: []int{e2etest.ExitStopped}, wantStarted: "$A", wantBooted: "$A", wantError: "schematic",
	},
	{
		name:   "verifies the image of an upgrade in a script",
		faults: []string{"upgrade-rollback $A"},
		prepare: func(l *rollLab) {
			l.writeFile("maintain.sh", "talosctl -n $1 upgrade --image registry.test/installer:v1.14.9")
		},
		args:      "$A -- sh maintain.sh {}",
		wantCodes: []int{e2etest.ExitStopped}, wantStarted: "$A", wantBooted: "$A", wantError: "instead of v1.14.9",
	},
	{
		name:   "reports an unchanged image behind a script that bypasses the shim",
		faults: []string{"upgrade-rollback $A"},
		prepare: func(l *rollLab) {
			l.writeFile("maintain.sh", "PATH=${PATH#*:} talosctl -n $1 upgrade --image registry.test/installer:v1.14.9")
		},
		args:      "$A -- sh maintain.sh {}",
		wantCodes: []int{0}, wantStarted: "$A", wantBooted: "$A", wantCaveat: "image did not change",
	},
}

// degradedClusterRolls start in a cluster that has a problem. While an etcd member is down, each query takes a whole
// timeout, so those rolls end at their own limit for a component instead of a short node timeout.
var degradedClusterRolls = []rollScenario{
	{
		name:   "stops if etcd is still down",
		faults: []string{"etcd-kill $A --hold"},
		args:   "$A $OWNER --node-timeout 5m --no-reboot -- true {}", acceptsSuggestion: true,
		wantCodes: []int{e2etest.ExitStopped}, wantStarted: "$A", wantError: "still",
		check: checkNoRecoveryClaim,
	},
	{
		name:   "reports that etcd is still down on the last node",
		faults: []string{"etcd-kill $A --hold"},
		args:   "$A --node-timeout 5m --no-reboot -- true {}", acceptsSuggestion: true,
		wantCodes: []int{e2etest.ExitStopped}, wantStarted: "$A", wantError: "still",
		check: checkNoRecoveryClaim,
	},
	{
		name:   "repairs the kube-apiserver of the owner",
		faults: []string{"apiserver-kill $OWNER"},
		args:   `$OWNER --no-reboot -- sh -c 'vipctl lab fault undo apiserver-kill $(cat {}.name)'`, acceptsSuggestion: true,
		wantCodes: []int{0}, wantStarted: "$OWNER",
	},
	{
		name:   "repairs every kube-apiserver",
		faults: []string{"apiserver-kill $A", "apiserver-kill $B", "apiserver-kill $OWNER"},
		args:   `--all --no-reboot -- sh -c 'vipctl lab fault undo apiserver-kill $(cat {}.name)'`, acceptsSuggestion: true,
		wantCodes: []int{0}, wantStarted: "$A $B $OWNER", anyOrder: true,
	},
	{
		name:      "repairs the time server without an override",
		faults:    []string{"no-time-server $A", "no-time-server $OWNER"},
		args:      `$A $OWNER --no-reboot -- sh -c 'vipctl lab fault undo no-time-server $(cat {}.name)'`,
		wantCodes: []int{0}, wantStarted: "$A $OWNER",
	},
	{
		name:      "completes despite packet loss",
		faults:    []string{"loss $OWNER --percent 1"},
		args:      "$A --timeout 5s",
		wantCodes: []int{0}, wantStarted: "$A", wantBooted: "$A",
	},
	{
		name:   "reboots four nodes while the fifth is off",
		spec:   lab.Spec{ControlPlanes: 5},
		faults: []string{"power-off $D"},
		args:   "$A $B $C $OWNER", acceptsSuggestion: true,
		wantCodes: []int{0}, wantStarted: "$A $B $C $OWNER", wantBooted: "$A $B $C $OWNER", anyOrder: true,
	},
	{
		name:   "starts with the broken node",
		faults: []string{"etcd-kill $B --hold"},
		args:   "--all", acceptsSuggestion: true,
		wantCodes: []int{0}, wantStarted: "$B $A $OWNER", wantBooted: "$B $A $OWNER",
	},
}

// identityRolls change the hostname or the etcd member ID of a node.
var identityRolls = []rollScenario{
	{
		name:      "recognizes a renamed node",
		prepare:   renameAtNextBoot,
		args:      "$A",
		wantCodes: []int{0, e2etest.ExitStopped}, wantStarted: "$A", wantBooted: "$A", wantCaveat: "renamed",
		check: func(l *rollLab, r rollResult) {
			if took := r.ended - l.since; took >= 45*time.Second {
				l.T.Errorf("the roll took %s; want a result before the node timeout", took)
			}
		},
	},
	{
		name:      "accepts a new etcd member after a reset",
		args:      "$A --accept etcd-members-agree -- talosctl -n {} reset --reboot --system-labels-to-wipe EPHEMERAL",
		wantCodes: []int{0}, wantStarted: "$A", wantBooted: "$A",
	},
}

// commandRolls test the environment and the output of the command.
var commandRolls = []rollScenario{
	{
		name: "continues in the original directory",
		prepare: func(l *rollLab) {
			l.writeFile("apply.sh", "exit 1")
			l.writeFile("staging/apply.sh", "true")
		},
		args:      "$A --no-reboot -- sh apply.sh {}",
		wantCodes: []int{e2etest.ExitStopped}, wantStarted: "$A",
		check: func(l *rollLab, _ rollResult) {
			l.writeFile("apply.sh", "touch applied")
			if r := l.shell("cd staging && vipctl roll --continue --yes --node-timeout 45s && ls ../applied"); r.Code != 0 {
				l.T.Errorf("want the script of the original directory to run\n%s", r)
			}
		},
	},
	{
		name:      "gives the command the selected Kubernetes context",
		prepare:   selectAnotherCluster,
		args:      `$A --no-reboot -- sh -c ': {}; cp "$KUBECONFIG" seen'`,
		wantCodes: []int{0}, wantStarted: "$A",
		check: checkCommandContext,
	},
	{
		name:      "gives the command default signal handling",
		args:      `$A --no-reboot -- sh -c ': {}; yes 2>errors | head -1; test ! -s errors'`,
		wantCodes: []int{0}, wantStarted: "$A",
	},
	{
		name: "continues at once after the workstation lost its network",
		args: `$A --node-timeout 20s --no-reboot -- sh -c ': {}; test -e cut && exit; touch cut
			for node in $A $B $OWNER; do vipctl lab fault inject partition $node --from workstation; done'`,
		wantCodes: []int{e2etest.ExitNotRecovered}, wantStarted: "$A",
		check: func(l *rollLab, _ rollResult) {
			l.Fault("undo", "--all")
			l.WaitForExitCode(0, "doctor")
			if r := l.roll("--continue"); r.Code != 0 {
				l.T.Error(r.Result)
			}
		},
	},
	{
		name:      "redacts the output of a failed command",
		prepare:   func(l *rollLab) { l.writeFile("output", rejectedPatchOutput) },
		args:      `$A --no-reboot -- sh -c ': {}; cat output >&2; exit 1'`,
		wantCodes: []int{e2etest.ExitStopped}, wantStarted: "$A", wantError: "unknown keys",
		check: checkPasswordRedacted,
	},
}

// afterEvent calls action in the background after the next event of a kind.
func (l *rollLab) afterEvent(kind truth.Kind, action func() error) {
	var running sync.WaitGroup
	l.T.Cleanup(running.Wait)
	since, once := truth.Now(), sync.OnceValue(action)
	running.Go(func() {
		err := l.Events(l.T.Context(), true, func(e truth.Event) error {
			if e.Kind != kind || e.At < since {
				return nil
			}
			return once()
		})
		if l.T.Context().Err() == nil {
			l.T.Errorf("after %s: %v", kind, err)
		}
	})
}

func restorePowerLater(l *rollLab) {
	l.afterEvent(truth.PowerOff, func() error {
		time.Sleep(17 * time.Second) // longer than the command waits before the reboot
		return l.Undo(l.T.Context(), lab.FaultRequest{All: true})
	})
}

// renameAtNextBoot injects the fault after the boot, because a reboot restores the hostname.
func renameAtNextBoot(l *rollLab) {
	l.afterEvent(truth.Booted, func() error {
		return l.Inject(l.T.Context(), lab.FaultRequest{Fault: "rename", Node: l.variables["A"]})
	})
}

func checkNoSequenceOnTarget(l *rollLab, _ rollResult) {
	if target := l.variables["A"]; strings.Contains(l.nodesWith(truth.SequenceStart), target) {
		l.T.Errorf("%s began to reboot after another node was lost", target)
	}
}

func checkNoRecoveryClaim(l *rollLab, r rollResult) {
	table := l.shell("vipctl runs show " + r.RunID)
	if table.Stdout == "" || strings.Contains(r.Stderr+table.Stdout, "Cluster recovered") {
		l.T.Errorf("want a report that claims no recovery\n%s", table)
	}
	if strings.Contains(r.Stdout, "cluster whole") {
		l.T.Errorf("want a timeline without a recovery\n%s", r.Stdout)
	}
}

// selectAnotherCluster creates a default kubeconfig whose current context is not the lab.
func selectAnotherCluster(l *rollLab) {
	kubeconfig := l.ReadKubeconfig()
	kubeconfig.CurrentContext = "other"
	kubeconfig.Contexts["other"] = &clientcmdapi.Context{Cluster: "other", AuthInfo: "other"}
	kubeconfig.AuthInfos["other"] = &clientcmdapi.AuthInfo{Token: "other"}
	kubeconfig.Clusters["other"] = &clientcmdapi.Cluster{Server: "https://127.0.0.1:1", CertificateAuthorityData: l.TalosCA()}
	if err := clientcmd.WriteToFile(*kubeconfig, filepath.Join(l.dir, ".kube", "config")); err != nil {
		l.T.Fatal(err)
	}
	l.variables["HOME"], l.variables["KUBECONFIG"] = l.dir, ""
}

func checkCommandContext(l *rollLab, _ rollResult) {
	merged, err := clientcmd.LoadFromFile(filepath.Join(l.dir, "seen"))
	if err != nil {
		l.T.Fatal(err)
	}
	if want := l.ReadKubeconfig().CurrentContext; merged.CurrentContext != want {
		l.T.Errorf("the command's context = %q; want %q", merged.CurrentContext, want)
	}
	if err := clientcmd.ConfirmUsable(*merged, ""); err != nil {
		l.T.Error(err)
	}
	if l.shell("grep 'current-context: other' .kube/config").Code != 0 {
		l.T.Error("the roll changed the user's kubeconfig")
	}
}

const (
	registryPassword    = "correct-horse-battery"
	rejectedPatchOutput = `error decoding document: unknown keys found during decoding:
machine:
    registries:
        config:
            registry.test:
                auht:
                    username: robot
                    password: ` + registryPassword + "\n"
)

func checkPasswordRedacted(l *rollLab, r rollResult) {
	outputs := []e2etest.Result{r.Result, l.shell("vipctl roll --continue --yes --node-timeout 45s")}
	for _, format := range report.Formats(&report.DrillReport{}) {
		outputs = append(outputs, l.shell("vipctl runs show "+r.RunID+" -o "+format))
	}
	for _, output := range outputs {
		if output.Stdout == "" {
			l.T.Errorf("want a report\n%s", output)
		}
		if strings.Contains(output.Stdout+output.Stderr, registryPassword) {
			l.T.Errorf("%s printed the password", output.Args[0])
		}
	}
}
