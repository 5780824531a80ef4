//go:build linux && (integration || slow)

package roll

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/lab"
	"github.com/vipctl/vipctl/pkg/lab/truth"
	"github.com/vipctl/vipctl/tests/e2etest"
)

// newShimLab returns a lab that uses the real talosctl if it is in PATH. The file NAME.address holds a node's address.
func newShimLab(t *testing.T, spec lab.Spec) *rollLab {
	t.Helper()
	l := newRollLab(t, spec)
	l.prependPath(e2etest.BestTalosctlDir(t))
	l.shell(`for node in $A $B $OWNER; do address $node >$node.address; done`).AssertOutput(t, 0, "")
	return l
}

func (r rollResult) hasCaveat(text string) bool {
	return len(r.Drills) == 1 && slices.ContainsFunc(r.Drills[0].Caveats, func(caveat string) bool { return strings.Contains(caveat, text) })
}

func TestRollRefusesUnsafeCalls(t *testing.T) {
	t.Parallel()
	l := newShimLab(t, lab.Spec{TalosVersion: "v1.12.6"})
	for _, tt := range []struct{ name, flags, script, wantError string }{
		{
			name:      "second node, and a script that ignores failures",
			script:    `talosctl --nodes "$1,$(cat $B.address)" reboot --wait=false; talosctl -n "$1" reboot --wait=false; true`,
			wantError: "would take down $B while $A",
		},
		{
			name: "default nodes of another talosconfig, through a pipe",
			script: `mkdir cluster; sed "s/- $1\$/- $(cat $OWNER.address)/" "$TALOSCONFIG" >cluster/talosconfig; cd cluster
				echo "talosctl --talosconfig talosconfig -e $1 reboot --wait=false" | bash`,
			wantError: "would take down $OWNER while $A",
		},
		{
			name:      "image three minor releases ahead",
			script:    `talosctl -n "$1" upgrade --wait=false --image "registry.test/installer:v1.$((12 + 3)).0"`,
			wantError: "too old to upgrade to 1.15",
		},
		{
			name:      "unannounced reboot of a node that would not return",
			flags:     "--no-reboot --node-timeout 20s",
			script:    `talosctl -n "$1" patch machineconfig --mode no-reboot --patch '` + e2etest.BadEtcdFlagPatch + `'; talosctl -n "$1" reboot --wait=false`,
			wantError: "return (overridable)",
		},
	} {
		l.writeFile("maintain.sh", tt.script)
		r := l.roll("$A " + tt.flags + " -- sh maintain.sh {}")
		if r.Code != e2etest.ExitStopped || len(r.Drills) != 1 || !strings.Contains(r.Drills[0].Error, l.expand(tt.wantError)) {
			t.Errorf("%s: want a stop with %q\n%s", tt.name, l.expand(tt.wantError), r.Result)
		}
		if affectsOthers := strings.Contains(tt.wantError, "take down"); strings.Contains(r.Stdout, "commandAffectsOtherNodes") != affectsOthers {
			t.Errorf("%s: want the report to rule out --continue: %t\n%s", tt.name, affectsOthers, r.Result)
		}
		if booted := l.nodesWith(truth.PowerOn); booted != "" {
			t.Fatalf("%s: %s rebooted", tt.name, booted)
		}
	}
	l.shell("vipctl recover 2>&1").AssertOutput(t, 0, l.expand("A roll stopped before it finished $A"))
}

func TestRollRunsSafeCalls(t *testing.T) {
	t.Parallel()
	l := newShimLab(t, lab.Spec{})

	// The task gets only the node's name, passes a patch on standard input, and also patches another node.
	l.writeFile("patch.yaml", "machine: {nodeLabels: {rack: a}}")
	l.writeFile("task.sh", `set -e
		for node in $VIPCTL_NODE_NAME $B; do
			cat patch.yaml | talosctl -n $(cat $node.address) patch machineconfig --mode no-reboot --patch @/dev/stdin
		done
		echo "talosctl -n $(cat $VIPCTL_NODE_NAME.address) reboot" | bash`)
	l.writeFile("Makefile", "maintain:\n\tsh task.sh\n")
	task := "make maintain"
	if _, err := exec.LookPath("make"); err != nil {
		task = "sh task.sh"
	}
	l.since = truth.Now()
	// In a directory whose path is too long for a socket, the shim would be installed in /tmp instead.
	const useShortTempDir = `TMPDIR=$(mktemp -d /tmp/roll.XXXXXX) || exit; export TMPDIR; trap 'rm -rf "$TMPDIR"' EXIT; `
	r := rollResult{Result: l.shell(useShortTempDir + `export XDG_STATE_HOME=$TMPDIR
		unshare --mount sh -c 'mount -t tmpfs -o noexec tmpfs "$TMPDIR" && vipctl roll $A --yes -o json -- ` + task + `'`)}
	r.Decode(t, &r)
	warning := l.expand("warning: the command also changes the configuration of $B")
	if r.Code != 0 || !strings.Contains(r.Stderr, warning) || !r.hasCaveat(l.expand("configuration of $B")) || r.hasCaveat("in advance") {
		t.Errorf("want a checked reboot, and a warning about the other node\n%s", r.Result)
	}

	r = l.roll(fmt.Sprintf(`$A -- sh -c 'PATH=%s:$PATH talosctl -n {} reboot'`, e2etest.TalosctlDir(t)))
	if r.Code != 0 || !r.hasCaveat("not checked in advance") {
		t.Errorf("want a pass that admits the bypass of the shim\n%s", r.Result)
	}

	l.writeFile("orphan.sh", `kill -9 $PPID; while kill -0 $PPID; do sleep 0.1; done; talosctl -n $1 reboot --wait=false; echo exit $? >result`)
	l.shell(useShortTempDir+`mkfifo result; vipctl roll $A --yes -- sh orphan.sh {}; timeout 60 cat result`).AssertOutput(t, 0, "exit 0")
	l.shell(`timeout 60 sh -c 'while vipctl etcd --timeout 1s; do :; done'; vipctl doctor --wait 1m`)
	if got, want := l.nodesWith(truth.PowerOn), l.expand("$A $A $A"); got != want {
		t.Errorf("booted nodes = %q; want %q", got, want)
	}
}

// talhelper prints one apply-config call for each node, unless the user passes --node.
func TestRollAppliesAnEtcdChangeToOneNodeAtATime(t *testing.T) {
	t.Parallel()
	l := newRollLab(t, lab.Spec{TalosVersion: "v1.15.0"})
	l.shell(`for node in $A $B $OWNER; do
		talosctl -n $(address $node) get machineconfig | sed `+addEtcdFlag+` >$node.yaml
		echo "talosctl -n $(address $node) apply-config -f $node.yaml"
	done >apply.sh`).AssertOutput(t, 0, "")
	// This talosctl records when the roll has released the call for an address.
	l.writeFile("bin/talosctl", "#!/bin/sh\n"+`touch "$(cat "$2.name").applied"; PATH=${PATH#*:} exec talosctl "$@"`)
	l.shell("chmod +x bin/talosctl").AssertOutput(t, 0, "")
	l.prependPath(l.dir + "/bin")
	r := l.roll("$A --no-reboot --node-timeout 3m -- sh apply.sh {}")
	if r.Code != 0 || r.hasCaveat("after a reboot") {
		t.Errorf("want a pass with the change in effect\n%s", r.Result)
	}
	if got, want := l.nodesWith(truth.EtcdReady), l.expand("$A $B $OWNER"); got != want {
		t.Fatalf("etcd restarted on %q; want %q", got, want)
	}
	restarts := l.eventsOf(truth.EtcdReady)
	for i, next := range restarts[1:] {
		marker, err := os.Stat(filepath.Join(l.dir, next.Node+".applied"))
		if err != nil {
			t.Fatal(err)
		}
		if appliedAt := truth.Now() - time.Since(marker.ModTime()); appliedAt < restarts[i].At {
			t.Errorf("%s was changed %s before etcd was ready on %s", next.Node, restarts[i].At-appliedAt, restarts[i].Node)
		}
	}
}

func TestRollStopsAtAPromptOfItsCommand(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("script"); err != nil {
		t.Skip("requires script to create a controlling terminal")
	}
	l := newRollLab(t, lab.Spec{})
	l.writeFile("prompt.sh", "read answer </dev/tty")
	r := l.shell(`script -qec "vipctl roll $A --yes --no-reboot --node-timeout 1m -- sh prompt.sh {}" /dev/null`)
	if r.Code != e2etest.ExitStopped || !strings.Contains(r.Stdout, "cannot use the terminal") {
		t.Errorf("want a stop that names the terminal\n%s", r)
	}
}

func TestCommandWithAStoppedProcessSurvivesTheReboot(t *testing.T) {
	t.Parallel()
	l := newRollLab(t, lab.Spec{BootTime: 5 * time.Second}) // a shorter outage can fall between two queries of the script
	l.writeFile("maintain.sh", `talosctl -n $1 reboot
		while vipctl etcd --timeout 1s; do :; done
		sleep 60 & kill -STOP $!; sleep 8; kill -KILL $!`)
	if r := l.roll("$A -- sh maintain.sh {}"); r.Code != 0 {
		t.Errorf("want a pass\n%s", r.Result)
	}
}

func TestRollStopsAfterAnUnfinishedChange(t *testing.T) {
	t.Parallel()
	l := newShimLab(t, lab.Spec{})
	// This talosctl first runs $ON_CALL. SIGALRM makes timeout expire.
	l.writeFile("bin/talosctl", "#!/bin/sh\n"+`eval "$ON_CALL"; PATH=${PATH#*:} exec talosctl "$@"`)
	l.writeFile("patch.yaml", "machine: {nodeLabels: {rack: a}}")
	l.writeFile("record-pid.sh", `echo $$ >pid; exec "$@"`)
	l.shell("chmod +x bin/talosctl").AssertOutput(t, 0, "")
	l.prependPath(l.dir + "/bin")
	const (
		patch    = ` patch machineconfig --mode no-reboot --patch @patch.yaml`
		timesOut = `ON_CALL='trap "exit 1" TERM; kill -ALRM $(cat pid); while :; do sleep 1; done' sh record-pid.sh timeout 1h talosctl`
	)
	for _, tt := range []struct{ name, script, wantError string }{
		{
			name:      "running call",
			script:    timesOut + ` -n $1` + patch,
			wantError: "did not finish for $A,",
		},
		{
			name:      "split call between two nodes",
			script:    `ON_CALL='kill $(cat pid)' sh record-pid.sh talosctl -n $(cat $B.address),$1` + patch,
			wantError: "did not finish for $A,",
		},
		{
			name:   "fallback with another mode and an inline patch",
			script: timesOut + ` -n $1` + patch + ` || talosctl -n $1 patch machineconfig --patch "$(cat patch.yaml)"`,
		},
		{
			name:   "repeated call, and a call that fails",
			script: timesOut + ` -n $1` + patch + `; talosctl -e $1 -n $1` + patch + `; talosctl -n $1 patch machineconfig --patch @missing.yaml`,
		},
	} {
		l.writeFile("maintain.sh", tt.script+"; true")
		r := l.roll("$A --no-reboot -- sh maintain.sh {}")
		if tt.wantError == "" && r.Code != 0 {
			t.Errorf("%s: want a pass\n%s", tt.name, r.Result)
		}
		isStopped := r.Code == e2etest.ExitStopped && len(r.Drills) == 1
		if tt.wantError != "" && (!isStopped || !strings.Contains(r.Drills[0].Error, l.expand(tt.wantError))) {
			t.Errorf("%s: want a stop with %q\n%s", tt.name, l.expand(tt.wantError), r.Result)
		}
	}

	// A reboot may time out, because the turn verifies its effect.
	l.writeFile("maintain.sh", `ON_CALL='PATH=${PATH#*:} talosctl "$@"; kill -ALRM $(cat pid); exec sleep 600' \
		sh record-pid.sh timeout 1h talosctl -n $1 reboot --wait=false; test $? = 124`)
	if r := l.roll("$A -- sh maintain.sh {}"); r.Code != 0 {
		t.Errorf("want a pass after a reboot that timed out\n%s", r.Result)
	}
}
