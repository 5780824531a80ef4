//go:build integration || slow

package commands

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/cli/factory/factorytest"
	"github.com/vipctl/vipctl/pkg/report"
)

func TestSnapshotTextIsEscaped(t *testing.T) {
	paths, err := filepath.Glob(snapshots + "*.json")
	if err != nil || len(paths) == 0 {
		t.Fatalf("found no snapshots: %v", err)
	}
	for _, path := range paths {
		for name, edit := range injections {
			t.Run(filepath.Base(path)+"/"+name, func(t *testing.T) {
				outputs := renderSnapshot(t, injectIntoSnapshot(t, path, edit))
				for line, output := range outputs {
					if forged := findForgedLine(output); forged != "" {
						t.Errorf("vipctl %s printed a forged line: %s", line, forged)
					}
				}
				var doctor report.DoctorReport
				output := outputs[doctorAsJSON]
				if err := json.Unmarshal([]byte(output), &doctor); err != nil || doctor.Kind != report.KindDoctor {
					t.Fatalf("doctor printed no report (%v): %s", err, output)
				}
				for _, problem := range doctor.Problems {
					for _, command := range slices.Concat(problem.Commands, problem.Alternatives) {
						if strings.Contains(command, "it's") {
							t.Errorf("a name is not quoted in %q", command)
						}
					}
				}
			})
		}
	}
}

// TestLintInputIsEscaped injects text into one key or value at a time, in every test case of pkg/lint.
func TestLintInputIsEscaped(t *testing.T) {
	paths, err := filepath.Glob("../lint/testdata/cases/*/*.yaml")
	if err != nil || len(paths) == 0 {
		t.Fatalf("found no files: %v", err)
	}
	pair := regexp.MustCompile(`(?m)^[ -]*(\w+):(?: ([\w./:-]+))?$`)
	const suffix = `\n::error::forged\n::error::forged`
	for _, path := range paths {
		data, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		file := string(data)
		for _, match := range pair.FindAllStringSubmatchIndex(file, -1) {
			for _, span := range [][]int{match[2:4], match[4:6]} {
				if span[0] < 0 {
					continue
				}
				word := file[span[0]:span[1]]
				h := factorytest.New(t, newLintOnlyRoot)
				h.F.Streams.In = strings.NewReader(file[:span[0]] + `"` + word + suffix + `"` + file[span[1]:])
				if stdout, stderr, _ := h.RunLine("lint -"); findForgedLine(stdout+stderr) != "" {
					t.Errorf("%s, with text injected into %q, forges a line:\n%s%s", path, word, stdout, stderr)
				}
			}
		}
	}
}
