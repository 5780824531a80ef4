package roll

import (
	"slices"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/internal/health/rules/vips"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

func TestOnlyNodesOutsideTheRollMayKeepTheOldAddress(t *testing.T) {
	changesSecondNode := func(i int) snap.Change {
		if i != 2 {
			return noChange(i)
		}
		return func(s *cluster.Snapshot) {
			addsVIP(newVIP)(i)(s)
			s.Nodes[i-1].VIPs.Value = s.Nodes[i-1].VIPs.Value[1:]
			setsEndpoint("https://192.0.2.60:6443")(i)(s)
		}
	}
	for _, nodes := range [][]string{{"cp-2"}, {"cp-2", "cp-3"}} {
		simulate(t, strings.Join(nodes, " "), func(t *testing.T, c *simulation) {
			r := c.newPatchRoll(changesSecondNode, vips.ConfiguredID)
			r.All = false
			r.SetLeft(slices.Clone(nodes)...)
			c.run(t.Context(), r)
			wantExpected := len(nodes) == 1
			if problems := r.Problems(); len(problems) == 0 || (problems[0].Expected != nil) != wantExpected {
				t.Errorf("problems = %q; want a problem that is expected: %t", describeProblems(r), wantExpected)
			}
		})
	}
}

func TestNoProblemIsExpectedAfterAFailedTurn(t *testing.T) {
	simulate(t, "new issuer", func(t *testing.T, c *simulation) {
		r := c.newPatchRoll(setsIssuers(loadBalancer, loadBalancer))
		c.run(t.Context(), r)
		r.SetAttempt("cp-2", &runstate.Attempt{Node: &cluster.Node{}})
		if problems := describeProblems(r); !strings.Contains(problems, `"service-account-issuer":"`+oldIssuer) {
			t.Errorf("problems = %q; want the command that restores the issuer", problems)
		}
	})
}
