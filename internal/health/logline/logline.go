// Package logline parses the logs of a Talos node. It groups their warnings and errors into digests, removes
// startup noise, redacts secrets, and finds the line that explains why a program exited.
//
// A digest keeps up to 40 groups. Messages that differ only in numbers, IDs and addresses form one group. A line without
// a meaningful level counts if it contains a word such as "failed" or "killed". These messages are noise:
//
//   - Known harmless messages.
//   - The messages of a node's startup, once the node has become ready.
//   - On healthy nodes, the messages around a successful reboot of any node or a requested restart of etcd, the kubelet
//     or the kube-apiserver, except fatal errors and the messages of the kernel itself.
//   - The messages of a program since its last restart, if the program is healthy now.
//
// Disk errors, reset reasons and slow etcd disk syncs are always kept. Only the last boot of each node is known, so messages about
// earlier reboots can remain.
package logline

import (
	"regexp"
	"strings"
	"time"
)

// severity ranks log lines by how likely they are to explain an exit.
type severity int

const (
	info  severity = iota
	plain          // text without a level
	warning
	failure
	fatal
)

// entry is a log line without its header.
type entry struct {
	severity severity
	message  string
	at       time.Time // zero if unknown
	fields   string    // the JSON object with the structured fields of the line, or ""
	isBare   bool      // the line had no header, like usage text and stack traces
}

// appendLine adds a continuation line to a message that can be shown. Redact decides which lines to keep.
func (e *entry) appendLine(line string) {
	if e.severity >= plain && e.message != "" && len(e.message) < maxTextLength {
		e.message += "\n" + line
	}
}

// ExitReason returns the log line that explains why a program exited, or "" if there is none. isFatal is true
// if the line itself is a fatal error. The log can be from a container or a Talos service. Call ExitReason
// only for a program that has exited, because a running program always logs some errors.
func ExitReason(log string) (line string, isFatal bool) {
	reason := findExitReason(parseProgramLog(log))
	return redactLine(reason.message), reason.severity == fatal
}

func findExitReason(entries []entry) (best entry) {
	for _, e := range entries {
		switch {
		case e.message == EtcdReady: // earlier errors did not cause the exit
			best = entry{}
		case e.message == "" || e.severity < max(best.severity, plain) || consequences.MatchString(e.message):
		case e.severity == fatal && best.severity == fatal: // the first fatal error causes the others
		default:
			best = e
		}
	}
	return best
}

// consequences matches secondary errors, which result from an unreachable dependency or from the exit itself.
var consequences = regexp.MustCompile(`^fatal error: fault$|connection refused|deadline exceeded|exit code|exit status|back-off|leaderelection lost|` +
	`Client\.Timeout exceeded|context canceled|use of closed network connection|i/o timeout|connection reset|EOF$`)

// failureSeverity estimates the severity of a message that has no meaningful level from its vocabulary.
func failureSeverity(message string) severity {
	words := " " + strings.ToLower(message) + " "
	switch {
	case containsAny(words, "fail", "error", "kill", "panic"):
		return failure
	case containsAny(words, " no ", "not ", "unable", "invalid"):
		return warning
	default:
		return info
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
