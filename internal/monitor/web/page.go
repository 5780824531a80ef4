package web

import (
	"bytes"
	"cmp"
	_ "embed" // for page.html
	"fmt"
	"html/template"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/monitor"
	"github.com/vipctl/vipctl/internal/monitor/watch"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/report"
)

//go:embed page.html
var pageText string

var pageTemplate = template.Must(template.New("page").Funcs(template.FuncMap{
	"upper":    strings.ToUpper,
	"contains": slices.Contains[[]string],
}).Parse(pageText))

// servePage serves the status page at /. The page uses no JavaScript and loads no other resources.
func (s *Site) servePage(w http.ResponseWriter, _ *http.Request) {
	var out bytes.Buffer
	if err := pageTemplate.Execute(&out, s.newView(time.Now())); err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.Header().Set("Content-Security-Policy", "default-src 'none'; style-src 'unsafe-inline'; img-src data:")
	w.Header().Set("Cache-Control", "no-store")
	_, _ = w.Write(out.Bytes())
}

// view is the data for the page template. Color is always accompanied by text and a symbol.
type view struct {
	At string
	// Overview has one row per cluster, least healthy first, if there are several clusters. Clusters has the
	// same order.
	Overview []report.ClusterStatus
	Clusters []clusterView
	// Headline summarizes the health of all clusters in one sentence, and Status is its CSS class.
	Headline, Status string
}

type clusterView struct {
	Name     string
	VIPs     []vipView
	Problems []checks.Problem
	Nodes    []checks.Permission // whether each node is safe to reboot
	// Error is why the cluster could not be queried.
	Error string
	// Failover describes whether fast failover is available. It is "" if fast failover is disabled.
	Failover string
	PolledAt string
	// OutOfDate describes the changes since the last poll, or is "" if there are none. If it is set, Problems
	// and Nodes are empty.
	OutOfDate   string
	needsAction bool // the cluster has a problem other than the state of its VIPs
}

type vipView struct {
	Address, Status string // Status is a CSS class, such as statusGood
	State           string // a short description, such as "is up"
	Days            []day
	Availability    string // a percentage of the monitored time in Days
	Outages         []outageView
}

type day struct{ Status, Title string }

type outageView struct{ When, Length, Owners, Reason string }

func (s *Site) newView(now time.Time) *view {
	s.rendering.Lock()
	defer s.rendering.Unlock()
	v := &view{At: now.Format(time.DateTime + " MST")}
	clusters := s.clusters()
	summaries, now := s.summarize(now)
	for _, c := range clusters {
		v.Clusters = append(v.Clusters, newClusterView(c, summaries, now))
	}
	if len(clusters) == 1 {
		v.Status, v.Headline = clusterHeadline(v.Clusters[0])
		return v
	}
	overview := watch.Overview(clusters)
	v.Overview = overview.Clusters
	order := overview.Names()
	slices.SortStableFunc(v.Clusters, func(a, b clusterView) int { return slices.Index(order, a.Name) - slices.Index(order, b.Name) })
	v.Status, v.Headline = overviewHeadline(overview)
	return v
}

// overviewHeadline returns the status and the headline for several clusters.
func overviewHeadline(all *report.StatusReport) (status, text string) {
	n, answering := len(all.Clusters), all.Answering()
	hasProblem := func(c report.ClusterStatus) bool { return c.Verdict != checks.Pass }
	switch {
	case answering < n:
		return statusBad, fmt.Sprintf("%d of %d clusters are available", answering, n)
	case slices.ContainsFunc(all.Clusters, hasProblem):
		return statusWarn, fmt.Sprintf("All %d clusters are available, but problems were found", n)
	default:
		return statusGood, fmt.Sprintf("All %d clusters are healthy", n)
	}
}

// newClusterView returns the template data for one cluster.
func newClusterView(c watch.State, summaries []monitor.Summary, now time.Time) clusterView {
	view := clusterView{Name: c.Context}
	if c.Error != nil {
		view.Error = strings.TrimSpace(c.Error.Error())
	}
	switch {
	case c.FailoverError != nil:
		view.Failover = "Fast failover is unavailable: " + c.FailoverError.Error()
	case c.FastFailover:
		view.Failover = "Fast failover is enabled."
	}
	if !c.PolledAt.IsZero() {
		view.PolledAt = c.PolledAt.Format(time.DateTime)
	}
	for _, seen := range c.VIPs {
		var summary monitor.Summary
		for _, s := range summaries {
			if s.Total.Context == c.Context && s.Total.VIP == seen.Address {
				summary = s
			}
		}
		view.VIPs = append(view.VIPs, newVIPView(seen, summary, now))
	}
	if c.Assessment != nil && c.IsOutOfDate() {
		view.OutOfDate = c.RecheckMessage()
	} else {
		view.Problems = c.Problems
	}
	isSerious := func(p checks.Problem) bool { return p.Severity != string(checks.Note) }
	view.needsAction = c.Error != nil || view.OutOfDate != "" || c.FailoverError != nil || slices.ContainsFunc(view.Problems, isSerious)
	if c.Error == nil && view.OutOfDate == "" { // otherwise the reboot permissions may be stale
		view.Nodes = c.MayReboot
	}
	return view
}

// The statuses on the page. The values are CSS class names.
const (
	statusGood = "good"
	statusWarn = "doubt"
	statusBad  = "bad"
	statusNone = "none"
)

// clusterHeadline returns the status and the headline for a single cluster.
func clusterHeadline(c clusterView) (status, text string) {
	vips, down, unprobed, hasProblems := len(c.VIPs), 0, 0, c.needsAction
	for _, v := range c.VIPs {
		switch v.Status {
		case statusBad:
			down++
		case statusWarn:
			hasProblems = true
		case statusNone:
			unprobed++
		}
	}
	switch {
	case down > 0 && vips == 1:
		return statusBad, "The VIP is down"
	case down > 0:
		return statusBad, fmt.Sprintf("%d of %d VIPs are down", down, vips)
	case vips == 0 && c.Error != "":
		return statusBad, "Failed to query the cluster"
	case vips == 0 && hasProblems:
		return statusWarn, "No VIP found"
	case vips == 0:
		return statusNone, "No VIP detected yet"
	case unprobed == vips && hasProblems:
		return statusWarn, "Problems found (the VIP is not probed from this host)"
	case unprobed == vips:
		return statusNone, "Only VIP ownership is monitored (the VIP is not probed from this host)"
	case hasProblems:
		return statusWarn, "The VIP is up, but the cluster needs attention"
	case vips == 1:
		return statusGood, "The VIP is up and no problems were found"
	default:
		return statusGood, fmt.Sprintf("All %d VIPs are up and no problems were found", vips)
	}
}

func newVIPView(seen watch.VIP, s monitor.Summary, now time.Time) vipView {
	v := vipView{Address: seen.Address, Status: statusGood, State: "is up"}
	switch {
	case seen.IsDown():
		v.Status, v.State = statusBad, "is down"
	case seen.Reachability == watch.Suspected:
		v.Status, v.State = statusWarn, "failed a recent probe"
	case seen.Reachability == "":
		v.Status, v.State = statusNone, "is not probed"
		if seen.Untestable != "" {
			v.State += " (" + seen.Untestable + ")"
		}
	}
	if seen.Owner != "" {
		v.State += ", owned by " + seen.Owner
		if !seen.Since.IsZero() {
			v.State += " since " + seen.Since.Local().Format(time.DateTime)
		}
	} else {
		v.State += ", with no known owner"
		if v.Status == statusGood {
			v.Status = statusWarn
		}
	}
	if _, isKnown := s.Total.Availability(); isKnown {
		v.Availability = s.Total.Answered()
	}
	for _, o := range slices.Backward(s.Recent) {
		owners := cmp.Or(o.OldOwner, "unknown owner")
		if o.Moved() {
			owners += " → " + o.NewOwner
		}
		v.Outages = append(v.Outages, outageView{
			When: o.StartedAt.Local().Format(time.DateTime), Length: o.LengthBy(now), Owners: owners, Reason: o.Explanation(),
		})
	}
	for n := monitor.SummaryDays - 1; n >= 0; n-- {
		date := now.Local().AddDate(0, 0, -n).Format(time.DateOnly)
		v.Days = append(v.Days, summarizeDay(s.Days[date], date))
	}
	return v
}

// summarizeDay returns the status of a VIP from its record of one day.
func summarizeDay(part monitor.Record, date string) day {
	title := date + ": "
	longest, hasOutage := part.Longest()
	_, isProbed := part.Availability()
	switch {
	case part.Watched <= 0:
		return day{statusNone, title + "not monitored"}
	case slices.ContainsFunc(part.Outages, func(o monitor.Event) bool { return o.Seconds == nil }):
		return day{statusBad, title + "down"}
	case hasOutage && *longest.Seconds >= shortOutage:
		return day{statusBad, title + "down for " + longest.LengthBy(part.To)}
	case !isProbed:
		return day{statusNone, title + "not probed"}
	case len(part.Losses) > 0:
		return day{statusWarn, title + "some connections failed"}
	case hasOutage:
		return day{statusGood, title + "down for " + longest.LengthBy(part.To)}
	default:
		return day{statusGood, title + "no downtime"}
	}
}

// shortOutage is the downtime in seconds from which a day is marked as bad. A planned reboot causes less.
const shortOutage = 1
