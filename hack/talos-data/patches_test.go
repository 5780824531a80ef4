package main

import (
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configpatcher"
	"github.com/siderolabs/talos/pkg/machinery/config/generate"
	"github.com/siderolabs/talos/pkg/machinery/config/machine"
)

// The patches that install and remove the agent must apply to the configuration that each Talos release generates.
func TestEndWatchesPatches(t *testing.T) {
	const argument = "shutdown-watch-termination-grace-period"
	for minor := 8; minor <= 14; minor++ {
		name := "end-watches"
		if minor >= 14 {
			name += "-1.14"
		}
		contract := generate.WithVersionContract(&config.VersionContract{Major: 1, Minor: minor})
		input, err := generate.NewInput("test", "https://192.0.2.50:6443", "1.34.3", contract)
		if err != nil {
			t.Fatal(err)
		}
		generated, err := input.Config(machine.TypeControlPlane)
		if err != nil {
			t.Fatal(err)
		}
		patched := applyPatch(t, generated, name)
		for want, result := range []config.Provider{applyPatch(t, patched, name+"-revert"), patched} {
			server := result.K8sAPIServerConfig()
			if len(server.ExtraArgs()[argument]) != want || server.Image() != generated.K8sAPIServerConfig().Image() {
				t.Errorf("Talos 1.%d: image %q, arguments %v; want the same image, and %d of %s", minor, server.Image(), server.ExtraArgs(), want, argument)
			}
		}
	}
}

func applyPatch(t *testing.T, to config.Provider, name string) config.Provider {
	t.Helper()
	patches, err := configpatcher.LoadPatches([]string{"@../../deploy/" + name + ".yaml"})
	if err != nil {
		t.Fatal(err)
	}
	output, err := configpatcher.Apply(configpatcher.WithConfig(to), patches)
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	patched, err := output.Config()
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	return patched
}
