package chaos

import (
	"context"
	"fmt"

	"github.com/blang/semver/v4"
)

// newForfeitFault returns the fault that transfers etcd leadership away from the node. The VIP does not move.
func newForfeitFault(t Target) (Fault, error) { return Fault{Inject: t.Talos.ForfeitLeadership}, nil }

// newKubeletRestartFault returns the fault that restarts the kubelet. The node's static pods are briefly
// reported as missing, which makes Talos release the VIP.
func newKubeletRestartFault(t Target) (Fault, error) {
	return Fault{Inject: func(ctx context.Context) error { return t.Talos.RestartService(ctx, "kubelet") }}, nil
}

// rebootFaultFactory returns a constructor for the fault that reboots a node in the given mode of talosctl
// reboot.
func rebootFaultFactory(mode string) func(Target) (Fault, error) {
	return func(t Target) (Fault, error) {
		return Fault{Inject: func(ctx context.Context) error { return t.Talos.Reboot(ctx, mode) }}, nil
	}
}

// newForceRebootFault returns the fault that force-reboots a node. It refuses Talos releases without forced
// reboots, because they would silently reboot gracefully and the drill would measure the wrong fault.
func newForceRebootFault(t Target) (Fault, error) {
	version := t.Node.Version.Value.Tag
	if v, err := semver.ParseTolerant(version); err != nil || v.LT(semver.MustParse("1.12.0-beta.0")) {
		return Fault{}, &RefusedError{
			Guard:  "version",
			Reason: fmt.Sprintf("forced reboots require Talos 1.12 or later, but the node runs %q", version),
			Remedy: "use --mode graceful, or --mode hard with a power controller",
		}
	}
	return rebootFaultFactory("force")(t)
}
