package report

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/vipctl/vipctl/internal/downtime"
	"github.com/vipctl/vipctl/internal/monitor"
	"github.com/vipctl/vipctl/internal/util/text"
)

// MonitorEvent is an event printed by vipctl monitor.
type MonitorEvent struct {
	Meta
	monitor.Event

	showContext bool
}

// NewMonitorEvent returns the document for an event. If severalContexts is set, Line includes the context
// name.
func NewMonitorEvent(e monitor.Event, severalContexts bool) MonitorEvent {
	return MonitorEvent{newMeta(KindMonitorEvent), e, severalContexts}
}

// Line formats the event as a log line, without a newline. The timestamp is the time at which the
// event was recorded, so that lines appear in order.
func (e *MonitorEvent) Line() string {
	line := e.At.Local().Format(time.DateTime) + "  "
	if e.showContext && e.Context != "" {
		line += e.Context + "  "
	}
	return line + e.LogMessage()
}

// MonitorReport summarizes the monitor records of each VIP for a period.
type MonitorReport struct {
	Meta
	From time.Time `json:"from"`
	To   time.Time `json:"to"`
	// VIPs lists the VIPs that were monitored during the period.
	VIPs []WatchedVIP `json:"vips"`
}

// WatchedVIP summarizes the monitor records of one VIP.
type WatchedVIP struct {
	VIP     string `json:"vip"`
	Context string `json:"context,omitempty"`
	// Availability is the fraction of the monitored time in which the VIP was reachable, from 0 to 1. It is
	// omitted if the VIP was not monitored.
	Availability *float64 `json:"availability,omitempty"`
	// WatchedSeconds is the monitored time. GoneSeconds is the downtime within that time.
	WatchedSeconds float64 `json:"watchedSeconds"`
	GoneSeconds    float64 `json:"goneSeconds"`
	// UnobservedSeconds is the time for which there are no records, from the start of monitoring until now.
	UnobservedSeconds float64 `json:"unobservedSeconds,omitempty"`
	// Outages lists the outages, oldest first.
	Outages []monitor.Event `json:"outages"`
	// Losses lists the periods in which only some connections failed.
	Losses []monitor.Event `json:"losses,omitempty"`
	// SplitBrains lists the periods in which several nodes had the VIP.
	SplitBrains []monitor.Event `json:"splitBrains,omitempty"`

	record monitor.Record
}

// NewMonitorReport returns the MonitorReport for the records between from and to.
func NewMonitorReport(records []monitor.Record, from, to time.Time) *MonitorReport {
	doc := &MonitorReport{Meta: newMeta(KindMonitorReport), From: from, To: to, VIPs: []WatchedVIP{}}
	for _, r := range records {
		v := WatchedVIP{
			VIP:               r.VIP,
			Context:           r.Context,
			WatchedSeconds:    r.Watched.Seconds(),
			GoneSeconds:       r.Gone.Seconds(),
			UnobservedSeconds: (r.To.Sub(r.From) - r.Watched).Seconds(),
			Outages:           slices.Clip(r.Outages),
			Losses:            r.Losses,
			SplitBrains:       r.SplitBrains,
			record:            r,
		}
		if v.Outages == nil {
			v.Outages = []monitor.Event{} // JSON requires a list
		}
		if availability, ok := r.Availability(); ok {
			v.Availability = &availability
		}
		doc.VIPs = append(doc.VIPs, v)
	}
	return doc
}

// Grids returns a summary with one row per VIP, followed by each VIP's outages, oldest first.
func (m *MonitorReport) Grids(wide bool) []Grid {
	if len(m.VIPs) == 0 {
		return []Grid{{Title: "No records found for this period."}}
	}
	summary := newGrid("CONTEXT", "VIP", "AVAILABILITY", "FAILOVERS", "DOWNTIME", "LONGEST")
	var outages []Grid
	for _, v := range m.VIPs {
		summary.addRow(m.summaryRow(v)...)
		for _, e := range slices.Concat(v.SplitBrains, v.Losses) {
			summary.addFooter(e.StartedAt.Local().Format(time.DateTime) + "  " + e.Sentence())
		}
		if unobserved := toDuration(v.UnobservedSeconds); unobserved >= time.Second {
			summary.addFooter(fmt.Sprintf("%s was not observed for %s.", v.VIP, text.ApproximateDuration(unobserved)))
		}
		if wide {
			summary.addFooter(fmt.Sprintf("%s was monitored for %s.", v.VIP, text.ApproximateDuration(v.record.Watched)))
		}
		if len(v.Outages) > 0 {
			outages = append(outages, m.outageGrid(v))
		}
	}
	return append([]Grid{summary}, outages...)
}

func (m *MonitorReport) summaryRow(v WatchedVIP) []string {
	longest := ""
	if e, ok := v.record.Longest(); ok {
		longest = e.LengthBy(m.To)
	}
	total := downtime.Estimate(toDuration(v.GoneSeconds))
	hasNoUpperBound := func(e monitor.Event) bool { return e.Seconds != nil && e.UpperSeconds == nil }
	if slices.ContainsFunc(v.Outages, hasNoUpperBound) {
		total = downtime.AtLeast(total.Value)
	}
	return []string{v.Context, v.VIP, v.record.Answered(), strconv.Itoa(v.record.Moves()), total.String(), longest}
}

// outageGrid lists the outages of one VIP. The VIP is in the title, because another column would
// leave no room for the cause.
func (m *MonitorReport) outageGrid(v WatchedVIP) Grid {
	g := newGrid("STARTED", "DOWNTIME", "FROM", "TO", "CAUSE")
	if len(m.VIPs) > 1 {
		g.Title = "Outages of " + v.VIP
		if v.Context != "" {
			g.Title += " in " + v.Context
		}
	}
	for _, e := range v.Outages {
		g.addRow(e.StartedAt.Local().Format(time.DateTime), e.LengthBy(m.To), e.OldOwner, e.NewOwner, e.Explanation())
	}
	return g
}
