package lab

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// needsUserNamespace reports whether the lab needs a user namespace to gain capabilities that this process
// lacks.
func needsUserNamespace() bool {
	status, err := os.ReadFile("/proc/self/status")
	if err != nil {
		return os.Geteuid() != 0
	}
	return os.Geteuid() != 0 || !hasCapability(string(status), unix.CAP_SYS_ADMIN) || !hasCapability(string(status), unix.CAP_NET_ADMIN)
}

// hasCapability reports whether the effective set (CapEff) in status contains the capability. See
// proc_pid_status(5) for the format.
func hasCapability(status string, capability uint) bool {
	for line := range strings.Lines(status) {
		if hex, ok := strings.CutPrefix(line, "CapEff:"); ok {
			set, err := strconv.ParseUint(strings.TrimSpace(hex), 16, 64)
			return err == nil && set&(1<<capability) != 0
		}
	}
	return false
}

// readSysctl returns the value of a kernel setting, or "" if the setting cannot be read.
func readSysctl(name string) string {
	b, err := os.ReadFile(filepath.Join("/proc/sys", name))
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(b))
}

// namespaceError replaces the text of a system error that would mislead. For example, the kernel reports an exceeded
// namespace limit as ENOSPC, "no space left on device".
type namespaceError struct {
	reason  string
	advice  string
	command string // follows the advice; can be empty
	cause   error
}

func (e *namespaceError) Error() string       { return "cannot start the lab because " + e.reason }
func (e *namespaceError) Unwrap() error       { return e.cause }
func (e *namespaceError) HintCommand() string { return e.command }

func (e *namespaceError) Hint() string {
	if e.command == "" {
		return e.advice
	}
	return e.advice + ": " + e.command
}

// explainNamespaceError converts an error from creating or using namespaces into an error that names the
// missing host prerequisite and hints at a fix. Other errors are returned unchanged.
func explainNamespaceError(err error, sysctl func(string) string) error {
	needsSetting := func(reason, advice, setting string) error {
		return &namespaceError{reason: reason, advice: advice, command: "sudo sysctl -w " + setting, cause: err}
	}
	denied := errors.Is(err, unix.EPERM) || errors.Is(err, unix.EACCES)
	limited := errors.Is(err, unix.ENOSPC)

	if needsUserNamespace() {
		advice := "run vipctl as root, or allow user namespaces"
		if os.Geteuid() == 0 {
			advice = "start the container with --privileged, or allow user namespaces on the host"
		}
		switch {
		case (denied || limited) && sysctl("user/max_user_namespaces") == "0":
			return needsSetting("user namespaces are disabled", advice, "user.max_user_namespaces=15000")
		case denied && sysctl("kernel/unprivileged_userns_clone") == "0":
			return needsSetting("unprivileged user namespaces are disabled", advice, "kernel.unprivileged_userns_clone=1")
		case denied && sysctl("kernel/apparmor_restrict_unprivileged_userns") == "1":
			return needsSetting("AppArmor restricts unprivileged user namespaces", advice, "kernel.apparmor_restrict_unprivileged_userns=0")
		}
	}

	switch {
	case limited:
		for _, kind := range []string{"pid", "mnt", "net", "uts", "ipc"} {
			if limit := "max_" + kind + "_namespaces"; sysctl("user/"+limit) == "0" {
				return needsSetting(kind+" namespaces are disabled", "raise the namespace limit", "user."+limit+"=15000")
			}
		}
		return &namespaceError{
			reason: "the kernel's namespace limit has been reached",
			advice: "raise the limits in /proc/sys/user/max_*_namespaces, or stop other labs and containers",
			cause:  err,
		}
	case denied:
		return withHint(err, "run vipctl as root or enable unprivileged user namespaces. In a container, use --privileged")
	case errors.Is(err, unix.EINVAL), errors.Is(err, unix.ENOSYS):
		return withHint(err, "the lab requires a kernel with CONFIG_USER_NS, PID_NS, NET_NS, UTS_NS, IPC_NS, VETH and PACKET")
	default:
		return err
	}
}
