package rules_test

import (
	"testing"

	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/rules"
	"github.com/vipctl/vipctl/internal/health/rules/nodes"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

func TestTimeServerCheckIsUnreadableWithoutProof(t *testing.T) {
	for name, edit := range map[string]func(*cluster.Node){
		"the role may not query the servers": func(n *cluster.Node) { n.Clock = snap.Missing[cluster.Clock](cluster.Unauthorized) },
		"an unidentified server responded":   func(n *cluster.Node) { n.TimeSync = snap.Missing[cluster.TimeSync](cluster.Failed) },
	} {
		got := rules.Diagnose(snap.Healthy(3, snap.EditNode(2, edit))).Run(nodes.TimeServersID)
		if got.Status != diagnosis.Unreadable {
			t.Errorf("%s: outcome = %+v; want %s", name, got, diagnosis.Unreadable)
		}
	}
}
