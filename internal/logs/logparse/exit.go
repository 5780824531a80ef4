package logparse

import (
	"regexp"
	"strings"
)

// EtcdReady is the message with which etcd completes its startup.
const EtcdReady = "ready to serve client requests"

// FindExitReason returns the entry that best explains why a program exited.
func FindExitReason(entries []Entry) (best Entry) {
	for _, e := range entries {
		switch {
		case e.Message == EtcdReady: // earlier errors did not cause the exit
			best = Entry{}
		case e.Message == "" || e.Severity < max(best.Severity, Plain) || Consequences.MatchString(e.Message):
		case e.Severity == Fatal && best.Severity == Fatal: // the first fatal error causes the others
		default:
			best = e
		}
	}
	return best
}

// Consequences matches secondary errors, which result from an unreachable dependency or from the exit itself.
var Consequences = regexp.MustCompile(`^fatal error: fault$|connection refused|deadline exceeded|exit code|exit status|back-off|leaderelection lost|` +
	`Client\.Timeout exceeded|context canceled|use of closed network connection|i/o timeout|connection reset|EOF$`)

// ReduceLastLog returns the line that explains an exit, from the escaped log lines in a service event.
func ReduceLastLog(escaped string) string {
	log := unescape.Replace(escaped)
	entries := ProgramLog(log)
	if len(entries) == 1 && entries[0].isBare && entries[0].Message != "" {
		return log
	}
	if reason := FindExitReason(entries); reason.Message != "" {
		return reason.Message
	}
	if strings.Contains(log, usagePrefix) { // shows that the program rejected its arguments
		return usagePrefix
	}
	last := ""
	for _, e := range entries {
		if e.Severity >= Plain && e.Message != "" {
			last = e.Message
		}
	}
	return last
}
