package diagnosis

import (
	"github.com/vipctl/vipctl/internal/evidence"
	"github.com/vipctl/vipctl/internal/remedy"
)

var (
	diskFails = &kind{Check: KubeletRuns, also: EtcdVoters, Grade: Fail, breaks: allOfNode &^ network, shows: meansAndEffects,
		what:  "a disk of {nodes} fails{1}",
		means: "{it|they} may not boot again",
		do: []remedy.Step{
			remedy.Run("talosctl -n {at} dmesg"),
			remedy.Say("it names the disk: replace that, or its cable or controller, and install the node again; it then joins etcd and gets the data from the others"),
		},
		forbids: ban{actions: withBoot, answer: Unknown, why: "its disk fails, and it may not boot again"}}
	// The same if only etcd has stopped.
	etcdDiskFails = like(diskFails, func(k *kind) { k.Check, k.also = EtcdVoters, "" })
)

func findDisks(d *Diagnosis, found *Symptoms) {
	for _, n := range d.Snapshot.Each() {
		if said, lost := evidence.LostDisk(n); lost {
			k := diskFails
			if kubelet := evidence.Service(n, "kubelet"); kubelet.State == "Running" && !evidence.IsIll(kubelet) {
				k = etcdDiskFails
			}
			symptom := found.addAlike("", k, []string{n.Name}, withReason("", said))
			if said == "" { // the kernel has given it up
				continue
			}
			symptom.steps = append(symptom.steps, d.takeDown(n, remedy.OnlyIf("the disk has no errors, and just its file system was shut down"),
				remedy.Say("a reboot brings %s back:", n.Name), forceReboot)...)
		}
	}
}
