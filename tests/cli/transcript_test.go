//go:build linux

package cli

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const (
	timePattern     = `(?:\d{4}-\d\d-\d\d )?\d\d:\d\d:\d\d|\d{8}T\d{6}Z`
	durationPattern = `(?:[\d.]+(?:ms|[smhd]))+`
	downtimePattern = `at most [\d.]+s|[\d.]+(?:-[\d.]+)?s(?: ±[\d.]+s)?`
	sizePattern     = `[\d.]+ [KM]iB|\d+ bytes`
)

// varyingValues lists the documented values that differ between runs. Any other text must be exact, including any other
// duration, such as a limit.
var varyingValues = []struct {
	name       string
	documented string // its group is the value
	actual     string
}{
	{"TIME", `(` + timePattern + `)`, timePattern},
	{"DOWNTIME", `([\d.]+s ±[\d.]+s|at most \d+\.\d\ds)`, downtimePattern},
	{"PREDICTION", `([\d.]+-[\d.]+s)\b`, downtimePattern}, // depends on the lease, which the tests shorten
	{"ELAPSED", `^(?:cp-\d v1\..* v1\.\S+|\S+ Active) (` + durationPattern + `)`, durationPattern},
	{"NUMBER", `(\d+) [\d.]+ [KM]iB`, `\d+`}, // a revision
	{"NUMBER", `(?:-rev|revision |total keys |total size )(\d+)`, `\d+`},
	{"SIZE", `(` + sizePattern + `)`, sizePattern},
	{"HASH", `hash ([0-9a-f]+)`, `[0-9a-f]+`},
	// If the second drill cuts the etcd leader's power, either other node can win, including the first drill's target.
	{"NODE", `^2 hard .* -> (cp-\d)`, `cp-\d`},
	{"NODE", `(cp-\d) acquired`, `cp-\d`},
}

// ellipsis omits lines if it stands alone, and otherwise the rest of its line.
const ellipsis = "..."

// problemLine matches the lines that a transcript must not omit.
var problemLine = regexp.MustCompile(`^([\d:]{8} )?(FAIL|WARN|warning:|error:|New problem:) `)

// electedLine matches the documented lines whose nodes depend on an election. The nodes of all other lines must be exact.
var electedLine = regexp.MustCompile(strings.Join([]string{
	`^cp-\d$|^[\d.]+$`, // the leader or the owner, for a script
	`^[\d.]+ cp-\d eth0 |^OK VIP |owned by|` + nodeRow.String(),
	`next in line|^\d cp-\d (owner|next|waiting) |crashes now`,
	`^This will reboot|power to cp-|cp-\d ->|lost power`,                                         // drills
	`, then cp-|Node order|goes last|Running the command|rejects existing|is done\.|^cp-\d v1\.`, // rolls
	`^cp-\d <NUMBER>|backups/etcd-`,                                                              // a backup can come from any member
}, "|"))

// nodeRow matches a row of the tables of "owner" and "etcd", which are sorted by node.
var nodeRow = regexp.MustCompile(`^cp-\d ([\d.]+ (yes|no)|leader|follower) `)

// normalizeLines returns the lines of text that have content, with single spaces.
func normalizeLines(text string) (lines []string) {
	for line := range strings.Lines(text) {
		if words := strings.Fields(line); len(words) > 0 {
			lines = append(lines, strings.Join(words, " "))
		}
	}
	return lines
}

// withPlaceholders replaces the varying values of a documented line with their names, as in "<TIME>".
func withPlaceholders(line string) string {
	for _, value := range varyingValues {
		for _, m := range slices.Backward(regexp.MustCompile(value.documented).FindAllStringSubmatchIndex(line, -1)) {
			line = line[:m[2]] + "<" + value.name + ">" + line[m[3]:]
		}
	}
	return line
}

// matchesLine reports whether a documented line with placeholders describes a line of the output.
func matchesLine(documented, line string) bool {
	documented, isCut := strings.CutSuffix(documented, " "+ellipsis)
	pattern := regexp.QuoteMeta(documented)
	for _, value := range varyingValues {
		pattern = strings.ReplaceAll(pattern, "<"+value.name+">", "(?:"+value.actual+")")
	}
	if isCut {
		pattern += `( .*)?`
	}
	return regexp.MustCompile("^" + pattern + "$").MatchString(line)
}

// matchOutput returns an error unless output consists of the documented lines. The candidates, such as "cp-1", may
// trade places in the lines that depend on an election, but in the same way in each line.
func matchOutput(documented, output string, candidates []string) error {
	want, got := normalizeLines(documented), normalizeLines(output)
	for i := range want {
		want[i] = withPlaceholders(want[i])
	}
	best := 0
	for _, elected := range permutations(candidates) {
		best = max(best, countMatchingLines(renameElected(want, candidates, elected), got))
	}
	switch {
	case best < len(want):
		return fmt.Errorf("the documented line %q is missing, or follows a line that the transcript omits", want[best])
	case best == len(want):
		return errors.New(`the transcript omits the end of the output, and "..." cannot omit a problem`)
	default:
		return nil
	}
}

// countMatchingLines returns how many of the first documented lines match, plus one if the output ends with the last.
func countMatchingLines(documented, output []string) int {
	switch {
	case len(documented) == 0 && len(output) == 0:
		return 1
	case len(documented) == 0:
		return 0
	case documented[0] == ellipsis:
		count := 1 + countMatchingLines(documented[1:], output)
		if len(output) > 0 && !problemLine.MatchString(output[0]) {
			count = max(count, countMatchingLines(documented, output[1:]))
		}
		return count
	case len(output) > 0 && matchesLine(documented[0], output[0]):
		return 1 + countMatchingLines(documented[1:], output[1:])
	default:
		return 0
	}
}

// renameElected replaces the hostname and address of from[i] with those of to[i] in the lines that depend on an election.
func renameElected(lines, from, to []string) []string {
	address := func(node string) string { return "10.5.0." + string(node[len("cp-")]+1) } // cp-1 is 10.5.0.2
	names := map[string]string{}
	for i := range from {
		names[from[i]], names[address(from[i])] = to[i], address(to[i])
	}
	renamed := slices.Clone(lines)
	tableStart := 0
	for i, line := range lines {
		if electedLine.MatchString(line) {
			renamed[i] = nodeName.ReplaceAllStringFunc(line, func(name string) string { return cmp.Or(names[name], name) })
		}
		if nodeRow.MatchString(line) {
			slices.Sort(renamed[tableStart : i+1])
		} else {
			tableStart = i + 1
		}
	}
	return renamed
}

var nodeName = regexp.MustCompile(`cp-\d+|10\.5\.0\.\d+`)

func permutations(items []string) (all [][]string) {
	if len(items) == 0 {
		return [][]string{nil}
	}
	for _, rest := range permutations(items[1:]) {
		for i := range len(rest) + 1 {
			all = append(all, slices.Insert(slices.Clone(rest), i, items[0]))
		}
	}
	return all
}

func TestMatchOutput(t *testing.T) {
	const owners = "cp-1 10.5.0.2 yes Reachable\ncp-2 10.5.0.3 no Reachable"
	for _, tt := range []struct {
		name, documented, output string
		want                     bool
	}{
		{"omitted lines", "...\na b\n...\ne\n...", "first\na  b\nc\nd\ne\n", true},
		{"line that is cut short", "a b ...", "a b c", true},
		{"measured times", "09:38:46 took 62.4s ±0.3s of 61.8-65.5s", "14:00:01 took at most 0.1s of 6.8-10.5s", true},
		{"revision and size", "Valid 43 84.0 KiB a-rev43", "Valid 7 0.1 MiB a-rev7", true},
		{"another owner", owners, "cp-1 10.5.0.2 no Reachable\ncp-2 10.5.0.3 yes Reachable", true},
		{"another failover", "cp-1 -> cp-2", "cp-3 -> cp-1", true},

		{"constant duration", "retrying for 2m", "retrying for 5m", false},
		{"constant prediction", "at most 0.09s at most 1s PASS", "at most 0.09s at most 3s PASS", false},
		{"downtime instead of none", "none PASS", "2.1s ±1s PASS", false},
		{"slow drill", "at most 0.09s PASS", "2.1s ±1s PASS (slow)", false},
		{"unmarked omission", "a\nc", "a\nb\nc", false},
		{"unmarked omission at the start", "b", "a\nb", false},
		{"unmarked omission at the end", "a", "a\nb", false},
		{"output of a silent command", "", "a", false},
		{"omitted warning", "a\n...\nc", "a\nwarning: b\nc", false},
		{"omitted warning of a roll", "...\nc", "09:38:46 warning: b\nc", false},
		{"omitted check", "OK Nodes\n...", "OK Nodes\nWARN etcd", false},
		{"count", "2/3 healthy", "3/3 healthy", false},
		{"version", "cp-1 v1.14.5 PASS", "cp-1 v1.14.6 PASS", false},
		{"port", "endpoint: https://10.5.0.2:6443", "endpoint: https://10.5.0.2:443", false},
		{"address", "endpoint: https://10.5.0.2:6443", "endpoint: https://10.5.0.3:6443", false},
		{"VIP", "OK VIP 10.5.0.50 on cp-1", "OK VIP 10.5.0.60 on cp-1", false},
		{"failed node", "FAIL cp-1 is unreachable", "FAIL cp-2 is unreachable", false},
		{"owner that is no candidate", "OK VIP 10.5.0.50 on cp-4", "OK VIP 10.5.0.50 on cp-1", false},
		{"address of another node", "cp-1 10.5.0.3 yes Reachable", owners, false},
		{"two nodes for one", "Cutting power to cp-1\nRestoring power to cp-1", "Cutting power to cp-2\nRestoring power to cp-3", false},
		{"one node for two", "cp-1 -> cp-2", "cp-3 -> cp-3", false},
		{"order", "a\nb", "b\na", false},
		{"start of a line", "1s PASS\n...", "1s PASS (new problems)\nend", false},
		{"start of the last line", "1s PASS", "1s PASS (new problems)", false},
		{"end of a line", "ready", "not ready", false},
	} {
		if err := matchOutput(tt.documented, tt.output, []string{"cp-1", "cp-2", "cp-3"}); (err == nil) != tt.want {
			t.Errorf("%s: %v; want a match: %t", tt.name, err, tt.want)
		}
	}
}
