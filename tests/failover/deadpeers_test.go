//go:build linux && (integration || slow)

package failover

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/lab"
	"github.com/vipctl/vipctl/tests/e2etest"
)

// holdConnections keeps a connection to each address in its arguments. It prints an address whenever this host aborts its connection.
func holdConnections() int {
	for _, address := range os.Args[1:] {
		go func() {
			for ; ; time.Sleep(100 * time.Millisecond) {
				conn, err := net.Dial("tcp", address)
				if err == nil {
					_, err = io.Copy(io.Discard, conn)
					conn.Close()
				}
				if errors.Is(err, syscall.ECONNABORTED) {
					fmt.Println(address)
				}
			}
		}()
	}
	select {}
}

func TestAgentClosesOnlyConnectionsToADeadPeer(t *testing.T) {
	t.Parallel()
	testDeadPeer(t)
}

func testDeadPeer(t *testing.T) {
	const observationPeriod = 10 * time.Second // ten times the agent's threshold
	l := e2etest.NewLab(t, "--agent", "--agent-reset-connections", "--kubelet-delay", "3s", "--vip", "10.5.0.50,fd10:5::50")
	l.WaitForExitCode(0, "doctor")
	status, statusErr := l.Status(t.Context())
	output, outputErr := os.Create(filepath.Join(t.TempDir(), "aborted"))
	if err := errors.Join(statusErr, outputErr); err != nil {
		t.Fatal(err)
	}
	defer output.Close()
	const second, third, thirdIPv6 = "10.5.0.3:6443", "10.5.0.4:6443", "[fd10:5::4]:6443"
	args := []string{"nsenter", fmt.Sprintf("--net=/proc/%d/ns/net", status.Nodes[0].PID), e2etest.ProgramPath(t, "hold-connections")}
	go l.Exec(t.Context(), lab.Command{
		Args: append(args, second, third, thirdIPv6), Env: os.Environ(), Dir: "/", Stdin: os.Stdin, Stdout: output, Stderr: output,
	})
	aborted := func() string {
		text, _ := os.ReadFile(output.Name())
		return string(text)
	}
	observe := func(condition string) {
		time.Sleep(observationPeriod)
		if got := aborted(); got != "" {
			t.Fatalf("%s: connections to a live peer were closed:\n%s", condition, got)
		}
	}

	if r := l.Run(e2etest.TalosctlDir(t)+"/talosctl", "-n", "10.5.0.3", "patch", "machineconfig", "--mode", "no-reboot",
		"--patch", e2etest.ApiServerFlagPatch); r.Code != 0 {
		t.Fatal(r)
	}
	observe("graceful shutdown")

	l.Fault("inject", "loss", "cp-2", "--percent", "2")
	observe("packet loss")

	l.Fault("inject", "power-off", "cp-3")
	got := e2etest.Eventually(t, "repeatedly closed connections to both addresses of cp-3", func() (string, bool) {
		got := aborted()
		return got, strings.Count(got, third) > 1 && strings.Count(got, thirdIPv6) > 1
	})
	if strings.Contains(got, second) {
		t.Error("a connection to cp-2 was closed after cp-3 crashed")
	}
}

func TestHardDrillNamesTheLeaderWithoutAnAgent(t *testing.T) {
	t.Parallel()
	l := e2etest.NewLab(t, "--agent", "--lease-ttl", "12s")
	l.WaitForExitCode(0, "doctor")
	owner, _, _ := l.Roles()
	for _, node := range []string{"cp-1", "cp-2", "cp-3"} {
		if node != owner {
			l.Fault("inject", "agent-kill", node)
		}
	}
	r := l.RunVipctl(append(e2etest.TolerantFlags, "--mode", "hard")...)
	if !strings.Contains(r.Stdout, "had no working agent") || strings.Contains(r.Stdout, "did not return") {
		t.Errorf("want only a caveat about the etcd leader\n%s", r)
	}
}
