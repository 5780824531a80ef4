package checks

import (
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/snap"
)

func TestMissingAgentsHaveThePodsReason(t *testing.T) {
	s := snap.Healthy(3, snap.SetAgentsRunning(false, false, true))
	s.Nodes[0].AgentPodReason, s.Nodes[1].AgentPodReason = "NodeShutdown", "ImagePullBackOff"
	a := Assess(s)
	evidence := ""
	for _, p := range a.Problems(a.Run(All())) {
		evidence += p.Evidence
	}
	if !strings.Contains(evidence, "NodeShutdown") || !strings.Contains(evidence, "ImagePullBackOff") {
		t.Errorf("evidence = %q; want both reasons", evidence)
	}
}
