package etcd

// A restore passes through these states. doctor recognizes each state, and names the next step:
//
//	members are lost                   lastResort: "vipctl etcd backup", which prints the wipe (see package restore)
//	the nodes are wiped                bootstrapSteps: restore the copy
//	the restore failed                 restoreFailed: remove what the attempt left, and repeat it
//	etcd runs on one node              membersMissing: add the other nodes
//
// The steps follow the Talos guide "Disaster Recovery". That guide restores once all nodes are back, but Talos requires only
// an empty data directory on one node (Bootstrap in internal/app/machined/internal/server/v1alpha1/v1alpha1_server.go).

import (
	"slices"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

var (
	awaitingData = diagnosis.Type{
		Check: BootstrappedID, Severity: diagnosis.Fail, Breaks: diagnosis.LocalEtcd, Needs: diagnosis.EtcdStorage,
		Supersedes: []*diagnosis.Type{&memberInTransition, &memberStopped},
		Summary:    "etcd has not started on {nodes}",
		Evidence:   "etcd on a node without data waits to join a cluster, or to be restored. No reachable node runs etcd.",
	}
	restoreFailed = diagnosis.Type{
		Check: BootstrappedID, Severity: diagnosis.Fail, Breaks: diagnosis.LocalEtcd | diagnosis.EtcdData,
		Supersedes: []*diagnosis.Type{&memberInTransition, &memberStopped},
		Summary:    "the etcd restore on {nodes} failed",
	}
	membersMissing = diagnosis.Type{
		Check: QuorumID, Severity: diagnosis.Warn, IsLatent: true, Breaks: diagnosis.Endpoints,
		Supersedes: []*diagnosis.Type{&singleNode},
		Summary:    "etcd runs only on {nodes}",
		Evidence:   "{missing} are unreachable, and are not etcd members.",
		Impact:     "The VIP and the Kubernetes API are unavailable whenever {nodes} is down.",
		Fix: []string{
			"If you have restored etcd on {nodes}, reinstall or replace {missing} with the same machine configuration and its original secrets. " +
				"Each node then joins etcd automatically.",
			"After a restore, do not boot them with their old etcd data, because they would form a second cluster.",
			diagnosis.RestartWatchers,
			"If {nodes} was bootstrapped by mistake, {missing} have the real data. Keep their disks, start them, and run {vipctl doctor} again.",
			"If those nodes were retired, remove them from the endpoints of your talosconfig instead.",
		},
	}
)

// lastResort returns the steps for the case that etcd cannot regain quorum.
func lastResort(d *diagnosis.Diagnosis, s *diagnosis.Symptom) []remedy.Step {
	if locked := d.Nodes.NamesMatching(analysis.IsEtcdVolumeUnavailable); len(locked) >= max(1, d.Etcd.Quorum.Shortfall()) {
		return s.With("locked", locked).ExpandSteps(
			"Do not reset any node. The etcd data is still on {locked}, where Talos cannot unlock the disk yet.", backUpForRestore, diagnosis.BackUpEtcd)
	}
	isAboutToChange := func(n *cluster.Node) bool {
		return analysis.IsShuttingDown(n) || (d.Nodes.Boots.IsStarting(n) && !d.Etcd.IsWaitingForQuorum(n))
	}
	mayHaveStableData := func(n *cluster.Node) bool {
		if hasLeftWithoutData(n) {
			return false
		}
		// A database on an unavailable volume seems absent, and its etcd has not run since the boot.
		mayHaveData := n.EtcdDatabase.Value || analysis.IsEtcdVolumeUnavailable(n) || (!d.Nodes.HasEtcdNeverRun() && !d.Nodes.LacksData(n))
		return analysis.TalosAPIResponds(n) && !isAboutToChange(n) && mayHaveData
	}
	if !d.Nodes.Any(mayHaveStableData) {
		return nil
	}
	return s.ExpandSteps(backUpForRestore, diagnosis.BackUpEtcd)
}

const backUpForRestore = "If etcd cannot regain quorum, save the remaining data. This changes nothing, and prints the next steps:"

// restoreSteps returns the steps that restore a backup on a node without data.
func restoreSteps(d *diagnosis.Diagnosis, n *cluster.Node) []remedy.Step {
	return remedy.AsAlternatives([]remedy.Step{
		remedy.Instruction(diagnosis.UseOriginalSecrets),
		remedy.Instruction("If the cluster ran before, restore it on one node. FILE is the copy that vipctl's backup selected, " +
			"or else the snapshot whose data you want:"),
		d.Talosctl(n, "bootstrap", "--recover-from=FILE"),
		remedy.Instruction("A database file that you copied without vipctl also requires --recover-skip-hash-check."),
		remedy.Instruction(diagnosis.RestartWatchers),
	})
}

var awaitBootstrap = []remedy.Step{
	remedy.Instruction("The other nodes join automatically. A restored VIP returns after about a minute. Then get the next step:"),
	remedy.Command("vipctl doctor"),
}

// bootstrapSteps returns the steps for nodes that wait for a cluster. vipctl cannot tell a new cluster from a wiped one, so
// each command has its condition. The restore comes first, because Talos refuses a bootstrap after it.
func bootstrapSteps(d *diagnosis.Diagnosis, n *cluster.Node) []remedy.Step {
	create := []remedy.Step{remedy.Instruction("Only for a new cluster, bootstrap an empty etcd instead:"), d.Talosctl(n, "bootstrap")}
	return slices.Concat(restoreSteps(d, n), remedy.AsAlternatives(create), awaitBootstrap)
}

// reportFailedRestore reports the node on which a restore has failed, and returns whether there is one.
func reportFailedRestore(d *diagnosis.Diagnosis, found *diagnosis.Report) bool {
	n := analysis.FindFirst(d.Nodes.Each(), func(n *cluster.Node) bool { return analysis.RestoreError(n) != "" })
	if n == nil || len(d.Etcd.Members) > 0 { // a later restore on another node has succeeded
		return false
	}
	s := found.Add(&restoreFailed, n.Name)
	s.Error = analysis.RestoreError(n)
	switch {
	case n.EtcdDatabase.Value:
		s.AddFix("The attempt left data on {node}, so Talos refuses another restore. Keep your backup, and get the steps that remove that data:",
			diagnosis.BackUpEtcd)
	case d.Nodes.Any(func(other *cluster.Node) bool { return other.EtcdDatabase.Value }):
		s.AddDataComparison()
	default:
		s.Steps = slices.Concat(restoreSteps(d, n), awaitBootstrap)
	}
	return true
}

// reportAwaitingData reports the reachable nodes if all of them may lack etcd data, while other nodes are unreachable or
// have left etcd.
func reportAwaitingData(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	waiting := d.Nodes.NamesMatching(func(n *cluster.Node) bool { return isPreparing(d, n) })
	lost := d.Nodes.NamesMatching(analysis.IsUnreachable)
	left := d.Nodes.NamesMatching(hasLeftWithoutData)
	if len(waiting) == 0 || len(waiting)+len(lost)+len(left) < len(d.Snapshot.Nodes) || d.Nodes.Any(d.Etcd.Liveness.MayRunEtcd) {
		return
	}
	target := d.Nodes.Node(waiting[0])
	if len(left) > 0 && !d.Nodes.LacksData(target) { // the last member may only be restarting
		return
	}
	s := found.Add(&awaitingData, slices.Concat(waiting, left)...)
	if lost = text.Without(lost, d.Nodes.NamesMatching(analysis.IsInMaintenanceMode)...); len(lost) > 0 {
		s.With("lost", lost).AddFix("If {lost} can come back with the etcd data, bring {lost} back instead. A bootstrap would create a second cluster.")
	}
	if len(left) == 0 {
		s.Steps = bootstrapSteps(d, target)
		return
	}
	if !analysis.HasAllControlPlaneNodes(d.Snapshot) {
		s.AddFix(otherNodesWarning)
	}
	s.Summary = "etcd is waiting to be restored on {target}"
	s.With("target", target.Name).With("left", left).Evidence = "No reachable node runs etcd, and {left} left the etcd cluster."
	s.Steps = append(restoreSteps(d, target), remedy.Instruction("Then get the steps that let the other nodes rejoin:"), remedy.Command("vipctl doctor"))
}

// hasLeftWithoutData reports whether a node is in the state that follows "talosctl etcd leave". During a shutdown, etcd has
// finished too, and its database seems absent once the volume is unmounted.
func hasLeftWithoutData(n *cluster.Node) bool {
	hasFinished := analysis.Service(n, "etcd").State == cluster.ServiceFinished
	isDatabaseAbsent := n.EtcdDatabase.Known() && !n.EtcdDatabase.Value && !analysis.IsEtcdVolumeUnavailable(n)
	return hasFinished && isDatabaseAbsent && n.Stage.Value.Stage == cluster.StageRunning
}

// checkMissingAfterRestore reports an etcd cluster with one member, if several other nodes of the cluster are unreachable.
func checkMissingAfterRestore(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	missing := d.Etcd.MissingAfterRestore()
	if len(missing) == 0 {
		return
	}
	s := found.Add(&membersMissing, d.Etcd.Members[0].Name()).With("missing", missing)
	if unconfigured := d.Nodes.AddressesInMaintenanceMode(); len(unconfigured) > 0 {
		s.With("unconfigured", unconfigured).Evidence = "{missing} are not etcd members. Talos is in maintenance mode on {unconfigured}."
		s.Fix = []string{"Apply a machine configuration of type controlplane with this cluster's secrets. Each node then joins etcd automatically:"}
		for _, address := range unconfigured {
			s.Steps = append(s.Steps, remedy.Command("talosctl apply-config --insecure -n %s -f FILE", address))
		}
	}
}
