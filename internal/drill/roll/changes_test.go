//go:build integration || slow

package roll

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/testutil/profile"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/internal/testutil/testenv"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// TestPlainPassMeansNoNewFailure crosses changes to the VIP, the endpoint, the issuer and the kube-apiserver with the profiles
// and with failed handovers.
func TestPlainPassMeansNoNewFailure(t *testing.T) {
	testenv.RaceOnlyNightly(t)
	reached := map[string]int{}
	for seed := range testenv.Count(400, 2000) {
		p := profile.All[seed%len(profile.All)]
		t.Run(fmt.Sprintf("seed %d %s", seed, p.Name), func(t *testing.T) {
			simulateProfile(t, p, func(ctx context.Context, c *simulation) {
				reached[rollRandomChange(ctx, t, c, rand.New(rand.NewPCG(uint64(seed), 0)))]++
			})
		})
	}
	for _, result := range []string{"plain pass", "plain pass after an undo", "qualified pass", "stop", "failed undo", "crash"} {
		if reached[result] < 3 {
			t.Errorf("results = %v; want %q more often", reached, result)
		}
	}
}

// rollRandomChange runs and checks one roll, and returns the kind of its result.
func rollRandomChange(ctx context.Context, t *testing.T, c *simulation, random *rand.Rand) string {
	rejecting := [][]int{nil, {2}, {2, 3, 4, 5}, {1, 2, 3, 4, 5}}[random.IntN(4)]
	e := &election{simulation: c, rejecting: rejecting}
	c.during(0, forever, together(e.apply, snap.ForEachNode(setsIssuers(oldIssuer, oldIssuer))))
	before := c.snapshot()

	var changes []configChange
	combined := configChange{harm: diagnosis.Harmless}
	for _, choices := range [][]configChange{vipChanges, endpointChanges, issuerChanges} {
		change := choices[random.IntN(len(choices))]
		if isInvisible := change.needsARP && !before.VIPs[0].ARP.Known(); isInvisible || random.IntN(2) == 0 {
			continue
		}
		t.Log(change.name)
		changes = append(changes, change)
		combined.harm, combined.failsDoctor = max(combined.harm, change.harm), combined.failsDoctor || change.failsDoctor
	}
	restarts, crashes := random.IntN(4) > 0, random.IntN(10) == 0
	c.command = func(c *simulation, i int) error {
		for _, change := range changes {
			c.during(0, forever, change.apply(i))
		}
		if restarts {
			c.patchAPIServer(i, 5*time.Second)
		}
		if crashes {
			c.during(5*time.Second, forever, podCrashLooping(i, apiServerPod))
		}
		return nil
	}
	r := c.newSlowRoll(patch)
	r.Env.MoveVIP = func(ctx context.Context, s *cluster.Snapshot, m Resignation) error {
		if m.VIP != snap.TestVIP { // the VIPs of a profile follow the first VIP
			return nil
		}
		return e.move(ctx, s, m)
	}
	result, err := c.run(ctx, r)
	t.Logf("restarts: %t, crashes: %t, rejecting: %v, result: %s, %v", restarts, crashes, rejecting, result, err)

	isPlainPass := result == chaos.ResultPass && len(r.Problems()) == 0
	for _, id := range failedChecks(c.snapshot()) {
		if isPlainPass && !slices.Contains(failedChecks(before), id) {
			t.Errorf("%s fails after a plain pass", id)
		}
	}
	if crashes {
		if len(r.Done()) > 0 {
			t.Errorf("%q passed with a crashing kube-apiserver", r.Done())
		}
		return "crash"
	}
	if e.isVIPDown() {
		if result != chaos.ResultNotRecovered || e.owner() != 1 {
			t.Errorf("result = %s with the VIP down on cp-%d; want a failure after an undo", result, e.owner())
		}
		return "failed undo"
	}
	c.expectReaction(t, r, combined)
	switch {
	case result != chaos.ResultPass:
		return "stop"
	case !isPlainPass:
		return "qualified pass"
	case e.moves > 1:
		return "plain pass after an undo"
	}
	return "plain pass"
}

// failedChecks returns the IDs of the checks that doctor reports as failed.
func failedChecks(s *cluster.Snapshot) (ids []string) {
	for _, result := range checks.Assess(s).Run(checks.All()) {
		if result.Status == checks.Fail {
			ids = append(ids, result.ID)
		}
	}
	return ids
}
