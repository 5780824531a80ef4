// Package process starts the lab's processes, which all run this binary in different roles, and defines the
// files that they inherit.
//
// Its exported names may change at any time.
package process

import (
	"os"
	"os/exec"
)

// Command is the hidden subcommand that the binary uses to start itself: "vipctl lab-process ROLE [ARG...]".
const Command = "lab-process"

// Process roles.
const (
	Supervisor = "supervisor" // PID 1 of the lab
	Machine    = "machine"    // PID 1 of a node
	Etcd       = "etcd"       // a node's etcd server
	APIServer  = "apiserver"  // a node's emulated kube-apiserver
)

// File descriptors that lab processes inherit.
const (
	TruthFD   = 3 // write end of the event log, inherited by all of the supervisor's descendants
	ControlFD = 4 // control socket to the supervisor, inherited only by machine processes
)

// NewCommand returns a command that runs this binary in the role. The caller sets ExtraFiles and
// namespaces.
func NewCommand(role string, args ...string) *exec.Cmd {
	cmd := exec.Command("/proc/self/exe", append([]string{Command, role}, args...)...)
	cmd.Args[0] = "vipctl"
	return cmd
}

// InheritedEventLog returns the inherited event log.
func InheritedEventLog() *os.File { return os.NewFile(TruthFD, "truth") }
