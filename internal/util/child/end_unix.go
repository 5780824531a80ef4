//go:build unix

package child

import (
	"os/exec"
	"syscall"
)

func setProcessGroup(cmd *exec.Cmd) { cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} }

// Suspend pauses or resumes the process group of a started command. It returns true, because this system has job control.
func Suspend(cmd *exec.Cmd, isSuspended bool) (isSupported bool) {
	signal := syscall.SIGCONT
	if isSuspended {
		signal = syscall.SIGSTOP
	}
	_ = syscall.Kill(-cmd.Process.Pid, signal) // the command may have exited
	return true
}

// KillProcessGroup kills the process group of a started command, which includes its child processes.
func KillProcessGroup(cmd *exec.Cmd) error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
