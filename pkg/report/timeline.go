package report

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/charmbracelet/lipgloss"

	"github.com/vipctl/vipctl/pkg/chaos"
)

// timeline is what happened around an outage, a lane for each source. Its times are in seconds from
// the fault.
type timeline struct {
	From, To float64
	Lanes    []lane
}

type lane struct {
	Name  string
	Spans []stretch
}

// stretch is a time in which something was so: a service that was up or down, a node that had the VIP, or
// the node that led etcd.
type stretch struct {
	From, To float64
	Is       string // up, down, VIP, or the name of a node
}

// timeline reaches from a little before the fault until the VIP has been back for a while, on one node.
func (d Drill) timeline() timeline {
	owners, end := d.owners(), 0.0
	for _, p := range d.Probes {
		if p.Outage == nil || p.Node != "" || p.Name == chaos.Reused {
			continue
		}
		for _, w := range p.Outage.Windows[:len(p.Outage.Windows)-len(p.Outage.Interruptions)] {
			end = max(end, w.end())
		}
	}
	for i, o := range owners[1:] { // two at once
		if before := owners[i]; before.To > o.From {
			end = max(end, min(before.To, o.To, d.Phases[len(d.Phases)-1].AtSeconds))
		}
	}
	return d.timelineTo(end, owners)
}

// last is when the last thing happened that is known of the drill, such as that a node had booted.
func (d Drill) last() (end float64) {
	for _, p := range d.Phases {
		end = max(end, p.AtSeconds)
	}
	for _, p := range d.Probes {
		if p.Outage == nil {
			continue
		}
		for _, w := range p.Outage.Windows {
			end = max(end, w.end())
		}
	}
	return end
}

// timelineTo has a margin on both sides.
func (d Drill) timelineTo(end float64, owners []stretch) timeline {
	margin := max(0.1, 0.3*end)
	t := timeline{From: -margin, To: end + margin}
	t.add("etcd leader", d.leaders(t)...)
	for _, p := range d.Probes {
		if p.Outage == nil {
			continue
		}
		up := t.From
		var spans []stretch
		for _, w := range slices.SortedFunc(slices.Values(p.Outage.Windows), func(a, b Window) int { return cmp.Compare(a.FromAtSeconds, b.FromAtSeconds) }) {
			spans = append(spans, p.up(up, w.FromAtSeconds, owners)...)
			up = w.end()
			if w.ToAtSeconds == nil {
				up = t.To
			}
			spans = append(spans, stretch{w.FromAtSeconds, up, "down"})
		}
		t.add(p.title(), append(spans, p.up(up, t.To, owners)...)...)
	}
	return t
}

// up returns a time in which a service was up, divided by whether its node had the VIP.
func (p Probe) up(from, to float64, owners []stretch) (spans []stretch) {
	for _, o := range owners {
		if o.Is == p.Node && o.From < to && o.To > from {
			spans = append(spans, stretch{from, o.From, "up"}, stretch{max(from, o.From), min(to, o.To), "VIP"})
			from = o.To
		}
	}
	return append(spans, stretch{from, to, "up"})
}

// title names what a prober asked, for people.
func (p Probe) title() string {
	if p.Node != "" {
		return p.Node
	}
	if vip := p.otherVIP(); vip != "" {
		return vip
	}
	return map[string]string{"tcp": "new connections", chaos.HTTPS: "/readyz", chaos.Reused: "open connection"}[p.Name]
}

// otherVIP is the address of the VIP that it asked, "" unless that is another than the one the drill is about.
func (p Probe) otherVIP() string {
	address, isOther := strings.CutPrefix(p.Name, "tcp ")
	if p.Node != "" || !isOther {
		return ""
	}
	return address
}

// owners returns the nodes that had the VIP, and when. A node whose power is cut cannot report that it loses the VIP: it
// had it until it stopped answering.
func (d Drill) owners() []stretch {
	owners := []stretch{{math.Inf(-1), math.Inf(1), d.OldOwner}}
	for _, p := range d.Phases {
		for i, o := range owners {
			silent := d.silent(o, p.AtSeconds)
			switch {
			case o.To <= p.AtSeconds:
			case p.Name == chaos.AddressGone && p.Node == o.Is:
				owners[i].To = p.AtSeconds
			case p.Name == chaos.AddressAdded && (silent < p.AtSeconds || d.Result != chaos.ResultSplitBrain):
				owners[i].To = silent
			}
		}
		if p.Name == chaos.AddressAdded {
			owners = append(owners, stretch{p.AtSeconds, math.Inf(1), p.Node})
		}
	}
	return owners
}

// silent is when an owner first did not answer at its own address, until then at the latest.
func (d Drill) silent(owner stretch, until float64) float64 {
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

func (d Drill) leaders(t timeline) (spans []stretch) {
	leader, since := d.EtcdLeader, t.From
	for _, p := range d.Phases {
		if p.Name == chaos.LeadsEtcd {
			spans = append(spans, stretch{since, p.AtSeconds, leader})
			leader, since = p.Node, p.AtSeconds
		}
	}
	return append(spans, stretch{since, t.To, leader})
}

// end returns when the spell ended, or the last failure of one that did not.
func (w Window) end() float64 {
	if w.ToAtSeconds == nil {
		return w.FromAtSeconds + w.LowerSeconds
	}
	return *w.ToAtSeconds
}

// add adds a lane with the stretches that are within the timeline, if there are any.
func (t *timeline) add(name string, spans ...stretch) {
	l := lane{Name: name}
	for _, s := range spans {
		s.From, s.To = max(s.From, t.From), min(s.To, t.To)
		if s.From < s.To && s.Is != "" {
			l.Spans = append(l.Spans, s)
		}
	}
	if len(l.Spans) > 0 {
		t.Lanes = append(t.Lanes, l)
	}
}

// hue is the colour of a stretch; that of a node is none of these.
func (s stretch) hue() lipgloss.Color {
	return map[string]lipgloss.Color{"up": "2", "down": "1"}[s.Is]
}

// lines draws it with letters, for a terminal of 80 columns.
func (t timeline) lines() [][]stroke {
	const names, columns = 17, 60
	at := func(s float64) int { return int(math.Round((s - t.From) / (t.To - t.From) * columns)) }
	var lines [][]stroke
	for _, l := range t.Lanes {
		line, drawn := []stroke{{Text: fmt.Sprintf("%-*.*s", names, names-1, l.Name)}}, 0
		for _, s := range l.Spans {
			from, to := max(at(s.From), drawn), at(s.To)
			if s.Is == "down" { // however short, it shows
				to = max(to, min(from+1, columns))
			}
			if to <= from {
				continue
			}
			letter, known := map[string]string{"up": "-", "down": "x"}[s.Is]
			text := strings.Repeat(letter, to-from)
			if name := "= " + s.Is + " "; !known {
				text = strings.Repeat("=", to-from)
				if len(name) < len(text) {
					text = name + text[len(name):]
				}
			}
			line = append(line, stroke{Text: strings.Repeat(" ", from-drawn)}, stroke{text, s.hue()})
			drawn = to
		}
		lines = append(lines, line)
	}
	zero := at(0)
	return append(lines, []stroke{{Text: fmt.Sprintf("%*s^ fault%*s", names+zero, "", columns-zero-7, "+"+seconds(math.Round(t.To*100)/100))}})
}
