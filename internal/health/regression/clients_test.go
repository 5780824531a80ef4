package regression

import (
	"slices"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/health/rules"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

func TestAdoptedIssuerIsARepairOnlyWithEvidence(t *testing.T) {
	const original, mistyped = oldURL, newURL
	for name, tt := range map[string]struct {
		issuers     [3]string
		oldest      int // the node with the oldest kube-apiserver, or 0 if that is unknown
		adopted     string
		wantProblem bool
	}{
		"mistake reaches the last node":  {issuers: [3]string{original, mistyped, mistyped}, oldest: 1, adopted: mistyped, wantProblem: true},
		"repair from the last node":      {issuers: [3]string{original, mistyped, mistyped}, oldest: 1, adopted: original},
		"repair from the majority":       {issuers: [3]string{original, original, mistyped}, oldest: 1, adopted: original},
		"repair from a pinned majority":  {issuers: [3]string{nodeURL, nodeURL, original}, adopted: nodeURL},
		"oldest of three issuers":        {issuers: [3]string{original, mistyped, nodeURL}, oldest: 1, adopted: original},
		"newer of three issuers":         {issuers: [3]string{original, mistyped, nodeURL}, oldest: 1, adopted: mistyped, wantProblem: true},
		"three issuers of unknown order": {issuers: [3]string{original, mistyped, nodeURL}, adopted: original, wantProblem: true},
	} {
		before := snap.ForEachNode(func(i int) snap.Change { return setsIssuer(tt.issuers[i-1])(i) })
		started := snap.ForEachNode(func(i int) snap.Change {
			return snap.EditNode(i, func(n *cluster.Node) {
				if n.StaticPod.Value.StartedAt = snap.TestTime.Add(-time.Hour); i == tt.oldest {
					n.StaticPod.Value.StartedAt = snap.TestTime.Add(-2 * time.Hour)
				}
			})
		})
		c := Comparison{
			Before: rules.Diagnose(snap.Healthy(3, before, started)),
			After:  rules.Diagnose(snap.Healthy(3, snap.ForEachNode(setsIssuer(tt.adopted)))),
		}
		isUnexpected := func(p Problem) bool { return p.Expected == nil }
		if problems := c.Problems(); (len(problems) > 0) != tt.wantProblem || slices.ContainsFunc(problems, isUnexpected) != tt.wantProblem {
			t.Errorf("%s: %d problems; want a problem: %t", name, len(problems), tt.wantProblem)
		}
	}
}
