package report

import (
	"net/url"
	"path/filepath"
	"strings"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/lint"
)

// These types model the subset of SARIF 2.1.0 that lint findings need.
type (
	sarifLog struct {
		Schema  string     `json:"$schema"`
		Version string     `json:"version"`
		Runs    []sarifRun `json:"runs"`
	}
	sarifRun struct {
		Tool struct {
			Driver sarifDriver `json:"driver"`
		} `json:"tool"`
		Invocations []sarifInvocation `json:"invocations,omitempty"`
		Results     []sarifResult     `json:"results"`
	}
	sarifInvocation struct {
		Successful    bool                `json:"executionSuccessful"`
		Notifications []sarifNotification `json:"toolExecutionNotifications"`
	}
	sarifNotification struct {
		Level     string          `json:"level"`
		Message   sarifText       `json:"message"`
		Locations []sarifLocation `json:"locations"`
	}
	sarifDriver struct {
		Name  string      `json:"name"`
		URI   string      `json:"informationUri"`
		Rules []sarifRule `json:"rules"`
	}
	sarifRule struct {
		ID      string    `json:"id"`
		Text    sarifText `json:"shortDescription"`
		Full    sarifText `json:"fullDescription"`
		Help    sarifText `json:"help"`
		HelpURI string    `json:"helpUri"`
	}
	sarifResult struct {
		RuleID    string          `json:"ruleId"`
		Level     string          `json:"level"`
		Message   sarifText       `json:"message"`
		Locations []sarifLocation `json:"locations"`
	}
	sarifText struct {
		Text     string `json:"text"`
		Markdown string `json:"markdown,omitempty"`
	}
	sarifLocation struct {
		Physical struct {
			Artifact struct {
				URI string `json:"uri"`
			} `json:"artifactLocation"`
			Region struct {
				Line   int `json:"startLine"`
				Column int `json:"startColumn"`
			} `json:"region"`
		} `json:"physicalLocation"`
	}
)

const repository = "https://github.com/vipctl/vipctl"

func encodeSARIF(doc any) ([]byte, error) {
	report, _ := doc.(*LintReport) // lookupFormat has checked the type
	run := sarifRun{Results: []sarifResult{}}
	run.Tool.Driver = sarifDriver{Name: "vipctl", URI: repository}
	for _, r := range lint.Rules {
		rule := sarifRule{ID: r.ID, Text: sarifText{Text: r.Title}, HelpURI: repository + "/blob/main/docs/lint.md#" + r.ID}
		help := r.Title
		if report.Explain != nil {
			help = report.Explain(r.ID)
		}
		first, _, _ := strings.Cut(help, "\n\n")
		rule.Full, rule.Help = sarifText{Text: text.OneLine(first)}, sarifText{Text: help, Markdown: help}
		run.Tool.Driver.Rules = append(run.Tool.Driver.Rules, rule)
	}
	for _, f := range report.Findings {
		what := f.What
		if fix := fixLines(f.Fix()); len(fix) > 0 {
			what += "\n\n" + strings.Join(fix, "\n")
		}
		var at sarifLocation
		at.Physical.Artifact.URI = fileURI(f.File)
		at.Physical.Region.Line, at.Physical.Region.Column = f.Line, f.Column
		run.Results = append(run.Results, sarifResult{f.ID, string(f.Severity), sarifText{Text: what}, []sarifLocation{at}})
	}
	run.Invocations = sarifInvocations(report.Skipped)
	return encodeJSON(sarifLog{"https://json.schemastore.org/sarif-2.1.0.json", "2.1.0", []sarifRun{run}})
}

// sarifInvocations describes the skipped files as notifications, which is how SARIF reports an incomplete analysis.
func sarifInvocations(skipped []LintSkippedFile) []sarifInvocation {
	if len(skipped) == 0 {
		return nil
	}
	invocation := sarifInvocation{Successful: true}
	for _, file := range skipped {
		var at sarifLocation
		at.Physical.Artifact.URI = fileURI(file.File)
		at.Physical.Region.Line, at.Physical.Region.Column = 1, 1
		message := sarifText{Text: file.File + " was not checked: " + file.Reason}
		if file.Command != "" {
			message.Text += "\n\n$ " + file.Command
		}
		invocation.Notifications = append(invocation.Notifications, sarifNotification{Level: "warning", Message: message, Locations: []sarifLocation{at}})
	}
	return []sarifInvocation{invocation}
}

// fileURI converts a path to a URI. A relative path stays relative, so that CI systems can resolve it in the
// repository.
func fileURI(path string) string {
	u := url.URL{Path: filepath.ToSlash(path)}
	if filepath.IsAbs(path) {
		u.Scheme, u.Path = "file", "/"+strings.TrimPrefix(u.Path, "/") // a Windows path starts with a drive letter
	}
	return u.String()
}
