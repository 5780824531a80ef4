package child

import (
	"encoding/binary"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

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

// readInvocation returns the arguments and the start time of a process, or zero values.
func readInvocation(id int) (args []string, startedAt time.Time) {
	entry, err := unix.SysctlKinfoProc("kern.proc.pid", id)
	if err != nil {
		return nil, time.Time{}
	}
	// The data consists of the number of arguments, the padded path of the program, the arguments and the environment.
	const countSize = 4
	data, err := unix.SysctlRaw("kern.procargs2", id)
	if err != nil || len(data) < countSize {
		return nil, time.Time{}
	}
	_, afterPath, _ := strings.Cut(string(data[countSize:]), "\x00")
	args = strings.Split(strings.TrimLeft(afterPath, "\x00"), "\x00")
	count := int(binary.NativeEndian.Uint32(data))
	return args[:min(count, len(args))], time.Unix(entry.Proc.P_starttime.Unix())
}
