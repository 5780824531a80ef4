//go:build linux && integration

package invariants

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/testenv"
	"github.com/vipctl/vipctl/tests/e2etest"
)

var (
	firstSeed    = flag.Uint64("first-seed", 1, "seed of the first random history of TestSafetyInvariants")
	historyCount = flag.Uint64("histories", uint64(testenv.Count(2, 8)), "number of random histories of TestSafetyInvariants")
	onlyRolls    = flag.Bool("rolls", false, "make every random history of TestSafetyInvariants a roll under a random profile")
)

const replayCommand = "go test -tags integration,slow -count=1 -v ./tests/invariants -run "

// TestSafetyInvariants injects faults around can-i, failover-test, roll, failover and power, lets vipctl decide,
// and checks the result against the lab's own view:
//
//  1. If the API was served before an action, it is served within the predicted time afterward, unless the user
//     accepted that exact risk.
//  2. A node that vipctl allowed to go down comes back, unless the user accepted that risk or nothing could show it.
//     After a reported recovery, everything that was healthy before is healthy, and an upgraded node runs the
//     requested version. A roll stops, and an override no longer applies, after something else has failed.
//  3. A refusal is justified. Unnecessary refusals are counted.
//  4. A node passes a roll only after the change has taken effect. A bad change reaches at most one node, and a roll
//     never has two kube-apiservers down. A roll is evaluated after all of its delayed effects.
//
// A history is one command in a new lab, with up to two faults before the command, during its prompt or baseline, or
// from a roll's command. vipctl must detect a fault that is 2s old, or 6s for a partition between two nodes. An outage
// after a more recent fault is counted separately. The predicted time has a tolerance of 3s. A long run fails if vipctl
// refuses more than 10% of the histories without faults.
//
// Each random history depends only on its seed. Add a history that finds a defect to regressions.
func TestSafetyInvariants(t *testing.T) {
	t.Parallel()
	t.Run("regression", func(t *testing.T) {
		for _, row := range regressions {
			t.Run(row.name, func(t *testing.T) {
				if row.isNightly {
					testenv.OnlyNightly(t)
				}
				t.Parallel()
				runHistory(t, row.history, row.mustAct, fmt.Sprintf("%s'%s$' -histories 1", replayCommand, t.Name()))
			})
		}
	})
	var (
		mu      sync.Mutex // guards results
		results []historyResult
	)
	t.Run("seed", func(t *testing.T) {
		name := t.Name()
		for i := range *historyCount {
			seed := *firstSeed + i
			t.Run(fmt.Sprint(seed), func(t *testing.T) {
				t.Parallel()
				replay := fmt.Sprintf("%s%s -first-seed %d -histories 1", replayCommand, name, seed)
				generate := generateHistory
				if *onlyRolls {
					generate, replay = generateRollHistory, replay+" -rolls"
				}
				r := runHistory(t, generate(seed), false, replay)
				mu.Lock()
				defer mu.Unlock()
				results = append(results, r)
			})
		}
	})
	if len(results) > 0 {
		fmt.Print(summarizeHistories(results))
		checkRefusalsWithoutFaults(t, results)
	}
}

// runHistory runs a history in a new lab, prints one line, and fails the test for each violation.
func runHistory(t *testing.T, h history, mustAct bool, replay string) historyResult {
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("history: %s\nreplay: %s", h, replay)
		}
	})
	start := time.Now()
	l := newHistoryLab(t, h)
	time.Sleep(l.injectFaults(beforeCommand) + h.userDelay)
	d := l.runCommandOfHistory()

	r := historyResult{history: h}
	l.evaluate(d, &r)
	if code := d.lastInvocation().Code; h.continues && (code == e2etest.ExitStopped || code == e2etest.ExitNotRecovered) {
		continued := l.continueRoll()
		l.evaluate(continued, &r)
		d.invocations = append(d.invocations, continued.invocations...)
	}
	if len(d.actions) == 0 && mustAct {
		r.violations = append(r.violations, "vipctl did not act")
	}
	if l.isFaultFree() && !h.isBadChange() && !isExpectedWithoutFaults(d.lastInvocation().Code) {
		r.violations = append(r.violations, "the command failed in a cluster without faults")
	}
	r.took = time.Since(start)
	fmt.Printf("%s  %s\n", strings.TrimPrefix(t.Name(), "TestSafetyInvariants/"), r)
	if len(r.violations) > 0 {
		t.Errorf("%s\n%s", strings.Join(r.violations, "\n"), l.describeRun(d))
	} else if *historyCount == 1 { // a replay
		t.Log(l.describeRun(d))
	}
	return r
}

// evaluate checks a decision against the lab's view, and adds the findings to r.
func (l *historyLab) evaluate(d decision, r *historyResult) {
	l.T.Helper()
	effects, outages := l.checkAvailability(d)
	r.decision, r.effects = d, append(r.effects, effects...)
	r.violations = slices.Concat(r.violations, outages, l.checkRecoveryClaims(d), l.checkNewDamage(d), l.checkReturn(d), l.checkRoll(d))
	if len(d.refusedBy) > 0 {
		r.refusal = l.testRefusal()
	}
}

// isExpectedWithoutFaults reports whether an exit code can occur in a healthy cluster. Refusals are evaluated
// separately, and a busy machine can make a measurement inconclusive.
func isExpectedWithoutFaults(code int) bool {
	const no, inconclusive = 3, 7
	return slices.Contains([]int{0, no, e2etest.ExitRefused, inconclusive}, code)
}

// checkRefusalsWithoutFaults fails a long run if vipctl refused more than 10% of the histories without faults.
// Refusing everything would satisfy the other checks.
func checkRefusalsWithoutFaults(t *testing.T, results []historyResult) {
	const minHistories = 20
	var healthy, refused int
	for _, r := range results {
		// Removing the etcd member of a running node is always refused.
		if len(r.history.faults) > 0 || r.history.variant == "remove" || r.history.isHarmfulDowngrade() {
			continue
		}
		healthy++
		if r.refusal != "" {
			refused++
		}
	}
	if healthy >= minHistories && refused*10 > healthy {
		t.Errorf("vipctl refused %d of %d histories without faults; want at most 10%%", refused, healthy)
	}
}
