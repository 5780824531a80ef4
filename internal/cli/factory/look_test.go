package factory

import (
	"os"
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/kube"
)

// Kubernetes is asked for its Services only if a foreign host answers for the VIP.
func TestWhenServicesAreLookedFor(t *testing.T) {
	client, err := kube.New(&kube.Config{}, time.Second)
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]bool{"healthy": false, "power-off-owner": false, "foreign-host": true} {
		if got := (&Observer{Kube: client}).findServices(t.Context(), checks.Assess(saved(t, name))); got != want {
			t.Errorf("%s: findServices = %t; want %t", name, got, want)
		}
	}
}

// A node that is off would make each question to Kubernetes wait.
func TestServersOmitsDeadNodes(t *testing.T) {
	for name, want := range map[string]int{"healthy": 3, "power-off-owner": 2} {
		if got := APIServers(saved(t, name)); len(got) != want {
			t.Errorf("%s: servers = %v; want %d", name, got, want)
		}
	}
}

func saved(t *testing.T, name string) *cluster.Snapshot {
	t.Helper()
	data, err := os.ReadFile("../../../pkg/checks/testdata/snapshots/" + name + ".json")
	if err != nil {
		t.Fatal(err)
	}
	snap, err := cluster.Parse(data)
	if err != nil {
		t.Fatal(err)
	}
	return snap
}

func TestHintForOne(t *testing.T) {
	for hint, want := range map[string]string{
		"":               "",
		"sign in anew":   "sign in anew",
		"see --timeout":  "see --timeout",
		"try --vip ADDR": "try --vip ADDR (select a single --context to use --vip)",
	} {
		if got := HintForOne(hint); got != want {
			t.Errorf("hintForOne(%q) = %q; want %q", hint, got, want)
		}
	}
}
