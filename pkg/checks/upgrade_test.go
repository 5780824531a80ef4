package checks

import (
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/health/safety"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

func TestUpgradeWaitsForBrokenUpgradedNode(t *testing.T) {
	upgraded := snap.SetTalosReleaseOnMetal(3, "v1.14.1")
	notReady := snap.EditNode(3, func(n *cluster.Node) {
		n.Stage.Value = cluster.Stage{Stage: "running", Unmet: []string{"nodeReady: node is not ready"}}
		n.KubernetesReady.Value = false
	})
	for name, tt := range map[string]struct {
		fault snap.Change
		want  string
	}{
		"the upgraded node left the election": {fault: snap.SetCampaigningLinks(3), want: No},
		"the upgraded node is NotReady":       {fault: notReady, want: No},
		"an old node left the election":       {fault: snap.SetCampaigningLinks(2), want: Yes},
	} {
		if got, _ := Assess(snap.Healthy(3, upgraded, tt.fault)).CanI(safety.Upgrade, "cp-1"); got.Answer != tt.want {
			t.Errorf("%s: CanI = %+v; want %s", name, got, tt.want)
		}
	}
}

func TestCanIWarnsOfEndpointOnNode(t *testing.T) {
	const url = "https://192.0.2.2:6443"
	a := Assess(snap.Healthy(3, snap.SetClusterEndpoint(url)))
	for node, want := range map[string]bool{"cp-2": true, "cp-3": false} {
		if got, _ := a.CanI(safety.Shutdown, node); got.Answer != Yes || strings.Contains(got.Reason, url) != want {
			t.Errorf("CanI = %+v; want yes, naming the endpoint: %t", got, want)
		}
	}
}
