//go:build integration || slow

package commands

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config/configloader"

	"github.com/vipctl/vipctl/internal/cli/factory/factorytest"
)

// No output format may reveal a secret, regardless of the errors in a configuration.
func TestLintRevealsNoSecrets(t *testing.T) {
	text := generateConfig(t)
	cfg, err := configloader.NewFromBytes([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	secrets := []string{cfg.Machine().Security().Token(), cfg.Cluster().Secret(), cfg.Cluster().Token().Secret(), cfg.Cluster().SecretboxEncryptionSecret()}
	for _, change := range []struct{ old, new string }{
		{old: "token: ", new: "tokn: "},
		{old: "    secret: ", new: "    secrt: "},
		{old: "    token: ", new: "    debug: "},
		{old: "machine:\n", new: "machin:\n"},
		{old: "cluster:\n", new: "cluster:\n    machine:\n        x: "},
		{old: "    token: ", new: "    token: : "},
		{old: "    token: ", new: "    token: ["},
		{old: "    token: ", new: "    token: \""},
		{old: "    token: ", new: "    type: "},
		{old: "    secret: ", new: "    etcd: "},
		{old: "    secret: ", new: "    controlPlane: {endpoint: "},
		{old: "key: ", new: "key: '"},
		{old: "crt: ", new: "crt: '%"},
		{old: "    ca:\n", new: "    features:\n"},
		{old: "    secret: ", new: "    network: !!int "},
	} {
		if !strings.Contains(text, change.old) {
			t.Fatalf("the configuration has no %q", change.old)
		}
		path := factorytest.WriteTempFile(t, "a.yaml", strings.Replace(text, change.old, change.new, 1))
		for _, format := range []string{"table", "json", "sarif", "junit"} {
			out, stderr, code := vipctl(t, "lint -o "+format+" "+path)
			if code != 2 && code != 3 {
				t.Errorf("with %q for %q, lint -o %s = exit code %d, %s; want a finding", change.new, change.old, format, code, out)
			}
			for _, secret := range secrets {
				for part := range slices.Chunk([]byte(secret), 7) { // the YAML library quotes up to 7 characters
					if len(part) == 7 && strings.Contains(out+stderr, string(part)) {
						t.Errorf("with %q for %q, lint -o %s reveals a secret: %s%s", change.new, change.old, format, out, stderr)
					}
				}
			}
		}
	}
}

// A file of 1 MB is within the input limits.
func TestLintOfALargeFile(t *testing.T) {
	data, err := os.ReadFile(lintCases + "etcd-election-timeout/cp-1.yaml")
	if err != nil {
		t.Fatal(err)
	}
	large := string(data) + "---\napiVersion: v1alpha1\nkind: StaticHostConfig\nname: 10.5.0.9\nhostnames:\n" +
		strings.Repeat("  - a-rather-long-name.example\n", 1<<15)
	if out, _, code := vipctl(t, "lint "+factorytest.WriteTempFile(t, "a.yaml", large)); code != 0 || !strings.Contains(out, "\n1 note ") {
		t.Errorf("lint of 1 MB = exit code %d, %.300q; want exactly one note", code, out)
	}
}
