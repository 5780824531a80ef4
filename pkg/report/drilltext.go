package report

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/downtime"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/vip"
)

// Plan describes what the drills will do. The first drill is described for the current state of the cluster.
func Plan(address string, now chaos.State, drills []chaos.Drill) []string {
	var lines []string
	for i, d := range drills {
		if i > 0 { // the earlier drills move the VIP and the etcd leadership
			now.Leader = ""
		}
		downtime, will, target := Span(chaos.Predict(d, now)), "will", now.Owner
		if d.DryRun {
			will = "would"
		}
		if i > 0 {
			action := d.Mode.Does // the node is not known yet
			if d.Target != "" {
				action = d.Mode.On(d.Target)
			}
			lines = append(lines, fmt.Sprintf("After that, drill %d %s %s (expected downtime %s).", i+1, will, action, downtime))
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
	results := r.resultGrid()
	if r.Roll == nil && r.finding() != findingNotTested {
		results.Title = "Downtime of the Kubernetes API at " + r.VIP + ":"
	}
	results.Footer = r.closingLines()
	if wide && r.VIP != "" { // nothing is measured without a VIP
		for i, d := range r.Drills {
			grids = append(grids, d.detailGrids(r.drillHeading(i))...)
		}
		grids = append(grids, r.roundGrids()...)
		results.Footer = r.wideClosingLines()
	}
	results.Footer = append(r.newProblemLines(), results.Footer...)
	if len(results.Rows) > 0 && len(results.Footer) > 0 {
		results.Footer = slices.Insert(results.Footer, 0, "")
	}
	return append(grids, results)
}

// formatResult returns the text of the RESULT column. Results that neither pass nor fail keep their own name.
func formatResult(result chaos.Result, isDryRun bool) string {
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

// formatResult returns the text of the RESULT column for a drill.
func (d Drill) formatResult(isDryRun bool) string {
	if d.Result == chaos.ResultPass && d.HasNewProblems && !isDryRun {
		return passWithNewProblems
	}
	if d.Result == chaos.ResultPass && d.downtimeRating() == downtime.FarTooSlow {
		return "PASS (slow)"
	}
	return formatResult(d.Result, isDryRun)
}

// drillHeading returns the title of the drill or roll step with index i.
func (r *DrillReport) drillHeading(i int) string {
	unit := "Drill"
	if r.Roll != nil {
		unit = "Step"
	}
	return fmt.Sprintf("%s %d: %s", unit, i+1, r.Drills[i].describeAction())
}

// describeFailover reports the downtime, and where the VIP moved.
func (d Drill) describeFailover() string {
	if !d.faultInjected() {
		return "No node was disrupted."
	}
	move := ""
	if d.NewOwner == d.OldOwner && d.OldOwner != "" {
		move = "The VIP stayed on " + d.OldOwner + ". "
	} else if d.NewOwner != "" {
		move = "The VIP moved from " + d.OldOwner + " to " + d.NewOwner + ". "
	}
	if d.isUndisrupted() {
		return move + "There was no downtime."
	}
	return strings.TrimSpace(fmt.Sprintf("Downtime was %s (expected %s). %s", d.formatDowntime(), formatPrediction(d.Predicted), move))
}

// faultInjected reports whether the fault was injected, or may have been.
func (d Drill) faultInjected() bool { return d.FaultAt != nil && d.Result != chaos.ResultRefused }

// describeAction describes the action, as in "reboot cp-3".
func (d Drill) describeAction() string {
	if mode, isKnown := chaos.ModeNamed(d.Mode); isKnown {
		return mode.On(cmp.Or(d.Target, "the VIP owner"))
	}
	return d.Mode + " for " + d.Target
}

// findProbe returns the results of the named prober, or nil if there is none.
func (d Drill) findProbe(name string) *Probe {
	for _, p := range d.Probes {
		if p.Name == name {
			return &p
		}
	}
	return nil
}

// formatPeriod returns the duration and start of a window, as in "for 2s at +68s".
func (w Window) formatPeriod() string {
	if w.ToAtSeconds == nil {
		return "from " + formatOffset(w.FromAtSeconds) + " until probing ended"
	}
	return "for " + downtime.FromSeconds(new(*w.ToAtSeconds-w.FromAtSeconds), w.LowerSeconds, w.UpperSeconds).String() + " at " + formatOffset(w.FromAtSeconds)
}

// formatOffset formats a time relative to the fault, as in "+68s".
func formatOffset(at float64) string {
	if at < 0 {
		return formatSeconds(at)
	}
	return "+" + formatSeconds(at)
}

// phaseTitle returns the display name of a phase. The names in JSON are fixed.
func phaseTitle(name string) string {
	titles := map[string]string{
		chaos.AddressGone: "VIP released", chaos.AddressAdded: "VIP acquired", chaos.LeadsEtcd: "etcd leader elected",
		chaos.FaultAccepted: "disruption requested", chaos.NeighbourMoved: "local ARP entry updated",
		chaos.TCPConnects: "TCP connected", chaos.TLSAnswers: "TLS handshake completed",
		chaos.ReadyzGood: "/readyz succeeded", chaos.WatchOpen: "watch reopened", chaos.TargetAnswers: "node reachable",
		chaos.ClusterWhole: "cluster recovered",
	}
	return cmp.Or(titles[name], name)
}

// clusterGrid compares the state of the cluster before the fault and at the end of the drill.
func (d Drill) clusterGrid() Grid {
	leader, recovered := d.EtcdLeader, "no"
	for _, p := range d.Phases {
		switch p.Name {
		case chaos.LeadsEtcd:
			leader = p.Node
		case chaos.ClusterWhole:
			recovered = "yes, after " + formatSeconds(p.AtSeconds)
		}
	}
	return Grid{Header: []string{"CLUSTER", "BEFORE", "AFTER"}, Rows: [][]string{
		{"VIP owner", d.OldOwner, d.NewOwner}, {"etcd leader", d.EtcdLeader, leader}, {"all nodes healthy", "yes", recovered},
	}}
}

// clientGrid renders the downtime for each kind of client.
func (d Drill) clientGrid() Grid {
	g := newGrid("CLIENT", "DOWNTIME")
	g.addRow("kubectl and other new connections", d.formatDowntime())
	g.Footer = clientLegend()
	if p := d.findProbe(chaos.Reused); p != nil {
		g.addRow("busy connections", p.Outage.String()+p.Outage.formatInterruptions())
		wasWatched := !slices.ContainsFunc(d.Unwatched, func(u Unwatched) bool { return u.Name == chaos.WatchOpen })
		if d.IdleWatch == nil && wasWatched {
			g.addRow("watches on a busy connection", d.describeBusyWatch())
		}
	}
	g.addRow("idle watches", d.formatIdleWatch())
	switch d.KubePrism {
	case chaos.KubePrismOn:
		g.addRow("KubePrism clients", "not measured (can stall for about 45s)")
	case chaos.KubePrismOff:
		g.addRow("kubelets", "same as kubectl if they use the VIP (KubePrism is off)")
	}
	return g
}

// describeBusyWatch describes the watch in a report without IdleWatch, which shared the busy connection. It includes
// the time at which the disconnect was detected if the watch reopened at least a second later, or not at all.
func (d Drill) describeBusyWatch() string {
	noticed := 0.0
	for _, p := range d.Phases {
		at := text.TimeoutDuration(toDuration(p.AtSeconds))
		switch {
		case p.Name == chaos.WatchEnded && noticed == 0:
			noticed = p.AtSeconds
		case p.Name == chaos.WatchOpen && noticed > 0 && p.AtSeconds-noticed < 1:
			return at
		case p.Name == chaos.WatchOpen && noticed > 0:
			return at + " (disconnect detected after " + text.TimeoutDuration(toDuration(noticed)) + ")"
		}
	}
	if noticed == 0 {
		return "no disconnect detected"
	}
	return "not reopened (disconnect detected after " + text.TimeoutDuration(toDuration(noticed)) + ")"
}

// failureMessages explains why the drill did not pass or did not meet its objective.
func (d Drill) failureMessages() (lines []string) {
	lines = optionalLine("", d.describeResult())
	switch {
	case d.hasMissedObjective():
		lines = append(lines, "objective missed: downtime exceeded the limit of "+formatSeconds(d.ObjectiveSeconds))
	case d.Objective == "unknown" && d.Doubt == "" && d.downtime().IsMeasured():
		lines = append(lines, "inconclusive: the downtime measurement is too imprecise to compare with the limit of "+formatSeconds(d.ObjectiveSeconds))
	}
	return lines
}

// hasMissedObjective reports whether the downtime exceeded the objective. Objective is also "missed" for other failures.
func (d Drill) hasMissedObjective() bool {
	return d.Objective == "missed" && d.downtime().Worst().Seconds() > d.ObjectiveSeconds
}

// describeResult explains why the drill did not pass. It returns "" if the drill passed or its objective is the only reason.
func (d Drill) describeResult() string {
	label := resultLabel(d.Result)
	switch {
	case d.Result == chaos.ResultPass:
		return ""
	case d.Error != "":
		return label + ": " + strings.TrimPrefix(d.Error, label+" ")
	case d.Doubt != "":
		return label + ": " + d.Doubt
	case d.hasMissedObjective() || d.Objective == "unknown":
		return ""
	case d.Result == chaos.ResultObjectiveMissed && d.Predicted.UpperSeconds == 0 && d.NewOwner != d.OldOwner:
		return "The VIP moved unexpectedly. Its owner had not been disrupted."
	case d.Result == chaos.ResultObjectiveMissed:
		return "The Kubernetes API was not back within --drill-timeout."
	case d.Result == chaos.ResultSplitBrain:
		return label + ": two nodes owned the VIP at the same time"
	case d.Result == chaos.ResultInterrupted:
		return label + ": stopped by the user, and the cluster has recovered"
	default:
		return label
	}
}

func (d Drill) detailGrids(title string) []Grid {
	about := Grid{Title: title, Rows: [][]string{
		{"Expected:", formatPrediction(d.Predicted)},
		{"Basis:", d.Predicted.Basis},
		{"Probe resolution:", formatSeconds(d.ResolutionSeconds) + " (shorter outages may go undetected)"},
	}}
	if d.Outage != nil && d.Outage.Flapping {
		about.addRow("Flapping:", fmt.Sprintf("%d periods of failed probes", len(d.Outage.Windows)-len(d.Outage.Interruptions)))
	}
	if d.Outage != nil && d.Outage.Partial {
		about.addRow("Partial:", "some probes succeeded during the outage")
	}
	if !d.faultInjected() {
		return []Grid{about}
	}
	phases := newGrid("TIME", "EVENT", "NODE")
	for _, p := range d.Phases {
		phases.addRow(formatPreciseOffset(p.AtSeconds), phaseTitle(p.Name), p.Node)
	}
	for _, u := range d.Unwatched {
		phases.addFooter(fmt.Sprintf("Could not observe %q: %s", phaseTitle(u.Name), u.Why))
	}
	probes := newGrid("PROBE", "TARGET", "SAMPLES", "LOST", "LATE", "SUSPECT")
	probes.Footer = []string{
		"LATE: responses that arrived after the probe timeout",
		"SUSPECT: probes that are excluded because of scheduling delays on this machine",
	}
	for _, p := range d.Probes {
		lost := 0
		if p.Outage != nil {
			lost = p.Outage.Lost
		}
		probes.addRow(p.Name, p.Target, strconv.Itoa(p.Samples), strconv.Itoa(lost), strconv.Itoa(p.Late), strconv.Itoa(p.Suspect))
	}
	return []Grid{
		about,
		d.clusterGrid(),
		d.clientGrid(),
		phases,
		{Drawing: d.timeline().renderText(), Footer: []string{"Legend: - up, x down, ? not observed, = VIP owner or etcd leader"}},
		probes,
	}
}

// resultLabel returns the display name of a result, such as "objective missed".
func resultLabel(r chaos.Result) string {
	labels := map[chaos.Result]string{
		chaos.ResultNotRecovered: "not recovered", chaos.ResultObjectiveMissed: "objective missed", chaos.ResultSplitBrain: "split brain",
	}
	return cmp.Or(labels[r], string(r))
}

// formatPreciseOffset formats the time of an event. It keeps milliseconds, because the events of a failover are that close.
func formatPreciseOffset(at float64) string { return fmt.Sprintf("%+.3fs", at) }

// formatInterruptions lists the later interruptions, as in ", and for 2s at +68s".
func (o *Outage) formatInterruptions() (list string) {
	if o == nil {
		return ""
	}
	for _, w := range o.Interruptions {
		list += ", and " + w.formatPeriod()
	}
	return list
}

// formatSeconds formats a number of seconds.
func formatSeconds(s float64) string { return text.Seconds(toDuration(s)) }

// Span formats a prediction: "40-60s", "at most 1s" or "0s".
func Span(p vip.Prediction) string { return formatPrediction(checks.NewPrediction(p)) }

// formatPrediction formats a prediction, rounded outward to tenths of a second.
func formatPrediction(p checks.Prediction) string {
	const tenth = 100 * time.Millisecond
	if p.Basis == "" {
		return "unknown"
	}
	return downtime.Duration{
		Lower: toDuration(p.LowerSeconds).Truncate(tenth),
		Upper: (toDuration(p.UpperSeconds) + tenth - 1).Truncate(tenth),
	}.String()
}
