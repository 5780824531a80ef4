//go:build linux

package e2etest

import (
	"regexp"
	"strings"

	"github.com/vipctl/vipctl/pkg/lab"
)

// Exit codes of a roll.
const (
	ExitStopped      = 3
	ExitRefused      = 4
	ExitNotRecovered = 5
)

// Machine configuration patches. The lab rejects a flag whose name starts with "no-such-".
const (
	ApiServerFlagPatch    = `{"cluster": {"apiServer": {"extraArgs": {"event-ttl": "2h"}}}}`
	BadAPIServerFlagPatch = `{"cluster": {"apiServer": {"extraArgs": {"no-such-flag": "1"}}}}`
	BadKubeletFlagPatch   = `{"machine": {"kubelet": {"extraArgs": {"no-such-flag": "1"}}}}`
	BadKubeletFieldPatch  = `{"machine": {"kubelet": {"extraConfig": {"maxPod": 250}}}}`
	BadEtcdFlagPatch      = `{"cluster": {"etcd": {"extraArgs": {"election-timeuot": "5000"}}}}`
)

// OtherSchematicImage differs from the image of a new lab only in its schematic.
var OtherSchematicImage = "factory.talos.dev/metal-installer/" + strings.Repeat("5c", 32) + ":" + lab.DefaultTalosVersion

// SuggestionPattern captures the --accept value that a refusal suggests.
var SuggestionPattern = regexp.MustCompile(`add --accept ([a-z,-]+)`)

// PatchCommand returns a roll's shell command that applies a patch without a reboot.
func PatchCommand(patch string) string {
	return "talosctl -n {} patch machineconfig --mode no-reboot --patch '" + patch + "'"
}
