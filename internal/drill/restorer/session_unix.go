//go:build unix

package restorer

import (
	"os"
	"os/exec"
	"os/signal"
	"syscall"
)

// canOutliveParent reports whether a child process keeps running after this process has exited.
const canOutliveParent = true

// setNewSession shields the child from whatever terminates its parent: a closed terminal, Ctrl-C, or a signal to the
// process group, such as the one from timeout(1).
func setNewSession(cmd *exec.Cmd) error {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	return nil
}

// ignoreSignals discards the signals. The command of a power controller would inherit signal.Ignore.
func ignoreSignals() {
	signal.Notify(make(chan os.Signal, 1), syscall.SIGHUP, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGTERM, syscall.SIGPIPE)
}
