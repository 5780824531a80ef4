package child

import "golang.org/x/sys/unix"

// stateStopped is SSTOP in sys/proc.h.
const stateStopped = 4

func listProcesses() (processes []process) {
	table, _ := unix.SysctlKinfoProcSlice("kern.proc.all") // after an error, only the process group is signaled
	for _, entry := range table {
		processes = append(processes, process{
			id:        int(entry.Proc.P_pid),
			parent:    int(entry.Eproc.Ppid),
			group:     int(entry.Eproc.Pgid),
			name:      unix.ByteSliceToString(entry.Proc.P_comm[:]),
			isStopped: entry.Proc.P_stat == stateStopped,
		})
	}
	return processes
}
