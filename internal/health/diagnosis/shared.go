package diagnosis

import (
	"cmp"
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// The usual values of Type.Shared.
const (
	SharedStorage = "a storage server or a host"
	SharedNetwork = "a switch or a host's bridge"
)

// checkForSharedCause points to what the nodes share, if a merged symptom affects all of them. Independent faults rarely coincide.
func (s *Symptom) checkForSharedCause() {
	if len(s.Nodes) < max(2, len(s.d.Snapshot.Nodes)) || (s.Severity != Warn && s.Severity != Fail) {
		return
	}
	if s.IsRecurring() && len(s.lastEvents) > 1 {
		first, last := slices.MinFunc(s.lastEvents, time.Time.Compare), slices.MaxFunc(s.lastEvents, time.Time.Compare)
		if last.Sub(first) <= IncidentLength {
			s.Evidence = joinSentences([]string{s.Evidence, "It last happened on {nodes} at the same time."})
			s.Shared = cmp.Or(s.Shared, "the network, storage, a host or a backup job")
		}
	}
	if s.Shared != "" {
		s.Fix = slices.Concat([]string{"Check what the nodes share, such as " + s.Shared + "."}, s.Fix)
	}
	if age, isShared := s.d.recentConfigChange(s.d.Nodes.Each()); isShared && (s.Severity == Fail || s.IsRecurring()) {
		s.With("configAge", age)
		s.Evidence = joinSentences([]string{s.Evidence, "The machine configuration of every node changed in the last {configAge}."})
	}
}

// recentConfigChange returns the age of the oldest change, if each of the nodes has recently received a configuration while running.
func (d *Diagnosis) recentConfigChange(nodes []*cluster.Node) (age time.Duration, isFound bool) {
	for _, n := range nodes {
		// Talos also loads the configuration during a boot, before it starts trustd.
		booted := analysis.Service(n, "trustd").Since
		if booted.IsZero() || !n.ConfigChangedAt.Value.After(booted) {
			return 0, false
		}
		age = max(age, d.Nodes.Clocks.Since(n, n.ConfigChangedAt.Value))
	}
	return age, age < RecurrencePeriod
}
