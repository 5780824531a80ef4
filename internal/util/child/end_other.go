//go:build !unix

package child

import "os/exec"

func setProcessGroup(*exec.Cmd) {}

// End kills a started command. Its child processes keep running, because this system has no process groups.
func End(cmd *exec.Cmd) error { return cmd.Process.Kill() }
