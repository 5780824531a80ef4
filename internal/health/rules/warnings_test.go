package rules_test

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// warningPatterns matches the doctor's warnings against actions. The first group names the nodes. Without that
// group, the warning applies to all nodes that the problem does not name.
var warningPatterns = []struct {
	pattern *regexp.Regexp
	actions []string
}{
	{regexp.MustCompile(`(?i)do not reboot (.+?) now`), []string{"reboot", "shutdown", "upgrade"}}, // a reset can lower the quorum
	{regexp.MustCompile(`leave (.+?) up until`), []string{"reboot", "shutdown", "upgrade", "reset"}},
	{regexp.MustCompile(`(?i)do not reset (\S+?(?:(?:, | and )\S+?)*)[:;,.](?:\s|$)`), []string{"reset"}},
	{
		regexp.MustCompile(`Do not upgrade any (?:more nodes|node except)|upgrade no other node|another node gets a new release`),
		[]string{"upgrade"},
	},
}

// allSnapshots returns the saved snapshots, and clusters with each fault on one node and each pair of faults
// on two nodes.
func allSnapshots(t *testing.T) map[string]*cluster.Snapshot {
	t.Helper()
	all := map[string]*cluster.Snapshot{}
	for _, dir := range []string{sharedTestdata + "*", "testdata/talos"} {
		files, err := filepath.Glob(dir + "/*.json")
		if err != nil || len(files) == 0 {
			t.Fatalf("%s: %d files, %v; want some", dir, len(files), err)
		}
		for _, file := range files {
			all[strings.TrimPrefix(file, sharedTestdata)] = snap.Load(t, file)
		}
	}
	for first, one := range snap.Faults {
		all[first] = snap.Healthy(3, one(2))
		for second, other := range snap.Faults {
			all[first+"; "+second] = snap.Healthy(3, one(2), other(3))
			all[first+"; "+second+"; both on one"] = snap.Healthy(3, one(2), other(2))
		}
	}
	return all
}
