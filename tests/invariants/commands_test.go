//go:build linux && integration

package invariants

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/lab/truth"
	"github.com/vipctl/vipctl/pkg/report"
	"github.com/vipctl/vipctl/pkg/vip"
	"github.com/vipctl/vipctl/tests/e2etest"
)

// decision is what vipctl did and claimed in a history.
type decision struct {
	invocations []invocation
	actions     []nodeAction
	// accepted lists the IDs of the blockers that the user saw and accepted, or that power printed as warnings.
	accepted []string
	// refusedBy lists the IDs of the blockers, if vipctl refused before any action.
	refusedBy []string
	// claims lists the nodes that vipctl reported as recovered.
	claims []recoveryClaim
}

// recoveryClaim is a report that the cluster has recovered from an action. vipctl made it no later than at.
type recoveryClaim struct {
	action nodeAction
	at     time.Duration
}

func (d decision) lastInvocation() invocation { return d.invocations[len(d.invocations)-1] }

var (
	blockerPattern = regexp.MustCompile(`([a-z-]+) \((?:not )?overridable\): `)
	// lateBlockerPattern matches a blocker that a roll finds after its plan was confirmed.
	lateBlockerPattern = regexp.MustCompile(`blocker ([a-z-]+): `)
	warningPattern     = regexp.MustCompile(`warning: ([a-z-]+): `)
)

// predictedTiming provides the documented downtime for the commands that print no prediction.
var predictedTiming = vip.Timing{Lease: historyLeaseTTL}

// runCommandOfHistory runs the history's command, and performs the action if can-i allows it.
func (l *historyLab) runCommandOfHistory() decision {
	l.T.Helper()
	switch l.history.command {
	case commandCanI:
		return l.runCanI()
	case commandFailover:
		return l.runFailover()
	case commandPower:
		return l.runPower()
	}
	return l.runDrillOrRoll()
}

// arguments returns the command line for the history, with additional flags.
func (l *historyLab) arguments(flags ...string) []string {
	h := l.history
	args := slices.Concat([]string{h.command, "-o", "json", "--timeout", h.requestTimeout().String()}, flags)
	for _, flag := range h.flags {
		args = append(args, strings.ReplaceAll(flag, "OWNER", l.truth.addresses[l.nodes[roleOwner]]))
	}
	if h.command == commandCanI && h.variant == variantDowngrade {
		return slices.Insert(args, 1, "upgrade", l.target(), "--image", olderImage)
	}
	switch h.command {
	case commandCanI, commandPower:
		return slices.Insert(args, 1, h.variant, l.target())
	case commandDrill:
		baseline := 500*time.Millisecond + longestDetectionTime(h.faultsAt(duringBaseline))
		recovery := 25*time.Second + h.apiServerStartTime
		return append(args, "--mode", h.variant, "--baseline", baseline.String(), "--settle", "1s",
			"--interval", "50ms", "--probe-timeout", "500ms", "--drill-timeout", "15s", "--recovery-timeout", recovery.String())
	case commandRoll:
		return append(args, l.rollArguments()...)
	}
	return args
}

// target returns the name of the history's first target.
func (l *historyLab) target() string { return l.nodes[l.history.targets[0]] }

// findAll returns the distinct values of a pattern's first group.
func findAll(pattern *regexp.Regexp, text string) []string {
	var values []string
	for _, match := range pattern.FindAllStringSubmatch(text, -1) {
		values = append(values, match[1])
	}
	slices.Sort(values)
	return slices.Compact(values)
}

// refusalReasons returns the blocker IDs of a refusal, or a placeholder if the refusal lists no blockers.
func refusalReasons(run invocation) []string {
	for _, pattern := range []*regexp.Regexp{blockerPattern, lateBlockerPattern} {
		if ids := findAll(pattern, run.Stderr+run.Stdout); len(ids) > 0 {
			return ids
		}
	}
	return []string{"(no blocker)"}
}

// actionsOf returns the actions that the lab observed during an invocation.
func (l *historyLab) actionsOf(run invocation) []nodeAction {
	sleepUntil(run.ended + 2*truth.HoldBack)
	return l.observedActions(run.started)
}

func (l *historyLab) runCanI() decision {
	l.T.Helper()
	run := l.invoke(l.arguments())
	d := decision{invocations: []invocation{run}}
	// Without quorum, vipctl knows a node that is down only by its address.
	if strings.Contains(run.Stderr, "node or etcd member") {
		d.refusedBy = refusalReasons(run)
		return d
	}
	var permission checks.Permission
	if err := json.Unmarshal([]byte(run.Stdout), &permission); err != nil || permission.Answer == "" {
		l.T.Fatalf("can-i printed no answer: %v\n%s", err, run)
	}
	if permission.Answer != checks.Yes {
		for _, blocker := range permission.Blockers {
			d.refusedBy = append(d.refusedBy, blocker.ID)
		}
		slices.Sort(d.refusedBy)
		d.refusedBy = slices.Compact(d.refusedBy)
		return d
	}
	action, isPerformed := l.perform(l.history.variant, l.target())
	if !isPerformed {
		return d
	}
	for _, move := range permission.VIPs {
		if move.Seconds != nil {
			action.predicted = durationOfSeconds(*move.Seconds)
		}
	}
	d.actions = []nodeAction{action}
	return d
}

// The actions of perform, besides those of can-i.
const (
	actionRestartKubelet = "restart-kubelet"
	actionCutPower       = "cut-power"
)

// perform performs an action without vipctl. A fault can make that impossible.
func (l *historyLab) perform(name, node string) (action nodeAction, isPerformed bool) {
	l.T.Helper()
	action = nodeAction{node: node, at: truth.Now(), stopsNode: name != "remove" && name != actionRestartKubelet}
	address := l.truth.addresses[node]
	talosctl := func(args ...string) e2etest.Result {
		return l.Run(slices.Concat([]string{"timeout", "5", l.bin + "/talosctl", "-n", address}, args)...)
	}
	var r e2etest.Result
	switch name {
	case actionCutPower:
		return action, l.Power(l.T.Context(), node, "off") == nil
	case actionRestartKubelet:
		r = talosctl("service", "kubelet", "restart")
	case "upgrade":
		r = talosctl("upgrade", "--image", upgradeImage)
	case variantDowngrade:
		r = talosctl("upgrade", "--image", olderImage)
	case "reset":
		r = talosctl("reset", "--reboot", "--system-labels-to-wipe", "EPHEMERAL")
	case "remove":
		others := slices.DeleteFunc(l.truth.nodes(), func(other string) bool { return other == node })
		r = l.runTool(labClientName, "remove-member", l.truth.addresses[others[0]], address)
	default:
		r = talosctl(name)
	}
	if r.Code != 0 && len(l.injections) == 0 {
		l.T.Fatalf("the action failed in a healthy cluster\n%s", r)
	}
	return action, r.Code == 0
}

func (l *historyLab) runFailover() decision {
	l.T.Helper()
	run := l.invoke(l.arguments())
	d := decision{invocations: []invocation{run}}
	if run.Code == e2etest.ExitRefused {
		d.refusedBy = refusalReasons(run)
		return d
	}
	if run.confirmed == 0 {
		return d
	}
	// The move starts when the first election key is deleted.
	sleepUntil(run.ended + 2*truth.HoldBack)
	for _, e := range l.truth.eventsSince(run.confirmed) {
		if e.Kind == truth.KeyDeleted || e.Kind == truth.AddressRemoved {
			d.actions = []nodeAction{{node: l.truth.ownerAt(e.At), at: e.At, predicted: predictedTiming.Handover().Upper}}
			break
		}
	}
	return d
}

func (l *historyLab) runPower() decision {
	l.T.Helper()
	run := l.invoke(l.arguments())
	d := decision{invocations: []invocation{run}, actions: l.actionsOf(run), accepted: findAll(warningPattern, run.Stderr)}
	if len(d.actions) == 0 && run.Code == e2etest.ExitRefused {
		d.refusedBy = refusalReasons(run)
	}
	for i, action := range d.actions {
		d.actions[i].predicted = l.documentedDowntime(action, true)
	}
	return d
}

// documentedDowntime returns the longest downtime of an action in a healthy cluster.
func (l *historyLab) documentedDowntime(action nodeAction, isCrash bool) time.Duration {
	if l.truth.ownerAt(action.at) != action.node {
		return 0
	}
	if isCrash {
		return predictedTiming.Crash(vip.LeadershipUnknown).Upper
	}
	return predictedTiming.Handover().Upper
}

func (l *historyLab) runDrillOrRoll() decision {
	l.T.Helper()
	run := l.invoke(l.arguments())
	d := decision{invocations: []invocation{run}, actions: l.actionsOf(run)}
	suggestion := e2etest.SuggestionPattern.FindStringSubmatch(run.Stderr)
	if l.history.acceptsSuggestion && suggestion != nil && run.Code == e2etest.ExitRefused && len(d.actions) == 0 {
		d.accepted = findAll(blockerPattern, run.Stderr)
		run = l.invoke(l.arguments("--accept", suggestion[1]))
		d.invocations, d.actions = append(d.invocations, run), l.actionsOf(run)
	}
	if l.history.command == commandRoll {
		l.waitForDelayedEffects(d)
		d.actions = l.actionsOf(run)
	}
	var doc report.DrillReport
	if err := json.Unmarshal([]byte(run.Stdout), &doc); err != nil && run.Code == 0 {
		l.T.Fatalf("the report is invalid: %v\n%s", err, run)
	}
	for _, drill := range doc.Drills {
		// The lab does not record a kubelet restart.
		if drill.Mode == "soft" && drill.FaultAt != nil {
			d.actions = append(d.actions, nodeAction{node: drill.Target, at: time.Duration(drill.FaultAt.MonotonicNanoseconds)})
		}
	}
	if len(d.actions) == 0 && run.Code == e2etest.ExitRefused {
		d.refusedBy = refusalReasons(run)
	}
	for i := range d.actions {
		d.addDrillResult(i, doc.Drills)
		if run.Stdout == "" { // vipctl was stopped before it printed its predictions
			d.actions[i].predicted = l.documentedDowntime(d.actions[i], true)
		}
		// Talos can keep the VIP on a node while its kube-apiserver restarts.
		if l.history.variant == rollAPIServerFlag && l.truth.ownerAt(d.actions[i].at) == d.actions[i].node {
			d.actions[i].predicted = max(d.actions[i].predicted, podRestartTime)
		}
	}
	return d
}

// addDrillResult records the prediction for an action, and whether vipctl reported a recovery.
func (d *decision) addDrillResult(i int, drills []report.Drill) {
	action := &d.actions[i]
	index := slices.IndexFunc(drills, func(drill report.Drill) bool { return drill.Target == action.node })
	if index < 0 {
		return
	}
	action.predicted = durationOfSeconds(drills[index].Predicted.UpperSeconds)
	// These results all imply that the cluster has recovered.
	recovered := []chaos.Result{chaos.ResultPass, chaos.ResultObjectiveMissed, chaos.ResultInconclusive}
	if !slices.Contains(recovered, drills[index].Result) {
		return
	}
	claim := recoveryClaim{action: *action, at: d.lastInvocation().ended}
	if i+1 < len(d.actions) {
		claim.at = d.actions[i+1].at
	}
	d.claims = append(d.claims, claim)
}
