//go:build unix && !linux && !darwin

package child

// listProcesses returns nil, so that only the command's process group is signaled.
func listProcesses() []process { return nil }
