//go:build linux && slow

package failover

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/pkg/lab/truth"
	"github.com/vipctl/vipctl/pkg/outage"
	"github.com/vipctl/vipctl/tests/e2etest"
)

// upgradeGuide holds the commands and the output of "Upgrade Kubernetes" in docs/roll.md.
type upgradeGuide struct {
	checkArgs, monitorArgs []string
	readyLine, moveLine    string
}

func readUpgradeGuide(l *e2etest.Lab) upgradeGuide {
	l.T.Helper()
	page, err := os.ReadFile("../../docs/roll.md")
	if err != nil {
		l.T.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "\n## Upgrade Kubernetes\n")
	section, _, _ = strings.Cut(section, "\n## ")
	find := func(pattern string) string {
		l.T.Helper()
		m := regexp.MustCompile(`(?m)^ +` + pattern + `$`).FindStringSubmatch(section)
		if m == nil {
			l.T.Fatalf("the guide has no line that matches %s", pattern)
		}
		return m[1]
	}
	return upgradeGuide{
		checkArgs:   strings.Fields(find(`\$ vipctl (can-i .*)`)),
		monitorArgs: strings.Fields(find(`vipctl (monitor .*)`)),
		readyLine:   strings.Replace(find(`(Fast failover .*)`), "prod", l.Name, 1),
		moveLine:    find(`(\d{4}-\d\d-\d\d .*) \.\.\.`),
	}
}

// varyingValue matches the times, durations and nodes in the monitor's output.
var varyingValue = regexp.MustCompile(`\d{4}-\d\d-\d\d|\d\d:\d\d:\d\d|(at most )?\b[\d.]+s\b( ±[\d.]+s)?|cp-\d`)

// TestKubernetesUpgrade follows the guide, and logs the longest outage. The lab cannot run upgrade-k8s. Like
// that command, the test changes one kube-apiserver at a time, and waits for its new pod. Each restart hits the VIP owner,
// which is the worst case.
func TestKubernetesUpgrade(t *testing.T) {
	t.Parallel()
	lab := e2etest.NewLab(t)
	guide, talosctlDir := readUpgradeGuide(lab), e2etest.BestTalosctlDir(t)
	status, err := lab.Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	lab.RunVipctl(guide.checkArgs...).AssertOutput(t, 0, "")
	clients := startReadyzClients(lab, status, "6443")
	monitorRun := lab.Start("", guide.monitorArgs...)
	monitorRun.WaitForStderr(guide.readyLine)

	began := truth.Now()
	owner, _, _ := lab.Roles()
	for range status.Nodes {
		patchedAt := truth.Now()
		lab.Talosctl(talosctlDir, "-n "+lab.Address(owner)+" patch machineconfig --mode no-reboot --patch '"+e2etest.ApiServerFlagPatch+"'")
		stoppedAt := waitForAPIServerEvent(lab, truth.ProcessKilled, owner, patchedAt)
		replacedAt := waitForAPIServerEvent(lab, truth.PodReplaced, owner, stoppedAt)
		readyAt := waitForAPIServerEvent(lab, truth.APIServerReady, owner, replacedAt)
		e2etest.Eventually(t, "a VIP that serves after the restart", func() (readyzProbes, bool) {
			probes := clients.vipProbes(readyAt)
			return probes, slices.ContainsFunc(probes, isSuccess)
		})
		t.Logf("kube-apiserver on %s was down for %.1fs, and the VIP for %.1fs",
			owner, (readyAt - stoppedAt).Seconds(), clients.vipProbes(patchedAt).longestOutage().Seconds())

		moves := lab.EventsBetween(truth.AddressAdded, patchedAt, readyAt)
		if len(moves) != 1 || moves[0].Node == owner || moves[0].At < stoppedAt || moves[0].At > replacedAt {
			t.Fatalf("moves = %v; want one away from %s while its kube-apiserver was down, from %v to %v\n%s",
				moves, owner, stoppedAt, replacedAt, monitorRun.StderrText())
		}
		if !slices.ContainsFunc(clients.vipProbes(moves[0].At), func(p readyzProbe) bool { return isSuccess(p) && p.At < replacedAt }) {
			t.Errorf("the VIP did not serve on %s while kube-apiserver on %s was down", moves[0].Node, owner)
		}
		owner = moves[0].Node
	}
	t.Logf("longest outage of the client: %.1fs", clients.vipProbes(began).longestOutage().Seconds())

	lab.RunVipctl(guide.checkArgs...).AssertOutput(t, 0, "")
	monitorRun.Signal(syscall.SIGINT)
	r := monitorRun.Wait()
	t.Logf("monitor output:\n%s%s", r.Stderr, r.Stdout)
	if r.Code != int(cli.ExitInterrupted) || strings.Contains(r.Stderr, "warning:") || strings.Contains(r.Stderr, "error:") {
		t.Errorf("the monitor exited with code %d; want %d without a warning or an error", r.Code, cli.ExitInterrupted)
	}
	if !strings.Contains(varyingValue.ReplaceAllString(r.Stdout, "*"), varyingValue.ReplaceAllString(guide.moveLine, "*")) {
		t.Errorf("the monitor did not print a line like %q", guide.moveLine)
	}
	lab.WaitForRecovery(owner)
	lab.WaitForNoProblems()
}

func isSuccess(p readyzProbe) bool { return p.Result == outage.OK }

// waitForAPIServerEvent returns the time of the first event of a kind for a node's kube-apiserver after since.
func waitForAPIServerEvent(l *e2etest.Lab, kind truth.Kind, node string, since time.Duration) time.Duration {
	l.T.Helper()
	return e2etest.Eventually(l.T, string(kind)+" on "+node, func() (time.Duration, bool) {
		for _, e := range l.EventsBetween(kind, since, truth.Now()) {
			if e.Node == node && (kind == truth.APIServerReady || e.Detail == "apiserver") {
				return e.At, true
			}
		}
		return 0, false
	})
}

// TestKubernetesUpgradeWithoutAccess checks that a monitor that cannot move the VIP prints the reason instead of the line
// that the guide waits for.
func TestKubernetesUpgradeWithoutAccess(t *testing.T) {
	t.Parallel()
	lab := e2etest.NewLab(t)
	guide := readUpgradeGuide(lab)
	for _, tt := range []struct {
		name   string
		prefix []string
		want   string
	}{
		{"operator role", lab.RestrictAccess("least-role"), "requires the os:admin role"},
		{"etcd is blocked", lab.RestrictAccess("etcd-port-closed"), "to reach port 2379"},
		{"kube-apiservers are blocked", lab.RestrictAccess("api-only-at-vip"), "to reach port 6443"},
		{"VIP is blocked", lab.BehindRouter(0, "10.5.0.50:6443"), "10.5.0.50:6443 is unreachable from this host"},
	} {
		t.Run(tt.name, func(t *testing.T) { // not parallel, because the hosts behind the router have the same address
			// The shell records the monitor's process ID, because the router does not forward signals.
			pidFile := e2etest.WriteTempFile(t, "pid", "")
			monitorRun := e2etest.Start(t, "", slices.Concat([]string{"lab", "exec", "--name", lab.Name, "--"}, tt.prefix,
				[]string{"sh", "-c", `echo $$ >"$0"; exec vipctl "$@"`, pidFile}, guide.monitorArgs)...)
			monitorRun.WaitForStderr(tt.want)
			lab.ForSubtest(t).Shell("kill -INT $(cat " + pidFile + ")") // fails if the monitor has refused to start
			r := monitorRun.Wait()
			t.Logf("monitor output:\n%s%s", r.Stderr, r.Stdout)
			if strings.Contains(r.Stderr, guide.readyLine) {
				t.Errorf("the monitor printed %q", guide.readyLine)
			}
		})
	}
}
