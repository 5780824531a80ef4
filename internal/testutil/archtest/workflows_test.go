package archtest

import (
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"
)

// GitHub runners have go in their PATH only on Ubuntu and Windows.
func TestJobsInstallGo(t *testing.T) {
	files, err := filepath.Glob(path.Join(root, ".github/workflows/*.yaml"))
	if err != nil || len(files) == 0 {
		t.Fatalf("workflows: %v, %v", files, err)
	}
	type step struct{ Uses, Run string }
	for _, file := range files {
		data, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		var workflow struct {
			Jobs map[string]struct {
				RunsOn   string `yaml:"runs-on"`
				Strategy struct{ Matrix struct{ OS []string } }
				Steps    []step
			}
		}
		if err := yaml.Unmarshal(data, &workflow); err != nil {
			t.Fatalf("%s: %v", file, err)
		}
		for name, job := range workflow.Jobs {
			hasMac := slices.ContainsFunc(append(job.Strategy.Matrix.OS, job.RunsOn), func(r string) bool { return strings.HasPrefix(r, "macos-") })
			needs := slices.IndexFunc(job.Steps, func(s step) bool { return strings.HasPrefix(s.Run, "go ") })
			has := slices.IndexFunc(job.Steps, func(s step) bool { return strings.HasPrefix(s.Uses, "actions/setup-go@") })
			if hasMac && needs >= 0 && (has < 0 || has > needs) {
				t.Errorf("%s: the job %s runs go on macOS, which needs actions/setup-go first", path.Base(file), name)
			}
		}
	}
}

func TestWorkflowRunsEveryNightlyPart(t *testing.T) {
	readList := func(file, pattern string) []string {
		data, err := os.ReadFile(path.Join(root, file))
		match := regexp.MustCompile(pattern).FindSubmatch(data)
		if match == nil {
			t.Fatalf("%s has no list of parts: %v", file, err)
		}
		return strings.Fields(strings.ReplaceAll(string(match[1]), ",", " "))
	}
	got, want := readList(".github/workflows/nightly.yaml", `part: \[(.*)\]`), readList(".ci/run", `nightly_parts=\((.*)\)`)
	if !slices.Equal(got, want) {
		t.Errorf("the workflow runs %q; want the parts of .ci/run, %q", got, want)
	}
}

// .ci/run selects some lab tests by name in a step that runs only with --nightly, so a rename could go unnoticed.
func TestTestsNamedInCIExist(t *testing.T) {
	script, err := os.ReadFile(path.Join(root, ".ci/run"))
	if err != nil {
		t.Fatal(err)
	}
	var sources strings.Builder
	for _, dir := range []string{"pkg/lab", "tests/*"} {
		files, _ := filepath.Glob(path.Join(root, dir, "*_test.go"))
		for _, file := range files {
			data, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			sources.Write(data)
		}
	}
	names := regexp.MustCompile(`\b(Test[A-Z]\w+)(?:/([^\s']+))?`).FindAllStringSubmatch(string(script), -1)
	if len(names) == 0 {
		t.Fatal(".ci/run names no test")
	}
	for _, name := range names {
		test, subtest := name[1], strings.ReplaceAll(name[2], "_", " ")
		hasTest := strings.Contains(sources.String(), "func "+test+"(")
		hasSubtest := subtest == "" || strings.Contains(sources.String(), `"`+subtest+`"`)
		if !hasTest || !hasSubtest {
			t.Errorf(".ci/run selects %s, which does not exist", name[0])
		}
	}
}

// GitHub truncates release notes after 125,000 characters, which a list of commits can exceed.
func TestReleaseNotesSurviveTruncation(t *testing.T) {
	data, err := os.ReadFile(path.Join(root, ".goreleaser.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	var config struct {
		Release struct{ Header, Footer string }
	}
	if err := yaml.Unmarshal(data, &config); err != nil {
		t.Fatal(err)
	}
	if r := config.Release; !strings.Contains(r.Header, "cosign verify-blob") || r.Footer != "" {
		t.Errorf("the release notes begin with %q and end with %q; want how to check a download before the list of changes", r.Header, r.Footer)
	}
}
