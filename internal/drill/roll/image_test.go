package roll

import (
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/health/safety"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

func TestRequestedVersion(t *testing.T) {
	shell := func(script string) []string { return []string{"sh", "-c", script} }
	for _, tt := range []struct {
		name    string
		command []string
		want    string
	}{
		{name: "separate value", command: strings.Fields("talosctl -n {} upgrade --image example.org/installer:v1.14.1"), want: "v1.14.1"},
		{name: "joined value", command: strings.Fields("/bin/talosctl upgrade -n {} --image=example.org/installer:v1.14.1"), want: "v1.14.1"},
		{name: "short flag", command: strings.Fields("talosctl upgrade -i example.org/installer:v1.14.0-rc.1 -n {}"), want: "v1.14.0-rc.1"},
		{name: "registry port and digest", command: strings.Fields("talosctl upgrade --image example.org:5000/i:v1.14.1@sha256:00"), want: "v1.14.1"},
		{name: "custom suffix", command: strings.Fields("talosctl upgrade --image example.org/installer:1.14.1-rpi5"), want: "v1.14.1"},
		{name: "shell script", command: shell("./drain {} && talosctl -n {} upgrade \\\n --image 'example.org/i:v1.14.1'; ./wait"), want: "v1.14.1"},
		{name: "tag is not a version", command: strings.Fields("talosctl upgrade --image example.org/installer:latest")},
		{name: "talosctl 1.15", command: strings.Fields("talosctl upgrade --talos-version 1.15.0"), want: "v1.15.0"},
		{name: "tag is a date", command: strings.Fields("talosctl upgrade --image example.org/installer:2026.01.15")},
		{name: "two versions", command: shell("talosctl upgrade -i example.org/i:v1.13.9 && talosctl upgrade -i example.org/i:v1.14.1")},
		{name: "no tag", command: strings.Fields("talosctl upgrade --image 192.0.2.1:5000/installer")},
		{name: "Kubernetes upgrade", command: strings.Fields("talosctl upgrade-k8s --image example.org/kubelet:v1.36.0")},
		{name: "image of another command", command: shell("talosctl -n {} upgrade && ./notify --image example.org/i:v1.0.0")},
		{name: "another program", command: strings.Fields("./firmware upgrade --image example.org/bios:v2.0.0")},
	} {
		var r Roll
		r.Command = tt.command
		if got := r.task().calls().requestedImage().Version; got != tt.want {
			t.Errorf("%s: requestedVersion = %q; want %q", tt.name, got, tt.want)
		}
	}
}

func TestNoreinstallWarningWithoutAnInstalledImage(t *testing.T) {
	simulate(t, "no attempt", func(t *testing.T, c *simulation) {
		if c.newRoll(upgrade).mayReinstall() {
			t.Error("mayReinstall = true")
		}
	})
	simulate(t, "node was removed", func(t *testing.T, c *simulation) {
		if c.stepAfter(upgrade, nil, unlisted(2)).mayReinstall() {
			t.Error("mayReinstall = true")
		}
	})
	simulate(t, "schematic has only become readable", func(t *testing.T, c *simulation) {
		s := c.stepAfter(upgrade, nil, newBoot(2))
		s.turn.node.Schematic = snap.Missing[string](cluster.Silent)
		if s.mayReinstall() {
			t.Error("mayReinstall = true")
		}
	})
}

func TestUpgradeOfAnUnknownNodeIsBlocked(t *testing.T) {
	simulate(t, "node has left since the plan", func(t *testing.T, c *simulation) {
		got := c.stepAfter(upgrade+":v1.14.1", nil, nil).blockers("cp-9")
		if len(got) != 1 || got[0].ID != safety.BlockerTarget {
			t.Errorf("blockers = %+v; want %s", got, safety.BlockerTarget)
		}
	})
}

func TestRunsOnlyTalosctl(t *testing.T) {
	for command, want := range map[string]bool{"": false, "/bin/talosctl upgrade": true, "sh -c talosctl": false} {
		var r Roll
		r.Command = strings.Fields(command)
		if got := r.RunsOnlyTalosctl(); got != want {
			t.Errorf("%q: RunsOnlyTalosctl = %t; want %t", command, got, want)
		}
	}
}
