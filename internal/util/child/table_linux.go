package child

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// listProcesses returns the processes in /proc. See proc_pid_stat(5).
func listProcesses() (processes []process) {
	paths, _ := filepath.Glob("/proc/[0-9]*/stat") // the pattern is valid
	for _, path := range paths {
		content, _ := os.ReadFile(path) // the process may have exited
		stat := string(content)
		nameStart, nameEnd := strings.IndexByte(stat, '('), strings.LastIndexByte(stat, ')')
		if nameStart < 0 || nameEnd < nameStart {
			continue
		}
		p, state := process{name: stat[nameStart+1 : nameEnd]}, ""
		if _, err := fmt.Sscan(stat[:nameStart]+stat[nameEnd+1:], &p.id, &state, &p.parent, &p.group); err == nil {
			p.isStopped = state == "T"
			processes = append(processes, p)
		}
	}
	return processes
}

// readInvocation returns the arguments and the start time of a process, or zero values.
func readInvocation(id int) (args []string, startedAt time.Time) {
	const (
		startTimeField = 19                    // counted from the field after the name
		clockTick      = 10 * time.Millisecond // USER_HZ is 100 on every architecture that Go supports
	)
	commandLine, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", id)) // the process may have exited
	stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", id))
	fields := strings.Fields(string(stat[strings.LastIndexByte(string(stat), ')')+1:]))
	if len(fields) <= startTimeField {
		return nil, time.Time{}
	}
	var uptime unix.Timespec
	ticks, err := strconv.ParseInt(fields[startTimeField], 10, 64)
	if err != nil || unix.ClockGettime(unix.CLOCK_BOOTTIME, &uptime) != nil {
		return nil, time.Time{}
	}
	age := time.Duration(uptime.Nano()) - time.Duration(ticks)*clockTick
	return strings.Split(strings.TrimSuffix(string(commandLine), "\x00"), "\x00"), time.Now().Add(-age)
}
