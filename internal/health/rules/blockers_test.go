package rules_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/health/safety"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

func rollBlockers(a *checks.Assessment, action checks.Action, node string) []checks.Blocker {
	request := checks.Request{Action: action, Procedure: checks.Roll, Node: node}
	for _, v := range a.VIPs {
		request.VIPs = append(request.VIPs, v.Addr)
	}
	return a.Blockers(request)
}

func idsOf(blockers []checks.Blocker) []string {
	var ids []string
	for _, b := range blockers {
		ids = text.AppendUnique(ids, b.ID)
	}
	return ids
}

// outcome is the result of the safety policy on one snapshot.
type outcome struct {
	owners   []string                    // VIP owners
	blockers map[string][]checks.Blocker // by target node
}

// checkOverrides verifies for each node that a roll has all the blockers of can-i, and that accepting one blocker
// removes no blocker with another ID, except on the same nodes.
func checkOverrides(t *testing.T, name string, s *cluster.Snapshot) outcome {
	t.Helper()
	a, result := checks.Assess(s), outcome{blockers: map[string][]checks.Blocker{}}
	for _, v := range a.VIPs {
		result.owners = append(result.owners, v.Owners...)
	}
	for _, n := range s.Nodes {
		blockers := rollBlockers(a, checks.Reboot, n.Name)
		result.blockers[n.Name] = blockers
		for _, b := range a.Blockers(checks.Request{Action: checks.Reboot, Node: n.Name}) {
			isGracefulReboot := strings.Contains(b.Reason, "If the reboot was not planned") // a roll tolerates only this blocker
			if !isGracefulReboot && !slices.Contains(idsOf(blockers), b.ID) {
				t.Errorf("%s: can-i reboot %s reports %+v, but a roll has only %v", name, n.Name, b, idsOf(blockers))
			}
		}
		for _, id := range idsOf(blockers) {
			accepted, remaining := checks.Override(blockers, []string{id})
			isListed := func(b checks.Blocker) bool { return b.ID == id && b.Overridable }
			if slices.ContainsFunc(remaining, isListed) {
				t.Errorf("%s: --accept %s for %s leaves %+v", name, id, n.Name, remaining)
			}
			scope := checks.Scope{}.With(accepted...)
			for _, entry := range scope {
				isCause := func(e checks.ScopeEntry) bool { return e.ID == id && e.Node == entry.Node && e.Node != "" }
				if entry.ID != id && !slices.ContainsFunc(scope, isCause) {
					t.Errorf("%s: --accept %s for %s also removes %+v", name, id, n.Name, entry)
				}
			}
		}
	}
	return result
}

func TestRollHasTheBlockersOfCanIUpgrade(t *testing.T) {
	for _, name := range []string{"etcd-flag-removed-in-next-release", "hostname-changed-by-upgrade"} {
		a := checks.Assess(snap.Load(t, sharedTestdata+"reported/"+name+".json"))
		permissions, _ := a.InOrder(safety.Upgrade)
		last := permissions[len(permissions)-1]
		if got, want := idsOf(rollBlockers(a, safety.Upgrade, last.Node)), idsOf(last.Blockers); len(want) == 0 || !slices.Equal(got, want) {
			t.Errorf("%s: a roll has the blockers %v, and can-i %v; want the same refusal", name, got, want)
		}
	}
}

func checkStillBlocked(t *testing.T, name string, both, accepted, other outcome) {
	t.Helper()
	if !slices.Equal(both.owners, other.owners) { // the accepted fault moved the VIP, so the other blockers no longer apply
		return
	}
	for node, blockers := range both.blockers {
		accept := idsOf(accepted.blockers[node])
		_, want := checks.Override(other.blockers[node], accept)
		if _, got := checks.Override(blockers, accept); len(want) > 0 && len(got) == 0 {
			t.Errorf("%s: --accept %v for %s also removes %+v", name, accept, node, want)
		}
	}
}

// outcomesOfSingleFaults returns the outcome of each fault on the node at that index, by the name of the fault.
func outcomesOfSingleFaults(t *testing.T, index int) map[string]outcome {
	t.Helper()
	byFault := map[string]outcome{}
	for _, fault := range injectedFaults {
		byFault[fault.name] = checkOverrides(t, fault.name, withFaults(t, placedFault{fault, index}))
	}
	return byFault
}

type placedFault struct {
	injectedFault
	index int // index into Snapshot.Nodes
}

// withFaults returns the healthy lab snapshot with the faults. VIP faults apply after the VIP has moved.
func withFaults(t *testing.T, faults ...placedFault) *cluster.Snapshot {
	t.Helper()
	s := snapshot(t, "healthy")
	for _, f := range faults {
		if f.component != "vip" {
			f.inject(s, &s.Nodes[f.index])
		}
	}
	snap.SimulateReactionToFault(s)
	for _, f := range faults {
		if f.component == "vip" {
			f.inject(s, &s.Nodes[f.index])
		}
	}
	return s
}
