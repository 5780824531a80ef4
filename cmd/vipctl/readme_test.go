//go:build linux

package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// page reads a file of the repository.
func page(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("..", "..", name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// The figures of the README are those of docs/measurements.md, rounded.
func TestREADMEHasWhatWasMeasured(t *testing.T) {
	times := map[string][]float64{} // by mode
	row := regexp.MustCompile(`(?m)^\| (\w+) \| (?:leads|follows|either) \| .*? \| .*? \| (.*?) \|`)
	for _, m := range row.FindAllStringSubmatch(page(t, "docs/measurements.md"), -1) {
		for _, figure := range strings.Split(m[2], ", ") {
			seconds, err := strconv.ParseFloat(strings.TrimPrefix(figure, "< "), 64)
			if err != nil {
				t.Fatalf("%s: %v", m[0], err)
			}
			times[m[1]] = append(times[m[1]], seconds)
		}
	}
	planned := slices.Concat(times["graceful"], times["powercycle"], times["shutdown"])
	if len(planned) == 0 || len(times["hard"]) == 0 {
		t.Fatalf("measurements.md has %v", times)
	}
	readme := page(t, "README.md")
	for _, want := range []string{
		fmt.Sprintf("| reboots or shuts down | less than %.1fs |", slices.Max(planned)+0.05),
		fmt.Sprintf("| crashes or loses power | %.0f - %.0fs |", slices.Min(times["hard"]), slices.Max(times["hard"])),
	} {
		if !strings.Contains(readme, want) {
			t.Errorf("the README lacks %q", want)
		}
	}
}

// An older Go, such as a distribution has, may only say that go.mod is invalid.
func TestREADMEHasTheVersionOfGo(t *testing.T) {
	version := regexp.MustCompile(`(?m)^go (\d+\.\d+)`).FindStringSubmatch(page(t, "go.mod"))
	if version == nil || !strings.Contains(page(t, "README.md"), "with Go "+version[1]+" or later") {
		t.Errorf("go.mod has %q, and the README does not", version)
	}
}

func TestREADMEHasEveryPage(t *testing.T) {
	pages, err := filepath.Glob("../../docs/*.md")
	if err != nil || len(pages) == 0 {
		t.Fatalf("%d pages, %v", len(pages), err)
	}
	readme := page(t, "README.md")
	for _, path := range pages {
		if row := "](docs/" + filepath.Base(path) + ") |"; !strings.Contains(readme, row) {
			t.Errorf("its table has no row with %q", row)
		}
	}
}
