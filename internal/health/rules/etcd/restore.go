package etcd

// A restore passes through these states. doctor recognizes each state, and names the next step:
//
//	members are lost                   restoreSteps: copy the database, and wipe the remaining nodes
//	the nodes are wiped                bootstrapSteps: restore the copy
//	etcd runs on one node              membersMissing: add the other nodes
//
// The steps follow the Talos guide "Disaster Recovery". That guide restores once all nodes are back, but Talos requires only
// an empty data directory on one node (Bootstrap in internal/app/machined/internal/server/v1alpha1/v1alpha1_server.go).

import (
	"slices"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/quorum"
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
	membersMissing = diagnosis.Type{
		Check: QuorumID, Severity: diagnosis.Warn, IsLatent: true, Breaks: diagnosis.Endpoints,
		Supersedes: []*diagnosis.Type{&singleNode},
		Summary:    "etcd runs only on {nodes}",
		Evidence:   "{missing} are unreachable, and are not etcd members.",
		Impact:     "The VIP and the Kubernetes API are unavailable whenever {nodes} is down.",
		Fix: []string{
			"If you have restored etcd on {nodes}, reinstall or replace {missing} with the same machine configuration. " +
				"Each node then joins etcd automatically.",
			"Do not boot them with their old etcd data, because they would form a second cluster.",
			"If those nodes were retired, remove them from the endpoints of your talosconfig instead.",
		},
	}
)

// restoreSteps returns the steps for an etcd cluster that cannot regain quorum. They start with a backup of the remaining data.
func restoreSteps(d *diagnosis.Diagnosis, s *diagnosis.Symptom) []remedy.Step {
	if mayRegainQuorum(d) {
		return nil
	}
	if locked := d.Nodes.NamesMatching(analysis.IsEtcdVolumeUnavailable); len(locked) >= d.Etcd.Quorum.Shortfall() {
		return s.With("locked", locked).ExpandSteps(
			"Do not reset any node or restore etcd. The etcd data is still on {locked}, where Talos cannot unlock the disk yet.")
	}
	source := d.Etcd.BestRecoverySource()
	if source == nil {
		return nil
	}
	proof := remedy.OnlyIf("the missing etcd members cannot be recovered, or their data is corrupt and not just locked")
	s.With("source", source.Name)
	copyDatabase := talosctlOn(d, source, "cp", databasePath, ".")
	if mayRepairEnoughMembers(d) { // the wipe must not be one paste away
		steps := s.ExpandSteps("Copy the etcd database from {source}, then follow the restore procedure. Writes that never reached {source} will be lost:")
		steps = append(steps, copyDatabase, remedy.Command("vipctl doctor explain "+QuorumID))
		return remedy.GuardDisruptiveSteps(proof, quorum.Won, steps...)
	}
	plan := "Restore etcd on {source} alone, and add the other nodes later. Writes that {source} missed are lost."
	if members := d.Etcd.Quorum.VoterCount(); members-d.Nodes.Count(d.Etcd.MustRejoin) < quorum.Size(members) {
		proof = remedy.ConfirmedBySnapshot()
		plan = "Only {source} still has the etcd data, and no other member can restore quorum. Restore etcd from that data."
	}
	if lost := d.Nodes.NamesMatching(analysis.IsUnreachable); len(lost) > 0 {
		s.With("lost", lost)
		plan += " Keep {lost} off."
	}
	steps := append(s.ExpandSteps(plan, "1. In an empty directory, copy the database to the file db:"), copyDatabase)
	steps = append(steps, wipeSteps(d)...)
	steps = append(steps, s.ExpandSteps("3. Get the command that restores the copy:", "$ vipctl doctor")...)
	return remedy.GuardDisruptiveSteps(proof, quorum.Won, steps...)
}

// mayRepairEnoughMembers reports whether the reachable nodes that still have their etcd data can form a quorum.
func mayRepairEnoughMembers(d *diagnosis.Diagnosis) bool {
	missing := d.Nodes.FilterByNames(d.Etcd.Quorum.MissingNodes())
	repairable := slices.DeleteFunc(slices.Clone(missing), func(n *cluster.Node) bool {
		return !analysis.TalosAPIResponds(n) || d.Etcd.MustRejoin(n) || analysis.EtcdFailureCause(n) == analysis.DataCorrupt
	})
	return len(missing) == 0 || len(repairable) >= d.Etcd.Quorum.Shortfall()
}

// wipeSteps returns the steps that wipe every reachable node that may have etcd data.
func wipeSteps(d *diagnosis.Diagnosis) []remedy.Step {
	var names []string
	var commands []remedy.Step
	for _, n := range d.Nodes.Each() {
		if !n.Services.Known() || d.Etcd.LacksData(n) || analysis.IsEtcdVolumeUnavailable(n) || analysis.IsWorker(n) {
			continue
		}
		labels := cluster.EphemeralVolume
		if n.DiskUsage.Value.Etcd.Total > 0 {
			labels = cluster.EtcdVolume + "," + labels
		}
		names = append(names, n.Name)
		commands = append(commands, talosctlOn(d, n, "reset", "--system-labels-to-wipe", labels, "--reboot", "--graceful=false"))
	}
	warning := "2. Only if that succeeded, wipe " + text.List(names) + ", including local pod data:"
	return append([]remedy.Step{remedy.Instruction(warning)}, commands...)
}

// bootstrapSteps returns the steps for nodes that wait for a cluster. vipctl cannot tell a new cluster from a wiped one, so
// each command has its condition. The restore comes first, because Talos refuses a bootstrap after it.
func bootstrapSteps(d *diagnosis.Diagnosis, n *cluster.Node) []remedy.Step {
	return []remedy.Step{
		remedy.Instruction("If the cluster ran before and you have copied its database, restore the copy on one node:"),
		talosctlOn(d, n, "bootstrap", "--recover-from=./db", "--recover-skip-hash-check"),
		remedy.Instruction("To restore an etcd snapshot instead, pass its file and omit the last flag."),
		remedy.Instruction("Only for a new cluster, bootstrap an empty etcd instead:"),
		talosctlOn(d, n, "bootstrap"),
		remedy.Instruction("The other nodes join automatically. A restored VIP returns after about a minute. Then check again:"),
		remedy.Command("vipctl doctor"),
	}
}

// talosctlOn returns a talosctl command for one node. It names the endpoint too, because those of the talosconfig may be down.
func talosctlOn(d *diagnosis.Diagnosis, n *cluster.Node, args ...string) remedy.Step {
	command := remedy.Command("talosctl -n %s", n.At())
	if n.Via == "" && !analysis.IsTunneled(d.Snapshot) {
		command = command.WithArgs([]string{"-e", n.At()})
	}
	return command.WithArgs(args)
}

// reportAwaitingData reports the reachable nodes if all of them may lack etcd data, while other nodes are unreachable.
func reportAwaitingData(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	waiting := d.Nodes.NamesMatching(func(n *cluster.Node) bool { return isPreparing(d, n) })
	lost := d.Nodes.NamesMatching(analysis.IsUnreachable)
	if len(waiting) == 0 || len(waiting)+len(lost) < len(d.Snapshot.Nodes) || d.Nodes.Any(mayRunUnreachableEtcd(d)) {
		return
	}
	s := found.Add(&awaitingData, waiting...).With("lost", lost)
	s.AddFix("If {lost} can come back with the etcd data, wait for that. A bootstrap would create a second cluster.")
	s.Steps = bootstrapSteps(d, s.FirstNode())
}

// checkMissingAfterRestore reports an etcd cluster with one member, if several other nodes of the cluster are unreachable.
func checkMissingAfterRestore(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	if missing := d.Etcd.MissingAfterRestore(); len(missing) > 0 {
		found.Add(&membersMissing, d.Etcd.Members[0].Name()).With("missing", missing)
	}
}

// mayRegainQuorum reports whether etcd may regain quorum without a restore.
func mayRegainQuorum(d *diagnosis.Diagnosis) bool {
	missing := d.Nodes.FilterByNames(d.Etcd.Quorum.MissingNodes())
	return d.Etcd.Quorum.Shortfall() == 0 || d.Nodes.Any(mayRunUnreachableEtcd(d)) || slices.ContainsFunc(missing, d.Nodes.Boots.IsInTransition)
}

// mayRunUnreachableEtcd matches the nodes that are unreachable from here, but may have quorum among themselves.
func mayRunUnreachableEtcd(d *diagnosis.Diagnosis) func(*cluster.Node) bool {
	return func(n *cluster.Node) bool {
		return d.Etcd.Liveness.IsRunningButUnreachable(n) || (analysis.IsUnreachable(n) && analysis.TalosAPILayerReached(n) > analysis.NoResponse)
	}
}
