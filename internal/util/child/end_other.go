//go:build !unix

package child

import "os/exec"

func setProcessGroup(*exec.Cmd) {}

// Suspend does nothing and returns false, because this system has no job control.
func Suspend(*exec.Cmd, bool) (isSupported bool) { return false }

// KillProcessGroup kills a started command. Its child processes keep running, because this system has no process groups.
func KillProcessGroup(cmd *exec.Cmd) error { return cmd.Process.Kill() }
