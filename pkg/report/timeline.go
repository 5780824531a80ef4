package report

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/charmbracelet/lipgloss"

	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/outage"
)

// timeline shows the events around an outage, with one lane per source. Times are in seconds relative to the
// fault.
type timeline struct {
	From, To float64
	Lanes    []lane

	unobserved outage.Spans // applies to all lanes
}

type lane struct {
	Name  string
	Spans []segment
}

// segment is an interval in which a lane has one state: a service is up or down, a node owns the VIP, or a
// node is the etcd leader.
type segment struct {
	From, To float64
	Is       string // up, down, unobserved, VIP, or the name of a node
}

// disruptions returns the time in which the API was down or not observed.
func (d Drill) disruptions() outage.Spans {
	downtime := cmp.Or(d.downtimeRecord(), &Downtime{})
	return outage.Union(toSpans(downtime.Down), toSpans(downtime.Unobserved))
}

// timeline returns the timeline from shortly before the fault until shortly after the failover and the longest
// outage.
func (d Drill) timeline() timeline {
	owners, end := d.ownerSegments(), 0.0
	for _, p := range d.Probes {
		if p.Outage == nil || p.Node != "" || p.Name == chaos.Reused {
			continue
		}
		for _, w := range p.Outage.Windows[:len(p.Outage.Windows)-len(p.Outage.Interruptions)] {
			end = max(end, w.end())
		}
	}
	end = max(end, d.downtimeRecord().outages().Longest().To.Seconds())
	if len(owners) > 1 {
		end = max(end, owners[1].From)
	}
	for i, o := range owners[1:] { // include any period with two owners
		if before := owners[i]; before.To > o.From {
			end = max(end, min(before.To, o.To, d.Phases[len(d.Phases)-1].AtSeconds))
		}
	}
	margin := max(0.1, 0.3*end)
	return d.buildTimeline(-margin, end+margin)
}

// wholeTimeline returns the timeline from shortly before the fault until the end of the drill.
func (d Drill) wholeTimeline() timeline {
	end := d.timeline().To
	if len(d.Phases) > 0 {
		end = max(end, d.Phases[len(d.Phases)-1].AtSeconds)
	}
	for _, p := range d.Probes {
		for _, w := range cmp.Or(p.Outage, &Outage{}).Windows {
			end = max(end, w.end())
		}
	}
	for _, disruption := range d.disruptions() {
		end = max(end, disruption.To.Seconds())
	}
	return d.buildTimeline(-0.1*end, end)
}

// buildTimeline returns the timeline of a period. It omits the busy connection if its next request, which may fail, is later.
func (d Drill) buildTimeline(from, to float64) timeline {
	t, owners := timeline{From: from, To: to}, d.ownerSegments()
	if d.Downtime != nil {
		t.unobserved = toSpans(d.Downtime.Unobserved)
	}
	t.addLane("etcd leader", d.leaderSegments(t)...)
	for _, p := range d.Probes {
		if p.Outage == nil {
			continue
		}
		up, windows := t.From, p.Outage.Windows
		if p.Name == chaos.HTTPS && d.Downtime != nil { // a request that was in flight when this host stalled has no result
			windows = nil
			for _, down := range d.Downtime.Down {
				windows = append(windows, Window{FromAtSeconds: down.FromAtSeconds, ToAtSeconds: &down.ToAtSeconds})
			}
		}
		var spans []segment
		for _, w := range slices.SortedFunc(slices.Values(windows), func(a, b Window) int { return cmp.Compare(a.FromAtSeconds, b.FromAtSeconds) }) {
			spans = append(spans, p.splitUptimeByOwnership(up, w.FromAtSeconds, owners)...)
			up = w.end()
			if w.ToAtSeconds == nil {
				up = t.To
			}
			spans = append(spans, segment{w.FromAtSeconds, up, "down"})
		}
		if isLate := p.Name == chaos.Reused && len(windows) > 0 && windows[0].FromAtSeconds >= t.To; !isLate {
			t.addLane(p.title(), append(spans, p.splitUptimeByOwnership(up, t.To, owners)...)...)
		}
		if p.Name == chaos.Reused && d.IdleWatch != nil && d.IdleWatch.FromAtSeconds != nil {
			t.addLane("idle watch", d.IdleWatch.segments(t)...)
		}
	}
	return t
}

// segments returns the lane of a watch that stalled. w.FromAtSeconds must not be nil.
func (w *WatchStall) segments(t timeline) []segment {
	from, to := *w.FromAtSeconds, t.To
	if w.Seconds != nil {
		to = from + *w.Seconds
	}
	return []segment{{From: t.From, To: from, Is: "up"}, {From: from, To: to, Is: "down"}, {From: to, To: t.To, Is: "up"}}
}

// splitUptimeByOwnership splits an interval in which the service was up according to whether the probed node
// owned the VIP.
func (p Probe) splitUptimeByOwnership(from, to float64, owners []segment) (spans []segment) {
	for _, o := range owners {
		if o.Is == p.Node && o.From < to && o.To > from {
			spans = append(spans, segment{from, o.From, "up"}, segment{max(from, o.From), min(to, o.To), "VIP"})
			from = o.To
		}
	}
	return append(spans, segment{from, to, "up"})
}

// title returns the display name of the probe's target.
func (p Probe) title() string {
	if p.Node != "" {
		return p.Node
	}
	if vip := p.otherVIP(); vip != "" {
		return vip
	}
	return map[string]string{"tcp": "new connections", chaos.HTTPS: "/readyz", chaos.Reused: "busy connection"}[p.Name]
}

// otherVIP returns the probed address if it is a VIP other than the one under test, and "" otherwise.
func (p Probe) otherVIP() string {
	address, isOther := strings.CutPrefix(p.Name, "tcp ")
	if p.Node != "" || !isOther {
		return ""
	}
	return address
}

// ownerSegments returns the intervals in which each node owned the VIP. A node that loses power cannot report
// that it released the VIP, so its interval ends when it becomes unreachable.
func (d Drill) ownerSegments() []segment {
	owners := []segment{{math.Inf(-1), math.Inf(1), d.OldOwner}}
	for _, p := range d.Phases {
		for i, o := range owners {
			unreachableAt := d.ownerUnreachableTime(o, p.AtSeconds)
			switch {
			case o.To <= p.AtSeconds:
			case p.Name == chaos.AddressGone && p.Node == o.Is:
				owners[i].To = p.AtSeconds
			case p.Name == chaos.AddressAdded && (unreachableAt < p.AtSeconds || d.Result != chaos.ResultSplitBrain):
				owners[i].To = unreachableAt
			}
		}
		if p.Name == chaos.AddressAdded {
			owners = append(owners, segment{p.AtSeconds, math.Inf(1), p.Node})
		}
	}
	return owners
}

// ownerUnreachableTime returns the time at which an owner first failed a probe of its own address, or until
// if that is earlier.
func (d Drill) ownerUnreachableTime(owner segment, until float64) float64 {
	for _, p := range d.Probes {
		if p.Node != owner.Is || p.Outage == nil {
			continue
		}
		for _, w := range p.Outage.Windows {
			if w.FromAtSeconds > owner.From {
				until = min(until, w.FromAtSeconds)
			}
		}
	}
	return until
}

func (d Drill) leaderSegments(t timeline) (spans []segment) {
	leader, since := d.EtcdLeader, t.From
	for _, p := range d.Phases {
		if p.Name == chaos.LeadsEtcd {
			spans = append(spans, segment{since, p.AtSeconds, leader})
			leader, since = p.Node, p.AtSeconds
		}
	}
	return append(spans, segment{since, t.To, leader})
}

// end returns the end of the window, or the time of its last failure if the window is still open.
func (w Window) end() float64 {
	if w.ToAtSeconds == nil {
		return w.FromAtSeconds + w.LowerSeconds
	}
	return *w.ToAtSeconds
}

// addLane adds a lane with the observed parts of the segments, clipped to the timeline. An empty lane is omitted.
func (t *timeline) addLane(name string, segments ...segment) {
	l := lane{Name: name}
	add := func(spans outage.Spans, is string) {
		for _, s := range spans {
			l.Spans = append(l.Spans, segment{From: s.From.Seconds(), To: s.To.Seconds(), Is: is})
		}
	}
	for _, s := range segments {
		s.From, s.To = max(s.From, t.From), min(s.To, t.To)
		if s.From < s.To && s.Is != "" {
			span := outage.Span{From: toDuration(s.From), To: toDuration(s.To)}
			add(outage.Spans{span}.Without(t.unobserved), s.Is)
			add(t.unobserved.Within(span), "unobserved")
		}
	}
	slices.SortStableFunc(l.Spans, func(a, b segment) int { return cmp.Compare(a.From, b.From) })
	if len(l.Spans) > 0 {
		t.Lanes = append(t.Lanes, l)
	}
}

// color returns green for up, red for down, and no color for other states.
func (s segment) color() lipgloss.Color {
	return map[string]lipgloss.Color{"up": "2", "down": "1"}[s.Is]
}

// renderText draws the timeline as text for an 80-column terminal.
func (t timeline) renderText() [][]stroke {
	const names, columns = 17, 60
	at := func(s float64) int { return int(math.Round((s - t.From) / (t.To - t.From) * columns)) }
	var lines [][]stroke
	for _, l := range t.Lanes {
		line, drawn := []stroke{{Text: fmt.Sprintf("%-*.*s", names, names-1, l.Name)}}, 0
		for _, s := range l.Spans {
			from, to := max(at(s.From), drawn), at(s.To)
			if s.Is == "down" { // even the shortest outage gets one column
				to = max(to, min(from+1, columns))
			}
			if to <= from {
				continue
			}
			letter, known := map[string]string{"up": "-", "down": "x", "unobserved": "?"}[s.Is]
			text := strings.Repeat(letter, to-from)
			if name := "= " + s.Is + " "; !known {
				text = strings.Repeat("=", to-from)
				if len(name) < len(text) {
					text = name + text[len(name):]
				}
			}
			line = append(line, stroke{Text: strings.Repeat(" ", from-drawn)}, stroke{text, s.color()})
			drawn = to
		}
		lines = append(lines, line)
	}
	zero := at(0)
	return append(lines, []stroke{{Text: fmt.Sprintf("%*s^ fault%*s", names+zero, "", columns-zero-7, "+"+formatSeconds(math.Round(t.To*100)/100))}})
}
