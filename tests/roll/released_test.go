//go:build linux && (integration || slow)

package roll

import (
	"flag"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/testenv"
	"github.com/vipctl/vipctl/pkg/lab"
	"github.com/vipctl/vipctl/pkg/lab/truth"
	"github.com/vipctl/vipctl/tests/e2etest"
)

var releaseDir = flag.String("release", "", "directory with the vipctl binary of an earlier release, to run the rolls with that binary")

// releasedScript is a script that worked with an earlier release. For the variables, see rollLab.
type releasedScript struct {
	name, talosVersion, script string
	wantBooted                 string
	faults                     []string // arguments of "vipctl lab fault inject"
	bootTime                   time.Duration
	// sharesLab is true if the script changes no node.
	sharesLab bool
	// isNightly is true if the script is slow, and a package test covers its decision.
	isNightly bool
}

// releasedScripts worked in release d4a542c1, which -release verifies. A script that needs another flag has found a break in
// compatibility: fix vipctl, and leave the script unchanged.
var releasedScripts = []releasedScript{
	{
		name:      "kubectl with an explicit kubeconfig",
		script:    `vipctl roll $A --yes --no-reboot -- sh -c 'kubectl --kubeconfig "$KUBECONFIG" get --raw /readyz # {}'`,
		sharesLab: true,
	},
	{
		name:      "kubectl through a proxy with its own CA",
		script:    `with-proxy vipctl roll $A --yes --no-reboot -- sh -c 'kubectl get --raw /readyz # {}'`,
		sharesLab: true,
	},
	{
		name:         "patch release with an etcd flag that the next minor release rejects",
		talosVersion: "v1.13.8",
		script: `echo 'cluster: {etcd: {extraArgs: {experimental-memory-mlock: "false"}}}' >patch.yaml
			talosctl -n $(address $A) patch machineconfig --patch @patch.yaml --mode no-reboot
			vipctl roll $A --yes -- talosctl -n {} upgrade --image ghcr.io/siderolabs/installer:v1.13.9`,
		wantBooted: "$A",
	},
	{
		name:     "roll after two manual reboots",
		bootTime: 15 * time.Second, // the inner loop never ends if the node is back before one query has found it down
		script: `for node in $A $B; do
				talosctl -n $(address $node) reboot
				while vipctl etcd --timeout 1s; do :; done
				vipctl doctor --wait 1m
				sleep 10
			done
			vipctl roll $OWNER --yes`,
		wantBooted: "$A $B $OWNER",
		isNightly:  true, // TestRebootAfterOtherReboots
	},
	{
		name: "staged patch, and can-i inside the command",
		script: `echo 'machine: {nodeLabels: {rack: a}}' >patch.yaml
			vipctl roll $A --yes -- sh -c 'talosctl -n {} patch machineconfig --patch @patch.yaml --mode staged &&
				vipctl can-i reboot {} --wait 1m && talosctl -n {} reboot'`,
		wantBooted: "$A",
	},
	{
		// Release e9ebaf6a refuses the third node if boots are this fast. The inner loop replaces the wait of the real talosctl.
		name:     "can-i before each manual reboot",
		bootTime: 15 * time.Second,
		script: `for node in $A $B $OWNER; do
				vipctl can-i reboot $node --wait 1m
				talosctl -n $(address $node) reboot
				while vipctl etcd --timeout 1s; do :; done
			done
			vipctl can-i reboot --wait 1m`,
		wantBooted: "$A $B $OWNER",
		isNightly:  true, // TestRebootAfterOtherReboots
	},
	// The remaining scripts worked in release e9ebaf6a.
	{
		name: "plans that only mention a disruptive call",
		script: `export NODES=$(address $A),$(address $B),$(address $OWNER)
			vipctl roll --all --dry-run -- sh -c 'talosctl -n {} reboot && talosctl -n $NODES etcd status >> reboot.log'
			vipctl roll --all --dry-run -- sh -c 'talosctl -n {} reboot; talosctl -n $NODES etcd status # after the reboot'
			vipctl roll --all --dry-run -- sh -c 'talosctl -n $NODES version > upgrade-{}.txt; talosctl -n {} reboot'
			vipctl roll --all --dry-run -- env NODES={} sh -c 'talosctl -n $NODES reboot'
			vipctl roll --all --dry-run -- talosctl -n {} upgrade --image registry.example/installer:1.0.3`,
		sharesLab: true,
	},
	{
		name:         "rollback in a script file",
		talosVersion: "v1.13.8",
		script: `echo 'talosctl -n "$1" rollback' >undo
			vipctl roll $A --yes -- talosctl -n {} upgrade --image ghcr.io/siderolabs/installer:v1.13.9
			vipctl roll $A --yes -- sh undo {}`,
		wantBooted: "$A $A",
		isNightly:  true, // TestRollChecksEachCall
	},
	{
		name: "continue the last roll after a refused attempt",
		script: `if vipctl roll $A --yes --no-reboot -- sh -c 'test -e repaired # {}'; then exit 1; fi
			if vipctl roll --continue last --yes -n $(address $B); then exit 1; fi
			touch repaired
			vipctl roll --continue last --yes`,
		sharesLab: true,
	},
	{
		name: "patch of every node under a timeout", // worked in release 348a035e
		script: `echo 'cluster: {apiServer: {extraArgs: {v: "2"}}}' >patch.yaml
			export ALL=$(address $A),$(address $B),$(address $OWNER)
			vipctl roll $A --yes --no-reboot -- sh -c 'timeout 20 talosctl -n $ALL patch mc --patch @patch.yaml # {}'`,
		isNightly: true, // TestRollChecksEachCall and TestInterceptDetectsTimeout
	},
	{
		name: "bad patch of every node under a long timeout", // stopped after one node in release 58f0108c
		script: `echo 'cluster: {apiServer: {extraArgs: {no-such-flag: "1"}}}' >patch.yaml
			export ALL=$(address $A),$(address $B),$(address $OWNER)
			if vipctl roll $A --yes --no-reboot --node-timeout 90s -- timeout 30m sh -c 'talosctl -n $ALL patch mc --patch @patch.yaml # {}'
			then exit 1; fi
			kubectl get --raw /readyz`,
		isNightly: true, // TestRollChecksEachCall
	},
	{
		name:   "kube-apiserver change while only the owner's switch port allows the VIP", // worked in release 58f0108c
		faults: []string{"port-security $A", "port-security $B"},
		script: `echo 'cluster: {apiServer: {extraArgs: {v: "2"}}}' >patch.yaml
			vipctl roll $A $OWNER --yes --no-reboot -- talosctl -n {} patch mc --patch @patch.yaml
			kubectl get --raw /readyz`,
		isNightly: true, // TestHandover
	},
	{
		name:         "direct repair of a node that would not return", // worked in release 0e4faa28
		talosVersion: "v1.12.6",
		script: `echo 'cluster: {etcd: {extraArgs: {no-such-flag: "1"}}}' >bad.yaml
			echo 'cluster: {etcd: {extraArgs: {$patch: delete}}}' >fix.yaml
			talosctl -n $(address $A) patch mc --mode no-reboot -p @bad.yaml
			vipctl roll $A --yes --no-reboot -- talosctl -n {} patch mc --mode reboot -p @fix.yaml`,
		wantBooted: "$A",
	},
}

func TestScriptsOfEarlierReleases(t *testing.T) {
	t.Parallel()
	for _, s := range releasedScripts {
		if s.sharesLab {
			continue
		}
		t.Run(s.name, func(t *testing.T) {
			if s.isNightly {
				testenv.OnlyNightly(t)
			}
			t.Parallel()
			s.run(t, newRollLab(t, lab.Spec{TalosVersion: s.talosVersion, BootTime: s.bootTime}))
		})
	}
	t.Run("shared lab", func(t *testing.T) {
		t.Parallel()
		shared := e2etest.NewLab(t, "--lease-ttl", "5s")
		for _, s := range releasedScripts {
			if s.sharesLab {
				t.Run(s.name, func(t *testing.T) { s.run(t, shareLab(t, shared)) })
			}
		}
	})
}

func (s releasedScript) run(t *testing.T, l *rollLab) {
	t.Helper()
	for _, program := range []string{"kubectl", "with-proxy"} {
		l.prependPath(filepath.Dir(e2etest.ProgramPath(t, program)))
	}
	for _, fault := range s.faults {
		l.Fault("inject", strings.Fields(l.expand(fault))...)
	}
	l.since = truth.Now()
	if r := l.shell("set -e; " + s.script); r.Code != 0 {
		t.Fatal(r)
	}
	if got, want := l.nodesWith(truth.PowerOn), l.expand(s.wantBooted); got != want {
		t.Errorf("booted nodes = %q; want %q", got, want)
	}
}
