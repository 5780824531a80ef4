package rules_test

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/checks"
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

// can-i must never allow an action that the doctor warns against.
func TestCanIAgreesWithDoctorWarnings(t *testing.T) {
	if testing.Short() {
		t.Skip("takes several seconds")
	}
	found := 0
	for name, s := range allSnapshots(t) {
		a := checks.Assess(s)
		for _, p := range a.Problems(a.Run(checks.All())) {
			output := strings.Join(append([]string{p.What, p.So}, p.Do...), "\n")
			for _, w := range warningPatterns {
				for _, m := range w.pattern.FindAllStringSubmatch(output, -1) {
					for _, n := range s.Nodes {
						isNamed := slices.Contains(p.Nodes, n.Name)
						applies := !isNamed
						if len(m) > 1 {
							applies = regexp.MustCompile(`\b`+regexp.QuoteMeta(n.Name)+`\b`).MatchString(m[1]) ||
								(isNamed && (m[1] == "it" || m[1] == "them"))
						}
						for _, action := range w.actions {
							i := slices.IndexFunc(checks.Actions, func(a checks.Action) bool { return a.Name == action })
							if permission, err := a.CanI(checks.Actions[i], n.Name); applies && (err != nil || permission.Answer == checks.Yes) {
								t.Errorf("%s: doctor warns %q for %v, but can-i %s %s = %s: %s, %v",
									name, m[0], p.Nodes, action, n.Name, permission.Answer, permission.Reason, err)
							}
							if applies {
								found++
							}
						}
					}
				}
			}
		}
	}
	if found == 0 {
		t.Error("doctor reported no warnings; want at least one")
	}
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
