//go:build linux && slow

package report

import (
	"fmt"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/browsertest"
)

// TestPageInABrowser opens the report of five rounds from disk in Chromium, without network access.
func TestPageInABrowser(t *testing.T) {
	browsertest.SkipWithoutChromium(t)
	doc := loadResultReports(t)["pass"]
	for round := 2; round <= 5; round++ {
		d := doc.Drills[0]
		d.Round = round
		doc.Drills = append(doc.Drills, d)
	}
	page := render(t, Style{}, HTML, doc)
	if len(page) > 500_000 {
		t.Errorf("the page has %d bytes; want 500,000 at most", len(page))
	}
	shown, consoleMessages, requests := browsertest.Open(t, page)
	if len(consoleMessages) > 0 || len(requests) > 0 {
		t.Errorf("the console has %q, and the page asks for %q; want nothing", consoleMessages, requests)
	}
	read := browsertest.PlainText(shown)
	for i, d := range doc.Drills {
		move := d.OldOwner + " -> " + d.NewOwner
		for _, want := range []string{fmt.Sprintf("Drill %d", i+1), doc.headline(), move, d.Outage.String(), formatPrediction(d.Predicted), doc.RunID} {
			if !strings.Contains(read, want) {
				t.Errorf("the page does not show %q:\n%s", want, read)
			}
		}
	}
	// On a phone, wide elements scroll individually and the page fits the screen.
	if over := browsertest.HorizontalOverflow(t, page, 390); over != "0" {
		t.Errorf("on a screen of 390 pixels the page is too wide by %s", over)
	}
}
