package checks

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// healthyRows match the rows that show nothing wrong, provided that a fraction such as 3/3 is complete.
var healthyRows = []*regexp.Regexp{
	regexp.MustCompile(`^\d+/\d+ reachable(, Talos v.*)?$`),
	regexp.MustCompile(`^\S+ on [^ ,;]+(; \S+ on [^ ,;]+)*$`),
	regexp.MustCompile(`^\d+/\d+ API servers (ready|running, readiness not verified)$`),
	regexp.MustCompile(`^\d+/\d+ members healthy, quorum \d+$`),
	regexp.MustCompile(`^agents? running on [^,;]+$`),
	regexp.MustCompile(`^not checked$`),
}

func looksHealthy(row string) bool {
	var count, total int
	if _, err := fmt.Sscanf(row, "%d/%d", &count, &total); err == nil && count < total {
		return false
	}
	return slices.ContainsFunc(healthyRows, func(healthy *regexp.Regexp) bool { return healthy.MatchString(row) })
}

// savedAndFaultySnapshots returns every saved snapshot, and a cluster with each single fault on the owner and on another node.
func savedAndFaultySnapshots(t *testing.T) map[string]*cluster.Snapshot {
	t.Helper()
	all := map[string]*cluster.Snapshot{}
	for _, pattern := range []string{
		"testdata/*/*.json",
		"../commands/testdata/releases/*/snapshots/*.json",
		"../../internal/health/rules/testdata/*/*.json",
	} {
		files, err := filepath.Glob(pattern)
		if err != nil || len(files) == 0 {
			t.Fatalf("no snapshot matches %s: %v", pattern, err)
		}
		for _, file := range files {
			all[file] = snap.Load(t, file)
		}
	}
	for name, fault := range snap.Faults {
		all["the owner: "+name] = snap.Healthy(3, fault(1))
		all["another node: "+name] = snap.Healthy(3, fault(3))
	}
	return all
}

func TestRowsClaimOnlyWhatWasChecked(t *testing.T) {
	s := snap.Healthy(3, snap.ForEachNode(func(i int) snap.Change {
		return snap.EditNode(i, func(n *cluster.Node) { n.Peers = snap.Missing[[]cluster.Connection](cluster.Unauthorized) })
	}))
	a := Assess(s)
	rows := fmt.Sprint(a.Summary(a.Run(All())))
	if strings.Contains(rows, "can fail") || !strings.Contains(rows, "etcd peer connections unknown") {
		t.Errorf("rows = %s; want the missing fact, and no claim about the loss of a node", rows)
	}
}
