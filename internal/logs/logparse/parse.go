package logparse

import (
	"cmp"
	"encoding/json"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// Patterns for log headers, and for messages that are fatal regardless of their level.
var (
	runtimeHeader  = regexp.MustCompile(`^(\S+Z) std(?:out|err) ([FP]) `)
	staticPodField = regexp.MustCompile(`"pod":(?:\{"name":"|"kube-system/)(kube-(?:apiserver|controller-manager|scheduler))-`)
	klogHeader     = regexp.MustCompile(`^([IWEF])(\d{4} [\d:.]+) +\d+ \S+\] `)
	etcd34Header   = regexp.MustCompile(`^\d{4}-\d\d-\d\d [\d:.]+ ([A-Z]) \| `)
	zapHeader      = regexp.MustCompile(`^(\d{4}-\S+)\s+(?i:(debug|info|warn|error|panic|fatal))\s+(\S+\.go:\d+\s+)?`)
	logfmtStart    = regexp.MustCompile(`^(time|ts|level)=`)
	goLogHeader    = regexp.MustCompile(`^\d{4}/\d\d/\d\d [\d:.]+ (\S+\.go:\d+: )?`)
	colorCodes     = regexp.MustCompile("\x1b\\[[0-9;]*m")
	fatalMessage   = regexp.MustCompile(`^(panic: |fatal error: |\[signal |Error: |"command failed"|command failed: |flag provided but not defined|etcdmain: )`)
	prefixes       = regexp.MustCompile(`^(Error: |command failed: |etcdmain: )`)
	quoted         = regexp.MustCompile(`^("(?:\\.|[^"\\])*").*? err=("(?:\\.|[^"\\])*")`) // the structured messages of klog
	field          = regexp.MustCompile(`\b(time|level|msg|error|err)=("(?:\\.|[^"\\])*"|\S+)`)
)

// usagePrefix starts the help text that a program prints after it has rejected its arguments.
const usagePrefix = "Usage:"

// ProgramLog parses the log of a service or container. It omits usage text and stack traces, and joins the lines
// of a multi-line message.
func ProgramLog(log string) (entries []Entry) {
	isHelp, isSplit := false, false
	var previous time.Time
	for line := range strings.Lines(log) {
		content, isRemainder := line, isSplit
		isSplit = false
		if m := runtimeHeader.FindStringSubmatch(line); m != nil {
			content, isSplit = line[len(m[0]):], m[2] == "P" // the container runtime splits lines at 16 KiB
		}
		if isRemainder {
			continue
		}
		e := Line(line)
		if e.At.Year() == 0 {
			e.At = inferYear(e.At, previous)
		}
		if e.isBare && e.At.IsZero() {
			e.At = previous
		}
		previous = e.At
		switch {
		case !e.isBare, strings.HasPrefix(content, "Error: "): // the error can follow the usage text
			isHelp = false
		case isHelp:
			continue
		case strings.HasPrefix(e.Message, usagePrefix): // the previous line has the error
			isHelp, e.Message = true, ""
			if len(entries) > 0 && entries[len(entries)-1].Severity != Info {
				entries[len(entries)-1].Severity = Fatal
			}
		case strings.HasPrefix(e.Message, "panic: "):
			isHelp = true
		case strings.HasPrefix(e.Message, "goroutine "): // a stack trace
			isHelp, e.Message = true, ""
		case e.Severity < Fatal && len(entries) > 0 && continuesMessage(entries[len(entries)-1].Message, content):
			entries[len(entries)-1].AppendLine(strings.TrimRight(content, "\r\n"))
			continue
		}
		entries = append(entries, e)
	}
	return entries
}

// inferYear adds the year that a klog timestamp lacks. It returns the zero time if the previous line has no time.
func inferYear(at, previous time.Time) time.Time {
	if previous.IsZero() {
		return previous
	}
	if at.Month() < previous.Month() {
		return at.AddDate(previous.Year()+1, 0, 0)
	}
	return at.AddDate(previous.Year(), 0, 0)
}

// continuesMessage reports whether a line without a header belongs to the previous message. Indented lines and single
// words are parts of a document, such as YAML, a PEM block or a list of environment variables.
func continuesMessage(previous, line string) bool {
	line = strings.TrimRight(line, " \r\n")
	if line == "" {
		return false
	}
	return strings.HasSuffix(previous, ":") || strings.IndexAny(line, " \t") == 0 || !strings.Contains(line, " ")
}

// Line splits a log line into its severity, time and message.
func Line(line string) Entry {
	if strings.HasPrefix(line, `{"level":"info"`) { // most of an etcd log, which is too long to decode twice
		return Entry{Severity: Info, Message: rawField(line, `"msg":"`), At: Time(cmp.Or(rawField(line, `"ts":"`), rawField(line, `"time":"`)))}
	}
	var receivedAt time.Time
	if m := runtimeHeader.FindStringSubmatch(line); m != nil {
		receivedAt, line = Time(m[1]), line[len(m[0]):]
	}
	line = strings.TrimSpace(StripColors(line))
	var e Entry
	switch {
	case strings.HasPrefix(line, "{"):
		e = parseJSON(line)
	case logfmtStart.MatchString(line):
		e = parseLogfmt(line)
	default:
		e = parseText(line)
	}
	e.At = cmp.Or(receivedAt, e.At)
	if fatalMessage.MatchString(e.Message) || strings.Contains(e.Message, "permanently removed from the cluster") {
		e.Severity = Fatal
	}
	if m := quoted.FindStringSubmatch(e.Message); m != nil {
		e.Message = Unquote(m[1]) + ": " + Unquote(m[2])
	}
	e.Message = strings.TrimSpace(prefixes.ReplaceAllString(e.Message, ""))
	return e
}

// StripColors removes ANSI color codes.
func StripColors(line string) string {
	if !strings.Contains(line, "\x1b") {
		return line
	}
	return colorCodes.ReplaceAllString(line, "")
}

// rawField returns the text between prefix and the next quotation mark.
func rawField(line, prefix string) string {
	_, rest, _ := strings.Cut(line, prefix)
	value, _, _ := strings.Cut(rest, `"`)
	return value
}

// Time parses a timestamp in one of the formats of the supported logs. It returns the zero time for other text.
func Time(value string) time.Time {
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04:05Z0700", time.DateTime, "2006/01/02 15:04:05", "0102 15:04:05"} {
		if at, err := time.Parse(layout, value); err == nil {
			return at.UTC()
		}
	}
	return time.Time{}
}

var levels = map[string]Severity{
	"panic": Fatal, "fatal": Fatal, "error": Failure, "warn": Warning, "warning": Warning,
	"F": Fatal, "C": Fatal, "E": Failure, "W": Warning,
}

// parseText parses the formats of klog, etcd 3.4, zap's console encoder and Go's log package, and lines without a header.
func parseText(line string) Entry {
	if m := klogHeader.FindStringSubmatch(line); m != nil {
		return Entry{Severity: levels[m[1]], Message: line[len(m[0]):], At: Time(m[2])}
	}
	if m := etcd34Header.FindStringSubmatch(line); m != nil {
		return Entry{Severity: levels[m[1]], Message: line[len(m[0]):], At: leadingTime(line)}
	}
	if m := zapHeader.FindStringSubmatch(line); m != nil {
		e := SplitFields(Entry{Message: strings.ReplaceAll(line[len(m[0]):], "\t", " "), At: Time(m[1])})
		e.Severity = levels[strings.ToLower(m[2])]
		return e
	}
	if header := goLogHeader.FindString(line); header != "" {
		return Entry{Severity: Plain, Message: line[len(header):], At: leadingTime(line)}
	}
	return Entry{Severity: Plain, Message: line, isBare: true}
}

func leadingTime(line string) time.Time { return Time(line[:min(len(line), len(time.DateTime))]) }

func parseJSON(line string) Entry {
	var fields struct {
		Level, Msg, Error, Err string
		TS, Time               any
		V                      *int
	}
	if json.Unmarshal([]byte(line), &fields) != nil {
		return Entry{Severity: Plain, Message: line, isBare: true}
	}
	e := Entry{Severity: levels[fields.Level], Message: withCause(fields.Msg, cmp.Or(fields.Error, fields.Err)), Fields: line}
	if m := staticPodField.FindStringSubmatch(line); m != nil && !strings.Contains(e.Message, m[1]) {
		e.Message = "pod " + m[1] + ": " + e.Message // keeps the message apart from those about workloads
	}
	switch {
	case fields.Level != "":
	case fields.V == nil: // the kubelet logs no level, and its errors have no verbosity
		e.Severity = Failure
	case *fields.V == 0 && fields.Err != "": // structured logging in Kubernetes has no level for warnings
		e.Severity = Warning
	}
	if fields.TS == nil {
		fields.TS = fields.Time
	}
	switch ts := fields.TS.(type) {
	case string:
		e.At = Time(ts)
	case float64: // the kubelet logs milliseconds
		if ts > 0 && ts < maxUnixMilli {
			e.At = time.UnixMilli(int64(ts)).UTC()
		}
	}
	return e
}

// maxUnixMilli excludes years that a snapshot cannot encode.
const maxUnixMilli = 1e14

func parseLogfmt(line string) Entry {
	fields := map[string]string{}
	for _, m := range field.FindAllStringSubmatch(line, -1) {
		fields[m[1]] = Unquote(m[2])
	}
	message := withCause(fields["msg"], cmp.Or(fields["error"], fields["err"]))
	return Entry{Severity: levels[fields["level"]], Message: message, At: Time(fields["time"])}
}

func withCause(message, cause string) string {
	if cause == "" {
		return message
	}
	return message + ": " + cause
}

// Unquote removes Go quotes from a string. It returns any other string unchanged.
func Unquote(message string) string {
	if bare, err := strconv.Unquote(message); err == nil {
		return bare
	}
	return message
}

// controllerError captures the error in the fields of a Talos message. The kernel truncates long messages, so the
// closing quotation mark can be missing.
var controllerError = regexp.MustCompile(`"error": "((?:\\.|[^"\\])*)`)

var unescape = strings.NewReplacer(`\"`, `"`, `\n`, "\n", `\t`, "\t", `\\`, `\`)

// SplitFields splits the JSON fields from a message, and appends the error in those fields to the message. A message with
// an error is a failure.
func SplitFields(e Entry) Entry {
	i := strings.Index(e.Message, ` {"`)
	if i < 0 {
		return e
	}
	e.Message, e.Fields = strings.TrimSuffix(e.Message[:i], ":"), e.Message[i+1:]
	if m := controllerError.FindStringSubmatch(e.Fields); m != nil && m[1] != "" {
		cause, _, _ := strings.Cut(m[1], `\n\n`) // a stack trace follows
		e.Message, e.Severity = withCause(e.Message, unescape.Replace(cause)), Failure
	}
	return e
}
