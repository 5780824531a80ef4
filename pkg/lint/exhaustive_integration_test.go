//go:build integration || slow

package lint

import (
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestDetectsInjectedFaults injects one fault at a time into valid configurations. The fault must be the
// first finding in 90% of the cases.
func TestDetectsInjectedFaults(t *testing.T) {
	tried, first := 0, 0
	for i, p := range layouts {
		for j, w := range networks {
			for k, f := range faults {
				const share = 4 // try one in four, to save time
				if (i+j+k)%share != 0 {
					continue
				}
				all := p.make(w)
				known := regexp.MustCompile(f.needs).MatchString(strings.Join(slices.Collect(maps.Values(all)), "\n"))
				if !known || !injectFault(all, f.old, f.new, f.everywhere) {
					continue
				}
				_, result := lintAndFormat(t, all)
				found := result.Findings
				tried++
				if len(found) > 0 && strings.Contains(f.want, found[0].ID) {
					first++
					continue
				}
				t.Logf("%s, %s, %s: the first finding is %+v; want %s", p.name, w.name, f.name, append(found, Finding{})[0], f.want)
			}
		}
	}
	const most = 0.9
	t.Logf("%d of %d", first, tried)
	if float64(first) < most*float64(tried) {
		t.Errorf("of %d faults %d are the first finding; want nine of ten", tried, first)
	}
}
