package safety

import (
	"slices"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

func allRun(talos, version, storage string) snap.Change {
	return snap.ForEachNode(func(i int) snap.Change { return snap.RunsEtcd(i, talos, version, storage) })
}

var upgraded = allRun("v1.14.2", "3.7.1", "3.7.0")

func toRelease(action Action, release string) Action {
	action.Image = "installer:" + release
	return action
}

func TestDowngradeRequiresAnEtcdThatCanStart(t *testing.T) {
	unreadable := snap.EditNode(2, func(n *cluster.Node) { n.ConfigLayout = snap.Missing[cluster.ConfigLayout](cluster.Unauthorized) })
	notLowered := allRun("v1.14.2", "3.7.1", "3.6.0")
	for _, action := range []Action{Upgrade, Rollback} {
		runCases(t, Request{Action: toRelease(action, "v1.13.9"), Node: "cp-2"}, map[string]policyCase{
			"every member was upgraded":     {policyOf(3, upgraded), "return(cp-2)"},
			"no storage version":            {policyOf(3, allRun("v1.14.2", "3.7.1", "")), "return(cp-2)"},
			"in the middle of the upgrade":  {policyOf(3, notLowered, snap.RunsEtcd(1, "v1.13.9", "3.6.12", "3.6.0")), ""},
			"downgrade enabled":             {policyOf(3, notLowered), ""},
			"pinned image":                  {policyOf(3, upgraded, snap.PinEtcdImage(2, "registry.k8s.io/etcd:v3.7.1")), ""},
			"image pinned by its digest":    {policyOf(3, upgraded, snap.PinEtcdImage(2, "registry.example:5000/etcd@sha256:00")), ""},
			"image pinned on another node":  {policyOf(3, upgraded, snap.PinEtcdImage(3, "registry.k8s.io/etcd:v3.7.1")), "return(cp-2)"},
			"unreadable configuration":      {policyOf(3, upgraded, unreadable), "return?(cp-2)"},
			"patch release with older etcd": {policyOf(3, allRun("v1.13.10", "3.6.14", "3.6.0")), ""},
		})
	}
	runCases(t, Request{Action: toRelease(Upgrade, "v1.10.9"), Node: "cp-2"}, map[string]policyCase{
		"to etcd 3.5":   {policyOf(3, allRun("v1.11.6", "3.6.5", "3.6.0")), "return(cp-2)"},
		"an old leader": {policyOf(3, allRun("v1.11.6", "3.6.5", "3.5.0"), snap.RunsEtcd(1, "v1.10.9", "3.5.26", "")), ""},
	})
}

func TestRebootRequiresAPinnedEtcdThatCanStart(t *testing.T) {
	old := snap.PinEtcdImage(2, "registry.k8s.io/etcd:v3.6.12")
	runCases(t, Request{Action: Reboot, Node: "cp-2"}, map[string]policyCase{
		"older than the cluster": {policyOf(3, upgraded, old), "return(cp-2)"},
		"downgrade enabled":      {policyOf(3, allRun("v1.14.2", "3.7.1", "3.6.0"), old), ""},
	})
}

func TestRepairOfADowngradeNeedsNoQuorum(t *testing.T) {
	p := policyOf(3, upgraded, snap.DowngradedTooFar(2), snap.DowngradedTooFar(3), snap.Leaderless(1))
	for _, procedure := range []Procedure{Manual, Roll} {
		for action, want := range map[Action]string{
			Upgrade: "", toRelease(Upgrade, "v1.14.2"): "", Rollback: "", toRelease(Rollback, "v1.14.2"): "", toRelease(Upgrade, "v1.13.10"): "return(cp-2)",
		} {
			expectBlockers(t, action.Does+action.Image, p.Blockers(Request{Action: action, Procedure: procedure, Node: "cp-2"}), want)
		}
	}
	if blockers := p.Blockers(Request{Action: toRelease(Upgrade, "v1.14.3"), Node: "cp-1"}); len(blockers) == 0 {
		t.Error("the upgrade of the last member has no blocker")
	}
}

// Until its reboot, a node's etcd keeps exiting with the image that was pinned before.
func TestRemovedPinIsNoDowngrade(t *testing.T) {
	p := policyOf(3, upgraded, snap.DowngradedTooFar(2), snap.EditNode(2, func(n *cluster.Node) {
		n.Version.Value.Tag, n.EtcdConfig.Value.Image = "v1.14.2", "registry.k8s.io/etcd:v3.7.1"
	}))
	var fix []string
	for _, s := range p.diagnosis.Symptoms() {
		fix = append(fix, s.AsProblem().FixText()...)
	}
	if all := strings.Join(fix, "\n"); strings.Contains(all, "rollback") || !strings.Contains(all, "-n 192.0.2.2 reboot") {
		t.Errorf("fix = %s; want a reboot, and no rollback", all)
	}
}

func TestRollbackToAnUnknownReleaseIsAWarning(t *testing.T) {
	for p, want := range map[*Policy]bool{policyOf(3, upgraded): true, policyOf(3, allRun("v1.13.9", "3.6.12", "3.6.0")): false} {
		expectBlockers(t, "rollback", p.Blockers(Request{Action: Rollback, Node: "cp-2"}), "")
		warnings := p.Warnings(Rollback, "cp-2")
		if slices.ContainsFunc(warnings, func(w string) bool { return strings.Contains(w, "rolls back") }) != want {
			t.Errorf("warnings = %q; want one about the rollback: %t", warnings, want)
		}
	}
}
