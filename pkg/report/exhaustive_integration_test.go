//go:build integration || slow

package report

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

func TestOwnerStatusAndDoctorAgreeOnAllSnapshots(t *testing.T) {
	for _, dir := range []string{savedSnapshots + "snapshots", savedSnapshots + "causes", savedSnapshots + "reported", talosSnapshots} {
		files, err := filepath.Glob(filepath.Join(dir, "*.json"))
		if err != nil || len(files) == 0 {
			t.Fatalf("%s: %d snapshots, %v; want some", dir, len(files), err)
		}
		for _, file := range files {
			t.Run(filepath.Base(file), func(t *testing.T) {
				viewsOf(func() *cluster.Snapshot { return snap.Load(t, file) }).verifyAgreement(t)
			})
		}
	}
}

// Only a command, which must stay pasteable, or a single word may exceed the terminal width. The words must
// be the same on any terminal, in a pipe and in color.
func TestNothingIsWiderThanTheTerminal(t *testing.T) {
	for _, name := range snapshotNames(t) {
		s := loadSnapshot(t, name)
		for _, doc := range []Tabular{ownershipOf(s), etcdOf(s), doctorOf(s)} {
			piped := render(t, Style{}, Table, doc)
			narrow := render(t, Style{Width: 80}, Table, doc)
			for line := range strings.Lines(narrow) {
				line = strings.TrimSuffix(line, "\n")
				command := strings.Contains(line, "  "+prompt)
				if (len(line) > 80 && !command) || strings.HasSuffix(line, " ") {
					t.Errorf("%s, %T: the line %q has %d columns; want 80 at most, and no space at its end", name, doc, line, len(line))
				}
			}
			if got, want := sortedWords(narrow), sortedWords(piped); !slices.Equal(got, want) {
				t.Errorf("%s, %T on 80 columns:\n%s\nwant the words of\n%s", name, doc, narrow, piped)
			}
			if got := stripColor(render(t, Style{Width: 80, Color: true}, Table, doc)); got != narrow {
				t.Errorf("%s, %T in color:\n%s\nwant the text\n%s", name, doc, got, narrow)
			}
		}
	}
}

func TestDegradedRowsAreNotOK(t *testing.T) {
	fraction := regexp.MustCompile(`^(\d+)/(\d+) `)
	for _, name := range snapshotNames(t) {
		for _, line := range doctorOf(loadSnapshot(t, name)).summary {
			if counts := fraction.FindStringSubmatch(line.Text); counts != nil && counts[1] != counts[2] && line.Status == checks.Pass {
				t.Errorf("%s: %+v; want another status", name, line)
			}
		}
	}
}

func TestDoctorNamesProblemsInsteadOfChecks(t *testing.T) {
	for _, name := range snapshotNames(t) {
		screen := render(t, Style{}, Table, doctorOf(loadSnapshot(t, name)))
		if strings.Contains(screen, "did not pass") || strings.Contains(screen, "did not find the cause") {
			t.Errorf("%s: want the problem instead of a reference to the checks:\n%s", name, screen)
		}
	}
}
