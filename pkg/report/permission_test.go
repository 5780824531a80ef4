package report

import (
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/health/safety"
	"github.com/vipctl/vipctl/internal/testutil/golden"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/checks"
)

func TestEffectOfABudgetDependsOnTheRelease(t *testing.T) {
	var out strings.Builder
	for _, release := range []string{"v1.8.4", "v1.12.11", "v1.13.9", "unknown"} {
		doc, err := NewPermissions(checks.Assess(snap.Healthy(3, snap.SetTalosRelease(2, release))), safety.Upgrade, "cp-2")
		if err != nil {
			t.Fatal(err)
		}
		doc.Blocking = map[string][]string{"cp-2": {"default/db"}}
		notes := strings.Join(doc.blockedDrainNotes(), "\n")
		if isBlocked := strings.Contains(notes, "would be blocked"); isBlocked != (release == "v1.13.9") {
			t.Errorf("%s: %q; want a blocked drain only since Talos 1.13", release, notes)
		}
		out.WriteString(release + ": " + notes + "\n")
	}
	golden.Compare(t, "testdata/can-i-budgets.txt", out.String())
}
