package diagnosis

import (
	"cmp"
	"slices"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// etcdVolumeSince is the first minor release of Talos 1 in which etcd can have its own partition.
const etcdVolumeSince = 14

// BackUpEtcd is the step template that saves etcd's data. Without quorum or with two clusters, only that command prints a wipe.
const BackUpEtcd = "$ vipctl etcd backup"

// Wipe names a node whose etcd data is to be deleted.
type Wipe struct {
	Node *cluster.Node
	// Guards are commands that must succeed first. They share the command line of the wipe.
	Guards []remedy.Step
}

// WipeSteps returns the steps that delete the etcd data of the nodes. No other code builds a wipe. The caller must have proof
// that the data also exists elsewhere.
//
// If a node must be prepared first, WipeSteps returns only the preparation, because a wipe must not follow a step that can fail.
func (d *Diagnosis) WipeSteps(wipes ...Wipe) (steps []remedy.Step, isWipe bool) {
	for _, wipe := range wipes {
		steps = append(steps, d.WipePreparation(wipe.Node)...)
	}
	if len(steps) > 0 {
		return steps, false
	}
	for _, wipe := range wipes {
		n := wipe.Node
		if !n.Type.Known() {
			steps = append(steps,
				remedy.Instruction("The machine type of "+n.Name+" is unknown. Continue only if it is controlplane, "+
					"because a wiped node of type init creates an empty cluster:"),
				d.Talosctl(n, "get", "machinetype"))
		}
		partition, isKnown := etcdPartition(n)
		if !isKnown {
			steps = append(steps,
				remedy.Instruction("The partitions of "+n.Name+" are unknown. If ETCD has the type partition, wipe ETCD instead of EPHEMERAL:"),
				d.Talosctl(n, "get", "volumestatus", cluster.EtcdVolume))
		}
		explanation := "Wipe the " + partition + " partition of " + n.Name
		if partition == cluster.EphemeralVolume {
			explanation += ", including its container images and local pod data"
		}
		reset := d.Talosctl(n, "reset", "--system-labels-to-wipe", partition, "--reboot", "--graceful=false")
		for _, guard := range slices.Backward(wipe.Guards) {
			reset = reset.After(guard)
		}
		last := []remedy.Step{remedy.Instruction(explanation + ":"), reset}
		if !n.Type.Known() || !isKnown {
			last = remedy.AsAlternatives(last)
		}
		steps = append(steps, last...)
	}
	return steps, true
}

// WipePreparation returns the steps that must have succeeded before the nodes are wiped. A node of the deprecated type init
// bootstraps etcd whenever it has no data (argsForInit in internal/app/machined/pkg/system/services/etcd.go).
func (d *Diagnosis) WipePreparation(nodes ...*cluster.Node) (steps []remedy.Step) {
	for _, n := range nodes {
		if n.Type.Value == "init" {
			steps = append(steps,
				remedy.Instruction(n.Name+" has the machine type init, and would create an empty cluster after a wipe. "+
					"First change the type, which can reboot the node:"),
				d.Talosctl(n, "patch", "machineconfig", "--patch", "machine: {type: controlplane}"))
		}
	}
	return steps
}

// etcdPartition returns the label of the partition that holds etcd's data. Talos refuses to wipe ETCD unless it is a
// separate partition (Reset in internal/app/machined/internal/server/v1alpha1/v1alpha1_server.go).
func etcdPartition(n *cluster.Node) (label string, isKnown bool) {
	isEtcdPartition := func(v cluster.Volume) bool { return v.ID == cluster.EtcdVolume && v.Size > 0 }
	if n.DiskUsage.Value.Etcd.Total > 0 || slices.ContainsFunc(n.Volumes.Value, isEtcdPartition) {
		return cluster.EtcdVolume, true
	}
	isOlderRelease := n.Version.Known() && !analysis.RunsTalosMinorAtLeast(n, etcdVolumeSince)
	return cluster.EphemeralVolume, isOlderRelease || n.DiskUsage.Known() || n.Volumes.Known()
}

// Talosctl returns a talosctl command for one node. It names the endpoint too, because those of the talosconfig may be down.
func (d *Diagnosis) Talosctl(n *cluster.Node, args ...string) remedy.Step {
	command := remedy.Command("talosctl -n %s", n.At())
	if !d.Snapshot.Forwarded {
		command = command.WithArgs([]string{"-e", cmp.Or(n.Via, n.At())})
	}
	return command.WithArgs(args)
}
