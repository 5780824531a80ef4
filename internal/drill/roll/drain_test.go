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

func TestPlanWarnsIfTalosctlCannotDrain(t *testing.T) {
	for command, want := range map[string]string{
		upgrade + ":v1.14.1":                                       "--drain=false",
		reboot + " --drain":                                        "omit --drain",
		"sh -c " + patch + " && " + reboot + " --drain":            "omit --drain",
		upgrade + ":v1.14.1 --drain=false":                         "",
		upgrade + ":v1.14.1 --legacy":                              "",
		upgrade + ":v1.14.1 --k8s-endpoint https://192.0.2.1:6443": "",
		reboot + " --drain --k8s-endpoint=https://192.0.2.1:6443":  "",
		reboot: "",
	} {
		simulate(t, command, func(t *testing.T, c *simulation) {
			c.during(0, forever, snap.EndpointResolvesTo())
			r := c.newRoll(command)
			r.NoReboot = false
			if _, _, err := r.Plan(t.Context()); err != nil {
				t.Fatal(err)
			}
			got := strings.Join(r.Warnings(r.latest.State), "\n")
			if !strings.Contains(got, want) || strings.Count(got, "cannot resolve") != min(1, len(want)) {
				t.Errorf("warnings = %q; want %q", got, want)
			}
		})
	}
}
