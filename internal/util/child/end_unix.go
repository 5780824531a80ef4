//go:build unix

package child

import (
	"errors"
	"os"
	"os/exec"
	"slices"
	"syscall"
)

// process is an entry of the system's process table.
type process struct {
	id, parent, group int
	name              string
	isStopped         bool
}

func setProcessGroup(cmd *exec.Cmd) { cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} }

// Suspend pauses or resumes all processes of a started command. It returns false if it may not signal one of them.
func Suspend(cmd *exec.Cmd, isSuspended bool) (hasSucceeded bool) {
	if isSuspended {
		return stopAll(cmd) == nil
	}
	return signalAll(cmd, processesOf(cmd), syscall.SIGCONT) == nil
}

// Kill kills all processes of a started command.
func Kill(cmd *exec.Cmd) error {
	_ = stopAll(cmd) // a killed parent would no longer lead to its children
	return signalAll(cmd, processesOf(cmd), syscall.SIGKILL)
}

// StoppedProcess returns the name of a stopped process of a started command, or "" if there is none. The system stops a
// background process that reads from the terminal.
func StoppedProcess(cmd *exec.Cmd) (name string) {
	for _, p := range processesOf(cmd) {
		if p.isStopped {
			name = p.name // the signal stops a whole process group, and the last process is the likely reader
		}
	}
	return name
}

// stopAll stops the processes of a command, including those that start in the meantime.
func stopAll(cmd *exec.Cmd) (err error) {
	const maxRounds = 10 // a process of another user keeps running
	var signaled []int
	for range maxRounds {
		processes := processesOf(cmd)
		err = signalAll(cmd, processes, syscall.SIGSTOP)
		known := len(signaled)
		for _, p := range processes {
			if !slices.Contains(signaled, p.id) {
				signaled = append(signaled, p.id)
			}
		}
		if len(signaled) == known {
			break
		}
	}
	return err
}

// signalAll signals the command's process group and the given processes. A process that has exited is no error.
func signalAll(cmd *exec.Cmd, processes []process, signal syscall.Signal) (err error) {
	_ = syscall.Kill(-cmd.Process.Pid, signal) // also covers a system without a process table
	for _, p := range processes {
		if killErr := syscall.Kill(p.id, signal); errors.Is(killErr, syscall.EPERM) {
			err = killErr
		}
	}
	return err
}

// processesOf returns the processes in the command's process group, and their descendants, parents first. A program such
// as timeout starts a new process group, whose members also count.
func processesOf(cmd *exec.Cmd) (found []process) {
	remaining := listProcesses()
	related := map[int]bool{}
	for hasGrown := true; hasGrown; {
		known := len(found)
		remaining = slices.DeleteFunc(remaining, func(p process) bool {
			if p.group != cmd.Process.Pid && !related[p.parent] && !related[p.group] {
				return false
			}
			related[p.id], found = true, append(found, p)
			return true
		})
		hasGrown = len(found) > known
	}
	return found
}

// Ancestors returns the processes between the given process and this one.
func Ancestors(id int) (ancestors []Ancestor) {
	byID := map[int]process{}
	for _, p := range listProcesses() {
		byID[p.id] = p
	}
	for p := byID[byID[id].parent]; p.id != 0 && p.id != os.Getpid(); p = byID[p.parent] {
		args, startedAt := readInvocation(p.id)
		ancestors = append(ancestors, Ancestor{Name: p.name, Args: args, StartedAt: startedAt})
		delete(byID, p.id) // a reused ID could form a cycle
	}
	return ancestors
}
