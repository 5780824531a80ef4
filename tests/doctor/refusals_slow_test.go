//go:build linux && slow

package doctor

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/tests/e2etest"
)

// hintThenOverride matches a refusal that gives the way to the fix before any override.
var hintThenOverride = regexp.MustCompile(`\n +\$ vipctl doctor\n(To proceed anyway.*\n)?$`)

// TestRefusalsLeadToTheDrill follows the hints of a refused drill for each fault that talosctl can repair.
func TestRefusalsLeadToTheDrill(t *testing.T) {
	t.Parallel()
	lab := newOperator(t)
	drill := strings.Fields("failover-test --mode graceful --dry-run --baseline 1s --interval 100ms --probe-timeout 500ms")
	for _, x := range faultCases {
		if x.checkID == "" || x.reason != "" {
			continue
		}
		t.Run(x.fault, func(t *testing.T) {
			o := lab.forSubtest(t)
			o.WaitForNoProblems()
			in, _ := placeholders(o.Lab)
			o.Fault("inject", strings.Fields(in.Replace(x.fault))...)
			defer o.Fault("undo", "--all")
			problem := firstProblem(o.Lab, x.waitFor, x.checkID)

			if r := o.RunVipctl(drill...); r.Code == 0 || !hintThenOverride.MatchString(r.Stderr) {
				t.Fatalf("want a refusal that ends with the command that has the fix\n%s", r)
			}
			o.applyFix(problem, in.Replace("OWNER"), in.Replace(x.edit))
			for deadline := time.Now().Add(2 * time.Minute); ; {
				r := o.RunVipctl(drill...)
				if r.Code == 0 {
					return
				}
				if r.Code != e2etest.ExitRefused || time.Now().After(deadline) {
					t.Fatalf("want the drill to start after the fix\n%s", r)
				}
			}
		})
	}
}
