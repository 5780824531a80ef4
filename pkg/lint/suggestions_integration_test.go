//go:build integration || slow

package lint

import (
	"maps"
	"slices"
	"testing"
)

// TestSuggestedFixesResolveFindings checks that applying a fix removes its finding and that the VIP is then
// detected.
func TestSuggestedFixesResolveFindings(t *testing.T) {
	tried, suggested := map[string]bool{}, map[string]bool{}
	for i, p := range layouts {
		for j, w := range networks {
			for k, slip := range typos {
				const share = 3 // try one in three, to save time
				all := p.make(w)
				if (i+j+k)%share != 0 || !injectFault(all, slip.old, slip.new, false) {
					continue
				}
				name := p.name + ", " + w.name + ", " + slip.name
				_, result := lintAndFormat(t, all)
				if len(result.Findings) == 0 {
					continue
				}
				tried[slip.name] = true
				for _, f := range result.Findings {
					if f.Instead == "" || f.Severity == Note {
						continue
					}
					suggested[slip.name] = true
					changed := maps.Clone(all)
					text, err := applyFix(all[f.File], f)
					changed[f.File] = text
					if err != nil {
						t.Errorf("%s: %v; %+v", name, err, f)
						continue
					}
					_, after := lintAndFormat(t, changed)
					still := slices.ContainsFunc(after.Findings, func(g Finding) bool {
						return g.ID == f.ID && g.What == f.What && g.File == f.File
					})
					if still || len(after.VIPs) == 0 {
						t.Errorf("%s: after %q instead, in answer to %q, lint reports %+v of\n%s",
							name, f.Instead, f.What, after.Findings, text)
					}
				}
			}
		}
	}
	t.Logf("%d slips are found, and %d have a suggestion", len(tried), len(suggested))
	const least = 40
	if len(tried) < least {
		t.Errorf("%d slips are found; want %d", len(tried), least)
	}
	for _, slip := range typos {
		if !tried[slip.name] {
			t.Logf("not found: %s", slip.name)
		}
	}
}
