package rules

import (
	"maps"
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/quorum"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// Nodes that may fail at any time.
var (
	crashesAgain = &symptomType{Check: NodesUp, Grade: Note, supersedes: []*symptomType{wasAway},
		what:   "{nodes} crashed {2} the previous boot, and booted {1} ago{4}",
		blocks: blockRule{actions: allActions, certainty: Unknown, why: "{nodes} crashed {2} the previous boot, and booted {1} ago: wait until {it has|they have} run for {3}"},
		do: []remedy.Step{
			remedy.Run("talosctl -n {at} memory"),
			remedy.Say("if that is not short, check the console, the power supply and the BMC's log: what the kernel said last is only there"),
		}}
	crashedOnce = &symptomType{Check: NodesUp, Grade: Note,
		what: "{nodes} booted {1} ago after a crash or power loss"}
	crashedSoon = &symptomType{Check: NodesUp, Grade: Note, supersedes: []*symptomType{wasAway},
		what:   "{nodes} crashed within {2} of the previous boot, and booted {1} ago: find the cause before upgrading another node",
		blocks: blockRule{actions: onlyUpgrade, certainty: Unknown}}
	rebootedToo = &symptomType{Check: NodesUp, Grade: Note,
		what:   "{nodes} rebooted {1} after {2}: if that was not planned, find the cause before taking another node down",
		blocks: blockRule{actions: allActions, certainty: Unknown}}
	hadRebootedToo   = like(rebootedToo, func(k *symptomType) { k.blocks = blockRule{} })
	shutDownTogether = &symptomType{Check: NodesUp, Grade: Note,
		what:       "{nodes} shut down at about the same time and booted again. To reboot nodes one at a time, use vipctl roll",
		supersedes: []*symptomType{crashedSoon, crashedOnce, rebootedToo, hadRebootedToo}}
	// A node does not record when it crashed, so nodes that booted together may have gone down far apart.
	bootedTogether = &symptomType{Check: NodesUp, Grade: Note,
		what:       "{nodes} booted at about the same time, each after a crash or power loss",
		supersedes: []*symptomType{crashedSoon, crashedOnce, rebootedToo, hadRebootedToo}}
	etcdEndsAgain = &symptomType{Check: EtcdVoters, Grade: Note, needs: machine, supersedes: []*symptomType{etcdHasEnded},
		what:   "etcd on {nodes} keeps exiting, most recently {1} ago{2}",
		blocks: blockRule{actions: allActions, certainty: Unknown, why: "etcd on {nodes} keeps exiting, most recently {1} ago: wait until it has run for ten minutes"},
		do:     readEtcdLog}
)

// sameMoment is the longest gap between two shutdowns or boots that count as simultaneous.
const sameMoment = 15 * time.Second

// findCommonEnd reports nodes that shut down together, or booted together after a crash, within the last day.
func findCommonEnd(d *Diagnosis, found *Symptoms) {
	findSimultaneous(d, found, bootedTogether, d.Nodes.HasCrashed)
	findSimultaneous(d, found, shutDownTogether, d.Nodes.WasShutDown)
}

// findSimultaneous reports each group of nodes on which an event occurred less than sameMoment after the previous one.
func findSimultaneous(d *Diagnosis, found *Symptoms, k *symptomType, event func(*cluster.Node) (ago time.Duration, occurred bool)) {
	times := map[string]time.Time{}
	for _, n := range d.Snapshot.Each() {
		if ago, occurred := event(n); occurred && ago < pastDay {
			times[n.Name] = d.Snapshot.TakenAt.Add(-ago)
		}
	}
	names := slices.SortedFunc(maps.Keys(times), func(a, b string) int { return times[a].Compare(times[b]) })
	for len(names) > 0 {
		size := 1
		for size < len(names) && times[names[size]].Sub(times[names[size-1]]) < sameMoment {
			size++
		}
		from, to := times[names[0]], times[names[size-1]]
		group := d.Nodes.NamesOf(func(n *cluster.Node) bool { return slices.Contains(names[:size], n.Name) })
		for _, name := range group {
			if booted := d.Snapshot.Node(name).BootTime.Value; booted.After(to) {
				to = booted
			}
		}
		if size > 1 {
			found.addPast(from, to, k, group)
		}
		names = names[size:]
	}
}

// findFollowingReboots finds nodes that were rebooted in good order soon after another one.
func findFollowingReboots(d *Diagnosis, found *Symptoms) {
	const soon = time.Minute
	for _, n := range d.Snapshot.Each() {
		ago, ordered := d.Nodes.WasShutDown(n)
		for _, first := range d.Snapshot.Each() {
			firstAgo, firstOrdered := d.Nodes.WasShutDown(first)
			after := firstAgo - ago
			if !ordered || !firstOrdered || ago >= pastDay || after < sameMoment || after >= soon {
				continue
			}
			how := []string{text.Roughly(after.Round(time.Second)), first.Name}
			if ago < analysis.QuietAfterFailure {
				found.add(rebootedToo, []string{n.Name}, how...).blockOn(d.neededIfGone(n.Name))
			} else {
				at := d.Snapshot.TakenAt.Add(-ago)
				found.addPast(at, at, hadRebootedToo, []string{n.Name}, how...)
			}
		}
	}
}

func findUnsteady(d *Diagnosis, found *Symptoms) {
	unsteady := d.Nodes.NamesOf(func(n *cluster.Node) bool { // it or its etcd has failed more than once
		_, _, until := d.Nodes.LastCrash(n)
		_, again := d.Nodes.LastEtcdExit(n)
		return until != "" || again
	})
	for _, n := range d.Snapshot.Each() {
		needed := slices.DeleteFunc(d.neededIfGone(unsteady...), func(name string) bool { return name == n.Name })
		leaveUp := func(until string) string {
			if len(needed) == 0 {
				return ""
			}
			return ": leave " + text.List(needed) + " up until " + until
		}
		if ago, after, until := d.Nodes.LastCrash(n); until != "" {
			found.add(crashesAgain, []string{n.Name}, text.Roughly(ago.Round(time.Second)), after, until, leaveUp("it has run for "+until)).blockOn(needed)
		} else if ago, ran := d.Nodes.CrashedSoon(n); ran > 0 {
			found.add(crashedSoon, []string{n.Name}, text.Roughly(ago.Round(time.Second)), text.Roughly(ran.Round(time.Second))).blockOn(d.Nodes.Names())
		} else if ago, crashed := d.Nodes.HasCrashed(n); crashed && ago < pastDay {
			found.add(crashedOnce, []string{n.Name}, text.Roughly(ago.Round(time.Second)))
		}
		if ago, again := d.Nodes.LastEtcdExit(n); again && !analysis.StoppedEtcd(n) { // else that is told
			found.add(etcdEndsAgain, []string{n.Name}, text.Roughly(ago.Round(time.Second)), leaveUp("it has run for ten minutes")).blockOn(needed)
		}
	}
}

// neededIfGone are the nodes that etcd could not lose as well if those went down.
func (d *Diagnosis) neededIfGone(names ...string) []string {
	return d.Nodes.NamesOf(func(n *cluster.Node) bool {
		others := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return name == n.Name })
		return len(others) > 0 && d.Etcd.Without(append(others, n.Name)...) != quorum.Won
	})
}
