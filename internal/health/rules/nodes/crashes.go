package nodes

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/evidence"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// Notes about nodes that crashed or rebooted recently, and may do so again. The text output of a note has only its
// summary and evidence, so the evidence includes any warning.
var (
	crashedOnce = diagnosis.Type{
		Check: UpID, Severity: diagnosis.Note, Logs: evidence.Reset,
		Summary: "{nodes} booted {ago} ago after a crash or power loss",
	}
	crashedRepeatedly = diagnosis.Type{
		Check: UpID, Severity: diagnosis.Note, MayBlock: diagnosis.AllActions, Logs: evidence.Reset,
		Summary:     "{nodes} crashed {timing} the previous boot",
		Evidence:    "The last boot was {ago} ago. Keep the other nodes up until {nodes} {has|have} been up for {probation}.",
		BlockReason: "{nodes} crashed {timing} the previous boot and booted {ago} ago; wait until {it has|they have} been up for {probation}",
		Fix: []string{
			"Check the free memory, the power supply, the BMC log, and the console for the kernel's last messages:",
			"$ talosctl -n {addresses} memory",
		},
	}
	crashedAfterBoot = diagnosis.Type{
		Check: UpID, Severity: diagnosis.Note, MayBlock: diagnosis.OnlyUpgrade, Logs: evidence.Reset,
		Summary:  "{nodes} crashed within {uptime} of the previous boot",
		Evidence: "The last boot was {ago} ago. Find the cause of the crash before upgrading another node.",
	}
	followUpReboot = diagnosis.Type{
		Check: UpID, Severity: diagnosis.Note, MayBlock: diagnosis.AllActions, MayBePlanned: true,
		Summary:      "{nodes} rebooted {gap} after {first}",
		JointSummary: rebootedInTurn,
		Evidence:     "If the reboot was not planned, find its cause before taking another node down.",
	}
	simultaneousBoots = diagnosis.Type{
		Check: UpID, Severity: diagnosis.Note,
		Supersedes: []*diagnosis.Type{&crashedAfterBoot, &crashedOnce, &followUpReboot},
		Summary:    "{nodes} {event}",
	}
)

const rebootedInTurn = "{nodes} rebooted within minutes of each other"

// sameMoment is the longest gap between two shutdowns or boots that count as simultaneous.
const sameMoment = 15 * time.Second

// checkSimultaneousBoots reports nodes that shut down together, or booted together after a crash. A node does not record
// when it crashed, so nodes that booted together may have gone down far apart.
func checkSimultaneousBoots(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	reportSimultaneousEvents(d, found, "booted at about the same time, each after a crash or power loss", d.Nodes.Boots.LastCrash)
	for _, s := range reportSimultaneousEvents(d, found, "shut down at about the same time and booted again", d.Nodes.Boots.LastGracefulShutdown) {
		if d.Snapshot.TakenAt.Sub(s.Past[0].From) < analysis.CrashLoopWindow+time.Minute { // as long as followUpReboot is reported
			s.JointSummary = rebootedInTurn
		}
	}
}

// reportSimultaneousEvents reports each group of nodes on which an event occurred less than sameMoment after the previous one.
func reportSimultaneousEvents(
	d *diagnosis.Diagnosis, found *diagnosis.Report, event string, age func(*cluster.Node) (time.Duration, bool),
) (reported diagnosis.Symptoms) {
	times := map[string]time.Time{}
	for _, n := range d.Nodes.Each() {
		if ago, occurred := age(n); occurred && ago < evidence.RecentPeriod {
			times[n.Name] = d.Snapshot.TakenAt.Add(-ago)
		}
	}
	names := slices.SortedFunc(maps.Keys(times), func(a, b string) int { return times[a].Compare(times[b]) })
	for len(names) > 0 {
		size := 1
		for size < len(names) && times[names[size]].Sub(times[names[size-1]]) < sameMoment {
			size++
		}
		if size > 1 {
			s := found.Add(&simultaneousBoots, slices.Sorted(slices.Values(names[:size]))...).With("event", event).At(times[names[0]])
			s.Variant, reported = names[0], append(reported, s)
			for _, n := range d.Nodes.FilterByNames(s.Nodes) {
				if n.BootTime.Value.After(s.Past[0].To) {
					s.Past[0].To = n.BootTime.Value
				}
			}
		}
		names = names[size:]
	}
	return reported
}

// checkFollowUpReboots reports nodes that have just shut down cleanly within a minute after another node. Maintenance
// does that too, so the symptom blocks actions only if both etcd members may have been down together.
func checkFollowUpReboots(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	for _, n := range d.Nodes.Each() {
		ago, wasShutDown := d.Nodes.Boots.LastGracefulShutdown(n)
		if !wasShutDown || ago >= analysis.CrashLoopWindow {
			continue
		}
		for _, first := range d.Nodes.Each() {
			firstAgo, firstWasShutDown := d.Nodes.Boots.LastGracefulShutdown(first)
			if gap := firstAgo - ago; firstWasShutDown && gap >= sameMoment && gap < time.Minute {
				s := found.Add(&followUpReboot, n.Name).With("gap", gap).With("first", first.Name)
				s.Affected, s.BlockedNodes = []string{first.Name}, d.Etcd.Quorum.NodesNeededWithout(n.Name)
				back := cmp.Or(analysis.Service(first, "etcd").Since, first.StaticPod.Value.StartedAt)
				if !back.IsZero() && d.Nodes.Clocks.Since(first, back) > ago-time.Second { // a pod status has whole seconds
					s.MayBlock = nil
				}
			}
		}
	}
}

// checkCrashes reports nodes that crashed recently.
func checkCrashes(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	for _, n := range d.Nodes.Each() {
		ago, crashed := d.Nodes.Boots.LastCrash(n)
		uptime := previousUptime(n)
		switch timing, probation := repeatedCrashOf(d, n); {
		case timing != "":
			s := found.Add(&crashedRepeatedly, n.Name).With("timing", timing).With("ago", ago).With("probation", probation)
			s.BlockedNodes = NeededDespiteInstability(d, n)
		case !crashed || ago >= evidence.RecentPeriod:
		// An upgrade creates new containers, so several restarts mean that this is not the first crash on this release.
		case n.StaticPod.Value.Restarts > 1 && uptime > 0 && uptime < evidence.RecentPeriod:
			found.Add(&crashedAfterBoot, n.Name).With("uptime", uptime).With("ago", ago).BlockedNodes = d.Nodes.Names()
		default:
			found.Add(&crashedOnce, n.Name).With("ago", ago)
		}
	}
}

// NeededDespiteInstability returns the nodes other than n that etcd would need for quorum if every node that keeps
// crashing, or whose etcd keeps exiting, failed again.
func NeededDespiteInstability(d *diagnosis.Diagnosis, n *cluster.Node) []string {
	unstable := d.Nodes.NamesMatching(func(n *cluster.Node) bool {
		timing, _ := repeatedCrashOf(d, n)
		_, etcdExitsAgain := d.Nodes.LastEtcdExit(n)
		return timing != "" || etcdExitsAgain
	})
	return text.Without(d.Etcd.Quorum.NodesNeededWithout(unstable...), n.Name)
}

// previousUptime estimates how long a node ran before its last boot, from its previous kube-apiserver container.
func previousUptime(n *cluster.Node) time.Duration {
	previous := n.StaticPod.Value.Ended
	return previous.At.Sub(previous.StartedAt)
}

// repeatedCrashOf describes when a node that may crash again soon last crashed, relative to the previous boot, and returns
// how long the node must stay up before other nodes may go down. The timing is "" for any other node. A node that crashes
// often can still run for hours between crashes.
func repeatedCrashOf(d *diagnosis.Diagnosis, n *cluster.Node) (timing string, probation time.Duration) {
	ago, crashed := d.Nodes.Boots.LastCrash(n)
	if blockingService, _ := d.Nodes.Boots.DescribeBlockingServices(n); !crashed || blockingService != "" { // a blocked boot explains the reboot
		return "", 0
	}
	restarts, uptime := n.StaticPod.Value.Restarts, previousUptime(n)
	if restarts > 1 && max(ago, uptime) < analysis.CrashLoopWindow {
		return "within minutes of", analysis.CrashLoopWindow
	}
	// Planned reboots affect all nodes equally, so the node must have restarted more often than another.
	restartsLess := func(other *cluster.Node) bool {
		return other.StaticPod.Value.Restarts+analysis.CrashLoopRestarts < restarts
	}
	if uptime < evidence.RecentPeriod && ago < 2*uptime && d.Nodes.Any(restartsLess) {
		return text.ApproximateDuration(uptime) + " after", 2 * uptime
	}
	return "", 0
}
