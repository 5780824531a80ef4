//go:build integration || slow

package report

import (
	"regexp"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/pkg/checks"
)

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
