//go:build !unix

package child

import "os/exec"

func setProcessGroup(*exec.Cmd) {}

// Suspend does nothing and returns false, because this system has no job control.
func Suspend(*exec.Cmd, bool) (hasSucceeded bool) { return false }

// Kill kills a started command. Its child processes keep running, because this system has no process groups.
func Kill(cmd *exec.Cmd) error { return cmd.Process.Kill() }

// StoppedProcess returns "", because this system does not stop processes.
func StoppedProcess(*exec.Cmd) string { return "" }

// Ancestors returns nil, because vipctl does not read the process table of this system.
func Ancestors(int) []Ancestor { return nil }
