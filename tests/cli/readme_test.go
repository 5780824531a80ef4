//go:build linux

package cli

import (
	"fmt"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// readRepoFile reads a file of the repository.
func readRepoFile(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("..", "..", name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// measuredTimes returns the shortest and longest times in the rows of docs/measurements.md that begin with the prefix.
// The columns, counted from 0, must contain times in seconds.
func measuredTimes(t *testing.T, prefix string, columns ...int) (shortest, longest float64) {
	t.Helper()
	var times []float64
	for line := range strings.Lines(readRepoFile(t, "docs/measurements.md")) {
		if !strings.HasPrefix(line, prefix) {
			continue
		}
		cells := strings.Split(line, "|")[1:]
		for _, column := range columns {
			for _, number := range regexp.MustCompile(`[\d.]+`).FindAllString(cells[column], -1) {
				seconds, err := strconv.ParseFloat(number, 64)
				if err != nil {
					t.Fatalf("%s: %v", line, err)
				}
				times = append(times, seconds)
			}
		}
	}
	if len(times) == 0 {
		t.Fatalf("docs/measurements.md has no times in rows that begin with %q", prefix)
	}
	return slices.Min(times), slices.Max(times)
}

// Both columns of the README's failover times must match the rounded values in docs/measurements.md. The times for
// a crash span those of the lab and those of Talos's own code.
func TestREADMEMatchesMeasuredFailoverTimes(t *testing.T) {
	const (
		rangeColumn                   = 4    // in the table without fast failover
		shortestColumn, longestColumn = 2, 4 // in the table with fast failover
	)
	var planned float64
	for _, mode := range []string{"graceful", "powercycle", "shutdown"} {
		_, longest := measuredTimes(t, "| "+mode+" |", rangeColumn)
		planned = max(planned, longest)
	}
	rows := []string{fmt.Sprintf("| Reboot or shutdown | less than %.1fs |", math.Ceil(planned*10)/10)}
	for _, role := range []struct {
		readme, measurements string
		talosColumn          int // in the table of Talos's own code
	}{
		{readme: "follower", measurements: "follows", talosColumn: 2},
		{readme: "leader", measurements: "leads", talosColumn: 1},
	} {
		shortest, longest := measuredTimes(t, "| hard | "+role.measurements+" |", rangeColumn)
		talosShortest, talosLongest := measuredTimes(t, "| Network disconnected and all processes killed |", role.talosColumn)
		shortest, longest = min(shortest, talosShortest), max(longest, talosLongest)

		fastShortest, fastLongest := measuredTimes(t, "| "+role.measurements+" | agents |", shortestColumn, longestColumn)
		talosShortest, talosLongest = measuredTimes(t, "| With agents, crash |", role.talosColumn)
		fastShortest, fastLongest = min(fastShortest, talosShortest), max(fastLongest, talosLongest)

		fast := slices.Compact([]string{fmt.Sprintf("%.1f", fastShortest), fmt.Sprintf("%.1f", fastLongest)})
		rows = append(rows, fmt.Sprintf("as etcd %s | %.0f-%.0fs | %ss |", role.readme, shortest, longest, strings.Join(fast, "-")))
	}
	readme := readRepoFile(t, "README.md")
	for _, want := range rows {
		if !strings.Contains(readme, want) {
			t.Errorf("the README lacks %q", want)
		}
	}
}

// Aliases are not expanded in scripts, so commands that rely on one fail when pasted into "bash -c".
func TestREADMEDefinesNoAlias(t *testing.T) {
	if alias := regexp.MustCompile(`(?m)^(\$ )?alias .*`).FindString(readRepoFile(t, "README.md")); alias != "" {
		t.Errorf("the README has %q", alias)
	}
}

// An older Go version, such as one from a distribution, may only report that go.mod is invalid.
func TestREADMEStatesGoVersion(t *testing.T) {
	version := regexp.MustCompile(`(?m)^go (\d+\.\d+)`).FindStringSubmatch(readRepoFile(t, "go.mod"))
	if version == nil || !strings.Contains(readRepoFile(t, "README.md"), "with Go "+version[1]+" or later") {
		t.Errorf("go.mod has %q, and the README does not", version)
	}
}

func TestREADMEHasEveryPage(t *testing.T) {
	pages, err := filepath.Glob("../../docs/*.md")
	if err != nil || len(pages) == 0 {
		t.Fatalf("%d pages, %v", len(pages), err)
	}
	readme := readRepoFile(t, "README.md")
	for _, path := range pages {
		if row := "](docs/" + filepath.Base(path) + ") |"; !strings.Contains(readme, row) {
			t.Errorf("its table has no row with %q", row)
		}
	}
}

// hack/check-release tests the commands of that page after a release. Elsewhere, they would fail unnoticed.
func TestOnlyTheReleasesPageNeedsARelease(t *testing.T) {
	const page = "docs/releases.md"
	needsRelease := regexp.MustCompile(`/releases/(latest|download)|ghcr\.io/vipctl|/cmd/vipctl@(latest|v\d)`)
	for _, name := range documentPaths(t) {
		if found := needsRelease.FindString(readRepoFile(t, name)); found != "" && name != page {
			t.Errorf("%s has %q, which belongs in %s", name, found, page)
		}
	}
	script := readRepoFile(t, "hack/check-release")
	for line := range strings.Lines(fence.FindStringSubmatch(readRepoFile(t, page))[2]) {
		if words := strings.Fields(line); len(words) > 0 && words[0] != "#" && !strings.Contains(script, "\t\""+words[0]+" ") {
			t.Errorf("hack/check-release has no case for %q", line)
		}
	}
}
