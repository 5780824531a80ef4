package nodes

import (
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

var cordoned = diagnosis.Type{
	Check: ReadyID, Severity: diagnosis.Note,
	Summary: "{nodes} {is|are} cordoned",
	Fix:     []string{"If a drain has failed, find the PodDisruptionBudget that allows no disruption:", listBudgets},
}

const listBudgets = "$ kubectl get poddisruptionbudgets -A"

// checkCordons reports the cordoned nodes. It follows checkVersions, because a cordon can explain an incomplete upgrade.
func checkCordons(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	names := d.Nodes.NamesMatching(func(n *cluster.Node) bool { return n.Cordoned.Value })
	mayHaveStopped := func(n *cluster.Node) bool {
		awaitsUpgrade := d.Nodes.Any(func(other *cluster.Node) bool { return analysis.RunsNewerTalos(other, n) })
		return n.Cordoned.Value && awaitsUpgrade && analysis.RunsTalosMinorAtLeast(n, analysis.ClientDrainSince)
	}
	if upgrade, stopped := findStoppedUpgrade(d, found), d.Nodes.NamesMatching(mayHaveStopped); upgrade != nil && len(stopped) > 0 {
		adviseOnStoppedDrain(d, upgrade, stopped)
		note := found.Add(&cordoned, stopped...)
		note.CoveredBy, note.Variant, note.Steps = upgrade, "upgrade", uncordonSteps(d, stopped)
		names = text.Without(names, stopped...)
	}
	if len(names) == 0 {
		return
	}
	s := found.Add(&cordoned, names...)
	if isDegraded(found) { // a node may be cordoned for its repair or its reboot
		s.Fix = nil
		return
	}
	s.Steps = uncordonSteps(d, names)
}

// drainLimit is how long after one node's upgrade the next node may still be draining. Talos gives a drain five minutes.
const drainLimit = 10 * time.Minute

// findStoppedUpgrade returns the symptom of an incomplete upgrade. It returns nil if there is none, if another symptom explains
// it, or if the upgrade may still be running.
func findStoppedUpgrade(d *diagnosis.Diagnosis, found *diagnosis.Report) *diagnosis.Symptom {
	hasJustBooted := func(n *cluster.Node) bool { return d.Nodes.Boots.HasBootedWithin(drainLimit, n) }
	isRollback := func(s *diagnosis.Symptom) bool { return s.Is(&upgradeRolledBack) }
	if isDegraded(found) || slices.ContainsFunc(found.Symptoms, isRollback) || d.Nodes.Any(hasJustBooted) {
		return nil
	}
	return analysis.FindFirst(found.Symptoms, func(s *diagnosis.Symptom) bool { return s.Is(&mixedVersions) })
}

// adviseOnStoppedDrain replaces the advice for an incomplete upgrade. Since Talos 1.13, talosctl installs the image before it
// drains the node.
func adviseOnStoppedDrain(d *diagnosis.Diagnosis, s *diagnosis.Symptom, names []string) {
	s.With("cordoned", names)
	s.Summary = "a Talos upgrade has probably stopped at the drain of {cordoned}"
	s.Evidence += " Kubernetes schedules no new pods on {cordoned} because of a cordon."
	s.Fix = []string{"Find the PodDisruptionBudget that allows no disruption, and give its workload another ready replica:", listBudgets}
	s.Steps = append(uncordonSteps(d, names), s.ExpandSteps(
		"The new image may already be installed, so reboot {cordoned} before you repeat the upgrade. Check before each reboot that it is safe:",
		"$ vipctl can-i reboot")...)
}

func uncordonSteps(d *diagnosis.Diagnosis, names []string) []remedy.Step {
	uncordon := remedy.Command("kubectl uncordon")
	for _, n := range d.Nodes.FilterByNames(names) {
		uncordon = uncordon.WithArgs([]string{n.InKubernetes()})
	}
	return remedy.AsAlternatives([]remedy.Step{
		remedy.Instruction("Unless the cordon is intended or the drain is still running, allow new pods again:"), uncordon,
	})
}
