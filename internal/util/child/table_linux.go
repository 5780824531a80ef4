package child

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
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
