//go:build linux && (integration || slow)

package roll

import (
	"slices"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/testenv"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/lab"
	"github.com/vipctl/vipctl/pkg/lab/truth"
	"github.com/vipctl/vipctl/tests/e2etest"
)

const (
	toOlderEtcd = "talosctl -n {} upgrade --image registry.test/installer:v1.13.9"
	toNewerEtcd = "talosctl -n {} upgrade --image registry.test/installer:v1.14.5"
	// blockPeers makes the firewall accept everything but etcd's peer port.
	blockPeers = `{apiVersion: v1alpha1, kind: NetworkDefaultActionConfig, ingress: block}
---
apiVersion: v1alpha1
kind: NetworkRuleConfig
name: all-but-peers
portSelector: {ports: [1-2379, 2381-65535], protocol: tcp}
ingress: [{subnet: 0.0.0.0/0}]
`
)

func (l *rollLab) mustRun(line string) {
	l.T.Helper()
	if r := l.shell("set -e; " + line); r.Code != 0 {
		l.T.Fatal(r)
	}
}

func (l *rollLab) mustRoll(args string) {
	l.T.Helper()
	if r := l.roll(args); r.Code != 0 {
		l.T.Fatal(r.Result)
	}
}

// expectRefusal verifies that a roll names the reason, and reboots no node.
func (l *rollLab) expectRefusal(args, reason string) {
	l.T.Helper()
	l.since = truth.Now()
	if r := l.roll(args); r.Code == 0 || !strings.Contains(r.Stdout+r.Stderr, reason) || l.nodesWith(truth.PowerOn) != "" {
		l.T.Fatalf("want a refusal because of %q, and no reboot\n%s", reason, r.Result)
	}
}

// awaitRepair returns the commands of the problem that has the text in its summary or evidence.
func (l *rollLab) awaitRepair(text string) []string {
	l.T.Helper()
	return e2etest.Eventually(l.T, "a problem with "+text, func() ([]string, bool) {
		_, doc := l.RunDoctor()
		i := slices.IndexFunc(doc.Problems, func(p checks.Problem) bool { return strings.Contains(p.What+p.Evidence, text) })
		if i < 0 {
			return nil, false
		}
		return doc.Problems[i].Commands, true
	})
}

func TestRollbackIsRefusedOnceEveryMemberHasTheNewerEtcd(t *testing.T) {
	t.Parallel()
	l := newRollLab(t, lab.Spec{TalosVersion: "v1.13.9"})
	l.mustRoll("$A -- " + toNewerEtcd)
	l.mustRoll("$A -- talosctl -n {} rollback")
	l.mustRoll("--all -- " + toNewerEtcd)
	l.WaitForExitCode(3, "can-i", "upgrade", l.variables["A"], "--image", "registry.test/installer:v1.13.9")
	l.expectRefusal("$A -- talosctl -n {} rollback", "etcd would not start")

	l.mustRoll("$A -- sh -c 'talosctl -n {} etcd downgrade enable 3.6 && talosctl -n {} rollback'")
}

func TestDoctorRepairsADowngradeWithoutQuorum(t *testing.T) {
	testenv.OnlyNightly(t) // TestRepairOfADowngradeNeedsNoQuorum
	t.Parallel()
	l := newRollLab(t, lab.Spec{})
	l.expectRefusal("--all -- "+toOlderEtcd, "etcd would not start")
	if release := l.shell("talosctl version --client --short").Stdout; strings.Contains(release, "v1.12.") {
		l.expectRefusal("--all -- talosctl -n {} upgrade", "pass --image")
	}
	for _, node := range []string{"$A", "$B"} {
		l.mustRun(strings.ReplaceAll(toOlderEtcd, "{}", "$(address "+node+")") + " --force --wait=false")
	}
	e2etest.Eventually(t, "two outdated members", func() (string, bool) {
		_, doc := l.RunDoctor()
		return "", len(doc.Problems) > 0 && len(doc.Problems[0].Nodes) == 2 && strings.Contains(doc.Problems[0].Evidence, "is not supported")
	})

	l.mustRoll("$A -- talosctl -n {} rollback")
	l.mustRun(l.awaitRepair("is not supported")[0])
	l.WaitForExitCode(0, "doctor")
}

func TestDowngradeWithAPinnedEtcdImage(t *testing.T) {
	testenv.OnlyNightly(t) // TestRollRefusesAnImageWhoseEtcdCannotStart
	t.Parallel()
	l := newRollLab(t, lab.Spec{})
	l.writeFile("pin.yaml", "cluster: {etcd: {image: registry.k8s.io/etcd:v3.7.3}}")
	l.mustRoll("$A -- sh -c 'talosctl -n {} patch mc --mode staged -p @pin.yaml && " + toOlderEtcd + "'")
}

func TestFirewallThatBlocksEtcdIsStoppedRefusedAndRepaired(t *testing.T) {
	t.Parallel()
	l := newRollLab(t, lab.Spec{})
	l.writeFile("block.yaml", blockPeers)
	const patch = "patch mc --mode no-reboot -p @block.yaml"
	if r := l.roll("--all --no-reboot -- talosctl -n {} " + patch); r.Code != 3 || len(r.Drills) != 1 || !strings.Contains(r.Stdout, "port 2380") {
		t.Fatalf("want a stop at the first node\n%s", r.Result)
	}

	l.mustRun("for node in $B $OWNER; do talosctl -n $(address $node) " + patch + "; done")
	for _, node := range []string{"A", "B", "OWNER"} {
		l.WaitForExitCode(3, "can-i", "reboot", l.variables[node]).AssertOutput(t, 3, "could not reconnect")
	}
	l.expectRefusal("$A", "could not reconnect")

	for _, command := range l.awaitRepair("blocks etcd's port") {
		l.mustRun(command)
	}
	l.mustRoll("$A")
}

func TestResumeRebootsNoNodeThatHasBothSpellings(t *testing.T) {
	testenv.OnlyNightly(t) // TestResumeChecksTheNodeAgainAfterACorrectedPatch
	t.Parallel()
	l := newRollLab(t, lab.Spec{})
	l.writeFile("patch.yaml", `cluster: {etcd: {extraArgs: {no-such-flag: "5000"}}}`)
	l.expectRefusal("$A -- sh -c 'talosctl -n {} patch mc -p @patch.yaml && talosctl -n {} reboot'", "no-such-flag")
	l.writeFile("patch.yaml", `cluster: {etcd: {extraArgs: {election-timeout: "5000"}}}`)
	l.expectRefusal("--continue", "no-such-flag")
	l.writeFile("patch.yaml", `cluster: {etcd: {extraArgs: {no-such-flag: {$patch: delete}}}}`)
	l.mustRoll("--continue")
}
