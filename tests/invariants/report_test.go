//go:build linux && integration

package invariants

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/vipctl/vipctl/pkg/lab/truth"
)

// historyResult is the outcome of one history.
type historyResult struct {
	history    history
	decision   decision
	effects    []availability // one for each action
	refusal    refusalVerdict // "" unless vipctl refused
	violations []string
	took       time.Duration
}

func (r historyResult) String() string {
	var parts []string
	if len(r.violations) > 0 {
		parts = append(parts, "VIOLATION")
	}
	if len(r.decision.accepted) > 0 {
		parts = append(parts, "accepted "+strings.Join(r.decision.accepted, ","))
	}
	if r.refusal != "" {
		parts = append(parts, fmt.Sprintf("refused by %s (%s)", strings.Join(r.decision.refusedBy, ","), r.refusal))
	}
	for _, effect := range r.effects {
		parts = append(parts, string(effect))
	}
	if r.refusal == "" && len(r.effects) == 0 {
		parts = append(parts, "no action")
	}
	if run := r.decision.lastInvocation(); run.timedOut {
		parts = append(parts, "timed out")
	} else {
		parts = append(parts, fmt.Sprintf("exit code %d", run.Code))
	}
	return fmt.Sprintf("%4.1fs  %s => %s", r.took.Seconds(), r.history, strings.Join(parts, "; "))
}

// describeRun returns the roles of the nodes, vipctl's output and the lab's timeline.
func (l *historyLab) describeRun(d decision) string {
	var text strings.Builder
	for _, r := range electionOrder {
		fmt.Fprintf(&text, "%s: %s (%s)\n", r, l.nodes[r], l.truth.addresses[l.nodes[r]])
	}
	origin := d.invocations[0].started
	for _, run := range d.invocations {
		var compact bytes.Buffer
		if json.Compact(&compact, []byte(run.Stdout)) == nil { // a drill report has hundreds of lines
			run.Stdout = compact.String() + "\n"
		}
		fmt.Fprintf(&text, "--- from %.1fs to %.1fs: %s", (run.started - origin).Seconds(), (run.ended - origin).Seconds(), run)
	}
	text.WriteString("--- lab events\n")
	kinds := []truth.Kind{
		truth.FaultInjected, truth.SequenceStart, truth.PowerOff, truth.ProcessStarted, truth.ProcessKilled,
		truth.LeaderElected, truth.LeaseLost, truth.LeaseExpired, truth.AddressAdded, truth.AddressRemoved,
		truth.FaultUndone, truth.ConfigApplied, truth.PodReplaced, truth.APIServerReady,
	}
	for _, e := range l.truth.eventsSince(l.healthySince) {
		if slices.Contains(kinds, e.Kind) {
			fmt.Fprintf(&text, "%7.2fs  %s %s %s\n", (e.At - origin).Seconds(), e.Node, e.Kind, e.Detail)
		}
	}
	return text.String()
}

// summarizeHistories counts the actions by effect, and the refusals by command and blocker ID.
func summarizeHistories(results []historyResult) string {
	var (
		took     time.Duration
		violated int
		effects  = map[availability]int{}
		totals   = map[refusalVerdict]int{}
		refusals = map[string]map[refusalVerdict]int{} // by table row
	)
	for _, r := range results {
		took += r.took
		if len(r.violations) > 0 {
			violated++
		}
		for _, effect := range r.effects {
			effects[effect]++
		}
		totals[r.refusal]++
		for _, id := range r.decision.refusedBy {
			row := r.history.command + "\t" + id
			if refusals[row] == nil {
				refusals[row] = map[refusalVerdict]int{}
			}
			refusals[row][r.refusal]++
		}
	}
	var text strings.Builder
	fmt.Fprintf(&text, "%d histories, %d with violations, %.1fs per history\n",
		len(results), violated, took.Seconds()/float64(len(results)))
	for _, effect := range slices.Sorted(maps.Keys(effects)) {
		fmt.Fprintf(&text, "Actions with %s: %d\n", effect, effects[effect])
	}
	fmt.Fprintf(&text, "Refusals: %d justified, %d unnecessary, %d untested\n%s\n",
		totals[refusalJustified], totals[refusalUnnecessary], totals[refusalUntested], refusalCriterion)
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "COMMAND\tBLOCKER\tJUSTIFIED\tUNNECESSARY\tUNTESTED")
	for _, row := range slices.Sorted(maps.Keys(refusals)) {
		n := refusals[row]
		fmt.Fprintf(table, "%s\t%d\t%d\t%d\n", row, n[refusalJustified], n[refusalUnnecessary], n[refusalUntested])
	}
	_ = table.Flush()
	return text.String()
}
