// Package etcd holds the checks of the etcd members, their network and their quorum.
package etcd

import (
	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/evidence"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// BootstrappedID is the ID of BootstrappedCheck.
const BootstrappedID = "etcd-bootstrapped"

// BootstrappedCheck verifies that etcd is bootstrapped.
var BootstrappedCheck = diagnosis.Check{
	ID:       BootstrappedID,
	Category: diagnosis.CategoryEtcd,
	Title:    "etcd is bootstrapped",
	Impact:   "Kubernetes and the VIP are unavailable until etcd is bootstrapped.",
	Evidence: []diagnosis.Evidence{diagnosis.Services.Required(), diagnosis.Condition(requireEtcdState), diagnosis.Stage},
	Rules:    []diagnosis.Rule{checkBootstrapped},
	Details: []string{
		"vipctl cannot tell a new cluster from a cluster that has lost its etcd data. Run a plain `talosctl " +
			"bootstrap` only for a new cluster. Otherwise, [restore an etcd snapshot](recovery.md#restore-from-a-snapshot) " +
			"with the cluster's original secrets.",
		"etcd starts automatically on a node that has data. Do not bootstrap while etcd may still be starting, because " +
			"a node that has lost its data would create a second cluster. After one node is bootstrapped, the other " +
			"nodes join automatically.",
	},
}

var (
	notBootstrapped = diagnosis.Type{
		Check: BootstrappedID, Severity: diagnosis.Fail, Breaks: diagnosis.EtcdData,
		Summary:  "etcd is waiting to be bootstrapped",
		Evidence: "There is no etcd data on {queried}.",
	}
	notStarted = diagnosis.Type{
		Check: BootstrappedID, Severity: diagnosis.Fail, Breaks: diagnosis.EtcdData,
		Summary: "etcd has not started on any node",
		Wait:    diagnosis.Wait{Reason: "etcd starts automatically if it has data.", Limit: analysis.PreparingLimit},
	}
)

const otherNodesWarning = "If etcd already runs on another control plane node, do not bootstrap, because that creates a second cluster. " +
	"Check the network path to that node instead."

// requireEtcdState requires that etcd has run on some node, or that every node reports the state of its etcd. Talos 1.15 lists no
// etcd service before it has found etcd data.
func requireEtcdState(d *diagnosis.Diagnosis) diagnosis.Outcome {
	isUndecided := func(n *cluster.Node) bool {
		mayReportMembership := n.EtcdMembership.Reason != cluster.NotAsked && n.EtcdMembership.Reason != cluster.Unsupported
		return mayReportMembership && analysis.Service(n, "etcd").State == ""
	}
	hasRun := func(n *cluster.Node) bool { return analysis.MayHaveLaunchedProcess(n, "etcd") && !isUndecided(n) }
	if d.Nodes.Any(isUndecided) && !d.Nodes.Any(hasRun) {
		return diagnosis.NotChecked("etcd membership", "etcd has not started, and not every node reports whether it has etcd data")
	}
	return diagnosis.Met
}

// checkBootstrapped reports a control plane on which every etcd service is waiting to be bootstrapped or to join a cluster.
func checkBootstrapped(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	if len(d.Snapshot.Nodes) == 0 || reportFailedRestore(d, found) {
		return
	}
	booting := d.Nodes.Count(isBootingWithoutEtcd)
	if booting+d.Nodes.Count(func(n *cluster.Node) bool { return isPreparing(d, n) }) < len(d.Snapshot.Nodes) {
		reportAwaitingData(d, found)
		return
	}
	// While Talos retries the pull of the etcd image, the service has the same state as one that is waiting to be bootstrapped.
	hasPullFailed := d.Logs().Select(evidence.EtcdImage, nil) != nil ||
		d.Nodes.Any(func(n *cluster.Node) bool { return analysis.EtcdFailureCause(n) == analysis.NoImage })
	var s *diagnosis.Symptom
	switch {
	case d.Nodes.Any(func(n *cluster.Node) bool { return hasJustBegunPreparing(d, n) }):
		found.Add(&notStarted).AddFix(diagnosis.CheckAgain)
		return
	case hasPullFailed:
		s = found.Add(&notStarted)
		s.Logs, s.Cause = evidence.EtcdImage, analysis.NoImage
		s.Fix = []string{
			"Do not bootstrap yet. etcd cannot start without its image. Check whether a later pull succeeded:",
			"$ talosctl -n {cluster} image list --namespace system",
			"If a node lacks the image, check that it can reach the registry. Talos retries for 20 minutes, and again after a reboot.",
			"Continue only if every node has the etcd image and etcd still does not start.",
		}
	case booting > 0:
		s = found.Add(&notStarted)
		s.Wait.Limit = analysis.StartingLimit
	default:
		s = found.Add(&notBootstrapped).With("queried", d.Nodes.Names())
	}
	if !analysis.HasAllControlPlaneNodes(d.Snapshot) {
		s.AddFix(otherNodesWarning)
	}
	s.Steps = bootstrapSteps(d, d.Nodes.Each()[0])
}

// isBootingWithoutEtcd reports whether the machine stage shows a booting node whose etcd is not running. It
// is used for snapshots that have no service list.
func isBootingWithoutEtcd(n *cluster.Node) bool {
	return n.Services.Reason == cluster.NotAsked && n.Stage.Value.Stage == cluster.StageBooting && analysis.IsEtcdStopped(n)
}

func isPreparing(d *diagnosis.Diagnosis, n *cluster.Node) bool {
	return analysis.MayAwaitEtcdCluster(n) && len(n.Members.Value) == 0 && !d.Nodes.IsPullingImages(n)
}

func hasJustBegunPreparing(d *diagnosis.Diagnosis, n *cluster.Node) bool {
	if !isPreparing(d, n) || analysis.IsEtcdDataReported(n) {
		return false
	}
	since := analysis.Service(n, "etcd").Since
	if since.IsZero() {
		return d.Nodes.Boots.HasBootedWithin(analysis.PreparingLimit, n)
	}
	return d.Nodes.Clocks.Since(n, since) < analysis.PreparingLimit
}
