package diagnosis

import (
	"cmp"
	"slices"

	"github.com/vipctl/vipctl/internal/util/text"
)

// subject matches the placeholders that name the broken object. Others hold counts, times and states, which change.
var subject = text.LazyRegexp(`\{(alarm|awaited|clients|host|link|member|message|service|vip|volume)\}`)

// Faults identifies what is wrong, in terms that outlast a reboot. A rule whose symptom stands for several faults lists
// them with Symptom.With, as "faults".
func (s *Symptom) Faults() []string {
	if faults := slices.Concat(s.args["faults"], s.args["arguments"], s.args["flags"]); len(faults) > 0 {
		return faults
	}
	return []string{subject().ReplaceAllStringFunc(cmp.Or(s.origin.FaultKey, s.origin.Summary), s.Expand)}
}

// IsWarning reports whether the symptom neither blocks a reboot nor is a failure, even after a recent start has ended.
func (s *AnalyzedSymptom) IsWarning() bool {
	isStartupFailure := s.recentStart != "" && s.origin.Severity == Fail
	return s.Severity != Fail && !isStartupFailure && !s.Prevents("reboot")
}
