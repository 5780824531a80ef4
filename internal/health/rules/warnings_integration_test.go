//go:build integration || slow

package rules_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/pkg/checks"
)

// can-i must never allow an action that the doctor warns against.
func TestCanIAgreesWithDoctorWarnings(t *testing.T) {
	found := 0
	for name, s := range allSnapshots(t) {
		a := checks.Assess(s)
		for _, p := range a.Problems(a.Run(checks.All())) {
			output := strings.Join(append([]string{p.What, p.So}, p.Do...), "\n")
			for _, w := range warningPatterns {
				for _, m := range w.pattern.FindAllStringSubmatch(output, -1) {
					for _, n := range s.Nodes {
						isNamed := slices.Contains(p.Nodes, n.Name)
						applies := !isNamed
						if len(m) > 1 {
							applies = regexp.MustCompile(`\b`+regexp.QuoteMeta(n.Name)+`\b`).MatchString(m[1]) ||
								(isNamed && (m[1] == "it" || m[1] == "them"))
						}
						for _, action := range w.actions {
							i := slices.IndexFunc(checks.Actions, func(a checks.Action) bool { return a.Name == action })
							if permission, err := a.CanI(checks.Actions[i], n.Name); applies && (err != nil || permission.Answer == checks.Yes) {
								t.Errorf("%s: doctor warns %q for %v, but can-i %s %s = %s: %s, %v",
									name, m[0], p.Nodes, action, n.Name, permission.Answer, permission.Reason, err)
							}
							if applies {
								found++
							}
						}
					}
				}
			}
		}
	}
	if found == 0 {
		t.Error("doctor reported no warnings; want at least one")
	}
}
