package main

import (
	"errors"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configpatcher"
	"github.com/siderolabs/talos/pkg/machinery/config/generate"
	"github.com/siderolabs/talos/pkg/machinery/config/machine"
)

// The patches in the agent's install steps must apply to the configuration that each Talos release generates.
func TestEndWatchesPatches(t *testing.T) {
	for minor := 8; minor <= 14; minor++ {
		file := "@../../deploy/end-watches.yaml"
		if minor >= 14 {
			file = "@../../deploy/end-watches-1.14.yaml"
		}
		contract := generate.WithVersionContract(&config.VersionContract{Major: 1, Minor: minor})
		input, err := generate.NewInput("test", "https://192.0.2.50:6443", "1.34.3", contract)
		if err != nil {
			t.Fatal(err)
		}
		generated, generateErr := input.Config(machine.TypeControlPlane)
		patches, loadErr := configpatcher.LoadPatches([]string{file})
		if err := errors.Join(generateErr, loadErr); err != nil {
			t.Fatal(err)
		}
		output, err := configpatcher.Apply(configpatcher.WithConfig(generated), patches)
		if err != nil {
			t.Fatalf("Talos 1.%d: %v", minor, err)
		}
		patched, err := output.Config()
		if err != nil {
			t.Fatalf("Talos 1.%d: %v", minor, err)
		}
		server := patched.K8sAPIServerConfig()
		if len(server.ExtraArgs()["shutdown-watch-termination-grace-period"]) != 1 || server.Image() != generated.K8sAPIServerConfig().Image() {
			t.Errorf("Talos 1.%d: image %q, arguments %v; want the same image and the new argument", minor, server.Image(), server.ExtraArgs())
		}
	}
}
