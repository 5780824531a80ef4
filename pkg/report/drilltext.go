package report

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/outage"
	"github.com/vipctl/vipctl/pkg/vip"
)

// Plan describes what the drills will do. The first drill is described for the current state of the cluster.
func Plan(address string, now chaos.State, drills []chaos.Drill) []string {
	var lines []string
	for i, d := range drills {
		downtime, will, target := Span(chaos.Predict(d, now)), "will", now.Owner
		if d.DryRun {
			will = "would"
		}
		if i > 0 {
			lines = append(lines, fmt.Sprintf("Drill %d %s %s (downtime %s).", i+1, will, d.Mode.On(cmp.Or(d.Target, "the VIP owner")), downtime))
			continue
		}
		if n, err := chaos.SelectTarget(d, now); err == nil {
			target = n.Name
		}
		lines = append(lines, fmt.Sprintf("This %s %s.", will, d.Mode.On(target)))
		if target != now.Owner || d.Mode.OnLeader {
			lines = append(lines, fmt.Sprintf("%s should stay on %s, with no downtime.", address, now.Owner))
			continue
		}
		role := ""
		if now.Leads() == vip.OwnerLeads {
			role = " and is the etcd leader"
		}
		lines = append(lines,
			fmt.Sprintf("%s owns %s%s.", now.Owner, address, role),
			fmt.Sprintf("Expected downtime for kubectl and other clients of the VIP: %s.", downtime))
	}
	return lines
}

// Grids returns the result table, followed by remarks. When wide, the details of each drill come first.
func (r *DrillReport) Grids(wide bool) []Grid {
	var grids []Grid
	var remarks []string
	for i, d := range r.Drills {
		prefix := ""
		if r.Roll != nil {
			prefix = d.Target + ": "
		} else if len(r.Drills) > 1 {
			prefix = fmt.Sprintf("Drill %d: ", i+1)
		}
		if wide {
			grids = append(grids, d.details(r.heading(i))...)
		}
		remarks = append(remarks, d.remarks(prefix)...)
	}
	if r.Roll != nil && !r.DryRun {
		remarks = append(remarks, r.rollSummary()...)
	}
	results := r.results()
	results.Footer = slices.Concat(remarks, r.summary(), r.ending(wide))
	if len(results.Rows) > 0 && len(results.Footer) > 0 {
		results.Footer = slices.Insert(results.Footer, 0, "")
	}
	return append(grids, results)
}

// results returns a table with a row for each drill, or for each node of a roll.
func (r *DrillReport) results() Grid {
	if r.Roll != nil {
		return r.rollResults()
	}
	g := Grid{Header: []string{"DRILL", "MODE", "FAILOVER", "DOWNTIME", "EXPECTED", "RESULT"}}
	for i, d := range r.Drills {
		failover, downtime := "-", "-"
		if d.touched() {
			failover, downtime = d.OldOwner+" -> "+cmp.Or(d.NewOwner, "?"), d.Outage.String()
		}
		if d.touched() && d.NewOwner == d.OldOwner {
			failover = "none (" + d.OldOwner + ")"
		}
		g.Rows = append(g.Rows, []string{strconv.Itoa(i + 1), d.Mode, failover, downtime, span(d.Predicted), verdict(d.Result, r.DryRun)})
	}
	if len(r.Drills) == 1 {
		return g.without("DRILL")
	}
	return g
}

// verdict returns the text of the RESULT column. Results that neither pass nor fail keep their own name.
func verdict(result chaos.Result, isDryRun bool) string {
	switch result {
	case chaos.ResultPass:
		if isDryRun {
			return "DRY RUN"
		}
		return "PASS"
	case chaos.ResultObjectiveMissed, chaos.ResultNotRecovered, chaos.ResultSplitBrain:
		return "FAIL"
	default:
		return strings.ToUpper(string(result))
	}
}

// heading returns the title of the drill or roll step with index i.
func (r *DrillReport) heading(i int) string {
	unit := "Drill"
	if r.Roll != nil {
		unit = "Step"
	}
	return fmt.Sprintf("%s %d: %s", unit, i+1, r.Drills[i].did())
}

// ending returns the last lines: whether this was a dry run, why the run ended early, and where to find details.
func (r *DrillReport) ending(wide bool) (lines []string) {
	if r.DryRun {
		lines = []string{"Dry run: no changes were made."}
		if r.Roll != nil && r.Result == chaos.ResultPass {
			lines[0] += " Node order: " + strings.Join(r.Roll.Left, ", ") + "."
		}
	}
	if r.Error != "" {
		lines = append(lines, "error: "+r.Error)
	}
	if r.Hint != "" {
		lines = append(lines, "hint: "+r.Hint)
	}
	if wide && r.Directory != "" {
		return append(lines, "Journal and samples: "+r.Directory)
	}
	if !wide && r.RunID != "" && !r.DryRun {
		return append(lines, "Full report:", "$ vipctl runs show "+text.ShellQuote(r.RunID)+" -o html > report.html")
	}
	return lines
}

// summary returns a line of statistics for each mode that has several rounds.
func (r *DrillReport) summary() (lines []string) {
	for _, mode := range r.modes() {
		all := r.outages(mode)
		n := len(all)
		if n < 2 {
			continue
		}
		line := fmt.Sprintf("%s: %d rounds, min %s, max %s", mode, n, all[0].short(), all[n-1].short())
		if n > 2 {
			line += ", median " + median(all).short()
		}
		if unseen, most := bounds(all); *all[n-1].Seconds <= unseen {
			line = fmt.Sprintf("%s: %d rounds, each %s", mode, n, lessThan(most))
		}
		if typical := r.typical(mode); n >= outage.EnoughRounds {
			line += fmt.Sprintf(" (95%% confidence interval of the median: %s)", newTypical(typical, all))
		}
		lines = append(lines, line)
	}
	return lines
}

// bounds returns the highest upper bound of the outages in which no probe failed, and of all outages.
func bounds(all []*Outage) (unseen, most float64) {
	for _, o := range all {
		most = max(most, *o.UpperSeconds)
		if o.State == string(outage.None) {
			unseen = max(unseen, *o.UpperSeconds)
		}
	}
	return unseen, most
}

// headline summarizes the whole run.
func (r *DrillReport) headline() string {
	result := verdict(r.Result, r.DryRun)
	switch {
	case r.Roll != nil:
		return result + ": " + r.rollProgress()
	case len(r.Drills) == 0:
		return result + ": No failover was tested."
	case len(r.Drills) == 1:
		return result + ": " + r.Drills[0].sentence()
	default:
		return fmt.Sprintf("%s: %d failover drills on %s", result, len(r.Drills), r.VIP)
	}
}

// sentence reports where the VIP moved and how long it was down.
func (d Drill) sentence() string {
	if !d.touched() {
		return "No node was disrupted."
	}
	move := ""
	if d.NewOwner == d.OldOwner {
		move = "The VIP stayed on " + d.OldOwner + ". "
	} else if d.NewOwner != "" {
		move = "The VIP moved from " + d.OldOwner + " to " + d.NewOwner + ". "
	}
	if d.Outage == nil || (d.Outage.Seconds == nil && d.Outage.State != string(outage.Open)) {
		return move + "Downtime is unknown."
	}
	return fmt.Sprintf("%sDowntime was %s (expected %s).", move, d.Outage, span(d.Predicted))
}

// touched reports whether the fault was injected, or may have been.
func (d Drill) touched() bool { return d.FaultAt != nil && d.Result != chaos.ResultRefused }

// did describes the action, as in "reboot cp-3".
func (d Drill) did() string {
	if mode, isKnown := chaos.ModeNamed(d.Mode); isKnown {
		return mode.On(cmp.Or(d.Target, "the VIP owner"))
	}
	return d.Mode + " for " + d.Target
}

// probe returns the results of the named prober, or nil if there is none.
func (d Drill) probe(name string) *Probe {
	if i := slices.IndexFunc(d.Probes, func(p Probe) bool { return p.Name == name }); i >= 0 {
		return &d.Probes[i]
	}
	return nil
}

// stalledConnections reports how long an open connection stalled, if that exceeds the downtime.
func (d Drill) stalledConnections() string {
	p := d.probe(chaos.Reused)
	isKnown := p != nil && p.Outage != nil && d.Outage != nil
	if !isKnown || d.Outage.UpperSeconds == nil || p.Outage.LowerSeconds <= *d.Outage.UpperSeconds {
		return ""
	}
	if p.Outage.Seconds == nil {
		return "Open connections were still stalled after " + seconds(p.Outage.LowerSeconds) + ", when probing ended."
	}
	return "Open connections stalled for " + p.Outage.short() + "."
}

// apiOutages reports the periods in which /readyz failed on the VIP, except those that a VIP outage accounts for.
func (d Drill) apiOutages() (lines []string) {
	const (
		slack     = 1.0 // seconds; /readyz is probed less often than TCP, so its windows are less exact
		maxListed = 3
	)
	p := d.probe(chaos.HTTPS)
	if p == nil || p.Outage == nil || d.Outage == nil {
		return nil
	}
	total := 0.0
	for _, w := range p.Outage.Windows {
		covers := func(down Window) bool {
			return down.FromAtSeconds-slack <= w.FromAtSeconds && w.end() <= down.end()+slack
		}
		if !slices.ContainsFunc(d.Outage.Windows, covers) {
			lines = append(lines, "The Kubernetes API was also unavailable "+w.period()+".")
			total += w.end() - w.FromAtSeconds
		}
	}
	if len(lines) > maxListed {
		return []string{fmt.Sprintf("The Kubernetes API was also unavailable %d times, for %s in total.", len(lines), seconds(total))}
	}
	return lines
}

// period returns the duration and start of a window, as in "for 2s at +68s".
func (w Window) period() string {
	if w.ToAtSeconds == nil {
		return "from " + offset(w.FromAtSeconds) + " until probing ended"
	}
	return "for " + seconds(*w.ToAtSeconds-w.FromAtSeconds) + " at " + offset(w.FromAtSeconds)
}

// offset formats a time relative to the fault, as in "+68s".
func offset(at float64) string {
	if at < 0 {
		return seconds(at)
	}
	return "+" + seconds(at)
}

// phaseTitle returns the display name of a phase. The names in JSON are fixed.
func phaseTitle(name string) string {
	titles := map[string]string{
		chaos.AddressGone: "VIP released", chaos.AddressAdded: "VIP acquired", chaos.LeadsEtcd: "etcd leader elected",
		chaos.ReadyzGood: "/readyz succeeds", chaos.WatchOpen: "watch reopened", chaos.TargetAnswers: "node reachable",
		chaos.ClusterWhole: "cluster recovered",
	}
	return cmp.Or(titles[name], name)
}

// cluster compares the cluster before the fault with the cluster at the end.
func (d Drill) cluster() Grid {
	leader, whole := d.EtcdLeader, "no"
	for _, p := range d.Phases {
		switch p.Name {
		case chaos.LeadsEtcd:
			leader = p.Node
		case chaos.ClusterWhole:
			whole = "yes, after " + seconds(p.AtSeconds)
		}
	}
	return Grid{Header: []string{"CLUSTER", "BEFORE", "AFTER"}, Rows: [][]string{
		{"VIP owner", d.OldOwner, d.NewOwner}, {"etcd leader", d.EtcdLeader, leader}, {"all nodes healthy", "yes", whole},
	}}
}

// clients says what each kind of client noticed.
func (d Drill) clients() Grid {
	g := Grid{Header: []string{"CLIENT", "DOWNTIME"}, Rows: [][]string{{"kubectl and other new connections", d.Outage.all()}}}
	if p := d.probe(chaos.Reused); p != nil {
		g.Rows = append(g.Rows, []string{"open connections", p.Outage.all()})
		if !slices.ContainsFunc(d.Unwatched, func(u Unwatched) bool { return u.Name == chaos.WatchOpen }) {
			g.Rows = append(g.Rows, []string{"watches", d.watch()})
		}
	}
	switch d.KubePrism {
	case chaos.KubePrismOn:
		g.Rows = append(g.Rows, []string{"pods and kubelets", "none (KubePrism bypasses the VIP)"})
	case chaos.KubePrismOff:
		g.Rows = append(g.Rows, []string{"kubelets", "same as kubectl if they use the VIP (KubePrism is off)"})
	}
	return g
}

// watch says how long a running watch was cut off, and when it noticed, if that was earlier.
func (d Drill) watch() string {
	noticed := 0.0
	for _, p := range d.Phases {
		at := text.Waited(duration(p.AtSeconds))
		switch {
		case p.Name == chaos.WatchEnded && noticed == 0:
			noticed = p.AtSeconds
		case p.Name == chaos.WatchOpen && noticed > 0 && p.AtSeconds-noticed < 1:
			return at
		case p.Name == chaos.WatchOpen && noticed > 0:
			return at + " (disconnect detected after " + text.Waited(duration(noticed)) + ")"
		}
	}
	if noticed == 0 {
		return "no disconnect detected"
	}
	return "not reopened (disconnect detected after " + text.Waited(duration(noticed)) + ")"
}

// remarks are what else there is to know of a drill, the worst first.
func (d Drill) remarks(name string) []string {
	lines := append(d.wrong(), d.notes()...)
	for i := range lines {
		lines[i] = name + lines[i]
	}
	return lines
}

// wrong says what went wrong, if anything did.
func (d Drill) wrong() (lines []string) {
	switch {
	case d.Result == chaos.ResultPass:
	case d.Error != "":
		lines = append(lines, words(d.Result)+": "+strings.TrimPrefix(d.Error, words(d.Result)+" "))
	case d.Doubt != "":
		lines = append(lines, words(d.Result)+": "+d.Doubt)
	case d.Objective == "missed" || d.Objective == "unknown": // below
	case d.Result == chaos.ResultObjectiveMissed && d.Predicted.UpperSeconds == 0:
		lines = append(lines, "The VIP moved unexpectedly. Its owner had not been disrupted.")
	case d.Result == chaos.ResultObjectiveMissed:
		lines = append(lines, "The VIP did not fail over within --drill-timeout.")
	default:
		lines = append(lines, words(d.Result)+map[chaos.Result]string{
			chaos.ResultSplitBrain: ": two nodes owned the VIP at the same time", chaos.ResultInterrupted: ": stopped by the user, and the cluster has recovered",
		}[d.Result])
	}
	switch {
	case d.Objective == "missed":
		lines = append(lines, "objective missed: downtime exceeded the limit of "+seconds(d.ObjectiveSeconds))
	case d.Objective == "unknown" && d.Outage != nil && d.Outage.Seconds != nil:
		lines = append(lines, "inconclusive: the downtime measurement is too imprecise to compare with the limit of "+seconds(d.ObjectiveSeconds))
	}
	return lines
}

// notes are what to do, why it took so long, and what else was cut off.
func (d Drill) notes() (lines []string) {
	if d.Hint != "" {
		lines = append(lines, "hint: "+d.Hint)
	}
	if d.Length == chaos.Longer {
		lines = append(lines, "Downtime was longer than expected.")
	}
	for _, note := range []string{d.Cause, d.stalledConnections()} {
		if note != "" {
			lines = append(lines, note)
		}
	}
	if d.Outage == nil {
		return lines
	}
	for _, w := range d.Outage.Interruptions {
		lines = append(lines, "The VIP was also down "+w.period()+".")
	}
	return append(lines, d.apiOutages()...)
}

func (d Drill) details(title string) []Grid {
	about := Grid{Title: title, Rows: [][]string{
		{"Expected:", span(d.Predicted)}, {"Basis:", d.Predicted.Basis}, {"Resolution:", seconds(d.ResolutionSeconds)},
	}}
	if d.Outage.measured() {
		about.Rows = append(about.Rows, []string{"Measured:", boundsText(d.Outage.LowerSeconds, *d.Outage.UpperSeconds)})
	}
	if d.Outage != nil && d.Outage.Flapping {
		about.Rows = append(about.Rows, []string{"Flapping:", fmt.Sprintf("%d periods of failed probes", len(d.Outage.Windows)-len(d.Outage.Interruptions))})
	}
	if d.Outage != nil && d.Outage.Partial {
		about.Rows = append(about.Rows, []string{"Partial:", "some probes succeeded during the outage"})
	}
	if !d.touched() {
		return []Grid{about}
	}
	phases := Grid{Header: []string{"TIME", "EVENT", "NODE"}}
	for _, p := range d.Phases {
		phases.Rows = append(phases.Rows, []string{timestamp(p.AtSeconds), phaseTitle(p.Name), p.Node})
	}
	for _, u := range d.Unwatched {
		phases.Footer = append(phases.Footer, fmt.Sprintf("Could not observe %q: %s", phaseTitle(u.Name), u.Why))
	}
	probes := Grid{Header: []string{"PROBE", "TARGET", "DOWNTIME", "SAMPLES", "LOST", "LATE", "SUSPECT"}}
	for _, p := range d.Probes {
		lost := 0
		if p.Outage != nil {
			lost = p.Outage.Lost
		}
		probes.Rows = append(probes.Rows, []string{p.Name, p.Target, p.Outage.String(), strconv.Itoa(p.Samples),
			strconv.Itoa(lost), strconv.Itoa(p.Late), strconv.Itoa(p.Suspect)})
	}
	return []Grid{about, d.cluster(), d.clients(), phases, {Drawing: d.timeline().lines()}, probes}
}

// words writes a result for people: "objective missed".
func words(r chaos.Result) string {
	several := map[chaos.Result]string{
		chaos.ResultNotRecovered: "not recovered", chaos.ResultObjectiveMissed: "objective missed", chaos.ResultSplitBrain: "split brain",
	}
	return cmp.Or(several[r], string(r))
}

// timestamp formats the time of an event. It keeps milliseconds, because the events of a failover are that close.
func timestamp(at float64) string { return fmt.Sprintf("%+.3fs", at) }

// String returns the duration of the outage with its margin of error, as in "12.6s ±0.3s". The margin is rounded up,
// so that the printed range contains the measured bounds.
func (o *Outage) String() string {
	if !o.measured() || o.State == string(outage.None) {
		return o.short()
	}
	value := duration(*o.Seconds)
	shown := value.Round(text.Precision(value))
	margin := max(shown-duration(o.LowerSeconds), duration(*o.UpperSeconds)-shown)
	return text.Seconds(shown) + " ±" + text.Seconds(roundUp(margin, text.Precision(max(value, margin))))
}

// lessThan describes an outage of which only the upper bound is known.
func lessThan(upper float64) string { return "less than " + text.Seconds(upperBound(upper)) }

// short returns the duration of the outage without its margin of error.
func (o *Outage) short() string {
	switch {
	case o == nil:
		return "not measured"
	case o.State == string(outage.None) && o.UpperSeconds != nil:
		return "<" + text.Seconds(upperBound(*o.UpperSeconds))
	case o.State == string(outage.Open), o.Seconds != nil && o.UpperSeconds == nil:
		return ">" + text.Seconds(lowerBound(o.LowerSeconds))
	case o.Seconds == nil:
		return "unknown"
	default:
		return seconds(*o.Seconds)
	}
}

// all is String, and how long it was gone later.
func (o *Outage) all() string {
	length := o.String()
	if o == nil {
		return length
	}
	for _, w := range o.Interruptions {
		length += ", and " + w.period()
	}
	return length
}

// boundsText formats a range, rounded outward.
func boundsText(lower, upper float64) string { return text.Range(lowerBound(lower), upperBound(upper)) }

// lowerBound rounds a number of seconds down to the displayed precision.
func lowerBound(s float64) time.Duration { return duration(s).Truncate(text.Precision(duration(s))) }

// upperBound rounds a number of seconds up to the displayed precision.
func upperBound(s float64) time.Duration { return roundUp(duration(s), text.Precision(duration(s))) }

func roundUp(d, unit time.Duration) time.Duration { return (d + unit - 1).Truncate(unit) }

// seconds formats a number of seconds.
func seconds(s float64) string { return text.Seconds(duration(s)) }

// Span formats a prediction: "40-60s", "under 1s" or "0s".
func Span(p vip.Prediction) string { return span(checks.NewPrediction(p)) }

// span formats a prediction, rounded outward to tenths of a second.
func span(p checks.Prediction) string {
	const tenth = 100 * time.Millisecond
	lower, upper := duration(p.LowerSeconds).Truncate(tenth), roundUp(duration(p.UpperSeconds), tenth)
	switch {
	case p.Basis == "":
		return "unknown"
	case p.UpperSeconds == 0:
		return "0s"
	case p.LowerSeconds == 0:
		return "under " + text.Seconds(upper)
	default:
		return text.Range(lower, upper)
	}
}
