package safety

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/health/rules"
	"github.com/vipctl/vipctl/internal/testutil/snap"
)

// Release 0e4faa28 computed the fingerprints in testdata/faults.txt. A stopped roll stores them, and --continue compares
// them. Never edit a line: if a summary was reworded, set diagnosis.Type.FaultKey.
func TestReturnFaultsKeepTheirReleasedFingerprints(t *testing.T) {
	files, err := filepath.Glob("../../../pkg/checks/testdata/*/*.json")
	if err != nil {
		t.Fatal(err)
	}
	policies := []*Policy{policyOf(3, snap.SetKubeletState(2, "Finished"))}
	for _, file := range files {
		policies = append(policies, NewPolicy(rules.Diagnose(snap.Load(t, file))))
	}
	current := map[string]string{}
	for _, p := range policies {
		for _, node := range p.nodes.Names() {
			for _, b := range p.Blockers(Request{Action: Reboot, Node: node}) {
				faults, _ := FaultsOf(b)
				for _, fault := range faults {
					if b.ID == BlockerReturn {
						current[fault] = b.Reason
					}
				}
			}
		}
	}
	released, err := os.ReadFile("testdata/faults.txt")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(released)) {
		if fault, _, _ := strings.Cut(line, " "); current[fault] == "" {
			t.Errorf("no saved snapshot has this fault any longer: %s", line)
		}
	}
}
