//go:build unix && !linux && !darwin

package child

import "time"

// listProcesses returns nil, so that only the command's process group is signaled.
func listProcesses() []process { return nil }

func readInvocation(int) (args []string, startedAt time.Time) { return nil, time.Time{} }
