//go:build linux

package cli

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const (
	durationPattern = `(at most )?\b([\d.]+-)?([\d.]+(ms|[smhd]))+\b( ±[\d.]+s)?`
	sizePattern     = `[\d.]+ [KM]iB`
)

// varyingValues lists the values that differ between runs, each with its placeholder.
var varyingValues = []struct {
	pattern     *regexp.Regexp
	placeholder string
}{
	{regexp.MustCompile(`(\d{4}-\d\d-\d\d )?\d\d:\d\d:\d\d|\d{8}T\d{6}Z`), "TIME"},
	{regexp.MustCompile(durationPattern), "DURATION"},
	{regexp.MustCompile(`(none|DURATION) PASS( \(slow\))?`), "DURATION PASS"},
	{regexp.MustCompile(`\d+ ` + sizePattern), "REVISION SIZE"},
	{regexp.MustCompile(sizePattern + `|\d+ bytes`), "SIZE"},
	{regexp.MustCompile(`(-rev|revision |total keys |total size )\d+`), "${1}NUMBER"},
	{regexp.MustCompile(`hash [0-9a-f]+`), "hash HASH"},
	// If the second drill cuts the etcd leader's power, either other node can win, including the first drill's target.
	{regexp.MustCompile(`^(2 hard .* ->) cp-\d`), "$1 NODE"},
	{regexp.MustCompile(`cp-\d acquired`), "NODE acquired"},
}

// electedLine matches the normalized lines whose nodes depend on an election. The nodes of all other lines must be exact.
var electedLine = regexp.MustCompile(strings.Join([]string{
	`^cp-\d$|^[\d.]+$`, // the leader or the owner, for a script
	`^[\d.]+ cp-\d eth0 |^OK VIP |owned by|` + nodeRow.String(),
	`next in line|^\d cp-\d (owner|next|waiting) |crashes now`,
	`^This will reboot|power to cp-|cp-\d ->|lost power`,                        // drills
	`, then cp-|Node order|goes last|Running the command|is done\.|^cp-\d v1\.`, // rolls
	`^cp-\d REVISION|backups/etcd-`,                                             // a backup can come from any member
}, "|"))

// nodeRow matches a row of the tables of "owner" and "etcd", which are sorted by node.
var nodeRow = regexp.MustCompile(`^cp-\d ([\d.]+ (yes|no)|leader|follower) `)

// normalizeLines returns the lines of text that have content, with single spaces and without the values that vary.
func normalizeLines(text string) (lines []string) {
	for line := range strings.Lines(text) {
		line = strings.Join(strings.Fields(line), " ")
		for _, value := range varyingValues {
			line = value.pattern.ReplaceAllString(line, value.placeholder)
		}
		if line != "" && line != "..." {
			lines = append(lines, line)
		}
	}
	return lines
}

// matchOutput returns an error unless output has the documented lines in order. The candidates, such as "cp-1", may
// trade places in the lines that depend on an election, but in the same way in each line.
func matchOutput(documented, output string, candidates []string) error {
	want, got := normalizeLines(documented), strings.Join(normalizeLines(output), "\n")
	best := 0
	for _, elected := range permutations(candidates) {
		best = max(best, countMatchingLines(renameElected(want, candidates, elected), got))
	}
	if best < len(want) {
		return fmt.Errorf("the documented line %q is missing or out of order", want[best])
	}
	return nil
}

// countMatchingLines returns how many of the first documented lines match. The documentation may omit and wrap lines,
// and cut a line short with "...".
func countMatchingLines(documented []string, output string) int {
	const wrapOrLaterLine = `( |\n(.*\n)*)`
	pattern := `(?m)^`
	for i, line := range documented {
		line, isCut := strings.CutSuffix(line, " ...")
		pattern += regexp.QuoteMeta(line)
		if isCut {
			pattern += `( .*)?`
		}
		end := `( |$)`
		if i == len(documented)-1 {
			end = `$`
		}
		if !regexp.MustCompile(pattern + end).MatchString(output) {
			return i
		}
		pattern += wrapOrLaterLine
	}
	return len(documented)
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
		{"omitted and wrapped lines", "a b\n  c\n...\ne", "first\na  b c\nd\ne\nlast\n", true},
		{"line that is cut short", "a b ...", "a b c", true},
		{"times", "09:38:46 took 62.4s ±0.3s of 61.8-65.5s", "14:00:01 took at most 0.1s of 1m5s", true},
		{"revision and size", "Valid 43 84.0 KiB a-rev43", "Valid 7 0.1 MiB a-rev7", true},
		{"slow machine", "none PASS", "2.1s ±1s PASS (slow)", true},
		{"another owner", owners, "cp-1 10.5.0.2 no Reachable\ncp-2 10.5.0.3 yes Reachable", true},
		{"another failover", "cp-1 -> cp-2", "cp-3 -> cp-1", true},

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
		{"start of a line", "1s PASS\nend", "1s PASS (new problems)\nend", false},
		{"start of the last line", "1s PASS", "1s PASS (new problems)", false},
		{"end of a line", "ready", "not ready", false},
	} {
		if err := matchOutput(tt.documented, tt.output, []string{"cp-1", "cp-2", "cp-3"}); (err == nil) != tt.want {
			t.Errorf("%s: %v; want a match: %t", tt.name, err, tt.want)
		}
	}
}
