//go:build linux

package e2etest

import (
	"testing"

	"github.com/vipctl/vipctl/pkg/report"
)

// MonitorRecord returns the record of the only VIP in a monitor's state directory.
func MonitorRecord(t *testing.T, state string) report.WatchedVIP {
	t.Helper()
	var doc report.MonitorReport
	r := Vipctl(t, "monitor", "report", "-o", "json", "--state", state)
	r.Decode(t, &doc)
	if r.Code != 0 || len(doc.VIPs) != 1 {
		t.Fatalf("want the record of one VIP\n%s", r)
	}
	return doc.VIPs[0]
}
