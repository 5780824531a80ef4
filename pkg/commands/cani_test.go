package commands

import (
	"strings"
	"testing"
)

func TestCanIWarnsOfUnsafeNodesInAListOfNames(t *testing.T) {
	stdout, stderr, code := vipctl(t, "can-i reboot -o name --from "+snapshots+"member-removed-other.json")
	if code != 3 || len(strings.Fields(stdout)) != 3 || !strings.Contains(stderr, "warning") || !strings.Contains(stderr, "cp-2") {
		t.Errorf("exit code %d, stdout %q, stderr %q; want 3, all nodes, and a warning that names cp-2", code, stdout, stderr)
	}
	if _, stderr, _ := vipctl(t, "can-i reboot -o name --from "+snapshots+"healthy.json"); stderr != "" {
		t.Errorf("stderr = %q for a healthy cluster; want none", stderr)
	}
}
