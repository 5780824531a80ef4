package roll

import (
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/health/safety"
	"github.com/vipctl/vipctl/internal/testutil/snap"
)

func TestEffectOfABudgetDependsOnTheCommand(t *testing.T) {
	const blocked, violated = "would be blocked", "would violate"
	for args, byRelease := range map[string][2]string{
		"upgrade":                        {violated, blocked},
		"upgrade --legacy":               {violated, violated},
		"upgrade --legacy=false":         {violated, blocked},
		"upgrade --drain=false":          {violated, ""},
		"upgrade --drain=false --legacy": {violated, violated},
		"upgrade --no-reboot":            {violated, ""},
		"upgrade --stage":                {"", blocked},
		"upgrade --stage --legacy":       {},
		"upgrade --help":                 {},
		"reboot":                         {},
		"reboot --drain":                 {blocked, blocked},
		"reboot --drain=false":           {},
	} {
		simulate(t, args, func(t *testing.T, c *simulation) {
			for i, release := range []string{"v1.12.11", "v1.13.9"} {
				n, got := snap.Healthy(3, snap.SetTalosRelease(2, release)).Node("cp-2"), ""
				for _, drain := range c.newRoll("talosctl -n {} " + args).Drains(n) {
					got += safety.DescribeBlockedDrain(drain, n, []string{"default/db"})
				}
				if want := byRelease[i]; !strings.Contains(got, want) || (got == "") != (want == "") {
					t.Errorf("%s: %q; want %q", release, got, want)
				}
			}
		})
	}
}
