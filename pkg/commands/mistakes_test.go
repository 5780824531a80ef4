package commands

import (
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/cli"
)

// A flag error must not hide the mistake that caused it, and an example must not name a node to disrupt.
func TestUsageErrorsNameTheMistake(t *testing.T) {
	for line, want := range map[string]string{
		"reboot -n cp-2":      `unknown command "reboot"`,
		"power of cp-2 --yes": `unknown command "of"`,
		"roll --all talosctl -n {} upgrade --image IMAGE": "put -- before",
		"power off -n cp-2":   "vipctl power off NODE",
		"doctor --only etcd":  "--category",
		"failover-test --yes": "required with --yes",
	} {
		if _, stderr, code := vipctl(t, line); code != cli.ExitUsage || !strings.Contains(stderr, want) {
			t.Errorf("vipctl %s: exit code %d, %q; want a usage error with %q", line, code, stderr, want)
		}
	}
}
