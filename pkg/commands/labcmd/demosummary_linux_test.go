//go:build integration || slow

package labcmd

import (
	"slices"
	"testing"

	"github.com/vipctl/vipctl/pkg/report"
)

func TestDemoSummaryShowsTheStoredDowntime(t *testing.T) {
	var drill demoDrill
	drill.Outage = &report.Outage{State: "closed", Seconds: new(7.0), LowerSeconds: 6.5, UpperSeconds: new(7.5)}
	drill.Downtime = &report.Downtime{Seconds: new(32.0), LowerSeconds: 31.5, UpperSeconds: new(32.5)}
	row := demoSummary{drills: []demoDrill{drill}}.Grids(false)[0].Rows[0]
	if want := "32s ±0.5s"; !slices.Contains(row, want) {
		t.Errorf("row = %q; want the downtime %s", row, want)
	}
}
