// Package logparse splits the logs of Talos services and containers into entries. Its results are not redacted.
package logparse

import "time"

// MaxMessageLength limits a message, in bytes. An image pull error can have over 1,000, and ends with its cause.
const MaxMessageLength = 4000

// Severity ranks log lines by how likely they are to explain an exit.
type Severity int

// The severities, in ascending order.
const (
	Info  Severity = iota
	Plain          // text without a level
	Warning
	Failure
	Fatal
)

// Entry is a log line without its header.
type Entry struct {
	Severity Severity
	Message  string
	At       time.Time // zero if unknown
	Fields   string    // the JSON object with the structured fields of the line, or ""
	isBare   bool      // the line had no header, like usage text and stack traces
}

// AppendLine adds a continuation line to a message that can be shown. Package redact decides which lines to keep.
func (e *Entry) AppendLine(line string) {
	if e.Severity >= Plain && e.Message != "" && len(e.Message) < MaxMessageLength {
		e.Message += "\n" + line
	}
}
