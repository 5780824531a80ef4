package rules

import (
	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/remedy"
)

var (
	diskFails = &symptomType{Check: KubeletRuns, alsoFails: EtcdVoters, Grade: Fail, breaks: allOfNode &^ network, impactMode: impactAndEffects,
		supersedes: []*symptomType{diskErrors},
		what:       "a service on {nodes} failed with a storage error{1}",
		means:      "{it|they} may not boot again",
		do: []remedy.Step{
			remedy.Run("talosctl -n {at} dmesg"),
			remedy.Say("if the kernel logs errors for the system disk, replace the disk, its cable or its controller, and reinstall the node, which then rejoins etcd"),
		},
		blocks: blockRule{actions: withBoot, certainty: Unknown, why: "it reports storage errors and may not boot again"}}
	// The same if only etcd has stopped.
	etcdDiskFails = like(diskFails, func(k *symptomType) { k.Check, k.alsoFails = EtcdVoters, "" })
	// The disk in a kernel message may belong to a workload, so this symptom never explains or hides another one.
	diskErrors = &symptomType{Check: NodesUp, Grade: Warn,
		what:  "the kernel on {nodes} logged a disk error: {1}",
		means: "if this is the system disk, {nodes} may not boot again",
		do: []remedy.Step{
			remedy.Run("talosctl -n {at} get systemdisk"),
			remedy.Run("talosctl -n {at} dmesg"),
			remedy.Say("if the errors name the system disk, check the disk, its cable and its controller before rebooting the node"),
		},
		blocks: blockRule{actions: withBoot, certainty: Unknown, why: "its kernel logged a disk error, and it may not boot again"}}
)

func findDisks(d *Diagnosis, found *Symptoms) {
	for _, n := range d.Snapshot.Each() {
		if line := analysis.KernelDiskError(n); line != "" {
			found.add(diskErrors, []string{n.Name}, analysis.Short(line))
		}
		message, failed := analysis.StorageError(n)
		if !failed {
			continue
		}
		k := diskFails
		if kubelet := analysis.Service(n, "kubelet"); kubelet.State == "Running" && !analysis.IsIll(kubelet) {
			k = etcdDiskFails
		}
		symptom := found.addAlike("", k, []string{n.Name}, withReason("", message))
		symptom.steps = append(symptom.steps, d.takeDown(n, remedy.OnlyIf("the disk has no errors, and just its file system was shut down"),
			remedy.Say("a reboot brings %s back:", n.Name), forceReboot)...)
	}
}
