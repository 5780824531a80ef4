package diagnosis

import (
	"slices"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// If a component fails only on the nodes that have a new version or configuration, that change is the likely cause.

// podSettings holds the placeholder of each static pod's section in the machine configuration.
var podSettings = map[string]string{
	"kube-apiserver":          "{apiServerSetting}",
	"kube-controller-manager": "{controllerManagerSetting}",
	"kube-scheduler":          "{schedulerSetting}",
}

// comparison is a failure, with the nodes that have it and the nodes that work.
type comparison struct {
	*AnalyzedSymptom
	failing, working []*cluster.Node
}

// compareWithWorkingNodes adds what distinguishes the nodes of each failed component to its evidence and its fix.
func (all analyzedSymptoms) compareWithWorkingNodes() {
	causes := all.findCauses()
	for _, s := range all {
		if causes[s] != nil || !s.isLastingComponentFailure() {
			continue
		}
		c := comparison{AnalyzedSymptom: s, failing: s.d.Nodes.FilterByNames(s.Nodes), working: all.workingNodes(s.d)}
		switch {
		case len(c.failing) == 0:
		case len(c.working) == 0:
			c.checkUnfinishedUpgrade()
		default:
			c.findDifference()
		}
	}
}

// findDifference stops at the most specific difference, because an upgrade also changes the configuration.
func (c comparison) findDifference() {
	for _, check := range []func() bool{c.checkPodVersion, c.checkTalosVersion, c.checkConfigChange} {
		if check() {
			return
		}
	}
}

// isLastingComponentFailure reports whether a service or pod of a node fails, and no requested stop or restart explains that.
func (s *AnalyzedSymptom) isLastingComponentFailure() bool {
	if !s.isComponentFailure() || s.Breaks&Machine != 0 || s.Logs == nil {
		return false
	}
	if s.recentStart != "" || s.isWaiting() {
		return false
	}
	wasStopped := func(n *cluster.Node) bool {
		return analysis.Service(n, s.Logs.MainLog()).State == cluster.ServiceFinished
	}
	return !slices.ContainsFunc(s.d.Nodes.FilterByNames(s.Nodes), wasStopped)
}

func (s *Symptom) isComponentFailure() bool {
	return s.Severity == Fail && s.Breaks&(LocalEtcd|LocalKubelet|LocalAPIServer|Readiness) != 0
}

// workingNodes returns the nodes that serve the Kubernetes API and have no failed component.
func (all analyzedSymptoms) workingNodes(d *Diagnosis) []*cluster.Node {
	return slices.DeleteFunc(slices.Clone(d.Nodes.Each()), func(n *cluster.Node) bool {
		hasFailure := slices.ContainsFunc(all, func(s *AnalyzedSymptom) bool { return s.isComponentFailure() && slices.Contains(s.Nodes, n.Name) })
		return hasFailure || !d.Nodes.APIServers.IsServing(n)
	})
}

// newerVersion returns the version of the first failing and the first working node, if every failing node has a newer
// version than every working node.
func (c comparison) newerVersion(versionOf func(*cluster.Node) string) (newer, older string, isFound bool) {
	for _, failing := range c.failing {
		for _, working := range c.working {
			if !analysis.IsNewerRelease(versionOf(failing), versionOf(working)) {
				return "", "", false
			}
		}
	}
	return versionOf(c.failing[0]), versionOf(c.working[0]), true
}

func (c comparison) checkPodVersion() bool {
	name := c.Logs.MainLog()
	newer, older, isFound := c.newerVersion(func(n *cluster.Node) string { return analysis.StaticPod(n, name).Version })
	if !isFound || podSettings[name] == "" || c.mayPodBeStarting(name) {
		return false
	}
	c.With("newer", newer).With("older", older).With("working", c.working[0].Name)
	c.difference = "Only the nodes with " + name + " {newer} are affected, and {older} works on {working}."
	c.adviseOnImage(name)
	return true
}

// checkUnfinishedUpgrade covers a cluster without a working node. upgrade-k8s changes the kube-apiservers first, so the
// controller manager still has the previous version.
func (c comparison) checkUnfinishedUpgrade() {
	const name = "kube-apiserver"
	newer, older := analysis.StaticPod(c.failing[0], name).Version, analysis.StaticPod(c.failing[0], "kube-controller-manager").Version
	if c.Logs.MainLog() != name || !analysis.IsNewerRelease(newer, older) || c.mayPodBeStarting(name) {
		return
	}
	c.With("newer", newer).With("older", older)
	c.difference = "A Kubernetes upgrade has changed the kube-apiserver to {newer}, while the controller manager still has {older}."
	c.adviseOnImage(name)
}

func (c comparison) mayPodBeStarting(name string) bool {
	return slices.ContainsFunc(c.failing, func(n *cluster.Node) bool {
		pod := analysis.StaticPod(n, name)
		return c.d.Nodes.Clocks.Since(n, pod.ChangedAt) < analysis.StartingLimit && !c.d.Nodes.HasPodCrashedRecently(n, pod.Status)
	})
}

// adviseOnImage restores the image of a static pod, unless the pod's error has a fix of its own.
func (c comparison) adviseOnImage(name string) {
	c.precaution = "Stop any running talosctl upgrade-k8s, so that it changes nothing else."
	if c.errorFix() == nil {
		c.FixIfUnexplained = nil
		c.Fix = slices.Concat([]string{"Set the tag of the image in " + podSettings[name] + " back to {older}:", EditConfig}, c.Fix)
	}
}

func (c comparison) checkTalosVersion() bool {
	newer, older, isFound := c.newerVersion(func(n *cluster.Node) string { return n.Version.Value.Tag })
	hasJustBooted := func(n *cluster.Node) bool { return c.d.Nodes.Boots.HasBootedWithin(analysis.StartingLimit, n) }
	if !isFound || slices.ContainsFunc(c.failing, hasJustBooted) {
		return false
	}
	c.With("newer", newer).With("older", older).With("working", c.working[0].Name)
	c.difference = "Only the nodes with Talos {newer} are affected, and {older} works on {working}."
	if c.errorFix() == nil && len(c.Steps) == 0 {
		c.AddRollback(remedy.OnlyIf("the problem began with the upgrade of %s", c.Nodes[0]))
	}
	return true
}

func (c comparison) checkConfigChange() bool {
	age, isFound := c.d.recentConfigChange(c.failing)
	mayHaveChanged := func(n *cluster.Node) bool {
		_, hasChanged := c.d.recentConfigChange([]*cluster.Node{n})
		return hasChanged || !n.ConfigChangedAt.Known()
	}
	if !isFound || slices.ContainsFunc(c.working, mayHaveChanged) {
		return false
	}
	c.With("configAge", age)
	c.difference = "Only the nodes whose machine configuration changed in the last {configAge} are affected."
	if c.errorFix() == nil && !slices.Contains(c.Fix, EditConfig) {
		revert := c.ExpandSteps("If the problem began then, revert that change, and apply it to no other node:", EditConfig)
		c.Steps = remedy.AsAlternatives(slices.Concat(revert, c.Steps)) // a restart is useless without the fix
	}
	return true
}
