//go:build linux && (integration || slow)

package failover

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/testenv"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/tests/e2etest"
)

// TestKubeletRestartIsCompleted interrupts the commands that restart a kubelet while the kubelet takes 10s to stop.
func TestKubeletRestartIsCompleted(t *testing.T) {
	t.Parallel()
	const drill = "failover-test --mode soft --yes --baseline 1s --settle 2s --interval 100ms --probe-timeout 500ms"
	failover := "failover --yes --talosconfig $TALOSCONFIG-operator --timeout " + e2etest.ShortTimeout.String()
	shared := e2etest.NewLab(t)
	for _, tt := range []struct {
		name, command string
		signal        syscall.Signal
		wantCode      int
	}{
		{name: "failover outlasts its timeout", command: failover},
		{name: "failover is interrupted", command: failover, signal: syscall.SIGINT, wantCode: 130},
		{name: "failover is killed", command: failover, signal: syscall.SIGKILL},
		{name: "drill outlasts its timeout", command: drill},
		{name: "drill is interrupted", command: drill, signal: syscall.SIGINT, wantCode: 130},
		{name: "drill is killed", command: drill, signal: syscall.SIGKILL},
	} {
		ok := t.Run(tt.name, func(t *testing.T) {
			if strings.HasPrefix(tt.name, "drill") && tt.signal != syscall.SIGKILL {
				testenv.OnlyNightly(t)
			}
			lab := shared.ForSubtest(t)
			lab.WaitForExitCode(0, "can-i", "reboot")
			owner, _, _ := lab.Roles()
			lab.Fault("inject", "kubelet-slow", owner)
			defer lab.Fault("undo", "kubelet-slow", owner)

			pidFile := e2etest.WriteTempFile(t, "pid", "")
			run := e2etest.Start(t, "", "lab", "exec", "--name", lab.Name, "--", "sh", "-c", "echo $$ >"+pidFile+"; exec vipctl "+tt.command)
			waitForKubeletState(lab, owner, cluster.ServiceStopping)
			if tt.signal != 0 {
				lab.Shell(fmt.Sprintf("kill -%d $(cat %s)", tt.signal, pidFile))
			}
			result := run.Wait()
			if tt.name == "failover is interrupted" && !strings.Contains(result.Stderr, "moved from "+owner) {
				t.Errorf("want the result of the move\n%s", result)
			}
			if tt.signal == syscall.SIGKILL {
				waitForKubeletState(lab, owner, cluster.ServiceFinished)
				result = lab.Start(run.StateDir, "recover", "--wait", "1m").Wait()
			}
			if state := kubeletState(lab, owner); result.Code != tt.wantCode || state != cluster.ServiceRunning {
				t.Fatalf("the kubelet is %s; want it running, and exit code %d\n%s", state, tt.wantCode, result)
			}
			if tt.command == failover && !run.StderrContains("requires the os:admin role") {
				t.Errorf("want the reason for the kubelet restart\n%s", run.StderrText())
			}
			if r := lab.Start(run.StateDir, "recover").Wait(); !strings.Contains(r.Stderr, "anything to undo") {
				t.Errorf("want nothing left to recover\n%s", r)
			}
		})
		if !ok {
			return // the next case needs a healthy cluster
		}
	}
}

func waitForKubeletState(l *e2etest.Lab, node, want string) {
	l.T.Helper()
	e2etest.Eventually(l.T, "the kubelet to be "+want, func() (string, bool) {
		state := kubeletState(l, node)
		return state, state == want
	})
}

func kubeletState(l *e2etest.Lab, node string) string {
	l.T.Helper()
	var snap cluster.Snapshot
	l.Shell("vipctl doctor --save ~/snapshot.json >/dev/null; cat ~/snapshot.json").Decode(l.T, &snap)
	services := snap.Node(node).Services.Value
	i := slices.IndexFunc(services, func(s cluster.Service) bool { return s.ID == "kubelet" })
	if i < 0 {
		return "unknown"
	}
	return services[i].State
}
