package report

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"github.com/vipctl/vipctl/internal/downtime"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/outage"
)

// resultGrid returns the main table, with a row for each mode, or for each node of a roll.
func (r *DrillReport) resultGrid() Grid {
	switch {
	case r.Roll != nil:
		return r.rollResultGrid()
	case r.hasRounds():
		return r.modeGrid()
	default:
		return r.drillGrid()
	}
}

// hasRounds reports whether the run repeated a mode.
func (r *DrillReport) hasRounds() bool {
	return r.Roll == nil && len(modesOf(r.Drills)) < len(r.Drills)
}

// drillGrid returns a table with a row for each drill.
func (r *DrillReport) drillGrid() Grid {
	g := newGrid("DRILL", "MODE", "FAILOVER", "DOWNTIME", "EXPECTED", "RESULT")
	for i, d := range r.Drills {
		failover, downtime := "-", "-"
		if d.faultInjected() {
			failover, downtime = d.OldOwner+" -> "+cmp.Or(d.NewOwner, "?"), d.formatDowntime()
		}
		if d.faultInjected() && d.NewOwner == d.OldOwner {
			failover = "none (" + d.OldOwner + ")"
		}
		g.addRow(strconv.Itoa(i+1), modeLabel(d.Mode), failover, downtime, formatPrediction(d.Predicted), d.formatResult(r.DryRun))
	}
	if len(r.Drills) == 1 {
		return g.withoutColumns("DRILL")
	}
	return g
}

// modeGrid returns a table with a row for the rounds of each mode.
func (r *DrillReport) modeGrid() Grid {
	g := newGrid("MODE", "MEDIAN", "LONGEST", "EXPECTED", "RESULT")
	for _, mode := range modesOf(r.Drills) {
		rounds := withMode(r.Drills, mode)
		result := mostSevere(rounds).formatResult(r.DryRun)
		others := slices.DeleteFunc(slices.Clone(rounds), func(d Drill) bool { return d.formatResult(r.DryRun) == result })
		g.addRow(
			modeLabel(mode), formatRounds(rounds, downtime.Median), formatRounds(rounds, downtime.Longest), formatPrediction(combinePredictions(rounds)),
			fmt.Sprintf("%s in %d of %d", result, len(rounds)-len(others), len(rounds)),
		)
	}
	return g
}

// roundGrids returns the details of a run that repeated a mode: every drill, and the effect on each kind of client.
func (r *DrillReport) roundGrids() []Grid {
	if !r.hasRounds() {
		return nil
	}
	drills, clients := r.drillGrid(), newGrid("MODE", "NEW CONNECTIONS", "BUSY CONNECTIONS", "IDLE WATCHES")
	drills.Title, clients.Title, clients.Footer = "All drills", "Longest downtime for each kind of client", clientLegend()
	for _, mode := range modesOf(r.Drills) {
		rounds := withMode(r.Drills, mode)
		if len(r.measuredRounds(mode)) >= outage.EnoughRounds {
			drills.addFooter(fmt.Sprintf("With 95%% confidence, the median of many more %s drills would be %s.", mode, r.typical(mode)))
		}
		clients.addRow(modeLabel(mode), formatRounds(rounds, downtime.Longest),
			formatLongestStall(rounds, Drill.busyConnectionStall), formatLongestStall(rounds, Drill.idleWatchStall))
	}
	return []Grid{drills, clients}
}

func clientLegend() []string {
	return []string{
		"A busy connection sends a request every second, like a controller.",
		"An idle watch only receives events, like kubectl get --watch.",
	}
}

// faultName names the fault of a mode in everyday words, as in "power cut".
func faultName(modeName string) string {
	mode, _ := chaos.ModeNamed(modeName)
	return cmp.Or(mode.FaultName, modeName)
}

// modeLabel returns the name of a mode with its meaning, as in "hard (power cut)".
func modeLabel(mode string) string {
	if faultName(mode) == mode {
		return mode
	}
	return mode + " (" + faultName(mode) + ")"
}

func withMode(drills []Drill, mode string) []Drill {
	return slices.DeleteFunc(slices.Clone(drills), func(d Drill) bool { return d.Mode != mode })
}

// combinePredictions returns the range that contains the predictions of all drills.
func combinePredictions(drills []Drill) (all checks.Prediction) {
	for _, d := range drills {
		if all.Basis == "" {
			all = d.Predicted
		} else if d.Predicted.Basis != "" {
			all.LowerSeconds, all.UpperSeconds = min(all.LowerSeconds, d.Predicted.LowerSeconds), max(all.UpperSeconds, d.Predicted.UpperSeconds)
		}
	}
	return all
}

// formatRounds formats a statistic of the downtimes of several drills.
func formatRounds(rounds []Drill, statistic func([]downtime.Duration) downtime.Duration) string {
	downtimes := durationsOf(rounds, Drill.downtime)
	if len(downtimes) == 0 {
		return "-"
	}
	if !slices.ContainsFunc(rounds, func(d Drill) bool { return d.faultInjected() && !d.isUndisrupted() }) {
		return "none"
	}
	return statistic(downtimes).String()
}
