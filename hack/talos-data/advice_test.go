package main

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/siderolabs/talos/pkg/machinery/config/configpatcher"
	"github.com/siderolabs/talos/pkg/machinery/config/generate"
	"github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"github.com/siderolabs/talos/pkg/machinery/config/machine"
	"github.com/siderolabs/talos/pkg/machinery/config/validation"
)

// The addresses in testdata/vip-added.json, a snapshot of three nodes whose endpoint is still the first node.
const (
	testVIP = "10.5.0.50"
	nodeURL = "https://10.5.0.2:6443"
	vipURL  = "https://10.5.0.50:6443"
)

// TestPrintedPatches merges and validates the patches that doctor and lint print.
func TestPrintedPatches(t *testing.T) {
	vipctl := buildVipctl(t)
	t.Run("VIP", func(t *testing.T) { testVIPPatches(t, vipctl) })
	t.Run("endpoint", func(t *testing.T) { testEndpointPatches(t, vipctl) })
	t.Run("issuer", func(t *testing.T) { testIssuerPatches(t, vipctl) })
}

type object = map[string]any

func fact(value any) object { return object{"value": value} }

// doctorCommands returns the commands that doctor prints after edit has changed each node of the snapshot.
func doctorCommands(t *testing.T, vipctl string, minor int, edit func(node object)) (commands []string) {
	t.Helper()
	var snapshot object
	data, err := os.ReadFile("testdata/vip-added.json")
	check(t, err)
	check(t, json.Unmarshal(data, &snapshot))
	for _, node := range snapshot["nodes"].([]any) {
		node.(object)["version"] = fact(object{"tag": fmt.Sprintf("v1.%d.1", minor), "platform": "metal", "mode": "metal"})
		edit(node.(object))
	}
	data, err = json.Marshal(snapshot)
	check(t, err)
	path := filepath.Join(t.TempDir(), "snapshot.json")
	check(t, os.WriteFile(path, data, 0o600))
	output, _ := exec.Command(vipctl, "doctor", "--from", path, "-o", "json").Output() // the exit code reports the problem
	var report struct{ Problems []struct{ Commands []string } }
	check(t, json.Unmarshal(output, &report))
	for _, problem := range report.Problems {
		commands = append(commands, problem.Commands...)
	}
	return commands
}

var patchArgument = regexp.MustCompile(`--patch '([^']*)'`)

// patchesOf returns the patches of the only command that contains the text.
func patchesOf(t *testing.T, commands []string, text string) (patches []string) {
	t.Helper()
	count := 0
	for _, command := range commands {
		if !strings.Contains(command, text) {
			continue
		}
		count++
		for _, match := range patchArgument.FindAllStringSubmatch(command, -1) {
			patches = append(patches, match[1])
		}
	}
	if count != 1 {
		t.Fatalf("commands = %q; want one with %q", commands, text)
	}
	return patches
}

// sharedSecrets saves the time to generate an RSA key for each configuration.
var sharedSecrets = sync.OnceValues(func() (*secrets.Bundle, error) {
	return secrets.NewBundle(secrets.NewClock(), config.TalosVersionCurrent)
})

func generateConfig(t *testing.T, minor int, role machine.Type, endpoint string) config.Provider {
	t.Helper()
	contract := generate.WithVersionContract(&config.VersionContract{Major: 1, Minor: minor})
	bundle, err := sharedSecrets()
	check(t, err)
	input, err := generate.NewInput("test", endpoint, "1.34.3", contract, generate.WithSecretsBundle(bundle), generate.WithInstallDisk("/dev/sda"))
	check(t, err)
	generated, err := input.Config(role)
	check(t, err)
	return generated
}

// mergeAndValidate does what "talosctl patch" and the node do.
func mergeAndValidate(t *testing.T, base config.Provider, sources ...string) config.Provider {
	t.Helper()
	t.Log(sources)
	data, err := base.Bytes()
	check(t, err)
	patches, err := configpatcher.LoadPatches(sources)
	check(t, err)
	output, err := configpatcher.Apply(configpatcher.WithBytes(data), patches)
	check(t, err)
	data, err = output.Bytes()
	check(t, err)
	patched, err := configloader.NewFromBytes(data)
	check(t, err)
	_, err = patched.ValidateAsClient(bareMetal{}, validation.WithLocal())
	check(t, err)
	return patched
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
