package cluster

import "time"

// LogDigest summarizes the warnings and errors in one log of one node. Its times are from the node's clock.
type LogDigest struct {
	// Log names the log: a service or container such as etcd or kube-apiserver, or KernelLog.
	Log string `json:"log"`
	// Healthy is true if the log was read although its program was healthy. A snapshot then keeps only the frequent
	// errors, and the messages that a failing instance of the program also logs.
	Healthy bool `json:"healthy,omitempty"`
	// From and To delimit the period that was read. They are zero if no line had a timestamp.
	From time.Time `json:"from,omitzero"`
	To   time.Time `json:"to,omitzero"`
	// Truncated is true if the log had older lines that were not read or that the node has discarded.
	Truncated bool `json:"truncated,omitempty"`
	// ReadyAt is when the log first reported a completed startup. It is zero if the log has no such message.
	ReadyAt time.Time `json:"readyAt,omitzero"`
	// Error is the reason why the log could not be read, or "" if it was read.
	Error string `json:"error,omitempty"`
	// Groups lists the groups of equal messages in the order of their first occurrence.
	Groups []LogGroup `json:"groups,omitempty"`
	// Omitted is the number of groups that were dropped to limit the size of the digest.
	Omitted int `json:"omitted,omitempty"`
}

// LogGroup is a set of log messages that differ only in numbers, IDs and addresses.
type LogGroup struct {
	// Key identifies the group. Equal messages have the same key on every node.
	Key string `json:"key"`
	// Line is the most recent message, or that of the slowest operation, without its header. It is a single line with secrets redacted.
	Line  string   `json:"line"`
	Level LogLevel `json:"level" jsonschema:"enum=warning,enum=error,enum=fatal"`
	Count int      `json:"count"`
	// First and Last are the times of the first and last message, or zero if the log has no timestamps.
	First time.Time `json:"first,omitzero"`
	Last  time.Time `json:"last,omitzero"`
	// LineAt is the time of Line, if that differs from Last.
	LineAt time.Time `json:"lineAt,omitzero"`
	// Secondary is true if the message only reports an unreachable dependency, such as a refused
	// connection or a timeout. Such a message is rarely the cause of a failure.
	Secondary bool `json:"secondary,omitempty"`
	// Bursts lists the periods in which the message occurred, oldest first. It omits messages without a timestamp.
	Bursts []LogBurst `json:"bursts,omitempty"`
}

// LogBurst is a period in which a message occurred repeatedly.
type LogBurst struct {
	From  time.Time `json:"from"`
	To    time.Time `json:"to"`
	Count int       `json:"count"`
}

// LogLevel is the severity of a log message.
type LogLevel string

// The log levels, from lowest to highest.
const (
	LogWarning LogLevel = "warning"
	LogError   LogLevel = "error"
	LogFatal   LogLevel = "fatal" // the program exited, or a boot task failed
)

// ControllerFailure is a series of failed attempts of a Talos controller. Its times are on the node's clock.
type ControllerFailure struct {
	// Controller is a name such as k8s.KubeletSpecController.
	Controller string `json:"controller"`
	// Error is the error of the last attempt, as a single line with secrets redacted.
	Error string `json:"error"`
	// Count is the number of attempts from First to Last, in the part of the log that was read.
	Count int       `json:"count"`
	First time.Time `json:"first"`
	Last  time.Time `json:"last"`
	// RecoveredAt is set if Talos has restarted the controller since Last. It is the time at which that attempt has run
	// for long enough to count as a success, which can be later than the snapshot.
	RecoveredAt time.Time `json:"recoveredAt,omitzero"`
}
