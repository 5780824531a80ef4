//go:build integration || slow

package profile

import (
	"fmt"
	"slices"
	"testing"
)

// TestProperties verifies that a profile alone never blocks a command, and that a profile never hides a fault.
func TestProperties(t *testing.T) {
	found, alone := map[Violation]string{}, map[string]objections{}
	for _, p := range append(slices.Clone(All), Perfect) {
		alone[p.Name] = evaluate(p, together(), together(), nil)
		for q, messages := range alone[p.Name] {
			if q != doctorWarns || p.Name == Perfect.Name {
				found[Violation{p.Name, Alone, q.command}] = fmt.Sprintf("%s: %q", q.subject, messages)
			}
		}
	}
	for _, f := range Faults() {
		for _, node := range f.Nodes {
			want := evaluate(Perfect, f.On(node), together(), nil)
			if len(want) == 0 {
				t.Logf("no command objects to %q on cp-%d of the perfect cluster", f.Name, node)
				continue
			}
			for _, p := range All {
				got := evaluate(p, f.On(node), secondFailure(f), want)
				for q, messages := range want {
					// An objection to the profile itself does not reveal the fault.
					isNew := func(message string) bool { return !slices.Contains(alone[p.Name][q], message) }
					if !slices.ContainsFunc(got[q], isNew) {
						found[Violation{p.Name, f.Name, q.command}] += fmt.Sprintf("\nfault on cp-%d, %s: hides %q", node, q.subject, messages[0])
					}
				}
			}
		}
	}
	Verify(t, found, exceptions)
}
