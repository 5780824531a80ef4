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

// everyResult has reports of drills in the lab: one for each way in which a drill can end. TestEveryResult of cmd/vipctl
// makes them.
func everyResult(t *testing.T) map[string]*DrillReport {
	t.Helper()
	paths, err := filepath.Glob("testdata/results/*.json")
	if err != nil || len(paths) < 9 {
		t.Fatalf("%d reports, %v; want nine at least", len(paths), err)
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
		if again := printed(t, Style{}, JSON, doc); again != string(data) {
			t.Errorf("%s changes when it is read and written:\n%s", path, again)
		}
		all[strings.TrimSuffix(filepath.Base(path), ".json")] = doc
	}
	return all
}

// TestEveryResult shows each result in every format. All must say the same.
func TestEveryResult(t *testing.T) {
	for name, doc := range everyResult(t) {
		var out bytes.Buffer
		for _, format := range []string{Table, Wide, Markdown, JUnit, YAML} {
			fmt.Fprintf(&out, "$ vipctl runs show %s -o %s\n%s\n", name, format, printed(t, Style{Width: 80}, format, doc))
		}
		golden.Compare(t, "testdata/results/"+name+".txt", out.String())
		page := printed(t, Style{}, HTML, doc)
		golden.Compare(t, "testdata/results/"+name+".html", page)
		if strings.Count(page, "<svg ") != strings.Count(page, `<svg viewBox="0 0 `) {
			t.Errorf("%s: a chart has no valid viewBox, so browsers would crop it", name)
		}

		want := []string{doc.Error, doc.Hint} // and of each drill where the VIP went, for how long, and why
		for _, d := range doc.Drills {
			want = append(want, d.NewOwner, strings.TrimPrefix(d.Error, resultLabel(d.Result)+" "), d.Hint, d.Cause)
			if d.Outage != nil && d.Outage.Seconds != nil {
				length := d.Outage.String()
				want = append(want, length, formatPrediction(d.Predicted))
			}
			if d.Result != chaos.ResultPass {
				want = append(want, resultLabel(d.Result))
			}
		}
		for _, format := range []string{Table, Wide, Markdown, JUnit, HTML} {
			got := printed(t, Style{}, format, doc)
			for _, part := range want {
				if !strings.Contains(plain(got), plain(part)) {
					t.Errorf("%s, %s does not say %q:\n%s", name, format, part, got)
				}
			}
		}
	}
}

// plain drops what a format adds to a text so that it is shown as it is.
func plain(s string) string {
	return strings.NewReplacer(`\`, "", "&#34;", `"`, "&#39;", "'", "&#43;", "+", "&gt;", ">", "&lt;", "<").Replace(s)
}
