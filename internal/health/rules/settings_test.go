package rules

import (
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/snap"
)

// A setting is named by its place in older configurations, and by its document too if a node runs a newer release.
func TestWhereASettingIs(t *testing.T) {
	for _, tt := range []struct{ release, want string }{
		{"v1.13.9", "set cluster.controlPlane.endpoint"},
		{"v1.14.1", "set cluster.controlPlane.endpoint (or endpoint of KubeClusterConfig)"},
	} {
		d := Diagnose(snap.Healthy(3, snap.Release(2, tt.release)))
		if got := d.say(&Symptom{symptomType: &symptomType{}}, "set {endpointSetting}"); got != tt.want {
			t.Errorf("with %s: %q; want %q", tt.release, got, tt.want)
		}
	}
}
