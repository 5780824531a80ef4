//go:build !unix

package child

import "os/exec"

func separate(*exec.Cmd) {}

// End kills a command that was started, but not its child processes, because this system has no process groups.
func End(cmd *exec.Cmd) error { return cmd.Process.Kill() }
