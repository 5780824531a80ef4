package report

import (
	"encoding/json"
	"encoding/xml"
	"errors"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/jstemmer/go-junit-report/v2/junit"

	"github.com/vipctl/vipctl/internal/testutil/golden"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/lint"
)

var sampleFindings = NewLint(&lint.Result{
	Findings: []lint.Finding{
		{File: "talos/a b.yaml", Line: 17, Column: 7, Severity: lint.Error, ID: "vip-link", What: "the VIP is on eth0", Instead: "vip:\n  ip: 10.5.0.50"},
		{File: "talos/a b.yaml", Line: 20, Column: 1, Severity: lint.Note, ID: "etcd-timeouts", What: "it takes longer"},
	},
	Judged: []string{"talos/a b.yaml", "b.yaml"}, VIPs: []string{"10.5.0.50"},
})

func TestLint(t *testing.T) {
	var repeated lint.Result
	for _, file := range []string{"a", "b", "c", "d", "e", "f"} {
		repeated.Judged = append(repeated.Judged, file)
		repeated.Findings = append(repeated.Findings, lint.Finding{
			File: file, Line: 1, Column: 2, Severity: lint.Error, ID: lint.Invalid, What: "unknown key adresses", Instead: "addresses",
		})
	}
	twice := lint.Result{Findings: repeated.Findings[:2], Judged: repeated.Judged[:2]}
	var screens []string
	for _, doc := range []*LintReport{sampleFindings, NewLint(&twice), NewLint(&repeated), NewLint(&lint.Result{Judged: []string{"a"}})} {
		screens = append(screens, render(t, Style{}, Table, doc))
	}
	golden.Compare(t, "testdata/lint.txt", strings.Join(screens, "-----\n"))
	for name, doc := range map[string]*LintReport{"findings": sampleFindings, "nothing": NewLint(&lint.Result{})} {
		if err := validateSchema(t, "lintreport", doc); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestLintDoesNotWrapYAMLOrCommands(t *testing.T) {
	const command = "minijinja-cli a-template-with-a-long-name.yaml.j2 VARIABLES | vipctl lint -"
	const yaml = "dhcp: true # omit if the interface has static addresses"
	doc := NewLint(&lint.Result{Findings: []lint.Finding{
		{File: "a", ID: lint.Syntax, Instead: command},
		{File: "b", ID: "vip-alike", Instead: "interface: eth0\n" + yaml},
	}})
	got := render(t, Style{Width: 40}, Table, doc)
	for _, line := range []string{"$ " + command, yaml} {
		if !strings.Contains(got, "\n    "+line+"\n") {
			t.Errorf("output lacks the line %q:\n%s", line, got)
		}
	}
}

func TestSARIF(t *testing.T) {
	var log struct {
		Version string
		Runs    []struct {
			Tool struct {
				Driver struct{ Rules []struct{ ID string } }
			}
			Results []struct {
				RuleID, Level string
				Message       struct{ Text string }
				Locations     []struct {
					PhysicalLocation struct {
						ArtifactLocation struct{ URI string }
						Region           struct{ StartLine, StartColumn int }
					}
				}
			}
		}
	}
	if err := json.Unmarshal([]byte(render(t, Style{}, SARIF, sampleFindings)), &log); err != nil {
		t.Fatal(err)
	}
	if log.Version != "2.1.0" {
		t.Errorf("version = %q; want 2.1.0", log.Version)
	}
	run := log.Runs[0]
	if got := len(run.Tool.Driver.Rules); got != len(lint.Rules) {
		t.Errorf("%d rules; want %d", got, len(lint.Rules))
	}
	if len(run.Results) != 2 {
		t.Fatalf("results = %+v; want both findings", run.Results)
	}
	first := run.Results[0]
	if first.RuleID != "vip-link" || first.Level != "error" {
		t.Errorf("rule, level = %s, %s; want vip-link, error", first.RuleID, first.Level)
	}
	if want := "\n  vip:\n    ip: 10.5.0.50"; !strings.HasSuffix(first.Message.Text, want) {
		t.Errorf("message = %q; want the suffix %q", first.Message.Text, want)
	}
	at := first.Locations[0].PhysicalLocation
	if at.ArtifactLocation.URI != "talos/a%20b.yaml" || at.Region.StartLine != 17 || at.Region.StartColumn != 7 {
		t.Errorf("location = %+v; want line 17, column 7 of talos/a%%20b.yaml", at)
	}
	if got := fileURI("/a b/c.yaml"); got != "file:///a%20b/c.yaml" {
		t.Errorf("fileURI(/a b/c.yaml) = %s", got)
	}
	if absolute, err := filepath.Abs("c.yaml"); err != nil || !strings.HasPrefix(fileURI(absolute), "file:///") {
		t.Errorf("fileURI(%s) = %s, %v; want a URI without a host", absolute, fileURI(absolute), err)
	}
}

// Each check is a test case, and each root cause that is more severe than a warning is a failure.
func TestJUnit(t *testing.T) {
	read := func(doc any) (all junit.Testsuites) {
		t.Helper()
		if err := xml.Unmarshal([]byte(render(t, Style{}, JUnit, doc)), &all); err != nil {
			t.Fatal(err)
		}
		for _, suite := range all.Suites {
			times := []string{suite.Time}
			for _, c := range suite.Testcases {
				times = append(times, c.Time)
			}
			for _, text := range times {
				if _, err := strconv.ParseFloat(text, 64); err != nil {
					t.Errorf("%s has a time %q", suite.Name, text)
				}
			}
		}
		return all
	}
	for _, name := range snapshotNames(t) {
		doc := doctorOf(loadSnapshot(t, name))
		causes := make(map[string]bool)
		for _, p := range doc.Problems {
			if p.Severity == string(checks.Fail) {
				causes[p.ID] = true
			}
		}
		if got := read(doc); got.Tests != len(checks.All()) || got.Failures != len(causes) {
			t.Errorf("%s: %d tests, %d failures; want %d, and a failure for each of %v", name, got.Tests, got.Failures, len(checks.All()), causes)
		}
	}
	if got := read(sampleFindings); got.Tests != 2*len(lint.Rules) || got.Failures != 1 || got.Suites[0].Name != "talos/a b.yaml" {
		t.Errorf("lint has %d tests and %d failures; want a test for each rule and file, and one failure", got.Tests, got.Failures)
	}
	inPatch := NewLint(&lint.Result{
		Findings: []lint.Finding{
			{File: "patch.yaml", Line: 1, Column: 1, Severity: lint.Error, ID: lint.Invalid, What: "unknown key"},
		},
		Judged: []string{"cp-1.yaml"},
	})
	if got := read(inPatch); got.Failures != 1 || len(got.Suites) != 2 || got.Suites[1].Name != "patch.yaml" {
		t.Errorf("an error in a patch produces %d failures in %d suites; want one, in a suite of its own", got.Failures, len(got.Suites))
	}
	lab, dead := doctorOf(loadSnapshot(t, "healthy")), NewError("no Talos node answered", "", 1)
	lab.Context, dead.Context = "lab", "dead"
	got := read(NewList(KindDoctor, []Item[DoctorReport]{{Failure: dead}, {Document: lab}}))
	if got.Errors != 1 || got.Suites[0].Name != "dead" || got.Suites[1].Name != "lab: talos" {
		t.Errorf("the report for two clusters is %+v; want an error for the first, and the checks of the second", got)
	}
}

// The error for an unsupported format lists the supported formats.
func TestUnsupportedFormats(t *testing.T) {
	for _, tt := range []struct {
		name             string
		doc              any
		format, wantHint string
	}{
		{
			name:     "version as JUnit",
			doc:      &VersionReport{},
			format:   JUnit,
			wantHint: "expected one of table, wide, json, yaml",
		},
		{
			name:     "doctor as SARIF",
			doc:      &DoctorReport{},
			format:   SARIF,
			wantHint: "expected one of table, wide, json, yaml, junit",
		},
		{
			name:     "unknown format",
			doc:      &LintReport{},
			format:   "xml",
			wantHint: "expected one of table, wide, json, yaml, junit, sarif",
		},
	} {
		var formatErr *FormatError
		if err := CheckFormat(tt.format, tt.doc); !errors.As(err, &formatErr) {
			t.Errorf("%s: CheckFormat() = %v; want a FormatError", tt.name, err)
			continue
		}
		if got := formatErr.Hint(); got != tt.wantHint {
			t.Errorf("%s: hint = %q; want %q", tt.name, got, tt.wantHint)
		}
		if !strings.Contains(formatErr.Error(), tt.format) {
			t.Errorf("%s: error %q does not name the format", tt.name, formatErr)
		}
	}
}
