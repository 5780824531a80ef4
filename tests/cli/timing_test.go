//go:build linux && timing

package cli

import "testing"

func TestTiming(t *testing.T) {
	t.Run("hard drill", TestLab)
	t.Run("short demo", TestDemoComparesThreeFailovers)
	t.Run("documented demo", TestDemoAsDocumented)
	for _, page := range []string{"docs/drills.md", "docs/failover.md"} { // these show the result of a drill
		for _, p := range parseProcedures(page, readRepoFile(t, page)) {
			t.Run(page+"/"+p.heading, p.follow)
		}
	}
}
