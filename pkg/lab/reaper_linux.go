package lab

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"sync"

	"golang.org/x/sys/unix"
)

// reaper starts and waits for child processes. It runs in PID 1, so it also reaps orphaned processes.
type reaper struct {
	mu  sync.Mutex // guards own, and is held while a process starts
	own map[int]bool
}

func newReaper() *reaper { return &reaper{own: make(map[int]bool)} }

// start starts a command. The caller must call wait afterward.
func (r *reaper) start(cmd *exec.Cmd) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := cmd.Start(); err != nil {
		return err
	}
	r.own[cmd.Process.Pid] = true
	return nil
}

// wait waits for a command that was started by the start method.
func (r *reaper) wait(cmd *exec.Cmd) error {
	err := cmd.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.own, cmd.Process.Pid)
	return err
}

// run reaps orphaned processes until ctx is done.
func (r *reaper) run(ctx context.Context) {
	died := make(chan os.Signal, 1)
	signal.Notify(died, unix.SIGCHLD)
	defer signal.Stop(died)
	for {
		select {
		case <-died:
			r.reap()
		case <-ctx.Done():
			return
		}
	}
}

func (r *reaper) reap() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, p := range listProcesses() {
		if p.parent == os.Getpid() && p.state == 'Z' && !r.own[p.pid] {
			_, _ = unix.Wait4(p.pid, nil, unix.WNOHANG, nil)
		}
	}
}

// procStat holds the fields of proc_pid_stat(5) that the lab uses.
type procStat struct {
	pid, parent, session int
	state                byte
}

// listProcesses returns all processes in this PID namespace and its descendants.
func listProcesses() []procStat {
	paths, err := filepath.Glob("/proc/[0-9]*/stat")
	if err != nil {
		return nil // the pattern is valid
	}
	var all []procStat
	for _, path := range paths {
		stat, err := os.ReadFile(path)
		if err != nil {
			continue // the process has exited
		}
		if p, ok := parseStat(stat); ok {
			all = append(all, p)
		}
	}
	return all
}

// parseStat parses "pid (name) state ppid pgrp session ...". The name can contain spaces and parentheses, so
// it extends to the last closing parenthesis.
func parseStat(stat []byte) (p procStat, ok bool) {
	head, _, found := bytes.Cut(stat, []byte(" ("))
	end := bytes.LastIndexByte(stat, ')')
	if !found || end < 0 {
		return p, false
	}
	rest := strings.Fields(string(stat[end+1:]))
	if len(rest) < 4 || len(rest[0]) != 1 {
		return p, false
	}
	p.state = rest[0][0]
	var errs [3]error
	p.pid, errs[0] = strconv.Atoi(string(head))
	p.parent, errs[1] = strconv.Atoi(rest[1])
	p.session, errs[2] = strconv.Atoi(rest[3])
	return p, errs == [3]error{}
}

// killSession kills every process in the session. It rescans until no process is left, because processes can
// fork during a scan.
func killSession(session int) {
	for range 100 {
		found := false
		for _, p := range listProcesses() {
			if p.session == session && p.state != 'Z' {
				found = true
				_ = unix.Kill(p.pid, unix.SIGKILL)
			}
		}
		if !found {
			return
		}
	}
}

// signalMachine sends sig to every process in the PID namespace whose init process is pid. It rescans until
// done returns true for every process, because processes can fork during a scan.
func signalMachine(pid int, sig unix.Signal, done func(state byte) bool) error {
	space, err := pidNamespace(pid)
	if err != nil {
		return err
	}
	for range 1000 {
		missing := 0
		for _, p := range listProcesses() {
			if p.state == 'Z' || done(p.state) {
				continue
			}
			if s, err := pidNamespace(p.pid); err != nil || s != space {
				continue
			}
			missing++
			_ = unix.Kill(p.pid, sig)
		}
		if missing == 0 {
			return nil
		}
	}
	return fmt.Errorf("the node's processes did not respond to signal %q", sig)
}

func isStopped(state byte) bool { return state == 'T' || state == 't' }

func pidNamespace(pid int) (string, error) {
	return os.Readlink(fmt.Sprintf("/proc/%d/ns/pid", pid))
}
