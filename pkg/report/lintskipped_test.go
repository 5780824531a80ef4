package report

import (
	"strings"
	"testing"

	"github.com/vipctl/vipctl/pkg/lint"
)

func TestLintReportsSkippedTalosFiles(t *testing.T) {
	doc := NewLint(&lint.Result{
		Judged: []string{"patch.yaml"},
		Left: []lint.Left{
			{Name: "cp.yaml.j2", Why: "the file is an unrendered template: minijinja-cli cp.yaml.j2 | vipctl lint -"},
			{Name: "unrelated.yaml"},
		},
	})
	for format, want := range map[string]string{
		Table:   "Incomplete check",
		"json":  `"incomplete": true`,
		"sarif": "toolExecutionNotifications",
		"junit": "<skipped",
	} {
		got := render(t, Style{}, format, doc)
		if !strings.Contains(got, want) || !strings.Contains(got, "cp.yaml.j2") {
			t.Errorf("%s output lacks %q or the skipped template:\n%s", format, want, got)
		}
		if strings.Contains(got, "No problems") || strings.Contains(got, "unrelated.yaml") {
			t.Errorf("%s output claims success or lists an unrelated file:\n%s", format, got)
		}
	}
	if err := validateSchema(t, "lintreport", doc); err != nil {
		t.Error(err)
	}
}

func TestLintDoesNotReportMissingVIPInRejectedInput(t *testing.T) {
	for id, want := range map[string]bool{lint.Syntax: false, lint.Invalid: false, "etcd-flags": true} {
		doc := NewLint(&lint.Result{Judged: []string{"a.yaml"}, Findings: []lint.Finding{{ID: id, Severity: lint.Error}}})
		if got := doc.summary(); strings.Contains(got, "no VIP") != want {
			t.Errorf("summary after a %s error = %q; want a missing VIP: %t", id, got, want)
		}
	}
}
