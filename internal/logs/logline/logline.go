// Package logline condenses the logs of a Talos node. It groups their warnings and errors into digests, removes
// startup noise, and finds the line that explains why a program exited. Package redact removes the secrets.
//
// A digest keeps up to 40 groups. Messages that differ only in numbers, IDs and addresses form one group. A line without
// a meaningful level counts if it contains a word such as "failed" or "killed". These messages are noise:
//
//   - Known harmless messages.
//   - The messages of a node's startup, once the node has become ready.
//   - On healthy nodes, the messages around a successful reboot of any node or a requested restart of etcd, the kubelet
//     or the kube-apiserver, except fatal errors and the messages of the kernel itself.
//   - The messages of a program since its last restart, if the program is healthy now.
//   - The warnings and rare errors of a healthy kube-apiserver, unless a failing kube-apiserver logs them too.
//
// Disk errors, reset reasons and slow etcd disk syncs are always kept. Only the last boot of each node is known, so messages about
// earlier reboots can remain.
package logline

import (
	"strings"

	"github.com/vipctl/vipctl/internal/logs/logparse"
	"github.com/vipctl/vipctl/internal/logs/redact"
)

// ExitReason returns the log line that explains why a program exited, or "" if there is none. isFatal is true
// if the line itself is a fatal error. The log can be from a container or a Talos service. Call ExitReason
// only for a program that has exited, because a running program always logs some errors.
func ExitReason(log string) (line string, isFatal bool) {
	reason := logparse.FindExitReason(logparse.ProgramLog(log))
	return redact.Line(reason.Message), reason.Severity == logparse.Fatal
}

// failureSeverity estimates the severity of a message that has no meaningful level from its vocabulary.
func failureSeverity(message string) logparse.Severity {
	words := " " + strings.ToLower(message) + " "
	switch {
	case containsAny(words, "fail", "error", "kill", "panic"):
		return logparse.Failure
	case containsAny(words, " no ", "not ", "unable", "invalid"):
		return logparse.Warning
	default:
		return logparse.Info
	}
}

func containsAny(s string, substrings ...string) bool {
	for _, substring := range substrings {
		if strings.Contains(s, substring) {
			return true
		}
	}
	return false
}
