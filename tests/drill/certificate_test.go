//go:build linux && (integration || slow)

package drill

import (
	"strings"
	"testing"

	"github.com/vipctl/vipctl/tests/e2etest"
)

// Unless the VIP is the endpoint, a node's certificate gains the VIP only after the node has acquired it.
func TestDowntimeIsThatOfAVerifyingClient(t *testing.T) {
	for name, tt := range map[string]struct {
		endpoint   string
		isRejected bool
	}{
		"the VIP is in the SANs":     {endpoint: "10.5.0.50"},
		"the VIP is not in the SANs": {endpoint: "10.5.0.2", isRejected: true},
	} {
		t.Run(name, func(t *testing.T) {
			lab := e2etest.NewLab(t, "--lease-ttl", "5s", "--endpoint", tt.endpoint)
			lab.WaitForExitCode(0, "doctor")
			client := lab.RunBesideClient("https://10.5.0.50:6443", "sleep 1; vipctl "+strings.Join(e2etest.QuickFlags, " ")+" --mode soft")
			drill := lab.CheckReport(0, client.Command).Drills[0]
			lower, upper := e2etest.Seconds(drill.Downtime.LowerSeconds), e2etest.Seconds(*drill.Downtime.UpperSeconds)
			clientLower, clientUpper := client.LongestOutage()
			t.Logf("vipctl: %s to %s, client: %s to %s", lower, upper, clientLower, clientUpper)
			if clientLower > upper || clientUpper < lower {
				t.Errorf("the downtime is %s to %s; the client measured %s to %s", lower, upper, clientLower, clientUpper)
			}
			if drill.HasRejectedCertificate != tt.isRejected {
				t.Errorf("hasRejectedCertificate = %t; want %t", drill.HasRejectedCertificate, tt.isRejected)
			}
		})
	}
}
