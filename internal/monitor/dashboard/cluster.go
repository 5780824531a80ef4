package dashboard

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/charmbracelet/lipgloss"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/monitor"
	"github.com/vipctl/vipctl/internal/monitor/watch"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/internal/util/wrap"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// renderCluster renders one cluster's VIPs, nodes, problems and recent events.
func (m *model) renderCluster(s watch.State, now time.Time) []string {
	lines := []string{m.justify(m.paint.bold(text.Printable(s.Context)), now.Format(time.TimeOnly)+keyHint)}
	events := slices.DeleteFunc(slices.Clone(m.Events()), func(e monitor.Event) bool { return e.Context != s.Context && e.Context != "" })
	for _, v := range s.VIPs {
		lines = append(lines, m.renderVIP(v, events, now)...)
	}
	if s.Assessment != nil {
		lines = append(append(lines, ""), m.renderNodes(s, now)...)
	}
	lines = append(append(lines, ""), m.renderProblems(s)...)
	room := m.height - len(lines) - 1
	if room < 1 || len(events) == 0 {
		return lines
	}
	lines = append(lines, "")
	for _, e := range listEvents(events) {
		message := e.Sentence()
		if downtime := m.drillDowntimes[e.ID]; downtime != "" && e.Type == monitor.Outage {
			message = strings.Replace(message, e.Length(), downtime, 1)
		}
		at := time.TimeOnly
		if now.Sub(e.At) > 12*time.Hour {
			at = time.DateTime
		}
		entry := m.wrapWithLabel(m.paint.dim(e.At.Local().Format(at))+"  ", message)
		lines = append(lines, entry...)
		if room -= len(entry); room <= 0 {
			break
		}
	}
	return lines
}

// listEvents returns the events to list, newest first. Each event is dated by its start.
func listEvents(events []monitor.Event) (list []monitor.Event) {
	shown := map[string]bool{}
	for _, e := range slices.Backward(events) {
		if e.ID != "" && shown[e.ID] { // show only the last event of an outage, which has the cause
			continue
		}
		shown[e.ID] = true
		if e.Type == monitor.CauseUpdate { // the update replaces the outage in this list
			e.Type = monitor.Outage
		}
		if e.StartedAt != nil {
			e.At = *e.StartedAt
		}
		list = append(list, e)
	}
	slices.SortStableFunc(list, func(a, b monitor.Event) int { return b.At.Compare(a.At) })
	return list
}

// renderVIP renders a VIP's owner or downtime, its timeline, and its last outage.
func (m *model) renderVIP(v watch.VIP, events []monitor.Event, now time.Time) []string {
	record := monitor.Record{}
	for _, r := range monitor.BuildRecords(events, now.Add(-time.Hour), now) {
		if r.VIP == v.Address {
			record = r
		}
	}
	var state, reachability string
	switch v.Reachability {
	case "":
		reachability = text.Printable(v.Untestable)
	case watch.Up:
		reachability = m.paint.good("Reachable")
	case watch.Suspected:
		reachability = m.paint.warn("A recent probe failed")
	case watch.Down: // shown as the state
	}
	switch {
	case !v.DownSince.IsZero():
		state, reachability = m.paint.bad("DOWN for "+formatElapsed(now.Sub(v.DownSince))), "Unreachable"
	case v.Reachability == watch.Down:
		state = m.paint.bad("DOWN")
	case v.Owner == "":
		state = m.paint.warn("no known owner")
	default:
		state = "on " + m.paint.bold(text.Printable(v.Owner))
		if !v.Since.IsZero() {
			state += " for " + formatElapsed(max(0, now.Sub(v.Since)))
		}
	}
	lines := []string{m.justify(v.Address+"  "+state, reachability), m.renderTimeline(v, record, now)}
	if v.Reachability == watch.Down || !v.DownSince.IsZero() {
		return lines
	}
	if n := len(record.Outages); n > 0 && record.Outages[n-1].Seconds != nil {
		last := record.Outages[n-1]
		m.drillDowntimes[last.ID] = cmp.Or(m.DrillDowntime(v.Address, *last.StartedAt), m.drillDowntimes[last.ID])
		long := cmp.Or(m.drillDowntimes[last.ID], last.LengthBy(now))
		summary := fmt.Sprintf("Last outage at %s lasted %s", last.StartedAt.Local().Format(time.TimeOnly), long)
		if last.Reason != "" {
			summary += ": " + last.Reason
		}
		lines = append(lines, m.wrap(summary, "  ")...)
	}
	return lines
}

// timelinePeriod is the period that the timeline covers.
const timelinePeriod = 10 * time.Minute

// renderTimeline renders the last ten minutes as a row of cells. A cell is full if the VIP was up, half full
// if some connections failed, low if the VIP was down at any point, and empty if the VIP was not monitored or
// not probed.
func (m *model) renderTimeline(v watch.VIP, r monitor.Record, now time.Time) string {
	cells := max(10, m.width-len("10m ago  now"))
	span, drawn := timelinePeriod/time.Duration(cells), strings.Builder{}
	for i := range cells {
		from := now.Add(time.Duration(i-cells) * span)
		part := r.Between(from, from.Add(span))
		_, isKnown := part.Availability()
		isDown := !v.DownSince.IsZero() && v.DownSince.Before(from.Add(span))
		switch {
		case isDown || part.Gone > 0:
			drawn.WriteString(m.paint.bad("▁"))
		case isKnown && len(part.Losses) > 0:
			drawn.WriteString(m.paint.warn("▄"))
		case isKnown:
			drawn.WriteString(m.paint.good("█"))
		default:
			drawn.WriteString(" ")
		}
	}
	return "10m ago " + drawn.String() + " now"
}

// defaultWidth is the default width of a terminal.
const defaultWidth = 80

// renderNodes renders a table with one row per control plane node.
func (m *model) renderNodes(s watch.State, now time.Time) []string {
	rows := [][]string{{"NODE", "STAGE", "API", "ETCD", "UPTIME", "SAFE TO REBOOT"}}
	for _, n := range s.Assessment.Snapshot.Nodes {
		name := text.Printable(n.Name)
		if slices.ContainsFunc(s.VIPs, func(v watch.VIP) bool { return v.Owner == n.Name }) {
			name += " (VIP)"
		}
		if since, isDisconnected := s.Unreachable[n.Name]; isDisconnected || !n.Reachable.Known() {
			status := "unreachable"
			if isDisconnected {
				status = "unreachable for " + formatElapsed(now.Sub(since))
			}
			rows = append(rows, []string{name, "unknown", "", "", "", status})
			continue
		}
		upFor := ""
		if booted, known := n.BootTime.Get(); known {
			upFor = formatElapsed(now.Sub(booted))
		}
		rows = append(rows, []string{name, text.Printable(n.Stage.Value.Stage), apiServerStatus(n, now), etcdRole(n), upFor, m.renderRebootSafety(s, n.Name)})
	}
	if m.width < defaultWidth { // only the essentials
		for i, row := range rows {
			rows[i] = []string{row[0], row[1], row[5]}
		}
	}
	return alignColumns(rows, m.width)
}

func apiServerStatus(n cluster.Node, now time.Time) string {
	switch api := analysis.EvaluateResponse(n.APIServer.Value, now); api.Cause {
	case analysis.APIResponded:
		return "ready"
	case analysis.APINotReady, analysis.APIExpired:
		return "not ready"
	default:
		return "unreachable"
	}
}

func etcdRole(n cluster.Node) string {
	switch member, known := n.LatestEtcd().Get(); {
	case !known:
		return "unreachable"
	case member.Learner:
		return "learner"
	case member.Leader == "":
		return "no leader"
	case member.Leader == member.MemberID:
		return "leader"
	default:
		return "follower"
	}
}

const drillRunning = "a drill or roll is running"

func (m *model) isDrillRunning(s watch.State) bool {
	return s.IsDrillRunning || m.IsLocked(s.Assessment.Snapshot)
}

// renderRebootSafety renders the result of "can-i reboot" for a node.
func (m *model) renderRebootSafety(s watch.State, node string) string {
	i := slices.IndexFunc(s.MayReboot, func(p checks.Permission) bool { return p.Node == node })
	switch {
	case m.isDrillRunning(s):
		return m.paint.warn(checks.No) + ": " + drillRunning
	case i < 0 || s.Error != nil || s.IsOutOfDate():
		return m.paint.warn("unknown") + ": rechecking"
	case s.MayReboot[i].Answer == checks.Yes:
		return m.paint.good("yes")
	default:
		return m.paint.warn(s.MayReboot[i].Answer) + ": " + text.Printable(s.MayReboot[i].Reason)
	}
}

// renderProblems renders the cluster's problems, most severe first.
func (m *model) renderProblems(s watch.State) (lines []string) {
	switch {
	case s.Error != nil:
		lines := append([]string{m.paint.bad("Failed to query the cluster")}, m.wrap("  "+s.Error.Error(), "  ")...)
		if hint := usererr.HintOf(s.Error); hint != "" {
			lines = append(lines, m.wrap("  hint: "+hint, "  ")...)
		}
		return lines
	case s.Assessment == nil:
		return []string{"Checking the cluster..."}
	case s.IsOutOfDate():
		return m.wrap(s.RecheckMessage(), "")
	}
	wait, isDrillRunning := m.paint.warn("WAIT")+"  ", m.isDrillRunning(s)
	if isDrillRunning {
		lines = m.wrapWithLabel(wait, "Do not change the cluster: "+drillRunning)
	}
	if stage := m.rebootStage(s); stage != "" && !slices.ContainsFunc(s.VIPs, watch.VIP.IsDown) {
		return append(lines, m.wrapWithLabel(wait, "Planned reboot: "+stage)...)
	}
	for _, p := range s.Problems {
		if isDrillRunning { // a repair would interfere with the run
			p.Do = nil
		}
		if p.Severity != string(checks.Note) {
			lines = append(lines, m.renderProblem(p, remedy.For(s.Assessment.Snapshot))...)
		}
	}
	if len(lines) == 0 {
		return []string{m.paint.good("OK") + "  No problems found"}
	}
	return lines
}

// renderProblem renders a problem with its check ID, impact and fix. Commands are never wrapped.
func (m *model) renderProblem(p checks.Problem, renderer remedy.Renderer) []string {
	const indent = "            "
	paint := m.paint.warn
	if p.Severity == string(checks.Fail) {
		paint = m.paint.bad
	}
	lines := m.wrapWithLabel(paint(strings.ToUpper(p.Severity))+"  ", p.What+"  ["+p.ID+"]")
	if p.Evidence != "" {
		lines = append(lines, m.wrapWithLabel("  Evidence  ", p.Evidence)...)
	}
	if p.So != "" {
		lines = append(lines, m.wrapWithLabel("  Impact    ", p.So)...)
	}
	label := "  Fix       "
	for _, step := range p.Do {
		if slices.Contains(p.Commands, step) || slices.Contains(p.Alternatives, step) {
			command := label + "$ " + text.Printable(step)
			lines = append(lines, command)
			if lipgloss.Width(command) > m.width {
				lines = append(lines, indent+`(run "`+text.Printable(renderer.Command("vipctl doctor"))+`" for the full command)`)
			}
		} else {
			lines = append(lines, m.wrapWithLabel(label, step)...)
		}
		label = indent
	}
	return lines
}

// wrapWithLabel wraps a paragraph to the right of a label.
func (m *model) wrapWithLabel(label, paragraph string) []string {
	lines := m.wrap(paragraph, strings.Repeat(" ", lipgloss.Width(label)))
	lines[0] = label + lines[0]
	return lines
}

// wrap escapes a text and wraps it to the screen width. All lines but the first are indented by the length of
// indent.
func (m *model) wrap(paragraph, indent string) []string {
	return wrap.Lines(text.Printable(paragraph), max(m.width, 1), len(indent))
}

// formatElapsed formats a running duration. It drops fractions of a second, which would flicker.
func formatElapsed(d time.Duration) string {
	return text.ApproximateDuration(max(0, d).Truncate(time.Second))
}
