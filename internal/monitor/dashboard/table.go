package dashboard

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/charmbracelet/lipgloss"
	"github.com/charmbracelet/x/ansi"

	"github.com/vipctl/vipctl/internal/monitor/watch"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/report"
)

// newOverview returns the status of all clusters in the order of "vipctl status", least healthy first.
func newOverview(states []watch.State) *report.StatusReport {
	var rows []report.ClusterStatus
	for _, s := range states {
		rows = append(rows, s.Status())
	}
	return report.NewStatus(rows)
}

// renderTable renders one row per cluster and scrolls to keep the selected row visible.
func (m *model) renderTable(states []watch.State, now time.Time) []string {
	overview := newOverview(states)
	all := overview.Clusters
	rows := [][]string{{"CLUSTER", "VIP", "OWNER", "NODES", "ETCD", "PROBLEM"}}
	for _, c := range all {
		cells := c.Cells()
		for i := range cells {
			cells[i] = text.Printable(text.OneLine(cells[i]))
		}
		rows = append(rows, cells)
	}
	lines := alignColumns(rows, math.MaxInt)
	for i, c := range all {
		paint := map[checks.Status]func(string) string{checks.Fail: m.paint.bad, checks.Unknown: m.paint.bad, checks.Warn: m.paint.warn}[c.Verdict]
		if line := lines[i+1]; paint != nil {
			lines[i+1] = paint(line)
		}
	}
	selected := max(0, slices.IndexFunc(all, func(c report.ClusterStatus) bool { return c.Context == m.selected }))
	for i := range lines {
		mark := "  "
		if i == selected+1 {
			mark = "> "
		}
		lines[i] = mark + lines[i]
	}
	room := max(1, m.height-3)
	from := min(max(0, selected-room/2), max(0, len(all)-room))
	head := m.justify(fmt.Sprintf("%d/%d clusters available", overview.Answering(), len(all)), now.Format(time.TimeOnly)+keyHint)
	return append([]string{head, "", lines[0]}, lines[1+from:min(len(lines), 1+from+room)]...)
}

// justify returns a line with one text aligned left and the other aligned right.
func (m *model) justify(left, right string) string {
	return left + strings.Repeat(" ", max(2, m.width-lipgloss.Width(left)-lipgloss.Width(right))) + right
}

// alignColumns formats rows as a table. The last column is wrapped to fit the width, and an empty cell is
// shown as a dash.
func alignColumns(rows [][]string, width int) (lines []string) {
	widths := make([]int, len(rows[0]))
	for _, row := range rows {
		for i := range row {
			row[i] = cmp.Or(row[i], "-")
			widths[i] = max(widths[i], lipgloss.Width(row[i]))
		}
	}
	for _, row := range rows {
		line := ""
		for i, cell := range row[:len(row)-1] {
			line += cell + strings.Repeat(" ", widths[i]-lipgloss.Width(cell)+2)
		}
		indent := lipgloss.Width(line)
		last := strings.ReplaceAll(row[len(row)-1], "-", nonBreakingHyphen) // keeps names such as cp-1 on one line
		last = strings.ReplaceAll(ansi.Wordwrap(last, max(20, width-indent), ""), nonBreakingHyphen, "-")
		lines = append(lines, strings.Split(line+strings.ReplaceAll(last, "\n", "\n"+strings.Repeat(" ", indent)), "\n")...)
	}
	return lines
}

// nonBreakingHyphen is a hyphen at which lines are not wrapped.
const nonBreakingHyphen = "\u2011"
