//go:build linux

// Package procfs reads the descendants of a process from /proc, with their memory and CPU time.
package procfs

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// userHZ is the number of clock ticks per second in /proc/PID/stat (proc(5)). It is 100 on every architecture
// that Go supports.
const userHZ = 100

// Process is a snapshot of a process.
type Process struct {
	PID    int
	Parent int
	CPU    time.Duration // user and system time, excluding children
}

// Descendants returns all descendants of the process with the given PID.
func Descendants(pid int) ([]Process, error) {
	paths, err := filepath.Glob("/proc/[0-9]*/stat")
	if err != nil {
		return nil, err
	}
	children := make(map[int][]Process)
	for _, path := range paths {
		stat, err := os.ReadFile(path)
		if err != nil {
			continue // the process has exited
		}
		p, err := parseStat(string(stat))
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
		children[p.Parent] = append(children[p.Parent], p)
	}
	all := slices.Clone(children[pid])
	for i := 0; i < len(all); i++ {
		all = append(all, children[all[i].PID]...)
	}
	return all, nil
}

// parseStat parses the content of /proc/PID/stat. The command name is in parentheses and may itself contain
// parentheses.
func parseStat(stat string) (p Process, err error) {
	end := strings.LastIndexByte(stat, ')')
	pid, _, _ := strings.Cut(stat, " ")
	fields := strings.Fields(stat[end+1:])
	if end < 0 || len(fields) < 13 {
		return p, fmt.Errorf("invalid process stat line %q", stat)
	}
	// Fields 4, 14 and 15 of proc_pid_stat(5).
	var user, system uint64
	var errs [4]error
	p.PID, errs[0] = strconv.Atoi(pid)
	p.Parent, errs[1] = strconv.Atoi(fields[1])
	user, errs[2] = strconv.ParseUint(fields[11], 10, 64)
	system, errs[3] = strconv.ParseUint(fields[12], 10, 64)
	p.CPU = time.Duration(user+system) * (time.Second / userHZ)
	return p, errors.Join(errs[:]...)
}

// TotalCPUTime returns the total CPU time of the processes.
func TotalCPUTime(list []Process) (sum time.Duration) {
	for _, p := range list {
		sum += p.CPU
	}
	return sum
}

// TotalPSS returns the total proportional set size of the processes in bytes. A page that n processes share counts
// 1/n toward each of them. Exited processes are skipped.
func TotalPSS(list []Process) (sum uint64, err error) {
	for _, p := range list {
		path := fmt.Sprintf("/proc/%d/smaps_rollup", p.PID)
		text, err := os.ReadFile(path)
		if errors.Is(err, os.ErrNotExist) || errors.Is(err, unix.ESRCH) {
			continue
		}
		if err != nil {
			return 0, err
		}
		kib, err := parsePSS(text)
		if err != nil {
			return 0, fmt.Errorf("%s: %w", path, err)
		}
		sum += kib << 10
	}
	return sum, nil
}

// parsePSS returns the value in KiB from the "Pss:" line of smaps_rollup.
func parsePSS(rollup []byte) (uint64, error) {
	for lines := bufio.NewScanner(bytes.NewReader(rollup)); lines.Scan(); {
		if f := strings.Fields(lines.Text()); len(f) == 3 && f[0] == "Pss:" {
			return strconv.ParseUint(f[1], 10, 64)
		}
	}
	return 0, errors.New("missing Pss line")
}
