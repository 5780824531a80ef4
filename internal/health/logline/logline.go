// Package logline finds the one line in a log that says why a program has ended, or what the kernel and Talos report as broken.
// In doubt it finds none: most errors in a log are consequences, or harmless.
package logline

import (
	"cmp"
	"encoding/json"
	"regexp"
	"strconv"
	"strings"

	"github.com/vipctl/vipctl/internal/util/text"
)

// longest is the length at which a line is cut, in bytes.
const longest = 500

// severity orders lines by how likely they are to be the reason.
type severity int

const (
	chatter severity = iota
	plain            // text without a level
	warning
	failure
	fatal
)

// entry is a line of a log without its header.
type entry struct {
	severity severity
	words    string
	isBare   bool // it had no header, as help and the trace of a panic have none
}

// ExitReason returns the line that says why a program has ended, "" if none does for certain. With isFatal, the line itself says that
// it ended the program. The log can be that of a container or of a service of Talos. Only call it for a program that has ended: one
// that runs always logs some error.
func ExitReason(log string) (line string, isFatal bool) {
	var best entry
	isHelp, before := false, ""
	for line := range strings.Lines(log) {
		e := parse(line)
		switch {
		case !e.isBare:
			isHelp = false
		case isHelp:
			continue
		case strings.HasPrefix(e.words, "Usage:"): // the line before it says what is wrong
			isHelp, e = true, entry{fatal, before, true}
		case strings.HasPrefix(e.words, "panic: "):
			isHelp = true
		case strings.HasPrefix(e.words, "goroutine "): // the trace of a crash
			isHelp, e.words = true, ""
		}
		before = e.words
		switch {
		case isServing(e.words): // what it logged before did not end it
			best = entry{}
		case e.words == "" || isConsequence(e.words):
		case e.severity == fatal && best.severity == fatal: // the first one is the cause of the others
		case e.severity >= max(best.severity, plain):
			best = e
		}
	}
	if best.severity < plain {
		return "", false
	}
	return show(best.words), best.severity == fatal
}

func isServing(words string) bool { return words == "ready to serve client requests" }

// Headers of lines, and what ends a program whatever its level says.
var (
	ofRuntime = regexp.MustCompile(`^\S+Z std(out|err) [FP] `)
	ofKlog    = regexp.MustCompile(`^([IWEF])\d{4} [\d:.]+ +\d+ \S+\] `)
	ofEtcd34  = regexp.MustCompile(`^\d{4}-\d\d-\d\d [\d:.]+ ([A-Z]) \| `)
	ofGoLog   = regexp.MustCompile(`^\d{4}/\d\d/\d\d [\d:.]+ (\S+\.go:\d+: )?`)
	colours   = regexp.MustCompile("\x1b\\[[0-9;]*m")
	ends      = regexp.MustCompile(`^(panic: |fatal error: |\[signal |Error: |"command failed"|flag provided but not defined|etcdmain: )|permanently removed from the cluster`)
	prefixes  = regexp.MustCompile(`^(Error: |command failed: |etcdmain: )`)
	quoted    = regexp.MustCompile(`^("(?:\\.|[^"\\])*").*? err=("(?:\\.|[^"\\])*")`) // the structured messages of klog
	field     = regexp.MustCompile(`\b(level|msg|error|err)=("(?:\\.|[^"\\])*"|\S+)`)
)

// parse takes the header off a line.
func parse(line string) entry {
	line = strings.TrimSpace(colours.ReplaceAllString(ofRuntime.ReplaceAllString(line, ""), ""))
	e := entry{plain, line, true}
	switch {
	case strings.HasPrefix(line, "{"):
		e = ofJSON(line)
	case strings.Contains(line, "level="):
		e = ofFields(line)
	default:
		for _, header := range []*regexp.Regexp{ofKlog, ofEtcd34} {
			if m := header.FindStringSubmatch(line); m != nil {
				level := map[string]severity{"W": warning, "E": failure, "F": fatal, "C": fatal}[m[1]]
				e = entry{level, line[len(m[0]):], false}
			}
		}
		if header := ofGoLog.FindString(line); header != "" {
			e = entry{plain, line[len(header):], false}
		}
	}
	if ends.MatchString(e.words) {
		e.severity = fatal
	}
	if m := quoted.FindStringSubmatch(e.words); m != nil {
		e.words = unquote(m[1]) + ": " + unquote(m[2])
	}
	e.words = strings.TrimSpace(prefixes.ReplaceAllString(e.words, ""))
	return e
}

var levels = map[string]severity{"panic": fatal, "fatal": fatal, "error": failure, "warn": warning, "warning": warning}

func ofJSON(line string) entry {
	var said struct {
		Level, Msg, Error, Err string
		V                      *int
	}
	if json.Unmarshal([]byte(line), &said) != nil {
		return entry{plain, line, true}
	}
	e := entry{levels[said.Level], said.Msg, false}
	if said.Level == "" && said.V == nil { // the kubelet's has no level, and an error no verbosity
		e.severity = failure
	}
	if why := cmp.Or(said.Error, said.Err); why != "" {
		e.words += ": " + why
	}
	return e
}

func ofFields(line string) entry {
	said := map[string]string{}
	for _, m := range field.FindAllStringSubmatch(line, -1) {
		said[m[1]] = unquote(m[2])
	}
	e := entry{levels[said["level"]], said["msg"], false}
	if why := cmp.Or(said["error"], said["err"]); why != "" {
		e.words += ": " + why
	}
	return e
}

// unquote returns a text in Go's quotes without them, and any other as it is.
func unquote(words string) string {
	if bare, err := strconv.Unquote(words); err == nil {
		return bare
	}
	return words
}

// consequences are errors that follow from others: of another program that does not answer, or of the end itself.
var consequences = regexp.MustCompile(`^fatal error: fault$|connection refused|deadline exceeded|exit code|exit status|back-off|leaderelection lost|` +
	`Client\.Timeout exceeded|context canceled|use of closed network connection|i/o timeout|connection reset|EOF$`)

func isConsequence(words string) bool { return consequences.MatchString(words) }

// secret matches lines that may hold a secret.
var secret = regexp.MustCompile(`(?i)bearer |eyJ|BEGIN |password|token=|secret=|://[^/\s]*@|PrivateKey`)

// show makes a line fit to be read and saved: "" if it may hold a secret.
func show(words string) string {
	if secret.MatchString(words) {
		return ""
	}
	return text.Short(text.Printable(text.OneLine(words)), longest)
}
