package report

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/text"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/outage"
	"github.com/vipctl/vipctl/pkg/vip"
)

// Plan says what the drills will do. For the first one, it goes by the cluster as it is now.
func Plan(address string, now chaos.State, drills []chaos.Drill) []string {
	var lines []string
	for i, d := range drills {
		gone, will, target := Span(chaos.Predict(d, now)), "will", now.Owner
		if d.DryRun {
			will = "would"
		}
		if i > 0 {
			lines = append(lines, fmt.Sprintf("Drill %d %s %s: %s.", i+1, will, d.Mode.On(cmp.Or(d.Target, "the owner")), gone))
			continue
		}
		if n, err := chaos.Aim(d, now); err == nil {
			target = n.Name
		}
		lines = append(lines, fmt.Sprintf("This %s %s.", will, d.Mode.On(target)))
		if target == now.Owner && !d.Mode.OnLeader {
			owns := "owns " + address
			if now.Leads() == vip.OwnerLeads {
				owns += " and leads etcd"
			}
			lines = append(lines, fmt.Sprintf("%s %s: kubectl and everything else that uses the VIP %s fail for %s.", now.Owner, owns, will, gone))
		} else {
			lines = append(lines, fmt.Sprintf("%s owns %s, which should stay there.", now.Owner, address))
		}
	}
	return lines
}

// Grids shows one drill in a sentence, and several in a table. When wide, it also shows the phases and the probers of each.
func (r *DrillReport) Grids(wide bool) []Grid {
	var grids []Grid
	var all Grid
	for i, d := range r.Drills {
		name := ""
		switch {
		case r.DryRun && d.Result == chaos.ResultPass && (r.Roll != nil || len(r.Drills) == 1): // the last line says so
		case r.Roll != nil:
			name = d.Target + ": "
			all.Header = []string{"NODE", "BACK AFTER", "VIP ON", "VIP GONE FOR", "RESULT"}
			all.Rows = append(all.Rows, d.turn())
		case len(r.Drills) > 1:
			name = fmt.Sprintf("drill %d: ", i+1)
			all.Header = []string{"DRILL", "MODE", "FROM", "TO", "GONE FOR", "EXPECTED", "RESULT"}
			all.Rows = append(all.Rows, []string{strconv.Itoa(i + 1), d.Mode, d.OldOwner, d.NewOwner, d.Outage.String(), span(d.Predicted), words(d.Result)})
		default:
			all.Footer = append(all.Footer, d.sentence())
		}
		if wide {
			grids = append(grids, d.details(fmt.Sprintf("Drill %d: %s", i+1, d.did()))...)
		}
		all.Footer = append(all.Footer, d.remarks(name)...)
	}
	if r.Roll != nil && !r.DryRun {
		all.Footer = append(all.Footer, r.rolled())
	}
	all.Footer = append(all.Footer, r.summary()...)
	all.Footer = append(all.Footer, r.ending(wide)...)
	return append(grids, all)
}

// ending says that a run was dry, why it ended early, and where to read more.
func (r *DrillReport) ending(wide bool) (lines []string) {
	if r.DryRun {
		lines = []string{"Dry run: nothing was touched."}
		if r.Roll != nil && r.Result == chaos.ResultPass {
			lines[0] += " The order would be " + strings.Join(r.Roll.Left, ", ") + "."
		}
	}
	more := []struct{ name, text string }{{"error", r.Error}, {"hint", r.Hint}}
	if wide {
		more = append(more, struct{ name, text string }{"journal and samples", r.Directory})
	} else if r.RunID != "" && !r.DryRun {
		more = append(more, struct{ name, text string }{"Share it", "vipctl runs show " + text.ShellQuote(r.RunID) + " -o markdown"})
	}
	for _, line := range more {
		if line.text != "" {
			lines = append(lines, line.name+": "+line.text)
		}
	}
	return lines
}

// summary sums up the rounds of each mode that has several.
func (r *DrillReport) summary() (lines []string) {
	for _, mode := range r.modes() {
		all := r.outages(mode)
		n := len(all)
		if n < 2 {
			continue
		}
		text := fmt.Sprintf("%s: %d rounds, %s to %s", mode, n, all[0].short(), all[n-1].short())
		if n > 2 {
			text += ", median " + median(all).short()
		}
		if unseen, most := bounds(all); *all[n-1].Seconds <= unseen {
			text = fmt.Sprintf("%s: %d rounds, each %s", mode, n, lessThan(most))
		}
		if typical := r.typical(mode); n >= outage.EnoughRounds {
			text += fmt.Sprintf("; the true median lies within %s (95 %%)", newTypical(typical, all))
		}
		lines = append(lines, text)
	}
	return lines
}

// bounds returns how long the longest outage that failed no probe can have been, and the longest of all.
func bounds(all []*Outage) (unseen, most float64) {
	for _, o := range all {
		most = max(most, *o.UpperSeconds)
		if o.State == string(outage.None) {
			unseen = max(unseen, *o.UpperSeconds)
		}
	}
	return unseen, most
}

// sentence is the answer with its bounds: how long the VIP was gone, and where it went.
func (d Drill) sentence() string {
	length, bounds := d.Outage.figures()
	if bounds != "" {
		bounds += "; "
	}
	return d.outageSentence(length+" ("+bounds+"expected "+span(d.Predicted)+")", "")
}

// headline is sentence without the bounds.
func (d Drill) headline() string {
	aside := map[chaos.Length]string{chaos.AsExpected: "as expected", chaos.Shorter: "less than expected", chaos.Longer: "longer than expected"}[d.Length]
	if d.Cause != "" && d.Length == chaos.AsExpected {
		aside = ""
	}
	return d.outageSentence(d.Outage.short(), aside)
}

// headline sums up the whole run.
func (r *DrillReport) headline() string {
	if r.Roll != nil {
		return r.rolled()
	}
	switch len(r.Drills) {
	case 0:
		return "No failover was tested: " + words(r.Result)
	case 1:
		return r.Drills[0].headline()
	default:
		return fmt.Sprintf("Failover of %s: %d drills, %s", r.VIP, len(r.Drills), words(r.Result))
	}
}

// outageSentence says how long the VIP was gone, with an aside, and where it went. gone does not matter if that is unknown.
func (d Drill) outageSentence(gone, aside string) string {
	said, went := "The VIP was gone for "+gone, "moved from "+d.OldOwner+" to "+d.NewOwner
	if d.NewOwner == d.OldOwner {
		went = "stayed on " + d.OldOwner
	}
	switch {
	case !d.touched():
		return "The VIP was not moved."
	case d.Outage != nil && d.Outage.Seconds != nil:
	case d.Outage != nil && d.Outage.State == string(outage.Open):
		said = "The VIP was " + d.Outage.String()
	case d.NewOwner != "":
		return "The VIP " + went + ". How long it was gone is unknown."
	default:
		return "How long the VIP was gone is unknown."
	}
	if aside != "" {
		said += ", " + aside
	}
	if d.NewOwner == "" {
		return said + "."
	}
	if aside != "" {
		said += ","
	}
	return said + " and " + went + "."
}

// touched reports whether the fault was injected, or may have been.
func (d Drill) touched() bool { return d.FaultAt != nil && d.Result != chaos.ResultRefused }

// did says what the drill did, as in "cut the power of cp-3".
func (d Drill) did() string {
	if mode, isKnown := chaos.ModeNamed(d.Mode); isKnown {
		return mode.On(cmp.Or(d.Target, "the owner"))
	}
	return d.Mode
}

// probe returns the view of the prober of that name, nil if there is none.
func (d Drill) probe(name string) *Probe {
	if i := slices.IndexFunc(d.Probes, func(p Probe) bool { return p.Name == name }); i >= 0 {
		return &d.Probes[i]
	}
	return nil
}

// kept says how long an existing connection was dead, if that is longer than new ones failed.
func (d Drill) kept() string {
	p := d.probe(chaos.Reused)
	isKnown := p != nil && p.Outage != nil && d.Outage != nil
	if !isKnown || d.Outage.UpperSeconds == nil || p.Outage.LowerSeconds <= *d.Outage.UpperSeconds {
		return ""
	}
	if p.Outage.Seconds == nil {
		return "An existing connection was still dead " + text.Waited(duration(p.Outage.LowerSeconds)) + " later, when the drill ended."
	}
	return "An existing connection was dead for " + p.Outage.String() + "."
}

// cluster is what it was before the fault, and in the end.
func (d Drill) cluster() Grid {
	leader, whole := d.EtcdLeader, "no"
	for _, p := range d.Phases {
		switch p.Name {
		case chaos.LeadsEtcd:
			leader = p.Node
		case chaos.ClusterWhole:
			whole = "yes, after " + tenths(p.AtSeconds)
		}
	}
	return Grid{Header: []string{"THE CLUSTER", "BEFORE", "AFTER"}, Rows: [][]string{
		{"has the VIP", d.OldOwner, d.NewOwner}, {"leads etcd", d.EtcdLeader, leader}, {"all nodes are healthy", "yes", whole},
	}}
}

// clients says what each kind of client noticed.
func (d Drill) clients() Grid {
	g := Grid{Header: []string{"CLIENT", "CUT OFF FOR"}, Rows: [][]string{{"kubectl and other new connections", d.Outage.all()}}}
	if p := d.probe(chaos.Reused); p != nil {
		g.Rows = append(g.Rows, []string{"an existing connection", p.Outage.all()})
		if !slices.ContainsFunc(d.Unwatched, func(u Unwatched) bool { return u.Name == chaos.WatchOpen }) {
			g.Rows = append(g.Rows, []string{"a running watch", d.watch()})
		}
	}
	switch d.KubePrism {
	case chaos.KubePrismOn:
		g.Rows = append(g.Rows, []string{"pods and kubelets", "not cut off: with KubePrism they do not need the VIP"})
	case chaos.KubePrismOff:
		g.Rows = append(g.Rows, []string{"kubelets", "as long as the VIP, if they use it: KubePrism is off"})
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
			return at + "; it noticed after " + text.Waited(duration(noticed))
		}
	}
	if noticed == 0 {
		return "it noticed nothing by the end of the drill"
	}
	return "it noticed after " + text.Waited(duration(noticed)) + ", and was not open again by the end of the drill"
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
		lines = append(lines, "the VIP moved, although its owner was left alone")
	case d.Result == chaos.ResultObjectiveMissed:
		lines = append(lines, "the VIP did not come back by itself in time")
	default:
		lines = append(lines, words(d.Result)+map[chaos.Result]string{
			chaos.ResultSplitBrain: ": two nodes had the VIP at the same time", chaos.ResultInterrupted: ": the drill was stopped and the fault undone",
		}[d.Result])
	}
	switch {
	case d.Objective == "missed":
		lines = append(lines, "objective missed: the VIP should be gone for at most "+seconds(d.ObjectiveSeconds))
	case d.Objective == "unknown" && d.Outage != nil && d.Outage.Seconds != nil:
		lines = append(lines, "inconclusive: cannot tell whether that met the objective of at most "+seconds(d.ObjectiveSeconds))
	}
	return lines
}

// notes are what to do, why it took so long, and what else was cut off.
func (d Drill) notes() (lines []string) {
	if d.Hint != "" {
		lines = append(lines, "hint: "+d.Hint)
	}
	for _, text := range []string{d.Cause, d.kept()} {
		if text != "" {
			lines = append(lines, text)
		}
	}
	if d.Outage == nil {
		return lines
	}
	for _, w := range d.Outage.Interruptions {
		length := "and not back by the end"
		if w.ToAtSeconds != nil {
			length = "for " + text.Waited(duration(*w.ToAtSeconds-w.FromAtSeconds))
		}
		again := "again"
		if w.FromAtSeconds < d.Outage.Windows[0].FromAtSeconds {
			again = "already"
		}
		lines = append(lines, fmt.Sprintf("Gone %s %s after the fault, %s.", again, text.Waited(duration(w.FromAtSeconds)), length))
	}
	return lines
}

func (d Drill) details(title string) []Grid {
	about := Grid{Title: title, Rows: [][]string{
		{"expected", span(d.Predicted)}, {"because", d.Predicted.Basis}, {"resolution", seconds(d.ResolutionSeconds)},
	}}
	if d.Outage != nil && d.Outage.Flapping {
		about.Rows = append(about.Rows, []string{"flapping", fmt.Sprintf("%d spells of failure", len(d.Outage.Windows)-len(d.Outage.Interruptions))})
	}
	if d.Outage != nil && d.Outage.Partial {
		about.Rows = append(about.Rows, []string{"partial", "some probes were answered in the outage"})
	}
	if !d.touched() {
		return []Grid{about}
	}
	phases := Grid{Header: []string{"AFTER THE FAULT", "PHASE", "NODE"}}
	for _, p := range d.Phases {
		phases.Rows = append(phases.Rows, []string{fmt.Sprintf("%+.3f s", p.AtSeconds), p.Name, p.Node})
	}
	for _, u := range d.Unwatched {
		phases.Footer = append(phases.Footer, "not watched: "+u.Name+": "+u.Why)
	}
	probes := Grid{Header: []string{"PROBE", "TARGET", "GONE FOR", "SAMPLES", "LOST", "LATE", "SUSPECT"}}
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

// String prints the outage with its bounds: "12.63 s (12.60 - 12.84)".
func (o *Outage) String() string {
	length, bounds := o.figures()
	if bounds != "" {
		return length + " (" + bounds + ")"
	}
	return length
}

// figures are the length of the outage, and its bounds if it has any. These are rounded outwards, so that the truth lies
// between the printed ones too.
func (o *Outage) figures() (length, bounds string) {
	switch {
	case o == nil:
		return "not measured", ""
	case o.State == string(outage.None) && o.UpperSeconds != nil:
		return lessThan(*o.UpperSeconds), ""
	case o.State == string(outage.Open):
		return "not back after " + outward(o.LowerSeconds, digits(o.LowerSeconds), math.Floor) + " s", ""
	case o.Seconds == nil:
		return o.State, ""
	}
	n, upper := digits(*o.Seconds), "..."
	if o.UpperSeconds != nil {
		upper = outward(*o.UpperSeconds, n, math.Ceil)
	}
	return fmt.Sprintf("%.*f s", n, *o.Seconds), outward(o.LowerSeconds, n, math.Floor) + " - " + upper
}

// lessThan is the length of an outage of which only the upper bound is known.
func lessThan(upper float64) string {
	return "less than " + outward(upper, digits(upper), math.Ceil) + " s"
}

// short is the length alone.
func (o *Outage) short() string {
	length, _ := o.figures()
	return length
}

// all is String, and how long it was gone later.
func (o *Outage) all() string {
	length := o.String()
	if o == nil {
		return length
	}
	for _, w := range o.Interruptions {
		if w.ToAtSeconds == nil {
			return length + ", and again until the end"
		}
		length += ", and again " + text.Waited(duration(*w.ToAtSeconds-w.FromAtSeconds))
	}
	return length
}

// digits is how many decimals a length deserves: hundredths of a second,
// milliseconds below one.
func digits(seconds float64) int {
	if seconds < 1 {
		return 3
	}
	return 2
}

// outward rounds in one direction. It counts whole nanoseconds, because the float 2.03 would be rounded down to 2.02.
func outward(seconds float64, digits int, round func(float64) float64) string {
	scale := math.Pow10(9 - digits)
	ns := math.Round(seconds * 1e9)
	return fmt.Sprintf("%.*f", digits, round(ns/scale)*scale/1e9)
}

// seconds formats a number of seconds.
func seconds(s float64) string { return text.Seconds(duration(s)) }

// Span prints a prediction: "40 - 60 s", "under 1 s", "no time".
func Span(p vip.Prediction) string { return span(checks.NewPrediction(p)) }

// span rounds outwards, to tenths.
func span(p checks.Prediction) string {
	tenths := func(s float64, round func(float64) float64) string {
		return text.Figure(time.Duration(round(math.Round(s*1e9)/1e8)) * 100 * time.Millisecond)
	}
	upper := tenths(p.UpperSeconds, math.Ceil) + " s"
	switch {
	case p.Basis == "":
		return "unknown"
	case p.UpperSeconds == 0:
		return "no time"
	case p.LowerSeconds == 0:
		return "under " + upper
	default:
		return tenths(p.LowerSeconds, math.Floor) + " - " + upper
	}
}
