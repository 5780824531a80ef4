package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/checks"
)

// timelineGrids renders the timeline and the coverage of the logs. It returns nil if there is no timeline.
func (d *DoctorReport) timelineGrids() []Grid {
	if d.Timeline == nil {
		return nil
	}
	var nodes []string
	for _, c := range d.Timeline.Coverage {
		nodes = text.AppendUnique(nodes, c.Node)
	}
	since := d.Timeline.Since.Local().Format(time.DateTime + " MST")
	events := Grid{Title: "Timeline since " + since + ":", Header: []string{"TIME", "EVENT"}}
	for _, e := range d.Timeline.Entries {
		events.addRow(formatLocalTimestamp(e.At), formatTimelineEntry(e, nodes))
	}
	if len(events.Rows) == 0 {
		events.Title = "No events or log messages found since " + since + "."
	}
	return []Grid{events, d.coverageGrid(d.Timeline.Coverage, nodes)}
}

// formatLocalTimestamp formats a time in the local time zone. It returns "" for the zero time.
func formatLocalTimestamp(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return t.Local().Format("Jan 02 15:04:05")
}

// formatNodeSet lists some of the nodes of a cluster.
func formatNodeSet(some, all []string) string {
	if len(some) > 1 && len(some) == len(all) {
		return "all nodes"
	}
	return strings.Join(some, ", ")
}

func formatTimelineEntry(e checks.TimelineEntry, allNodes []string) string {
	line := e.Message
	if e.Type == checks.EntryLog {
		line = fmt.Sprintf(`%s %s "%s"`, checks.LogName(e.Log), cmp.Or(string(e.Level), "log"), e.Message)
	}
	if len(e.Nodes) > 0 {
		line = formatNodeSet(e.Nodes, allNodes) + ": " + line
	}
	if extent := formatCountAndDuration(e); extent != "" {
		line += " (" + extent + ")"
	}
	if e.Move != nil && e.Move.Reason != "" {
		line += ": " + e.Move.Reason
	}
	return line
}

// formatCountAndDuration describes how often and how long an entry occurred. It returns "" for a single moment.
func formatCountAndDuration(e checks.TimelineEntry) string {
	if e.Move != nil {
		if unowned := formatMoveDowntime(*e.Move); unowned != "" {
			return "no owner for " + unowned
		}
		return ""
	}
	duration := e.Until.Sub(e.At)
	switch {
	case e.Count > 1 && duration >= time.Second:
		until := formatLocalTimestamp(e.Until)
		if e.Until.Local().Format(time.DateOnly) == e.At.Local().Format(time.DateOnly) {
			until = e.Until.Local().Format(time.TimeOnly)
		}
		return fmt.Sprintf("%d times until %s", e.Count, until)
	case e.Count > 1:
		return fmt.Sprintf("%d times", e.Count)
	case duration >= time.Second:
		return "for " + text.ApproximateDuration(duration.Round(time.Second))
	default:
		return ""
	}
}

// coverageGrid renders one row for each log, or several if its coverage differs between the nodes.
func (d *DoctorReport) coverageGrid(coverage []checks.LogCoverage, allNodes []string) Grid {
	type row struct{ log, coverage string }
	var logs []string
	var rows []row
	nodes := map[row][]string{}
	for _, c := range coverage {
		r := row{log: cmp.Or(checks.LogName(c.Log), "all logs"), coverage: formatCoverage(c)}
		if nodes[r] == nil {
			logs, rows = text.AppendUnique(logs, r.log), append(rows, r)
		}
		nodes[r] = text.AppendUnique(nodes[r], c.Node)
	}
	slices.SortStableFunc(rows, func(a, b row) int { return slices.Index(logs, a.log) - slices.Index(logs, b.log) })
	g := newGrid("LOG", "COVERAGE")
	for _, r := range rows {
		g.addRow(r.log, formatNodeSet(nodes[r], allNodes)+": "+r.coverage)
	}
	g.addFooter("The timeline shows only what the nodes recorded. It cannot see a hung kube-apiserver, or a network fault between " +
		`clients and the VIP. To record those, run "` + d.renderer.Command("vipctl monitor") + `".`)
	return g
}

func formatCoverage(c checks.LogCoverage) string {
	var parts []string
	switch {
	case c.Complete:
		parts = append(parts, "whole period")
	case !c.From.IsZero():
		parts = append(parts, "since "+formatLocalTimestamp(c.From))
	case c.Error == "":
		parts = append(parts, "unknown period")
	}
	if c.Error != "" {
		parts = append(parts, "missing ("+c.Error+")")
	}
	if c.Truncated && !c.Complete {
		parts = append(parts, "older lines were discarded or not read")
	}
	if c.Omitted > 0 {
		parts = append(parts, text.Count(c.Omitted, "message", "distinct messages")+" omitted")
	}
	return strings.Join(parts, ", ")
}
