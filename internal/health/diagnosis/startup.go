package diagnosis

import "github.com/vipctl/vipctl/internal/health/analysis"

// checkForStartup replaces the fix of a symptom that a recent start explains. Every start logs errors, so only an
// error that the start cannot overcome keeps the symptom unchanged.
func (s *AnalyzedSymptom) checkForStartup() {
	if s.SeverityAtStartup == "" || HasFix(s.Cause) {
		return
	}
	start, ago := s.d.Nodes.RecentStart(s.FirstNode())
	if line := s.selectLogLine(); start == "" || (line != nil && s.Logs.PreventsStart(*line)) {
		return
	}
	s.recentStart, s.Severity, s.Logs, s.Variant = start, s.SeverityAtStartup, nil, "starting"
	s.Wait = Wait{Reason: "This is normal during a start.", Limit: analysis.StartingLimit, Elapsed: ago}
	s.Fix, s.FixIfUnexplained = []string{CheckAgain}, nil
}
