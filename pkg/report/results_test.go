package report

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/golden"
	"github.com/vipctl/vipctl/pkg/chaos"
)

// loadResultReports returns a lab report for each possible drill result. TestEveryResult in tests/drill
// generates the reports.
func loadResultReports(t *testing.T) map[string]*DrillReport {
	t.Helper()
	paths, err := filepath.Glob("testdata/results/*.json")
	if err != nil || len(paths) < 9 {
		t.Fatalf("%d reports, %v; want at least 9", len(paths), err)
	}
	all := map[string]*DrillReport{}
	for _, path := range paths {
		data, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		doc := &DrillReport{}
		if err := json.Unmarshal(data, doc); err != nil {
			t.Fatal(err)
		}
		if again := render(t, Style{}, JSON, doc); again != string(data) {
			t.Errorf("%s changes when it is read and written:\n%s", path, again)
		}
		all[strings.TrimSuffix(filepath.Base(path), ".json")] = doc
	}
	return all
}

// TestEveryResult renders each result in every format. All formats must contain the same facts.
func TestEveryResult(t *testing.T) {
	for name, doc := range loadResultReports(t) {
		var out bytes.Buffer
		for _, format := range []string{Table, Wide, Markdown, JUnit, YAML} {
			fmt.Fprintf(&out, "$ vipctl runs show %s -o %s\n%s\n", name, format, render(t, Style{Width: 80}, format, doc))
		}
		golden.Compare(t, "testdata/results/"+name+".txt", out.String())
		page := render(t, Style{}, HTML, doc)
		golden.Compare(t, "testdata/results/"+name+".html", page)
		if strings.Count(page, "<svg ") != strings.Count(page, `<svg viewBox="0 0 `) {
			t.Errorf("%s: a chart has no valid viewBox, so browsers would crop it", name)
		}

		want := []string{doc.Error, doc.Hint} // plus each drill's new owner, downtime and cause
		for _, d := range doc.Drills {
			want = append(want, d.NewOwner, strings.TrimPrefix(d.Error, resultLabel(d.Result)+" "), d.Hint, d.Cause)
			if d.Outage != nil && d.Outage.Seconds != nil {
				length := d.Outage.String()
				want = append(want, length, formatPrediction(d.Predicted))
			}
		}
		for _, format := range []string{Table, Wide, Markdown, JUnit, HTML} {
			got := render(t, Style{}, format, doc)
			for _, part := range append(failureLabels(doc, format), want...) {
				if !strings.Contains(unescape(got), unescape(part)) {
					t.Errorf("%s, %s does not contain %q:\n%s", name, format, part, got)
				}
			}
		}
	}
}

// failureLabels returns the label of each drill that did not pass. In HTML and Markdown, the label starts a sentence.
func failureLabels(doc *DrillReport, format string) (labels []string) {
	for _, d := range doc.Drills {
		label := resultLabel(d.Result)
		if format == HTML || format == Markdown {
			label = upperFirst(label)
		}
		if d.Result != chaos.ResultPass {
			labels = append(labels, label)
		}
	}
	return labels
}

// unescape removes the escaping that a format adds to text.
func unescape(s string) string {
	return strings.NewReplacer(`\`, "", "&#34;", `"`, "&#39;", "'", "&#43;", "+", "&gt;", ">", "&lt;", "<").Replace(s)
}
