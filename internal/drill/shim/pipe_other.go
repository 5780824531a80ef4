//go:build unix && !linux

package shim

// readPipedTalosconfig returns nil, because only Linux can replace the pipe without writing credentials to a disk.
func readPipedTalosconfig([]string) []byte { return nil }
