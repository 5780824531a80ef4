package rules

import (
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/etcdflags"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// EtcdTakesArguments is a check.
const EtcdTakesArguments = "etcd-arguments"

var etcdTakesArgumentsCheck = Check{
	ID:       EtcdTakesArguments,
	Category: CategoryEtcd,
	Title:    "all etcd arguments are valid in the current and the next etcd release",
	Impact:   "etcd cannot start on the node",
	Requires: nodesReport(itsEtcdConfig),
	Rules:    []Rule{findRefused, findGoneArguments},
	Details: []string{
		"Talos accepts any value, and etcd gets it with its next start.",
		"Etcd has dropped such a flag, or Talos sets it itself.",
	},
}

var (
	etcdRefuses = &symptomType{Check: EtcdTakesArguments, Grade: Fail, breaks: etcdArguments, impactMode: impactAndEffects,
		what:  "etcd does not start with {1}, which {nodes} {has|have} in cluster.etcd.extraArgs",
		means: "where it still runs, it will fail with its next start", do: stepsFor[analysis.Arguments],
		blocks: blockRule{actions: withBoot, certainty: Fail, why: "its etcd would not start again with {1}: correct that in its cluster.etcd.extraArgs first"}}
	etcdWillRefuse = graded(Warn, etcdRefuses)
	argumentsWait  = &symptomType{Check: EtcdTakesArguments, Grade: Warn, IsLatent: true,
		what:  "etcd on {nodes} does not use its present settings yet: cluster.etcd has changed since it started",
		means: "it uses them after a reboot of the node",
		do:    []remedy.Step{remedy.Say("reboot these nodes, one after the other, each once this says yes:"), remedy.Run("vipctl can-i reboot")}}
	etcdFlagsGone = &symptomType{Check: EtcdTakesArguments, Grade: Fail, breaks: etcdArguments,
		what: "{nodes} {sets|set} {1}, with which etcd does not start from Talos 1.{2} on", do: dropFlags,
		blocks: blockRule{actions: withBoot, certainty: Fail, why: "its etcd would not start again with {1}: remove that from its cluster.etcd.extraArgs first"}}
	etcdFlagsGo = &symptomType{Check: EtcdTakesArguments, Grade: Warn,
		what: etcdFlagsGone.what, means: "after an upgrade to Talos 1.{2} etcd does not start there", do: dropFlags}
	etcdFlagsGoNext = like(etcdFlagsGo, func(k *symptomType) {
		k.blocks = blockRule{actions: onlyUpgrade, certainty: Unknown, why: "its etcd does not start with {1} from Talos 1.{2} on: remove that from its cluster.etcd.extraArgs first"}
	})
	dropFlags = []remedy.Step{editConfig, remedy.Say("remove {1} from cluster.etcd.extraArgs{3}")}
)

func findRefused(d *Diagnosis, found *Symptoms) {
	hasEnded := func(n *cluster.Node) bool { return analysis.StoppedEtcd(n) && len(d.Nodes.RefusedArguments(n)) > 0 }
	k := etcdWillRefuse
	if d.Nodes.Count(hasEnded) > 0 {
		k = etcdRefuses
	}
	for _, n := range d.Snapshot.Each() {
		if refused := d.Nodes.RefusedArguments(n); len(refused) > 0 {
			symptom := found.add(k, []string{n.Name}, text.Any(refused))
			if hasEnded(n) {
				symptom.steps = append(symptom.steps, d.repair(n, "etcd", analysis.Arguments)...)
			}
		}
	}
}

func findGoneArguments(d *Diagnosis, found *Symptoms) {
	for _, n := range d.Snapshot.Each() {
		etcd := analysis.Service(n, "etcd")
		if etcd.State == "Running" && !etcd.Since.IsZero() && n.EtcdConfig.Value.ChangedAt.After(etcd.Since) {
			found.add(argumentsWait, []string{n.Name})
		}
		gone := analysis.GoneArguments(n)
		for _, release := range slices.Sorted(maps.Keys(gone)) {
			k := etcdFlagsGo
			switch {
			case analysis.HasRelease(n, release):
				k = etcdFlagsGone
			case analysis.HasRelease(n, release-1):
				k = etcdFlagsGoNext
			}
			found.add(k, []string{n.Name}, text.List(gone[release]), strconv.Itoa(release), newNames(gone[release]))
		}
	}
}

// newNames says which names can be used instead of those flags, "" if there are none.
func newNames(flags []string) string {
	var names []string
	for _, name := range flags {
		if flag, _ := etcdflags.Find(name); flag.Instead != "" {
			names = append(names, flag.Instead)
		}
	}
	if len(names) == 0 {
		return ""
	}
	return fmt.Sprintf("; from Talos 1.%d on you can set %s instead", etcdflags.NewNames, text.List(names))
}
