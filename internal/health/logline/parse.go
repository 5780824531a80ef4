package logline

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
	fatalMessage   = regexp.MustCompile(`^(panic: |fatal error: |\[signal |Error: |"command failed"|flag provided but not defined|etcdmain: )`)
	prefixes       = regexp.MustCompile(`^(Error: |command failed: |etcdmain: )`)
	quoted         = regexp.MustCompile(`^("(?:\\.|[^"\\])*").*? err=("(?:\\.|[^"\\])*")`) // the structured messages of klog
	field          = regexp.MustCompile(`\b(time|level|msg|error|err)=("(?:\\.|[^"\\])*"|\S+)`)
)

// usagePrefix starts the help text that a program prints after it has rejected its arguments.
const usagePrefix = "Usage:"

// parseProgramLog parses the log of a service or container. It omits usage text and stack traces, and joins the lines
// of a multi-line message.
func parseProgramLog(log string) (entries []entry) {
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
		e := parse(line)
		if e.at.Year() == 0 {
			e.at = inferYear(e.at, previous)
		}
		if e.isBare && e.at.IsZero() {
			e.at = previous
		}
		previous = e.at
		switch {
		case !e.isBare, strings.HasPrefix(content, "Error: "): // the error can follow the usage text
			isHelp = false
		case isHelp:
			continue
		case strings.HasPrefix(e.message, usagePrefix): // the previous line has the error
			isHelp, e.message = true, ""
			if len(entries) > 0 && entries[len(entries)-1].severity != info {
				entries[len(entries)-1].severity = fatal
			}
		case strings.HasPrefix(e.message, "panic: "):
			isHelp = true
		case strings.HasPrefix(e.message, "goroutine "): // a stack trace
			isHelp, e.message = true, ""
		case e.severity < fatal && len(entries) > 0 && continuesMessage(entries[len(entries)-1].message, content):
			entries[len(entries)-1].appendLine(strings.TrimRight(content, "\r\n"))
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

// parse splits a log line into its severity, time and message.
func parse(line string) entry {
	if strings.HasPrefix(line, `{"level":"info"`) { // most of an etcd log, which is too long to decode twice
		return entry{severity: info, message: rawField(line, `"msg":"`), at: parseTime(cmp.Or(rawField(line, `"ts":"`), rawField(line, `"time":"`)))}
	}
	var receivedAt time.Time
	if m := runtimeHeader.FindStringSubmatch(line); m != nil {
		receivedAt, line = parseTime(m[1]), line[len(m[0]):]
	}
	line = strings.TrimSpace(stripColors(line))
	var e entry
	switch {
	case strings.HasPrefix(line, "{"):
		e = parseJSON(line)
	case logfmtStart.MatchString(line):
		e = parseLogfmt(line)
	default:
		e = parseText(line)
	}
	e.at = cmp.Or(receivedAt, e.at)
	if fatalMessage.MatchString(e.message) || strings.Contains(e.message, "permanently removed from the cluster") {
		e.severity = fatal
	}
	if m := quoted.FindStringSubmatch(e.message); m != nil {
		e.message = unquote(m[1]) + ": " + unquote(m[2])
	}
	e.message = strings.TrimSpace(prefixes.ReplaceAllString(e.message, ""))
	return e
}

func stripColors(line string) string {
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

// parseTime parses a timestamp in one of the formats of the supported logs. It returns the zero time for other text.
func parseTime(value string) time.Time {
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04:05Z0700", time.DateTime, "2006/01/02 15:04:05", "0102 15:04:05"} {
		if at, err := time.Parse(layout, value); err == nil {
			return at.UTC()
		}
	}
	return time.Time{}
}

var levels = map[string]severity{
	"panic": fatal, "fatal": fatal, "error": failure, "warn": warning, "warning": warning,
	"F": fatal, "C": fatal, "E": failure, "W": warning,
}

// parseText parses the formats of klog, etcd 3.4, zap's console encoder and Go's log package, and lines without a header.
func parseText(line string) entry {
	if m := klogHeader.FindStringSubmatch(line); m != nil {
		return entry{severity: levels[m[1]], message: line[len(m[0]):], at: parseTime(m[2])}
	}
	if m := etcd34Header.FindStringSubmatch(line); m != nil {
		return entry{severity: levels[m[1]], message: line[len(m[0]):], at: leadingTime(line)}
	}
	if m := zapHeader.FindStringSubmatch(line); m != nil {
		e := splitFields(entry{message: strings.ReplaceAll(line[len(m[0]):], "\t", " "), at: parseTime(m[1])})
		e.severity = levels[strings.ToLower(m[2])]
		return e
	}
	if header := goLogHeader.FindString(line); header != "" {
		return entry{severity: plain, message: line[len(header):], at: leadingTime(line)}
	}
	return entry{severity: plain, message: line, isBare: true}
}

func leadingTime(line string) time.Time { return parseTime(line[:min(len(line), len(time.DateTime))]) }

func parseJSON(line string) entry {
	var fields struct {
		Level, Msg, Error, Err string
		TS, Time               any
		V                      *int
	}
	if json.Unmarshal([]byte(line), &fields) != nil {
		return entry{severity: plain, message: line, isBare: true}
	}
	e := entry{severity: levels[fields.Level], message: withCause(fields.Msg, cmp.Or(fields.Error, fields.Err)), fields: line}
	if m := staticPodField.FindStringSubmatch(line); m != nil && !strings.Contains(e.message, m[1]) {
		e.message = "pod " + m[1] + ": " + e.message // keeps the message apart from those about workloads
	}
	if fields.Level == "" && fields.V == nil { // the kubelet logs no level, and its errors have no verbosity
		e.severity = failure
	}
	if fields.TS == nil {
		fields.TS = fields.Time
	}
	switch ts := fields.TS.(type) {
	case string:
		e.at = parseTime(ts)
	case float64: // the kubelet logs milliseconds
		if ts > 0 && ts < maxUnixMilli {
			e.at = time.UnixMilli(int64(ts)).UTC()
		}
	}
	return e
}

// maxUnixMilli excludes years that a snapshot cannot encode.
const maxUnixMilli = 1e14

func parseLogfmt(line string) entry {
	fields := map[string]string{}
	for _, m := range field.FindAllStringSubmatch(line, -1) {
		fields[m[1]] = unquote(m[2])
	}
	message := withCause(fields["msg"], cmp.Or(fields["error"], fields["err"]))
	return entry{severity: levels[fields["level"]], message: message, at: parseTime(fields["time"])}
}

func withCause(message, cause string) string {
	if cause == "" {
		return message
	}
	return message + ": " + cause
}

// unquote removes Go quotes from a string. It returns any other string unchanged.
func unquote(message string) string {
	if bare, err := strconv.Unquote(message); err == nil {
		return bare
	}
	return message
}
