//go:build unix && !linux

package shim

import "syscall"

// childAttributes returns nil, because macOS cannot pass SIGKILL on to a child. The call still counts as cut short.
func childAttributes() *syscall.SysProcAttr { return nil }
