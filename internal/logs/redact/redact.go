// Package redact removes secrets from the text that nodes and commands return, before vipctl prints or stores that text.
package redact

import (
	"regexp"
	"strings"

	"github.com/vipctl/vipctl/internal/logs/logparse"
	"github.com/vipctl/vipctl/internal/util/text"
)

const (
	// MaxLineLength is the length in bytes at which a log line is truncated.
	MaxLineLength = 500
	// contextLength limits the text that is examined before a value, in bytes, which keeps the time linear.
	contextLength = 100

	redacted = "[redacted]"
	// lastLogPrefix introduces the end of a service's log, which Talos 1.12 and later quotes in the service's events.
	lastLogPrefix = ` (last log "`
	lastLogSuffix = `")`
)

// Text reduces text from a node to one printable line, without the parts that can hold a secret: payloads, URL
// credentials and queries, the values of named fields, and random-looking words. The text must still have its line
// breaks. Text cannot recognize a secret that looks like an ordinary word and has no name next to it.
func Text(message string) string {
	if message == "" {
		return ""
	}
	parts := strings.SplitN(logparse.StripColors(message), lastLogPrefix, 3) // vipctl can append a second log to that of Talos
	line := redactMessage(parts[0])
	for _, part := range parts[1:] {
		log, isClosed := strings.CutSuffix(strings.TrimSpace(part), lastLogSuffix)
		line += lastLogPrefix + redactMessage(logparse.ReduceLastLog(log))
		if isClosed {
			line += lastLogSuffix
		}
	}
	return text.Truncate(line, logparse.MaxMessageLength)
}

// Line is Text for a log line, which has a lower length limit. It removes the middle of a longer line, because a
// wrapped error ends with the original error.
func Line(message string) string {
	line := Text(message)
	if len(line) <= MaxLineLength {
		return line
	}
	start := text.Truncate(line, MaxLineLength/3)
	return start + " " + strings.ToValidUTF8(line[len(line)-(MaxLineLength-len(start)-1):], "")
}

// missingKey matches the kubelet's error about a key that a Secret or ConfigMap lacks. The error has only names.
var missingKey = text.LazyRegexp(`^(Error syncing pod, skipping: )?couldn't find key [\w.-]+ in (Secret|ConfigMap) [a-z\d./-]+$`)

func redactMessage(message string) string {
	if missingKey().MatchString(message) {
		return message
	}
	line := dropStructures(dropContinuationLines(message))
	line = text.Printable(text.Truncate(text.OneLine(line), 2*logparse.MaxMessageLength))
	line = redactMatches(line, urlSecrets)
	mentionsCredential := credentialMention().MatchString(line) // the next steps can remove the mention
	line = redactMatches(line, payloads)
	line = replaceGroup(line, afterPassword(), redactPassword)
	line = redactNamedValues(line)
	if mentionsCredential {
		line = replaceGroup(line, shortQuotation(), redactUnlessName)
		line = replaceGroup(line, passwordLike(), redactUnlessName)
	}
	return replaceGroup(line, longWord(), redactRandomWord)
}

// replaceGroup replaces the first group of each match with the result of replace, which also receives the surrounding text.
func replaceGroup(line string, pattern *regexp.Regexp, replace func(before, value, after string) string) string {
	var out strings.Builder
	copied := 0
	for _, match := range pattern.FindAllStringSubmatchIndex(line, -1) {
		start, end := match[2], match[3]
		out.WriteString(line[copied:start] + replace(line[max(0, start-contextLength):start], line[start:end], line[end:]))
		copied = end
	}
	return out.String() + line[copied:]
}

var (
	lineBreak = text.LazyRegexp(`\r?\n|\\+n`)
	// errorIntroduction matches a line whose error is on the next line. klog starts a multi-line value with "=<".
	errorIntroduction = text.LazyRegexp(`((occurred|errors?|failed):|err=<)\s*$`)
	// errorListItem matches a line of a list of Go errors. The kernel log has a space in place of the tab.
	errorListItem = text.LazyRegexp(`^(\t|\\+t| )\S`)
)

// dropContinuationLines keeps the first line of a message, and the following lines for as long as they are errors.
// Other lines are documents, command output or stack traces.
func dropContinuationLines(message string) string {
	const maxLines = 10
	lines := lineBreak().Split(strings.TrimSpace(message), maxLines+1)
	isList := strings.Contains(lines[0], "occurred:")
	end := 1
	for ; end < min(len(lines), maxLines); end++ {
		isItem := (isList || strings.HasSuffix(lines[end-1], ":")) && errorListItem().MatchString(lines[end])
		if !isItem && !errorIntroduction().MatchString(lines[end-1]) {
			break
		}
	}
	return strings.Join(lines[:end], " ")
}

var (
	// harmlessBraces matches a line whose only braces are empty, are quoted by a parser, or enclose kernel flags, addresses,
	// a taint or a netlink message.
	harmlessBraces = text.LazyRegexp(`^([^{}]|'[{}]'|\{\d?\}|\{ (([A-Z]\w{1,10}|10B8B|[\d.-]+D?|[a-z_]+) )+\}|\{("[\d.:/]{7,}",? ?)+\}|` +
		`\{[\w.-]+\.io/[\w-]+: (true)?\}|\{Family:\d+( \w+:(\{\w+:)?([\da-f.:/]+|<nil>|\[\]))+\}+)*$`)
	// publicFields matches the leading fields of a Go struct that identify an object or hold an error.
	publicFields = text.LazyRegexp(`^((s|msg|code|desc|Addr|ServerName|Name|Namespace|Uid|Attempt): ?("[^"{}]*"|[\w.-]+)(, ?|$))*`)
)

// dropStructures drops everything from the first brace to the last, which covers Go structs, protobuf messages and JSON.
// It does not match pairs of braces, because Go prints the strings in a struct without quotes.
func dropStructures(line string) string {
	first, last := strings.IndexAny(line, "{}"), strings.LastIndex(line, "}")
	if first < 0 || harmlessBraces().MatchString(line) {
		return line
	}
	before, after := line[:first], line[last+1:]
	if line[first] == '}' { // the start of the structure was cut off
		before = ""
	}
	if strings.Count(line, "{") > strings.Count(line, "}") || strings.Contains(after, "{") { // the end was cut off
		after = ""
	}
	fields := publicFields().FindString(line[first+1 : max(first+1, last)])
	if before+"{"+fields+"}"+after == line {
		return line
	}
	return before + "{" + fields + redacted + "}" + after
}

// payloads matches documents and command-line arguments. The groups are the text to keep before and after.
var payloads = []func() *regexp.Regexp{
	text.LazyRegexp(`(unknown keys found(?: during decoding:? |: )|-BEGIN |<\?xml|<!(?i:doctype)|<html).+`),
	text.LazyRegexp(`(\bmap|<\w+>)[\[<][^\]].*`),                             // a Go map or XML
	text.LazyRegexp(`(\[)(?:[^\[\],]|,\S)*[ "]--?[a-zA-Z](?:[^,]|,\S)*(\])`), // a list of flags; a list of errors contains ", "
	text.LazyRegexp(`(\[)(?:\d{1,3} ){5}[\d ]+(\])`),                         // a Go byte slice
	text.LazyRegexp(`( -p)[^\s"-]+([ "]|$)`),                                 // the password option of MySQL clients
}

// urlSecrets matches the parts of a URL that can be secret. The groups are the text to keep before and after.
var urlSecrets = []func() *regexp.Regexp{
	// A password can contain any character, so the userinfo extends to the last "@". An image digest is not a host.
	text.LazyRegexp(`(://)(?:[^\s/:"]*:[^\d"/][^"]*|\S*)(@(?:[^s]|s[^h]|sh[^a]|sha\D))`),
	text.LazyRegexp(`(^|[\s"'=(])[\w.-]+:[^\s/]\S*(@(?:[^s]|s[^h]|sh[^a]|sha\D))`), // userinfo without a scheme
	text.LazyRegexp(`(://)[\w.-]+:[^\d\s/"\\][^\s"]*()`),                           // userinfo that was cut off
	text.LazyRegexp(`(/[^\s"?#]*[?#])[^\s"]*[^\s"\\:]()`),                          // a query or fragment
}

func redactMatches(line string, patterns []func() *regexp.Regexp) string {
	for _, pattern := range patterns {
		line = pattern().ReplaceAllString(line, "${1}"+redacted+"${2}")
	}
	return line
}
