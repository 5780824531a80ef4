package runstate

import (
	"cmp"
	"iter"
	"os"
	"path/filepath"
	"slices"

	"github.com/vipctl/vipctl/internal/drill/talosctl"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/runs"
)

// Progress is the state of a roll, from which "vipctl roll --continue" resumes.
type Progress struct {
	// ID is the ID of the roll's first run. It is "" until the roll starts, and if an earlier release saved the roll.
	ID string `json:"id,omitempty"`
	// Records has the nodes that are done, then the remaining nodes in their order, and then the other nodes.
	Records []*Record `json:"-"`
	// IsForAllNodes is true if the roll began with --all. It is false if an earlier release saved the roll.
	IsForAllNodes bool `json:"isForAllNodes,omitempty"`

	Cluster  string   `json:"cluster"`           // the cluster ID
	Command  []string `json:"command,omitempty"` // the command that runs for each node instead of a reboot
	NoReboot bool     `json:"noReboot,omitempty"`
	// Directory is the working directory of Command. It is "" if an earlier release saved the roll.
	Directory string `json:"directory,omitempty"`
	// Talosconfig and Selection are the file and the flags with which the latest run reached the cluster. They are empty if an
	// earlier release saved the roll.
	Talosconfig string            `json:"talosconfig,omitempty"`
	Selection   cluster.Selection `json:"selection,omitzero"`
	// Overrides is empty if the roll has no --accept flag, or an earlier release saved it.
	Overrides Overrides `json:"overrides,omitzero"`
	// Restarts has an entry for each node that passed. It is empty if an earlier release saved the roll.
	Restarts []checks.Restart `json:"restarts,omitempty"`
	// Baseline is the cluster before the first change. It is nil until then, and if an earlier release saved the roll.
	Baseline *cluster.Snapshot `json:"baseline,omitempty"`
	// LongestTurn is the number of seconds that the slowest node took, or 0 until the first node has finished.
	LongestTurn float64 `json:"longestTurnSeconds,omitempty"`
}

// RollsOfCluster yields the runs in runIDs that are rolls of the cluster, in reverse order.
func RollsOfCluster(runIDs []string, clusterID string) iter.Seq2[*runs.Run, Progress] {
	return func(yield func(*runs.Run, Progress) bool) {
		for _, id := range slices.Backward(runIDs) {
			var roll Progress
			run, err := runs.Find(id)
			if err == nil && run.Roll(&roll) == nil && roll.Cluster == clusterID && !yield(run, roll) {
				return
			}
		}
	}
}

// FindRoll returns the latest run of a roll and its progress, or nil. name is the ID or the path of any run of that roll, or ""
// for the cluster's most recent roll.
func FindRoll(name, clusterID string) (found *runs.Run, progress Progress) {
	if name != "" {
		for found, progress = range RollsOfCluster([]string{name}, clusterID) {
			progress.ID = cmp.Or(progress.ID, found.ID)
		}
	}
	for run, later := range RollsOfCluster(runs.All(), clusterID) {
		if found != nil && run.ID <= found.ID {
			break
		}
		if name == "" || later.ID == cmp.Or(progress.ID, name) { // the first run may have been deleted
			later.ID = cmp.Or(later.ID, run.ID)
			return run, later
		}
	}
	return found, progress
}

// FindStoppedRoll returns the ID of the cluster's most recent roll that has remaining nodes. It returns "" if there is none, or a
// later roll has replaced that roll. It ignores the runs of earlier releases, which do not show whether a later run has
// continued them.
func FindStoppedRoll(clusterID string) string {
	isFinished := map[string]bool{"": true}
	for run, progress := range RollsOfCluster(runs.All(), clusterID) {
		if len(progress.Left()) == 0 || isFinished[progress.ID] {
			isFinished[progress.ID] = true
			continue
		}
		if FindReplacement(run, progress) != "" {
			return ""
		}
		return progress.ID
	}
	return ""
}

// FindReplacement returns the ID of a later roll whose change a stopped roll could revert, or "".
func FindReplacement(run *runs.Run, stopped Progress) string {
	for laterRun, later := range RollsOfCluster(runs.All(), stopped.Cluster) {
		if laterRun.ID <= run.ID {
			break
		}
		if later.ID != cmp.Or(stopped.ID, run.ID) && later.replaces(stopped) {
			return cmp.Or(later.ID, laterRun.ID)
		}
	}
	return ""
}

// replaces reports whether a roll has done more than repair the nodes on which an earlier roll has acted.
func (p Progress) replaces(earlier Progress) bool {
	calls := talosctl.Find(p.Command)
	isPatch := slices.ContainsFunc(calls, talosctl.Call.ChangesConfig) && !slices.ContainsFunc(calls, replacesImage)
	mayBeRepair := !p.IsForAllNodes && (p.NoReboot || len(p.Command) == 0 || isPatch)
	return slices.ContainsFunc(p.Records, func(r *Record) bool {
		return r.IsTouched() && (!mayBeRepair || !earlier.Find(r.Name).IsTouched())
	})
}

func replacesImage(call talosctl.Call) bool { return call.Does(talosctl.Upgrade, talosctl.Rollback) }

// ReleaseBeforeUpgrade returns the Talos release that a node ran before the last roll that replaced its image. It returns "" if
// there is no such roll, or the node has changed its release since.
func ReleaseBeforeUpgrade(n cluster.Node) string {
	for _, progress := range RollsOfCluster(runs.All(), n.Cluster.Value) {
		record := progress.Find(n.Name)
		if record == nil || record.Versions == nil {
			continue
		}
		v := record.Versions
		if v.After != n.Version.Value.Tag {
			return ""
		}
		if v.Before != v.After || (record.Change != nil && slices.ContainsFunc(record.Change.Calls, replacesImage)) {
			return v.Before
		}
	}
	return ""
}

// CommandLogPath returns the path of the file in a run directory that receives the output of a roll's command for a node.
func CommandLogPath(dir, node string) string { return filepath.Join(dir, node+".log") }

// CommandTalosconfigPath returns the path of the talosconfig that exists in a run directory while a roll's command runs.
func CommandTalosconfigPath(dir string) string { return filepath.Join(dir, "talosconfig") }

// CommandKubeconfigPath is like CommandTalosconfigPath, for the kubeconfig.
func CommandKubeconfigPath(dir string) string { return filepath.Join(dir, "kubeconfig") }

// RemoveCommandCredentials deletes the talosconfig and the kubeconfig of a roll's command.
func RemoveCommandCredentials(dir string) {
	_, _ = os.Remove(CommandTalosconfigPath(dir)), os.Remove(CommandKubeconfigPath(dir))
}
