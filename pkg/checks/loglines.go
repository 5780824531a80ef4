package checks

import (
	"fmt"
	"time"

	"github.com/vipctl/vipctl/internal/health/evidence"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// LogLine is a message from the logs of one or more nodes. It is an observation, and may be a cause, a consequence or
// unrelated.
type LogLine struct {
	Nodes []string `json:"nodes"`
	// Log names the log: a service or container such as etcd, or "kernel".
	Log string `json:"log"`
	// Line is the most recent message, or that of the slowest operation. It is untrusted text.
	Line  string           `json:"line"`
	Level cluster.LogLevel `json:"level" jsonschema:"enum=warning,enum=error,enum=fatal"`
	// Count is the number of similar messages on all of Nodes, in the part of the logs that was read.
	Count int `json:"count"`
	// First and Last are on this machine's clock. They are zero if the log has no timestamps.
	First time.Time `json:"first,omitzero"`
	Last  time.Time `json:"last,omitzero"`
	// AgeSeconds is the time from Last to the snapshot, or 0 if Last is zero.
	AgeSeconds float64 `json:"ageSeconds"`
	// LineAgeSeconds is the age of Line. It is omitted unless Line is the slowest operation, and not the last.
	LineAgeSeconds float64 `json:"lineAgeSeconds,omitempty"`
	// Ongoing is true if the message is still being logged.
	Ongoing bool `json:"ongoing,omitempty"`
}

// LogName returns the name of a log on screen. The kernel log also has the messages of Talos, so it is named after the
// talosctl command that prints it.
func LogName(log string) string {
	if log == cluster.KernelLog {
		return "dmesg"
	}
	return log
}

// maxQuoteLength is the length of a quoted log line that fills four indented lines of an 80-column terminal.
const maxQuoteLength = 240

// Quote returns the line in quotation marks, printable and shortened.
func (l LogLine) Quote() string { return `"` + evidence.Shorten(l.Line, maxQuoteLength) + `"` }

// Source describes where and when the line was logged, such as "etcd on cp-1 (31 times, last 2h ago)".
func (l LogLine) Source() string {
	return fmt.Sprintf("%s on %s (%s)", LogName(l.Log), text.List(l.Nodes), l.describeFrequency())
}

// String returns a text such as `etcd on cp-1 logged "slow fdatasync" (31 times, last 2h ago)`.
func (l LogLine) String() string {
	verb := "logged"
	if l.Ongoing {
		verb = "keeps logging"
	}
	return fmt.Sprintf("%s on %s %s %s (%s)", LogName(l.Log), text.List(l.Nodes), verb, l.Quote(), l.describeFrequency())
}

func (l LogLine) describeFrequency() string {
	frequency := describeFrequency(l.Count, l.Last, l.AgeSeconds)
	if l.LineAgeSeconds == 0 {
		return frequency
	}
	return "this line " + text.ApproximateDuration(time.Duration(l.LineAgeSeconds)*time.Second) + " ago; " + frequency
}

// describeFrequency returns a text such as "once, 5m ago" or "31 times, last 2h ago".
func describeFrequency(count int, last time.Time, ageSeconds float64) string {
	times, lead := fmt.Sprintf("%d times", count), ", last "
	if count == 1 {
		times, lead = "once", ", "
	}
	if last.IsZero() {
		return times
	}
	return times + lead + text.ApproximateDuration(time.Duration(max(ageSeconds, 1))*time.Second) + " ago"
}

// ageSeconds returns the whole seconds from t to the snapshot. Logs are read after the snapshot starts, so t can be later.
func (a *Assessment) ageSeconds(t time.Time) float64 {
	if t.IsZero() {
		return 0
	}
	return max(0, a.Snapshot.TakenAt.Sub(t).Round(time.Second).Seconds())
}

func (a *Assessment) newLogLines(groups []evidence.Group) (lines []LogLine) {
	for _, g := range groups {
		line := LogLine{
			Nodes: g.Nodes, Log: g.Log, Line: g.Line, Level: g.Level, Count: g.Count,
			First: g.First, Last: g.Last, AgeSeconds: a.ageSeconds(g.Last), Ongoing: g.IsOngoing(a.Snapshot.TakenAt),
		}
		if age := a.ageSeconds(g.LineAt); age != line.AgeSeconds {
			line.LineAgeSeconds = age
		}
		lines = append(lines, line)
	}
	return lines
}
