package diagnosis

import (
	"net/netip"

	"github.com/vipctl/vipctl/internal/health/evidence"
)

// AnalyzedSymptom is a symptom after all rules have run. It is merged with the equal symptoms of other nodes, and has what
// the engine derives from the logs and from the other symptoms.
type AnalyzedSymptom struct {
	*Symptom

	// logLine is the log message that explains the symptom, or nil.
	logLine *evidence.Group
	// events are the recent events of the nodes, if the cause is unknown. See events.go.
	events []evidence.Group
	// recentStart describes the normal start that explains the symptom, or is "".
	recentStart string
	// vipsByNode has the VIPs of the symptoms that were merged into this symptom.
	vipsByNode map[string][]netip.Addr

	// See differences.go.
	difference string // the template of a sentence on what distinguishes the symptom's nodes, or ""
	precaution string // the template of a step that precedes all others, or ""

	// See resources.go.
	resourceFault *AnalyzedSymptom
	effects       analyzedSymptoms // the symptoms whose resourceFault this is
}

type analyzedSymptoms []*AnalyzedSymptom

// analyze takes ownership of the symptoms that the rules have reported.
func analyze(reported Symptoms) analyzedSymptoms {
	var all analyzedSymptoms
	for _, symptom := range reported {
		s := &AnalyzedSymptom{Symptom: symptom}
		s.checkForStartup()
		all = append(all, s)
	}
	all = all.dropSuperseded().dropHistoryDuringFailure().merge()
	for _, s := range all {
		s.logLine = s.selectLogLine()
		s.checkForSharedCause()
	}
	all.attributeToResources()
	all.compareWithWorkingNodes()
	all.addEvents()
	return all
}
