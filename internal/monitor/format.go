package monitor

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/downtime"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/util/text"
)

// Sentence describes the event without its time and context.
func (e Event) Sentence() string { return e.withReasons(e.summary("")) }

// LogMessage describes the event for a log in which each line starts with e.At. An outage is
// recorded after it starts, so the message includes the start time.
func (e Event) LogMessage() string {
	if e.StartedAt == nil {
		return e.Sentence()
	}
	started, layout := e.StartedAt.Local(), time.TimeOnly
	if started.Format(time.DateOnly) != e.At.Local().Format(time.DateOnly) {
		layout = time.DateTime
	}
	return e.withReasons(e.summary(started.Format(layout)))
}

// withReasons appends the reason for the event to a message, and the reason why fast failover did not act.
func (e Event) withReasons(message string) string {
	if e.Reason != "" {
		message += ": " + e.displayReason()
	}
	if e.NotRevoked != "" {
		message += " (fast failover did not act because " + e.NotRevoked + ")"
	}
	return message
}

// summary returns a one-line description of the event, such as "10.5.0.50 is down". It does not include e.Reason.
// start is the formatted start time of the event, or "" to omit the time.
func (e Event) summary(start string) string {
	at, since := "", ""
	if start != "" {
		at, since = " at "+start, " since "+start
	}
	switch e.Type {
	case Watching:
		if e.NewOwner == "" {
			return fmt.Sprintf("Watching VIP %s (owner not known yet)", e.VIP)
		}
		return fmt.Sprintf("Watching VIP %s, owned by %s", e.VIP, e.NewOwner)
	case Gap:
		return e.gapSummary(at)
	case Losses:
		return fmt.Sprintf("%d of %d connections to %s failed%s", e.Lost, e.Connections, e.VIP, since)
	case Down:
		if start == "" {
			return e.VIP + " is down"
		}
		return e.VIP + " has been down" + since
	case SplitBrain:
		return e.splitBrainSummary(at)
	case CauseUpdate:
		return fmt.Sprintf("Updated cause of the %s outage%s", e.VIP, at)
	default:
		if e.Cause == Released && e.NewOwner == "" { // no node has the VIP configured
			return e.VIP + " was released" + at
		}
		return fmt.Sprintf("%s was down%s for %s%s", e.VIP, at, e.Length(), e.describeMove())
	}
}

func (e Event) gapSummary(at string) string {
	subject := "Monitoring"
	if e.VIP != "" {
		subject += " of " + e.VIP
	}
	if e.Seconds == nil {
		return subject + " was interrupted" + at
	}
	return fmt.Sprintf("%s was interrupted%s for %s", subject, at, text.ApproximateDuration(secondsToDuration(*e.Seconds)))
}

func (e Event) splitBrainSummary(at string) string {
	if e.Seconds == nil {
		return "A split brain of " + e.VIP + " was detected" + at
	}
	return fmt.Sprintf("The split brain of %s%s lasted %s", e.VIP, at, text.ApproximateDuration(secondsToDuration(*e.Seconds)))
}

// describeMove names the new owner and what moved the VIP. It is empty if the VIP did not move.
func (e Event) describeMove() string {
	switch {
	case !e.Moved():
		return ""
	case e.RevokedAfterSeconds != nil:
		return " until fast failover moved it to " + e.NewOwner
	case e.MovedByAgentAfterSeconds != nil:
		return fmt.Sprintf(" until the agent moved it to %s (the agent measured %s of downtime)", e.NewOwner, e.formatAgentDowntime())
	default:
		return " and moved to " + e.NewOwner
	}
}

// displayReason returns the reason in the wording used for display.
func (e Event) displayReason() string {
	if e.Reason == AllNodesUnreachable {
		return "all nodes are also unreachable from this host"
	}
	return e.Reason
}

func (e Event) formatAgentDowntime() string {
	return downtime.Estimate(secondsToDuration(*e.MovedByAgentAfterSeconds)).String()
}

// ByAgent describes how fast an agent moved the VIP. It returns "" if no agent is known to have moved it.
func (e Event) ByAgent() string {
	if e.MovedByAgentAfterSeconds == nil {
		return ""
	}
	return "moved by the agent after " + e.formatAgentDowntime()
}

// Explanation returns the reason for an outage and what moved the VIP, for lists of outages.
func (e Event) Explanation() string {
	explanation := e.displayReason()
	switch {
	case e.RevokedAfterSeconds != nil:
		explanation += " (moved by fast failover)"
	case e.MovedByAgentAfterSeconds != nil:
		explanation += " (" + e.ByAgent() + ")"
	}
	return strings.TrimSpace(explanation)
}

// Message returns the text of a notification. Messages that may page someone also state whether
// the Kubernetes API is available and what to run first.
func (e Event) Message() string {
	// The reader is on another machine, where the paths of the monitor do not apply. In a pod, every context is "default".
	var renderer remedy.Renderer
	if e.Context != "default" {
		renderer.Selection.Context = e.Context
	}
	doctor := renderer.Command("vipctl doctor")
	switch {
	case e.Type == Down:
		message := fmt.Sprintf("The Kubernetes API has been unreachable at %s since %s", e.VIP, e.StartedAt.Local().Format("15:04:05 MST"))
		return e.withReasons(message) + `. Run "` + doctor + `" to diagnose the problem.`
	case e.Type == SplitBrain && e.Seconds == nil:
		return e.Sentence() + `. Clients can lose their connections. Run "` + doctor + `" to diagnose the problem.`
	case e.OwnerFailed() && e.Moved() && e.Reason != "":
		failed := e.OldOwner
		if e.Cause == NotServing { // possibly on a later owner, which the reason names
			failed = "kube-apiserver"
		}
		return fmt.Sprintf(`Fast failover moved %s to %s after %s: %s. The Kubernetes API is available. Run "%s" to check %s.`,
			e.VIP, e.NewOwner, e.Length(), e.Reason, doctor, failed)
	default:
		return e.Sentence()
	}
}

// Length formats the downtime with its bounds. An ongoing outage is measured up to e.At.
func (e Event) Length() string { return e.LengthBy(e.At) }

// LengthBy is like Length, but measures an ongoing outage up to now.
func (e Event) LengthBy(now time.Time) string {
	if e.Seconds == nil {
		return downtime.Estimate(max(0, now.Sub(*e.StartedAt))).String() + " so far"
	}
	length := downtime.FromSeconds(e.Seconds, *e.LowerSeconds, e.UpperSeconds)
	if length.IsUnknown() {
		return "an unknown time"
	}
	return length.String()
}

// Answered formats the availability as a percentage, with more decimals as it approaches 100%.
// Only a VIP without any downtime gets "100%".
func (r Record) Answered() string {
	part, ok := r.Availability()
	if !ok {
		return "unknown"
	}
	if part == 1 {
		return "100%"
	}
	decimals := 1
	if part >= 0.99 {
		decimals = 3
	}
	return strconv.FormatFloat(min(part*100, 99.999), 'f', decimals, 64) + "%"
}
