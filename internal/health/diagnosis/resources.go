package diagnosis

import (
	"slices"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// Impair records that a resource, such as FastWrites or Memory, is faulty on the nodes now. Unlike a broken component,
// an impaired resource explains only the symptoms that have no other cause.
func (s *Symptom) Impair(resource Components, nodes ...string) {
	s.impairs, s.impairedNodes = resource, append(s.impairedNodes, nodes...)
}

// attributeToResources lists each unexplained symptom under the fault of its node's disk, memory or network. That fault
// becomes as severe as the symptom.
func (all analyzedSymptoms) attributeToResources() {
	causes := all.findCauses()
	for _, s := range all {
		fault := all.findResourceFault(s)
		if fault == nil || causes[s] != nil || s.Severity == Note || s.hasUnrelatedError() {
			continue
		}
		s.resourceFault = fault
		fault.effects = append(fault.effects, s)
		fault.Needs, fault.IsLatent = 0, fault.IsLatent && s.IsLatent
		if s.Severity == Fail {
			fault.Severity = Fail
		}
	}
}

// findResourceFault returns the first fault of a resource that s needs, or nil unless each node of s has such a fault.
func (all analyzedSymptoms) findResourceFault(s *AnalyzedSymptom) *AnalyzedSymptom {
	faults := slices.DeleteFunc(slices.Clone(all), func(fault *AnalyzedSymptom) bool { return fault.impairs&s.Needs == 0 })
	faultOn := func(node string) *AnalyzedSymptom {
		return analysis.FindFirst(faults, func(fault *AnalyzedSymptom) bool { return slices.Contains(fault.impairedNodes, node) })
	}
	switch {
	case len(faults) == 0, slices.ContainsFunc(s.Nodes, func(node string) bool { return faultOn(node) == nil }):
		return nil
	case len(s.Nodes) == 0:
		return faults[0]
	default:
		return faultOn(s.Nodes[0])
	}
}

// witnesses returns the consequences of a problem whose own errors support it: those of an impaired resource, and
// those that failed to write to a full disk, unless the root cause quotes an error itself.
func (p Problem) witnesses() analyzedSymptoms {
	witnesses := slices.Clone(p.effects)
	if p.Breaks&EtcdStorage == 0 || p.hasOwnError() || p.logLine != nil {
		return witnesses
	}
	for _, consequence := range p.Consequences {
		if consequence.errorCause() == analysis.DiskFull {
			witnesses = append(witnesses, consequence)
		}
	}
	return witnesses
}

// starvation matches the errors of a service that lacks a resource.
var starvation = text.LazyRegexp(`(?i)timed out|timeout\b[^-=]|leader ?election|renew lease|out of memory|oom-kill|cannot assign requested`)

// hasUnrelatedError reports whether the failing component's own error shows a cause other than a lack of resources.
func (s *AnalyzedSymptom) hasUnrelatedError() bool {
	if s.kill != nil {
		return false
	}
	if s.hasOwnError() {
		return !starvation().MatchString(s.Error)
	}
	if line := s.logLine; line != nil && !line.Secondary {
		isError := line.Level != cluster.LogWarning || analysis.CauseInError(line.Line) != ""
		return isError && !starvation().MatchString(line.Line) && !failedProbe.MatchString(line.Line)
	}
	return HasFix(s.Cause) && s.Cause != analysis.NoAddress
}
