package shim

import "syscall"

// childAttributes passes SIGKILL on to the child. The kernel sends the signal when the parent thread exits, and init is locked
// to the main thread.
func childAttributes() *syscall.SysProcAttr { return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }
