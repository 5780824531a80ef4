package runstate

import (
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
	Done []string `json:"done"`
	Left []string `json:"left"` // the first entry is the next node to process
	// Skipped has the nodes that may lack the change, although they do not remain.
	Skipped []SkippedNode `json:"skipped,omitempty"`
	// IsForAllNodes is true if the roll began with --all. It is false if an earlier release saved the roll.
	IsForAllNodes bool `json:"isForAllNodes,omitempty"`

	Versions []NodeVersions `json:"versions,omitempty"`
	Cluster  string         `json:"cluster"`           // the cluster ID
	Command  []string       `json:"command,omitempty"` // the command that runs for each node instead of a reboot
	NoReboot bool           `json:"noReboot,omitempty"`
	// Directory is the working directory of Command. It is "" if an earlier release saved the roll.
	Directory string `json:"directory,omitempty"`
	// Overrides is empty if the roll has no --accept flag, or an earlier release saved it.
	Overrides Overrides `json:"overrides,omitzero"`
	// Restarts has an entry for each node that passed. It is empty if an earlier release saved the roll.
	Restarts []checks.Restart `json:"restarts,omitempty"`
	// Baseline is the cluster before the first change. It is nil until then, and if an earlier release saved the roll.
	Baseline *cluster.Snapshot `json:"baseline,omitempty"`
	// Attempt is nil between nodes, and if an earlier release saved the roll.
	Attempt *Attempt `json:"attempt,omitempty"`
	// Current is the state of the node in progress, recorded before the action. The action is complete if the node
	// has booted since then. Current is nil between nodes, and until Command has succeeded.
	Current *cluster.Node `json:"current,omitempty"`
	// LongestTurn is the number of seconds that the slowest node took, or 0 until the first node has finished.
	LongestTurn float64 `json:"longestTurnSeconds,omitempty"`
}

// Attempt describes the node in progress before the roll first acted on it.
type Attempt struct {
	Node *cluster.Node `json:"node"`
	// Problems are those that the cluster already had. A repeated attempt must not tolerate what the first attempt broke.
	Problems checks.Scope `json:"problems,omitempty"`
	// Calls are the calls of talosctl that the roll observed in the latest attempt. Calls is empty if the command bypassed the
	// shim, or an earlier release saved the roll.
	Calls []talosctl.Call `json:"calls,omitempty"`
}

// SkippedNode is a node for which a roll did not run or repeat its action. Reason consists of full sentences.
type SkippedNode struct {
	Node   string `json:"node"`
	Reason string `json:"reason"`
}

// NodeVersions are the Talos versions of a node before and after a roll.
type NodeVersions struct {
	Node   string `json:"node"`
	Before string `json:"before"`
	After  string `json:"after"`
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
