package diagnosis

import (
	"regexp"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/evidence"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// failedProbe matches the errors that only report how a component failed to respond.
var failedProbe = regexp.MustCompile(`(?i)health check|deadline exceeded|connection refused|no leader|: timeout$`)

func (s *Symptom) hasOwnError() bool {
	return analysis.IsError(s.Error) && !failedProbe.MatchString(s.Error)
}

// selectLogLine returns the log message that explains the symptom, or nil. An error that names its cause needs none.
func (s *Symptom) selectLogLine() *evidence.Group {
	if s.quoted != nil {
		return s.quoted
	}
	if s.kill != nil {
		return &s.kill.Line
	}
	if s.Logs == nil || (s.hasOwnError() && s.Logs != evidence.Disk) { // only the kernel names the disk
		return nil
	}
	line := s.d.Logs().Select(s.Logs, s.Nodes)
	if line == nil || line.IsQuotedIn(s.Expand(s.Evidence)+s.Error) {
		return nil
	}
	return line
}

// QuotedLines returns the log messages of a problem: the events of its nodes, its own message, and the errors of the
// components that it made fail.
func (p Problem) QuotedLines() []evidence.Group {
	lines := slices.Clone(p.events)
	if p.logLine != nil && (len(lines) == 0 || !p.logLine.Secondary) {
		lines = append(lines, *p.logLine)
	}
	for _, witness := range p.witnesses() {
		line := witness.logLine
		if line == nil || slices.ContainsFunc(lines, line.IsSameMessage) {
			continue
		}
		isOwnError := line.Level == cluster.LogError && !line.Secondary
		if isOwnError || line.Level == cluster.LogFatal || witness.kill != nil {
			lines = append(lines, *line)
		}
	}
	return lines
}

// isExplained reports whether the failing component's own error is known. A failed request to a dependency is not
// such an error, unless a Talos controller made the request, or a recent change explains the failure.
func (s *AnalyzedSymptom) isExplained() bool {
	hasOwnLine := s.logLine != nil && (!s.logLine.Secondary || s.logLine.Log == cluster.KernelLog || s.difference != "")
	return hasOwnLine || s.hasOwnError() || HasFix(s.Cause)
}

// readLogSteps returns the step templates that read the symptom's log. vipctl may have read that log already, but its
// filters can miss the decisive line.
func (s *AnalyzedSymptom) readLogSteps() []string {
	if s.Logs == nil || s.Severity == Note || (len(s.Nodes) > 0 && !s.d.IsAnyReachable(s.Nodes[:1])) {
		return nil
	}
	log := s.Logs.MainLog()
	if s.logLine != nil {
		log = s.logLine.Log
	}
	switch {
	case log == "kube-apiserver" && s.logLine == nil && s.d.Nodes.APIServers.LacksPod(s.FirstNode()): // there is no container
		return nil
	case strings.HasPrefix(log, "kube-"):
		return s.d.ReadPodLogSteps(log)
	case log == cluster.KernelLog && s.Logs != evidence.Boot && len(s.FixIfUnexplained)+len(s.Fix) > 0 && !s.isExplained():
		return nil
	case log == cluster.KernelLog, len(s.Nodes) > 0 && !analysis.MayHaveLaunchedProcess(s.FirstNode(), log):
		return readKernelLog
	default:
		return []string{"Read the " + log + " log:", "$ talosctl -n {address} logs " + log}
	}
}

var readKernelLog = []string{"Read the kernel log, which includes the errors of Talos:", "$ talosctl -n {addresses} dmesg"}
