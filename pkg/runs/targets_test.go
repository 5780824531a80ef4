package runs

import (
	"slices"
	"testing"
	"time"

	"github.com/adrg/xdg"
)

func TestTargets(t *testing.T) {
	xdg.StateHome = t.TempDir()
	r := beginRun(t)
	for _, event := range []map[string]any{
		{"kind": "guarded", "target": "cp-3"}, {"kind": "injecting", "target": "cp-1", "cluster": "home"}, {"kind": "recovered", "target": "cp-1"},
		{"kind": "injecting", "target": "cp-2", "cluster": "home"}, {"kind": "injecting", "target": "cp-1", "cluster": "home"},
		{"kind": "injecting", "target": "cp-4", "runSeconds": 300}, {"kind": "phase", "phase": "whole", "target": "cp-4", "runSeconds": 360},
	} {
		if err := r.Journal(event); err != nil {
			t.Fatal(err)
		}
	}
	if err := r.Close(); err != nil {
		t.Fatal(err)
	}
	if got := Targets(time.Now().Add(-time.Hour)); !slices.Equal(got, []string{"cp-1", "cp-2", "cp-4"}) {
		t.Errorf("Targets = %q; want cp-1, cp-2 and cp-4, which were disrupted", got)
	}
	if got := Targets(time.Now().Add(time.Hour)); len(got) > 0 {
		t.Errorf("Targets = %q; want none after the run", got)
	}
	for _, test := range []struct {
		name, cluster, node string
		booted              time.Duration // after the run began
		want                bool
	}{
		{name: "node rebooted during the drill", cluster: "home", node: "cp-1", booted: 20 * time.Second, want: true},
		{
			name:    "node with the same name in another cluster",
			cluster: "work",
			node:    "cp-1",
			booted:  20 * time.Second,
			want:    false,
		},
		{name: "node booted before the drill", cluster: "home", node: "cp-1", booted: -time.Hour, want: false},
		{
			name:    "node rebooted hours after the drill",
			cluster: "home",
			node:    "cp-1",
			booted:  3 * time.Hour,
			want:    false,
		},
		{name: "node crashed after it had recovered", cluster: "home", node: "cp-4", booted: 400 * time.Second, want: false},
		{name: "journal records no cluster", cluster: "home", node: "cp-4", booted: 320 * time.Second, want: true},
		{
			name:    "node booted before its fault was injected",
			cluster: "home",
			node:    "cp-4",
			booted:  20 * time.Second,
			want:    false,
		},
	} {
		if got := Disturbed(test.cluster, test.node, r.Began().Add(test.booted)); got != test.want {
			t.Errorf("%s: Disturbed = %v", test.name, got)
		}
	}
}
