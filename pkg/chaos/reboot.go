package chaos

import (
	"context"
	"fmt"

	"github.com/blang/semver/v4"
)

// forfeit moves etcd's leadership away from the node. The VIP stays there.
func forfeit(t Target) (Fault, error) { return Fault{Inject: t.Talos.ForfeitLeadership}, nil }

// restartKubelet restarts the kubelet. For a moment, its static pods are reported as gone, and Talos
// releases the VIP.
func restartKubelet(t Target) (Fault, error) {
	return Fault{Inject: func(ctx context.Context) error { return t.Talos.RestartService(ctx, "kubelet") }}, nil
}

// reboot reboots the node in one of the modes of talosctl reboot.
func reboot(mode string) func(Target) (Fault, error) {
	return func(t Target) (Fault, error) {
		return Fault{Inject: func(ctx context.Context) error { return t.Talos.Reboot(ctx, mode) }}, nil
	}
}

// forceReboot refuses a Talos without the forced reboot. It would silently reboot gracefully, and the
// drill would measure something else.
func forceReboot(t Target) (Fault, error) {
	version := t.Node.Version.Value.Tag
	if v, err := semver.ParseTolerant(version); err != nil || v.LT(semver.MustParse("1.12.0-beta.0")) {
		return Fault{}, &RefusedError{
			Guard:  "version",
			Reason: fmt.Sprintf("forced reboots require Talos 1.12 or later, but the node runs %q", version),
			Remedy: "use --mode graceful, or --mode hard with a power controller",
		}
	}
	return reboot("force")(t)
}
