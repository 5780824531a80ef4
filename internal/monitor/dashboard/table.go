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
)

// renderTable renders one row per cluster and scrolls to keep the selected row visible.
func (m *model) renderTable(states []watch.State, now time.Time) []string {
	overview := watch.Overview(states)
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
	selected := max(0, slices.Index(overview.Names(), m.selected))
	header, lines := "  "+lines[0], lines[1:]
	for i, c := range all {
		switch c.Verdict {
		case checks.Pass, checks.Skip, checks.Note:
		case checks.Fail, checks.Unknown:
			lines[i] = m.paint.bad(lines[i])
		case checks.Warn:
			lines[i] = m.paint.warn(lines[i])
		}
		mark := "  "
		if i == selected {
			mark = "> "
		}
		lines[i] = mark + lines[i]
	}
	room := max(1, m.height-3)
	from := min(max(0, selected-room/2), max(0, len(all)-room))
	head := m.justify(fmt.Sprintf("%d/%d clusters available", overview.Answering(), len(all)), now.Format(time.TimeOnly)+keyHint)
	return append([]string{head, "", header}, lines[from:min(len(lines), from+room)]...)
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
