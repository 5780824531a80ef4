//go:build !unix

package child

import "os/exec"

func setProcessGroup(*exec.Cmd) {}

// Suspend does nothing, because this system has no job control.
func Suspend(*exec.Cmd, bool) {}

// KillProcessGroup kills a started command. Its child processes keep running, because this system has no process groups.
func KillProcessGroup(cmd *exec.Cmd) error { return cmd.Process.Kill() }
