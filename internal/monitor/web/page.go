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

// shownDays is the number of days in the availability bar, and shownOutages is the number of recent outages
// listed per VIP.
const (
	shownDays    = 90
	shownOutages = 5
)

// servePage serves the status page at /. The page uses no JavaScript and loads no other resources.
func (s *Site) servePage(w http.ResponseWriter, _ *http.Request) {
	var out bytes.Buffer
	if err := pageTemplate.Execute(&out, newView(s.clusters(), s.events(), time.Now())); err != nil {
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
	LookedAt string
	// OutOfDate describes the changes since the last poll, or is "" if there are none. If it is set, Problems
	// and Nodes are empty.
	OutOfDate   string
	needsAction bool // the cluster has a problem other than the state of its VIPs
}

type vipView struct {
	Address, Status string // Status is a CSS class, such as statusGood
	State           string // a short description, such as "is up"
	Days            []day
	Answered        string // a percentage of the monitored time in Days
	Outages         []outageView
}

type day struct{ Status, Title string }

type outageView struct{ When, Length, Way, Reason string }

func newView(clusters []watch.State, events []monitor.Event, now time.Time) *view {
	v := &view{At: now.Format(time.DateTime + " MST")}
	now = monitor.Now(events, now)
	records := monitor.Records(events, now.AddDate(0, 0, -shownDays), now)
	var rows []report.ClusterStatus
	for _, c := range clusters {
		rows = append(rows, c.Status())
		v.Clusters = append(v.Clusters, newClusterView(c, records, now))
	}
	if len(clusters) == 1 {
		v.Status, v.Headline = headline(v.Clusters[0])
		return v
	}
	overview := report.NewStatus(rows)
	v.Overview = overview.Clusters
	order := overview.Names()
	slices.SortStableFunc(v.Clusters, func(a, b clusterView) int { return slices.Index(order, a.Name) - slices.Index(order, b.Name) })
	v.Status, v.Headline = countClusters(overview)
	return v
}

// overviewHeadline returns the status and the headline for several clusters.
func countClusters(all *report.StatusReport) (status, text string) {
	n, answering := len(all.Clusters), all.Answering()
	needsLook := func(c report.ClusterStatus) bool { return c.Verdict != checks.Pass }
	switch {
	case answering < n:
		return bad, fmt.Sprintf("%d of %d clusters are available", answering, n)
	case slices.ContainsFunc(all.Clusters, needsLook):
		return doubt, fmt.Sprintf("All %d clusters are available, but problems were found", n)
	default:
		return good, fmt.Sprintf("All %d clusters are healthy", n)
	}
}

// newClusterView returns the template data for one cluster.
func newClusterView(c watch.State, records []monitor.Record, now time.Time) clusterView {
	view := clusterView{Name: c.Context}
	if c.Error != nil {
		view.Error = strings.TrimSpace(c.Error.Error())
	}
	switch {
	case c.Stuck != nil:
		view.Failover = "Fast failover is unavailable: " + c.Stuck.Error()
	case c.FastFailover:
		view.Failover = "Fast failover is enabled."
	}
	if !c.LookedAt.IsZero() {
		view.LookedAt = c.LookedAt.Format(time.DateTime)
	}
	for _, seen := range c.VIPs {
		record := monitor.Record{}
		if i := slices.IndexFunc(records, func(r monitor.Record) bool { return r.Context == c.Context && r.VIP == seen.Address }); i >= 0 {
			record = records[i]
		}
		view.VIPs = append(view.VIPs, newVIPView(seen, record, now))
	}
	if c.Assessment != nil && c.IsOutOfDate() {
		view.OutOfDate = c.LookingAgain()
	} else {
		view.Problems = c.Problems
	}
	isGrave := func(p checks.Problem) bool { return p.Severity != string(checks.Note) }
	view.needsAction = c.Error != nil || view.OutOfDate != "" || c.Stuck != nil || slices.ContainsFunc(view.Problems, isGrave)
	if c.Error == nil && view.OutOfDate == "" { // otherwise the reboot permissions may be stale
		view.Nodes = c.MayReboot
	}
	return view
}

// The statuses on the page. The values are CSS class names.
const (
	good  = "good"
	doubt = "doubt"
	bad   = "bad"
	none  = "none"
)

// clusterHeadline returns the status and the headline for a single cluster.
func headline(c clusterView) (status, text string) {
	vips, down, unasked, hasTrouble := len(c.VIPs), 0, 0, c.needsAction
	for _, v := range c.VIPs {
		switch v.Status {
		case bad:
			down++
		case doubt:
			hasTrouble = true
		case none:
			unasked++
		}
	}
	switch {
	case down > 0 && vips == 1:
		return bad, "The VIP is down"
	case down > 0:
		return bad, fmt.Sprintf("%d of %d VIPs are down", down, vips)
	case vips == 0 && c.Error != "":
		return bad, "Failed to query the cluster"
	case vips == 0 && hasTrouble:
		return doubt, "No VIP found"
	case vips == 0:
		return none, "No VIP detected yet"
	case unasked == vips && hasTrouble:
		return doubt, "Problems found (the VIP is not probed from this host)"
	case unasked == vips:
		return none, "Only VIP ownership is monitored (the VIP is not probed from this host)"
	case hasTrouble:
		return doubt, "The VIP is up, but the cluster needs attention"
	case vips == 1:
		return good, "The VIP is up and no problems were found"
	default:
		return good, fmt.Sprintf("All %d VIPs are up and no problems were found", vips)
	}
}

func newVIPView(seen watch.VIP, r monitor.Record, now time.Time) vipView {
	v := vipView{Address: seen.Address, Status: good, State: "is up"}
	switch {
	case seen.IsDown():
		v.Status, v.State = bad, "is down"
	case seen.Answers == watch.Doubtful:
		v.Status, v.State = doubt, "failed a recent probe"
	case seen.Answers == "":
		v.Status, v.State = none, "is not probed"
		if seen.Unknowable != "" {
			v.State += " (" + seen.Unknowable + ")"
		}
	}
	if seen.Owner != "" {
		v.State += ", owned by " + seen.Owner
		if !seen.Since.IsZero() {
			v.State += " since " + seen.Since.Local().Format(time.DateTime)
		}
	} else {
		v.State += ", with no known owner"
		if v.Status == good {
			v.Status = doubt
		}
	}
	if _, isKnown := r.Availability(); isKnown {
		v.Answered = r.Answered()
	}
	for _, o := range slices.Backward(r.Outages) {
		if len(v.Outages) == shownOutages {
			break
		}
		way := cmp.Or(o.OldOwner, "unknown owner")
		if o.Moved() {
			way += " → " + o.NewOwner
		}
		v.Outages = append(v.Outages, outageView{
			When: o.StartedAt.Local().Format(time.DateTime), Length: o.LengthBy(r.To), Way: way, Reason: o.Explanation(),
		})
	}
	for n := shownDays - 1; n >= 0; n-- {
		v.Days = append(v.Days, dayOf(r, now.AddDate(0, 0, -n)))
	}
	return v
}

// summarizeDay returns the status of a VIP on the local calendar day that contains at.
func dayOf(r monitor.Record, at time.Time) day {
	at = at.Local()
	from := time.Date(at.Year(), at.Month(), at.Day(), 0, 0, 0, 0, time.Local)
	part := r.Between(from, from.AddDate(0, 0, 1))
	title := from.Format(time.DateOnly) + ": "
	longest, gone := part.Longest()
	_, isProbed := part.Availability()
	switch {
	case part.Watched <= 0:
		return day{none, title + "not monitored"}
	case slices.ContainsFunc(part.Outages, func(o monitor.Event) bool { return o.Seconds == nil }):
		return day{bad, title + "down"}
	case gone && *longest.Seconds >= shortOutage:
		return day{bad, title + "down for " + longest.LengthBy(part.To)}
	case !isProbed:
		return day{none, title + "not probed"}
	case len(part.Losses) > 0:
		return day{doubt, title + "some connections failed"}
	case gone:
		return day{good, title + "down for " + longest.LengthBy(part.To)}
	default:
		return day{good, title + "no downtime"}
	}
}

// shortOutage is the downtime in seconds from which a day is marked as bad. A planned reboot causes less.
const shortOutage = 1
