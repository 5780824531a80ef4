//go:build linux

package e2etest

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"

	"github.com/vipctl/vipctl/internal/testutil/proxytest"
	"github.com/vipctl/vipctl/pkg/lab/netns"
)

const proxyProgram = "behind-proxy"

// runBehindProxy runs its arguments on a new host without a network. The host's only path to the lab is HTTPS_PROXY,
// which listens on the host's loopback interface and connects from the workstation.
func runBehindProxy() int {
	cmd := exec.Command(os.Args[1], os.Args[2:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	host, err := netns.New()
	if err == nil {
		err = host.Do(func() error { return runWithProxy(cmd) })
	}
	if cmd.ProcessState == nil {
		fmt.Fprintln(os.Stderr, err)
		return 125
	}
	return cmd.ProcessState.ExitCode()
}

// runWithProxy must run in the host's namespace. The proxy's goroutines stay in the workstation's namespace.
func runWithProxy(cmd *exec.Cmd) error {
	if err := netns.SetLinkUp("lo"); err != nil {
		return err
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	defer listener.Close()
	go func() { _ = http.Serve(listener, proxytest.Proxy{}) }()
	cmd.Env = append(os.Environ(), "HTTPS_PROXY="+proxytest.URL(listener.Addr()).String(), "https_proxy=", "NO_PROXY=", "no_proxy=")
	return cmd.Run()
}
