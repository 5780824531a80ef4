package rules_test

import (
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// expectText compares doctor's output with a text that it must have, and with one that it must not have. Either can be "".
func expectText(t *testing.T, name string, s *cluster.Snapshot, want, unwanted string) {
	t.Helper()
	output, _ := doctorOutput(s)
	if !strings.Contains(output, want) || (unwanted != "" && strings.Contains(output, unwanted)) {
		t.Errorf("%s: want %q and no %q:\n%s", name, want, unwanted, output)
	}
}

func TestNoServerIsSuggestedWithTwoClusters(t *testing.T) {
	for i := 1; i <= 3; i++ {
		expectText(t, snap.NodeName(i), snap.Healthy(3, snap.SeparateCluster(i), snap.VIPUnreachable), "vipctl etcd backup", "--server")
	}
	expectText(t, "one cluster", snap.Healthy(3, snap.VIPUnreachable), "--server", "")
}
