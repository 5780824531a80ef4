//go:build linux

package e2etest

import (
	"fmt"
	"os"
	"time"

	"github.com/vipctl/vipctl/pkg/lab/netns"
)

// The profile private-vip requires a lab that has PrivateVIP as its second VIP, on PrivateVLAN.
const (
	PrivateVIP  = "10.6.0.50"
	PrivateVLAN = 20
)

// RestrictAccess applies the named access profiles of internal/testutil/profile to a lab with three nodes. It returns the
// prefix of a workstation command that has only the remaining access.
func (l *Lab) RestrictAccess(profiles ...string) (prefix []string) {
	l.T.Helper()
	var dropped []string
	var latency time.Duration
	isRouted := false
	for _, name := range profiles {
		switch name {
		case "no-kubeconfig":
			prefix = append(prefix, "env", "KUBECONFIG=")
		case "least-role":
			prefix = append(prefix, "sh", "-c", `TALOSCONFIG=$TALOSCONFIG-operator exec "$@"`, "sh")
		case "api-only-at-vip":
			dropped = append(dropped, "10.5.0.2:6443", "10.5.0.3:6443", "10.5.0.4:6443")
		case "etcd-port-closed":
			dropped = append(dropped, "10.5.0.2:2379", "10.5.0.3:2379", "10.5.0.4:2379")
		case "routed":
			isRouted = true
		case "latency":
			isRouted, latency = true, 250*time.Millisecond
		case "proxy":
			prefix = append(prefix, ProgramPath(l.T, proxyProgram))
		case "private-vip":
			l.Run(ProgramPath(l.T, leaveVLANProgram)).AssertOutput(l.T, 0, "")
		default:
			l.T.Fatalf("the lab cannot build the profile %s", name)
		}
	}
	if isRouted || len(dropped) > 0 {
		return append(l.BehindRouter(latency, dropped...), prefix...)
	}
	return prefix
}

const leaveVLANProgram = "leave-vlan"

// leaveVLAN disconnects the workstation from PrivateVLAN.
func leaveVLAN() int {
	if err := netns.SetLinkDown(fmt.Sprintf("eth0.%d", PrivateVLAN)); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return 0
}
