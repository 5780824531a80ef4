package checks

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/vip"
)

// nodeEntry returns the entry for one event. at is from the node's clock.
func (a *Assessment) nodeEntry(entryType TimelineEntryType, n *cluster.Node, at time.Time, message string) TimelineEntry {
	return TimelineEntry{Type: entryType, At: a.diagnosis.Nodes.Clocks.ToLocalTime(n, at), Count: 1, Nodes: []string{n.Name}, Message: message}
}

// bootEntries returns the last boot of a node and the shutdown before it. A node does not record earlier boots.
func (a *Assessment) bootEntries(n *cluster.Node) (entries []TimelineEntry) {
	if !n.BootTime.Known() {
		return nil
	}
	boot := TimelineEntry{Type: EntryBoot, At: n.BootTime.Value, Count: 1, Nodes: []string{n.Name}, Message: "booted"}
	if _, crashed := a.diagnosis.Nodes.Boots.LastCrash(n); crashed && a.isPreviousContainerFromEarlierBoot(n) {
		boot.Message = "booted after a crash or power loss"
	}
	if n.Drilled {
		boot.Message = "booted after a vipctl drill or roll"
	}
	if _, wasShutDown := a.diagnosis.Nodes.Boots.LastGracefulShutdown(n); wasShutDown {
		entries = append(entries, a.nodeEntry(EntryShutdown, n, n.StaticPod.Value.Ended.At, "shut down"))
	}
	return append(entries, boot)
}

// isPreviousContainerFromEarlierBoot reports whether the previous kube-apiserver container belongs to an earlier boot of the node.
func (a *Assessment) isPreviousContainerFromEarlierBoot(n *cluster.Node) bool {
	started := a.diagnosis.Nodes.Clocks.ToLocalTime(n, n.StaticPod.Value.Ended.StartedAt)
	return n.BootTime.Known() && started.Before(n.BootTime.Value.Add(-cluster.BootJitter)) // the kubelet reports whole seconds
}

// isAfterStartupPeriod reports whether a time on the node's clock is too late to be part of the node's boot.
func (a *Assessment) isAfterStartupPeriod(n *cluster.Node, at time.Time) bool {
	return n.BootTime.Known() && a.diagnosis.Nodes.Clocks.ToLocalTime(n, at).Sub(n.BootTime.Value) > analysis.StartingLimit
}

// serviceEntries returns the exits of the Talos services of a node, and other starts that were not part of the boot.
func (a *Assessment) serviceEntries(n *cluster.Node) (entries []TimelineEntry) {
	const restartDelay = 30 * time.Second // an upper bound for the time from an exit to the next start
	for _, service := range n.Services.Value {
		exits := service.EndedAt.List()
		for _, at := range exits {
			isLogged := service.ID == "etcd" && slices.ContainsFunc(n.Past.Value, func(e cluster.Event) bool {
				return e.What == cluster.EtcdEnded && e.To.Sub(at).Abs() < restartDelay
			})
			if !isLogged { // otherwise etcdEntries has the exit, with its reason
				entries = append(entries, a.nodeEntry(EntryRestart, n, at, service.ID+" exited and was restarted"))
			}
		}
		followsExit := slices.ContainsFunc(exits, func(at time.Time) bool { return service.Since.Sub(at).Abs() < restartDelay })
		if service.State == cluster.ServiceRunning && !followsExit && a.isAfterStartupPeriod(n, service.Since) {
			entries = append(entries, a.nodeEntry(EntryRestart, n, service.Since, service.ID+" started"))
		}
	}
	return entries
}

// staticPodEntries returns the last restart of a node's kube-apiserver. The kubelet keeps no times of earlier restarts,
// and its restart count includes reboots.
func (a *Assessment) staticPodEntries(n *cluster.Node) []TimelineEntry {
	pod := n.StaticPod.Value
	count := ""
	if pod.Restarts > 0 {
		count = fmt.Sprintf(", restart count %d", pod.Restarts)
	}
	switch {
	case !pod.Ended.At.IsZero() && !a.isPreviousContainerFromEarlierBoot(n):
		message := fmt.Sprintf("kube-apiserver exited with code %d (%s)%s", pod.Ended.ExitCode, pod.Ended.Reason, count)
		return []TimelineEntry{a.nodeEntry(EntryRestart, n, pod.Ended.At, message)}
	case a.isAfterStartupPeriod(n, pod.StartedAt), pod.Restarts > analysis.CrashLoopRestarts:
		return []TimelineEntry{a.nodeEntry(EntryRestart, n, pod.StartedAt, "kube-apiserver started"+count)}
	default:
		return nil
	}
}

// etcdEntries returns the events in the etcd log of a node.
func (a *Assessment) etcdEntries(n *cluster.Node) (entries []TimelineEntry) {
	for _, e := range n.Past.Value {
		entryType, message := a.describeEtcdEvent(e)
		if message == "" {
			continue
		}
		entry := a.nodeEntry(entryType, n, e.From, message)
		entry.Until = a.diagnosis.Nodes.Clocks.ToLocalTime(n, e.To)
		entries = append(entries, entry)
	}
	return entries
}

// describeEtcdEvent returns an empty message for an event that the timeline omits.
func (a *Assessment) describeEtcdEvent(e cluster.Event) (_ TimelineEntryType, message string) {
	switch e.What {
	case cluster.EtcdEnded:
		return EntryRestart, "etcd exited and was restarted" + quotedErrorSuffix(e.Of)
	case cluster.SpaceAlarm:
		return EntryAlarm, "etcd reached its quota and raised a NOSPACE alarm"
	case cluster.LeaderLost:
		if a.isLeadershipTransfer(e) {
			return EntryElection, "etcd leadership was transferred from " + a.memberName(e.Of)
		}
		return EntryElection, "etcd lost its leader " + a.memberName(e.Of)
	case cluster.PeerLost:
		if e.Why == "" && e.To.Sub(e.From) < time.Second { // a single failed probe or a stream reset
			return "", ""
		}
		return EntryPeerLoss, "etcd could not reach its peer " + a.memberName(e.Of) + quotedErrorSuffix(e.Why)
	default:
		return "", ""
	}
}

// quotedErrorSuffix returns an error message for the end of a sentence, or "" if the error message is empty.
func quotedErrorSuffix(errorMessage string) string {
	if errorMessage == "" {
		return ""
	}
	return `: "` + analysis.ShortenError(errorMessage) + `"`
}

// isLeadershipTransfer reports whether any member logged a leader loss as a transfer. Only the former and the new leader do.
func (a *Assessment) isLeadershipTransfer(e cluster.Event) bool {
	const electionTime = 5 * time.Second
	isSameTransfer := func(other cluster.Event) bool {
		return other.Transferred && other.Of == e.Of && other.From.Sub(e.From).Abs() < electionTime
	}
	loggedTransfer := func(n *cluster.Node) bool { return slices.ContainsFunc(n.Past.Value, isSameTransfer) }
	return e.To.Sub(e.From) < electionTime && slices.ContainsFunc(a.Snapshot.Each(), loggedTransfer)
}

// memberName returns the name of an etcd member, or its ID if no node lists the member.
func (a *Assessment) memberName(id string) string {
	if m := a.diagnosis.Etcd.Member(id); m != nil {
		return m.Name()
	}
	return id
}

// vipEntries returns the moves of all VIPs. If the snapshot has no history, it returns when each owner acquired its VIP.
func (a *Assessment) vipEntries() (entries []TimelineEntry) {
	for _, v := range a.Snapshot.VIPs {
		for _, saved := range v.History {
			move := vip.Move(saved)
			entry := TimelineEntry{Type: EntryVIPMove, At: move.At, Count: 1, Nodes: []string{}, Message: describeMove(v, move), VIP: v.Addr, Move: &move}
			if n := a.Snapshot.Node(cmp.Or(move.To, move.From)); n != nil {
				entry.At = a.diagnosis.Nodes.Clocks.ToLocalTime(n, move.At)
			}
			entries = append(entries, entry)
		}
		if len(v.History) == 0 {
			entries = append(entries, a.acquisitionEntries(v)...)
		}
	}
	return entries
}

// acquisitionEntries returns the moves of a VIP that are known without its history.
func (a *Assessment) acquisitionEntries(v cluster.VIP) (entries []TimelineEntry) {
	add := func(at time.Time, owner string) {
		message := fmt.Sprintf("VIP %s was acquired by %s", v.Addr, owner)
		entries = append(entries, TimelineEntry{Type: EntryVIPMove, At: at, Count: 1, Nodes: []string{}, Message: message, VIP: v.Addr})
	}
	for _, n := range a.Snapshot.Each() {
		i := slices.IndexFunc(n.Addresses.Value, func(address cluster.Address) bool {
			return address.Prefix.Addr() == v.Addr && !cluster.IsServiceLink(address.Link) && !address.Since.IsZero()
		})
		if i >= 0 {
			add(a.diagnosis.Nodes.Clocks.ToLocalTime(n, n.Addresses.Value[i].Since), n.Name)
		}
	}
	for _, moved := range v.Moved {
		at := moved.Add(-a.NodeClockOffset())
		if !slices.ContainsFunc(entries, func(e TimelineEntry) bool { return e.At.Sub(at).Abs() <= vip.Handover }) {
			add(at, "a node")
		}
	}
	return entries
}

func describeMove(v cluster.VIP, m vip.Move) string {
	name := func(node string, candidates []string) string {
		if node != "" || len(candidates) == 0 {
			return node
		}
		return text.ListAlternatives(candidates) + " (unconfirmed)"
	}
	switch from, to := name(m.From, m.PerhapsFrom), name(m.To, m.PerhapsTo); {
	case from == "":
		return fmt.Sprintf("VIP %s was acquired by %s", v.Addr, to)
	case to == "":
		return fmt.Sprintf("VIP %s was released by %s", v.Addr, from)
	case from == to:
		return fmt.Sprintf("VIP %s returned to %s", v.Addr, to)
	default:
		return fmt.Sprintf("VIP %s moved from %s to %s", v.Addr, from, to)
	}
}
