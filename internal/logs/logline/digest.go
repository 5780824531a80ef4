package logline

import (
	"cmp"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/vipctl/vipctl/internal/logs/logparse"
	"github.com/vipctl/vipctl/internal/logs/redact"
	"github.com/vipctl/vipctl/pkg/cluster"
)

const (
	// maxParsedGroups limits a digest that still includes startup noise, and maxGroups the final digest.
	maxParsedGroups = 300
	maxGroups       = 40
	// burstGap is the pause that ends a burst.
	burstGap  = time.Minute
	maxBursts = 16
	// maxFields and maxFieldLength limit the structured fields in a line. Longer values are request bodies and stack traces.
	maxFields      = 4
	maxFieldLength = 40
)

// Source describes the origin of a log.
type Source struct {
	// Name is a service, a container, or cluster.KernelLog.
	Name string
	// HasExited is true if the log ends with the exit of the program.
	HasExited bool
	// RecoveredAt is when a program that is healthy now last restarted, or zero. Later messages are ignored, because a
	// running program always logs some errors.
	RecoveredAt time.Time
	// IsHealthy is true if the program works and has not restarted.
	IsHealthy bool
}

// ManyErrors is the number of similar errors in the end of a log that a healthy kube-apiserver does not reach.
const ManyErrors = 20

// Digest groups the warnings and errors of a log. The result includes the noise of the node's startup, which
// DropNoise removes.
func Digest(source Source, log string) cluster.LogDigest {
	digest := cluster.LogDigest{Log: source.Name, Healthy: source.IsHealthy}
	isKernel := source.Name == cluster.KernelLog
	var entries []logparse.Entry
	if isKernel {
		entries = parseKernelLog(log)
	} else {
		entries = logparse.ProgramLog(log)
		classifyPlainText(entries, source.HasExited)
		demoteEtcdStartStopMessages(entries)
	}
	for _, e := range entries {
		digest.From, digest.To = cmp.Or(digest.From, e.At), cmp.Or(e.At, digest.To)
		if e.Message == talosReady || e.Message == logparse.EtcdReady {
			digest.ReadyAt = cmp.Or(digest.ReadyAt, e.At)
		}
	}
	if !source.RecoveredAt.IsZero() {
		entries = slices.DeleteFunc(entries, func(e logparse.Entry) bool { return e.At.After(source.RecoveredAt) })
	}
	digest.Groups = groupEntries(entries, isKernel)
	return limitGroups(digest, maxParsedGroups)
}

// classifyPlainText assigns a severity to the lines that have no level. The last line before an exit is an error.
func classifyPlainText(entries []logparse.Entry, hasExited bool) {
	isLast := hasExited
	for i, e := range slices.Backward(entries) {
		if e.Message == "" {
			continue
		}
		if e.Severity == logparse.Plain {
			entries[i].Severity = failureSeverity(e.Message)
			if isLast {
				entries[i].Severity = logparse.Failure
			}
		}
		isLast = false
	}
}

var logLevels = map[logparse.Severity]cluster.LogLevel{
	logparse.Warning: cluster.LogWarning, logparse.Failure: cluster.LogError, logparse.Fatal: cluster.LogFatal,
}

// unspecific matches the secondary errors that ExitReason accepts: other network errors, and failures without a reason.
var unspecific = regexp.MustCompile(`connect: |EOF\)$|: timeout$|: failed$|nodes? "\S+" not found|unable to load configmap based|Leaderelection lost`)

// groupEntries groups the warnings and errors, in the order of their first occurrence.
func groupEntries(entries []logparse.Entry, isKernelLog bool) (groups []cluster.LogGroup) {
	var latest []logparse.Entry // by group: the last or the slowest entry, with the highest severity of the group
	indexByKey, keyByTemplate := map[string]int{}, map[string]string{}
	for _, e := range entries {
		if e.Severity < logparse.Warning || e.Message == "" {
			continue
		}
		kind := ""
		if isKernelLog && !IsFromTalos(e.Message) && IsDiskError(e.Message) { // keep apart from errors of other devices
			kind = " (disk)"
		}
		template := normalize(e.Message) + kind
		key, ok := keyByTemplate[template]
		if !ok { // a short password could be recovered from a hash of the original message
			key = hash(normalize(redact.Text(e.Message)) + kind)
			keyByTemplate[template] = key
		}
		i, ok := indexByKey[key]
		if !ok {
			i, indexByKey[key] = len(groups), len(groups)
			groups, latest = append(groups, cluster.LogGroup{Key: key}), append(latest, e)
		}
		addOccurrence(&groups[i], e.At)
		highest := max(e.Severity, latest[i].Severity)
		if Took(e.Fields) >= Took(latest[i].Fields) {
			latest[i] = e
		}
		latest[i].Severity = highest
	}
	for i, e := range latest {
		g := &groups[i]
		g.Line, g.Level = redact.Line(redact.Text(e.Message)+describeFields(e.Fields)), logLevels[e.Severity]
		if !isKernelLog || (IsFromTalos(e.Message) && e.Severity < logparse.Fatal) { // a hardware timeout or a failed boot task is primary
			g.Secondary = IsSecondary(e.Message)
		}
		if !e.At.Equal(g.Last) {
			g.LineAt = e.At
		}
	}
	return groups
}

func addOccurrence(g *cluster.LogGroup, at time.Time) {
	g.Count++
	if at.IsZero() {
		return
	}
	if last := len(g.Bursts) - 1; last >= 0 && at.Sub(g.Last) < burstGap {
		if at.After(g.Last) { // the clock can step back
			g.Last, g.Bursts[last].To = at, at
		}
		g.Bursts[last].Count++
		return
	}
	g.First, g.Last = cmp.Or(g.First, at), at
	g.Bursts = append(g.Bursts, cluster.LogBurst{From: at, To: at, Count: 1})
	if len(g.Bursts) > maxBursts { // merge the two oldest
		g.Bursts[1].From = g.Bursts[0].From
		g.Bursts[1].Count += g.Bursts[0].Count
		g.Bursts = g.Bursts[1:]
	}
}

// normalize reduces a message to its words without digits, which removes numbers, IDs and addresses.
func normalize(message string) string {
	isSeparator := func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && r != '.' && r != ':' && r != '-'
	}
	var template strings.Builder
	for word := range strings.FieldsFuncSeq(message, isSeparator) {
		if !strings.ContainsAny(word, "0123456789") {
			template.WriteString(word)
			template.WriteByte(' ')
		}
	}
	return template.String()
}

// hash returns a short key for a template. It is the 64-bit FNV-1a hash.
func hash(template string) string {
	const offset, prime = 14695981039346656037, 1099511628211
	sum := uint64(offset)
	for _, b := range []byte(template) {
		sum = (sum ^ uint64(b)) * prime
	}
	return fmt.Sprintf("%016x", sum)
}

// headerFields lists the structured fields that are part of the header or the message.
var headerFields = []string{"level", "ts", "time", "v", "logger", "caller", "component", "msg", "error", "err", "stacktrace"}

// describeFields formats the first short, public values of a JSON object, as in " (took=2s)". It returns "" if there are none.
func describeFields(object string) string {
	decoder := json.NewDecoder(strings.NewReader(object))
	if _, err := decoder.Token(); err != nil {
		return ""
	}
	var fields []string
	for decoder.More() && len(fields) < maxFields {
		var value json.RawMessage
		key, err := decoder.Token()
		if err != nil || decoder.Decode(&value) != nil {
			break
		}
		name, text := fmt.Sprint(key), logparse.Unquote(string(value))
		isShort := text != "" && len(text) <= maxFieldLength && !strings.ContainsAny(text, "{[\"\n")
		if isShort && !slices.Contains(headerFields, name) && redact.IsPublicField(name, text) {
			fields = append(fields, name+"="+text)
		}
	}
	if len(fields) == 0 {
		return ""
	}
	return " (" + strings.Join(fields, ", ") + ")"
}

// limitGroups keeps at most limit groups. It prefers primary messages, then higher levels, then recent messages.
func limitGroups(digest cluster.LogDigest, limit int) cluster.LogDigest {
	if len(digest.Groups) <= limit {
		return digest
	}
	rank := func(g cluster.LogGroup) int {
		if g.Secondary {
			return -1
		}
		return slices.Index([]cluster.LogLevel{cluster.LogWarning, cluster.LogError, cluster.LogFatal}, g.Level)
	}
	ranked := slices.SortedStableFunc(slices.Values(digest.Groups), func(a, b cluster.LogGroup) int {
		return cmp.Or(cmp.Compare(rank(b), rank(a)), b.Last.Compare(a.Last))
	})
	keep := map[string]bool{}
	for _, g := range ranked[:limit] {
		keep[g.Key] = true
	}
	digest.Omitted += len(ranked) - limit
	digest.Groups = slices.DeleteFunc(slices.Clone(digest.Groups), func(g cluster.LogGroup) bool { return !keep[g.Key] })
	return digest
}
