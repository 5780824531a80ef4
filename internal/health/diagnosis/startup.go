package diagnosis

var waitForStartup = []string{"Wait. A normal start takes up to two minutes. Then check again:", "$ vipctl doctor"}

// checkForStartup replaces the fix of a symptom that a recent start explains. Every start logs errors, so only an
// error that the start cannot overcome keeps the symptom unchanged.
func (s *Symptom) checkForStartup() {
	if s.SeverityAtStartup == "" || HasFix(s.Cause) {
		return
	}
	start := s.d.Nodes.DescribeRecentStart(s.FirstNode())
	if line := s.selectLogLine(); start == "" || (line != nil && s.Logs.PreventsStart(*line)) {
		return
	}
	s.recentStart, s.Severity, s.Logs, s.Variant = start, s.SeverityAtStartup, nil, "starting"
	s.Fix, s.FixIfUnexplained = waitForStartup, nil
}
