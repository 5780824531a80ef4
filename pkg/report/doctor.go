package report

import (
	"fmt"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/checks"
)

// Grids renders a summary row for each category, the problems, and a conclusion. With --all or wide, it also lists every
// check.
func (d *DoctorReport) Grids(wide bool) []Grid {
	var summary Grid
	for _, line := range d.summary {
		category := line.Category.Shown()
		if line.Category != checks.Etcd {
			category = upperFirst(category)
		}
		summary.addRow(statusLabel(line.Status), category, line.Text)
	}
	grids := append([]Grid{summary}, problemGrids(d.Problems)...)
	listsChecks := d.all || wide
	if listsChecks {
		g := newGrid("STATUS", "CHECK", "FINDING")
		for _, r := range d.results {
			g.addRow(strings.ToUpper(string(r.Status)), r.ID, r.Message)
		}
		for _, u := range d.Unchecked {
			if u.Log != "" {
				g.addRow("SKIP", checks.LogName(u.Log)+" log", text.List(u.Nodes)+": "+u.Reason)
			}
		}
		grids = append(grids, g)
	}
	closing := Grid{Title: d.closingSummary(listsChecks)}
	if unchecked := d.describeUnchecked(); unchecked != "" && !listsChecks {
		closing.Title = strings.TrimSuffix(closing.Title, d.listChecksHint()) + " " + unchecked
	}
	closing.addFooter(d.Hint...)
	grids = append(grids, closing)
	return append(grids, d.timelineGrids()...)
}

// statusLabel returns the status column of a summary row.
func statusLabel(status checks.Status) string {
	switch status {
	case checks.Pass:
		return "OK"
	case checks.Skip:
		return "-"
	default:
		return strings.ToUpper(string(status))
	}
}

func (d *DoctorReport) listChecksHint() string {
	return ` Run "` + d.renderer.Command("vipctl doctor --all") + `" to list every check.`
}

// closingSummary counts the problems and names the command to run next.
func (d *DoctorReport) closingSummary(listsChecks bool) string {
	isNote := func(p checks.Problem) bool { return p.Severity == string(checks.Note) }
	isNotOK := func(l checks.Line) bool { return l.Status != checks.Pass && l.Status != checks.Skip }
	isHealthyVIP := func(l checks.Line) bool { return l.Category == checks.VIPs && l.Status == checks.Pass }
	listHint := d.listChecksHint()
	if listsChecks {
		listHint = ""
	}
	switch count := len(slices.DeleteFunc(slices.Clone(d.Problems), isNote)); {
	case count > 0:
		return fmt.Sprintf("%s found.%s", text.Count(count, "problem", "problems"), listHint)
	case slices.ContainsFunc(d.summary, isNotOK):
		return "No problems confirmed, but not every component is known to be healthy." + listHint
	case d.Recent != nil:
		return "No problems found now."
	case d.Timeline == nil && len(d.Unchecked) == 0 && slices.ContainsFunc(d.summary, isHealthyVIP):
		return `No problems found. Run "` + d.renderer.Command("vipctl owner --history") + `" to list past failovers.`
	default:
		return "No problems found."
	}
}
