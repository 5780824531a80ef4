package etcd

import (
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/evidence"
	"github.com/vipctl/vipctl/internal/health/rules/nodes"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// Symptoms of past failures. The monitor shows only the summary, which must therefore be complete.
var (
	exited = diagnosis.Type{
		Check: VotersID, Restarted: "etcd", Severity: diagnosis.Note,
		Summary: "etcd on {nodes} {event}",
	}
	keepsExiting = diagnosis.Type{
		Check: VotersID, Restarted: "etcd", Severity: diagnosis.Warn, IsLatent: true,
		Needs: diagnosis.EtcdStorage | diagnosis.PeerAddress | diagnosis.Memory, Logs: evidence.Etcd,
		MayBlock: diagnosis.AllActions, Supersedes: []*diagnosis.Type{&exited},
		Summary:     "etcd on {nodes} keeps exiting",
		Evidence:    "The last exit was {ago} ago.",
		Impact:      "Keep the other nodes up until etcd on {nodes} has run for ten minutes.",
		BlockReason: "etcd on {nodes} keeps exiting, most recently {ago} ago; wait until it has run for ten minutes",
	}
)

// checkExits reports members that exited without a reboot and are running again.
func checkExits(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	for _, n := range d.Nodes.Each() {
		ago, exitsAgain := d.Nodes.LastEtcdExit(n)
		if exitsAgain && !analysis.IsEtcdStopped(n) {
			s := found.Add(&keepsExiting, n.Name).With("ago", ago)
			s.BlockedNodes = nodes.NeededDespiteInstability(d, n)
			s.CheckForKill("etcd")
		}
		for _, exit := range exitsOf(d, n) {
			s := found.Add(&exited, n.Name).At(exit.To)
			switch {
			case d.Logs().FindKill(n, "etcd", exit.To, false) != nil:
				s.With("event", "was OOM-killed and restarted")
			case exit.Of == "":
				s.With("event", "exited and restarted")
			case analysis.CauseInError(exit.Of) == analysis.DiskFull:
				s.With("event", "restarted because its disk was full")
			default:
				s.With("event", "exited with an error and restarted").Error = analysis.ShortenError(exit.Of)
			}
			if !exitsAgain { // otherwise, the warning supersedes this note, and the quote would be lost
				quoteFatalError(d, s, exit.To)
			}
		}
	}
}

// quoteFatalError adds the fatal error that etcd logged at an exit, so that the error does not become a second problem.
// An error that was also logged at other times remains a problem of its own.
func quoteFatalError(d *diagnosis.Diagnosis, s *diagnosis.Symptom, exit time.Time) {
	for _, message := range d.Logs().NotableGroups() {
		isFatal := message.Log == "etcd" && message.Level == cluster.LogFatal
		isOnlyAtExit := exit.Sub(message.First).Abs() < detectionSkew && exit.Sub(message.Last).Abs() < detectionSkew
		if isFatal && isOnlyAtExit && slices.ContainsFunc(message.Nodes, s.Affects) {
			s.Quote(message)
			return
		}
	}
}

// exitsOf returns the recent events in which a node's etcd exited and was restarted, by this machine's
// clock. Talos records every exit. etcd logs the reason, unless it was killed.
func exitsOf(d *diagnosis.Diagnosis, n *cluster.Node) (exits []cluster.Event) {
	if analysis.IsEtcdStopped(n) {
		return nil
	}
	add := func(at time.Time, why string) {
		at = d.Nodes.Clocks.ToLocalTime(n, at)
		isSame := func(other cluster.Event) bool { return other.To.Sub(at).Abs() < detectionSkew }
		if d.Snapshot.TakenAt.Sub(at) < evidence.RecentPeriod && (why != "" || !slices.ContainsFunc(exits, isSame)) {
			exits = append(exits, cluster.Event{What: cluster.EtcdEnded, From: at, To: at, Of: why})
		}
	}
	for _, e := range n.Past.Value {
		if e.What == cluster.EtcdEnded {
			add(e.To, e.Of)
		}
	}
	for _, at := range analysis.Service(n, "etcd").EndedAt.List() {
		add(at, "")
	}
	return exits
}
