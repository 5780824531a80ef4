//go:build linux && (integration || slow)

package cli

import (
	"fmt"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/tests/e2etest"
)

// TestDashboard cuts power to the VIP owner and checks the dashboard during the failover.
func TestDashboard(t *testing.T) {
	t.Parallel()
	lab := e2etest.NewLab(t, "--lease-ttl", "5s")
	owner, _, _ := lab.Roles()
	s := openScreen(t, 80, 24, e2etest.Command(t, "lab", "exec", "--name", lab.Name, "--", "vipctl", "dashboard"))
	s.waitFor("10.5.0.50  on " + owner)
	s.waitFor(`(?m)^OK `)
	lab.Fault("inject", "power-off", owner)
	s.waitFor(`10.5.0.50  DOWN for \d+s`)
	s.waitFor(owner + ` .* unreachable`)
	s.waitFor(`10.5.0.50  on cp-\d for \d+s`)
	s.waitFor(`outage at \S+ lasted \d`)
	s.waitFor(`  no: `)
	for _, size := range [][2]int{{60, 12}, {200, 50}, {80, 24}} {
		s.resize(size[0], size[1])
		s.waitFor(`10.5.0.50  on `)
		s.waitFor(fmt.Sprintf(`(?m)^%s.{%d,}quit *$`, lab.Name, size[0]-len(lab.Name)-5)) // the line fills the window
		if shown := s.String(); strings.Count(shown, "10.5.0.50  on ") != 1 || strings.Count(shown, "SAFE TO REBOOT") != 1 {
			t.Errorf("old lines are left at %v:\n%s", size, shown)
		}
	}
	s.press("q")
	s.assertRestored()
}
