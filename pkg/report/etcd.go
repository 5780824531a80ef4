package report

import (
	"fmt"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/checks"
)

// Grids renders the status of the cluster, its members, and any problems and notes. If wide is set, it also shows the member
// list that each node reports.
func (e *EtcdReport) Grids(wide bool) []Grid {
	views := newGrid("LISTED BY", "MEMBERS", "ERROR")
	for _, v := range e.Views {
		if wide || e.Voters == 0 {
			views.addRow(v.Node, strings.Join(v.Members, ", "), v.Error)
		}
	}
	var notes Grid
	for _, n := range e.Notes {
		if !n.Quiet {
			notes.addFooter("NOTE  " + n.Message)
			notes.addFooter(renderSection("Fix", addPromptIfCommand(n.Hint))...)
		}
	}
	return slices.Concat([]Grid{e.overviewGrid(), memberLossGrid(e.Without), e.memberGrid(wide), views}, problemGrids(e.Problems), []Grid{notes})
}

// addPromptIfCommand marks a hint that is a command.
func addPromptIfCommand(hint string) string {
	if isCommand(hint) {
		return prompt + hint
	}
	return hint
}

// statusText returns the verdict. The verdict "healthy" covers only the present, so recent elections qualify it.
func (e *EtcdReport) statusText() string {
	hasNote := func(about string) bool {
		return slices.ContainsFunc(e.Notes, func(n checks.EtcdNote) bool { return n.About == about })
	}
	switch {
	case e.Verdict == checks.EtcdNoQuorum:
		return "No quorum"
	case e.Verdict != checks.EtcdHealthy:
		return upperFirst(e.Verdict)
	case hasNote("unstableLeader"):
		return "Unstable (repeated leader elections)"
	case hasNote("electionsNotChecked"):
		return "Healthy now (stability not verified)"
	default:
		return "Healthy"
	}
}

func (e *EtcdReport) overviewGrid() Grid {
	g := Grid{Rows: [][]string{{"Status:", e.statusText()}}}
	if e.Voters > 0 {
		g.addRow("Members:", fmt.Sprintf("%d/%d healthy (quorum %d)", e.Healthy, e.Voters, e.Quorum))
		g.addRow("Fault tolerance:", fmt.Sprint(e.Tolerance))
	}
	if len(e.Indispensable) > 0 {
		g.addRow("Quorum requires:", strings.Join(e.Indispensable, ", "))
	}
	if len(e.Doubtful) > 0 {
		g.addRow("Quorum may require:", strings.Join(e.Doubtful, ", "))
	}
	return g
}

func (e *EtcdReport) memberGrid(wide bool) Grid {
	g := newGrid("MEMBER", "ROLE", "HEALTH", "VERSION", "DB SIZE", "ID", "NODE", "TALOS", "TERM", "INDEX", "LAG", "BEHIND", "READ VIA", "ERROR")
	for _, m := range e.Members {
		health, size := upperFirst(m.Health), ""
		if m.Health == checks.MemberUnknown && slices.Contains(e.unreachable, m.Node) {
			health = "Unreachable"
		}
		if m.DBSize > 0 {
			size = fmt.Sprintf("%.1f MiB", float64(m.DBSize)/(1<<20))
		}
		g.addRow(m.Label(), memberRole(m), health, m.Version, size, m.ID, m.Node, m.TalosVersion,
			fmt.Sprint(m.Term), fmt.Sprint(m.Index), fmt.Sprint(m.Lag), fmt.Sprint(m.Behind), m.Via, m.Error)
	}
	for _, o := range e.Outsiders {
		g.addRow(o.Node, "non-member", "", "", "", o.ID, "", "", "", "", "", "", "", o.Error)
	}
	if wide {
		return g
	}
	return g.withoutColumnIfEmpty("ERROR").withoutColumns("ID", "NODE", "TALOS", "TERM", "INDEX", "LAG", "BEHIND", "READ VIA")
}

// memberRole returns the raft role, or "" for a voting member that reported no status or no leader.
func memberRole(m checks.EtcdMember) string {
	switch {
	case m.Learner:
		return "learner"
	case m.Leader:
		return "leader"
	case m.Term == 0 || m.State == checks.StateNoLeader:
		return ""
	default:
		return "follower"
	}
}

// memberLossGrid renders the result of --without. It is empty if loss is nil.
func memberLossGrid(loss *checks.EtcdLoss) Grid {
	if loss == nil {
		return Grid{}
	}
	subject := "Without " + text.List(loss.Nodes)
	if loss.Already {
		return Grid{Title: subject + ": etcd has already lost quorum."}
	}
	if loss.Needed == 0 {
		return Grid{Title: subject + ": quorum is unknown, because no node returned the member list."}
	}
	outcome := map[checks.Status]string{checks.Pass: "etcd keeps quorum", checks.Fail: "etcd loses quorum", checks.Unknown: "quorum is unknown"}[loss.Quorum]
	g := Grid{Title: fmt.Sprintf("%s: %s (%d healthy, needs %d).", subject, outcome, loss.Healthy, loss.Needed)}
	for _, v := range loss.VIPs {
		switch {
		case v.Predicted != nil:
			g.addFooter(fmt.Sprintf("Expected downtime of %s if %s crashes: %s", v.VIP, v.Owner, formatPrediction(*v.Predicted)))
		case loss.Quorum == checks.Fail:
			g.addFooter(fmt.Sprintf("%s cannot fail over from %s without quorum.", v.VIP, v.Owner))
		}
	}
	return g
}
