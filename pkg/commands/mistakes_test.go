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

func TestMisplacedArgumentsAreCorrected(t *testing.T) {
	for line, want := range map[string]string{
		"etcd status":                     "vipctl etcd",
		"-n cp-1,cp-2 etcd members":       "vipctl etcd --nodes=cp-1,cp-2",
		"etcd alarm list":                 "vipctl etcd",
		"etcd without cp-2":               "vipctl etcd --without cp-2",
		"etcd defrag":                     "talosctl etcd defrag --help",
		"etcd snapshot":                   "vipctl etcd backup",
		"etcd restore db.snapshot":        "docs/backups.md#restore-a-healthy-cluster",
		"etcd recover":                    "docs/backups.md#restore-a-healthy-cluster",
		"owner history":                   "vipctl owner --history",
		"owner show":                      "vipctl owner",
		"doctor etcd":                     "vipctl doctor --category etcd",
		"doctor etcd-quorum":              "vipctl doctor --only etcd-quorum",
		"failover-test hard":              "vipctl failover-test --mode hard",
		"failover-test graceful,hard":     "vipctl failover-test --mode graceful,hard",
		"failover-test hard --dry-run":    "vipctl failover-test --mode hard --dry-run",
		"failover-test hard --yes=false":  "vipctl failover-test --mode hard --yes=false",
		"failover-test hard --context=a;": "vipctl failover-test --mode hard '--context=a;'",
		"failover-test status":            "for usage", // a query must not become a drill
		"runs last -o junit":              "vipctl runs show last --output=junit",
		"runs lst":                        "did you mean list?",
		"members":                         `"vipctl etcd --help"`,
		"roll --all --image v1.14.2":      "-- talosctl -n {} upgrade --image IMAGE",
		"doctor --only quorum":            "did you mean etcd-quorum?",
		"doctor explain quorum":           "vipctl doctor explain etcd-quorum",
		"doctor explain learner":          "vipctl doctor explain etcd-learners",
		"doctor explain successor":        "docs/safety.md#blockers",
	} {
		if _, stderr, code := vipctl(t, line); code != cli.ExitUsage || !strings.HasSuffix(stderr, want+"\n") {
			t.Errorf("vipctl %s: exit code %d, %q; want a usage error that ends in %q", line, code, stderr, want)
		}
	}
}

func TestVersionInPlaceOfAnImageIsCorrected(t *testing.T) {
	for version, want := range map[string]string{"v1.14.2": ":v1.14.2", "1.14.2": ":v1.14.2", "v1.14": ":v1.13.9"} {
		_, stderr, code := vipctl(t, "can-i upgrade --from "+snapshots+"healthy.json --image "+version)
		if code != cli.ExitProblemFound || !strings.Contains(stderr, "factory.talos.dev/metal-installer/SCHEMATIC"+want) {
			t.Errorf("--image %s: exit code %d, %q; want a refusal with the image", version, code, stderr)
		}
	}
}

func TestTemplateThatCannotWorkIsRejectedBeforeTheDisruption(t *testing.T) {
	for _, command := range []string{"failover-test", "roll --all", "failover"} {
		for _, template := range []string{"{result}", "{.result}{end}"} {
			if _, stderr, code := vipctl(t, command+" --yes -o jsonpath="+template); code != cli.ExitUsage || !strings.Contains(stderr, "JSONPath") {
				t.Errorf("%s with %s: exit code %d, %q; want the template's error", command, template, code, stderr)
			}
		}
	}
}
