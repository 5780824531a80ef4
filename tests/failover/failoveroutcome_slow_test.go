//go:build linux && slow

package failover

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/vipctl/vipctl/hack/failover"
	"github.com/vipctl/vipctl/pkg/lab/truth"
)

// failoverOutcome describes the effects of a fault in one lab.
type failoverOutcome struct {
	downtime time.Duration // how long the Kubernetes API was unavailable at the VIP
	// relapse is the part of downtime that occurred after the API had first recovered. It is measured only
	// for partitions, because other faults can be intermittent.
	relapse time.Duration
	owners  []string // the successive VIP owners
	revoked []string // the owners whose lease a monitor or an agent revoked
	// wronglyRevoked is an owner whose lease was revoked although it had the VIP assigned and served /readyz to
	// another node before and after. A kube-apiserver serves /readyz only while its etcd member can reach the leader.
	wronglyRevoked string
	// movesAgain is true if the VIP may move a second time so that all clients learn the new owner. Monitors
	// do this, whereas agents announce the VIP instead.
	movesAgain bool
	log        string // the event timeline and the output of the monitors and agents
}

func (o failoverOutcome) String() string {
	return fmt.Sprintf("downtime %v, relapse %v, owners %v, revoked %v, wrongly revoked %q",
		o.downtime, o.relapse, o.owners, o.revoked, o.wronglyRevoked)
}

// analyzeEvents derives the owners and revoked leases from the lab events after since. o.owners must contain
// the first owner.
func (o *failoverOutcome) analyzeEvents(events []truth.Event, since time.Duration, wasServing func(node string, at time.Duration) bool) {
	nodes := failover.Candidates{}
	endedLeases := map[string]bool{} // leases that expired or were released; an election key ends with its lease ID
	for _, e := range events {
		nodes.Observe(e)
		if e.Kind == truth.LeaseExpired || e.Kind == truth.LeaseRevoked || e.Kind == truth.Resigned {
			endedLeases[path.Base(e.Detail)] = true
		}
	}
	deletedKeys, revokedWhileServing := map[string]bool{}, false
	for _, e := range events {
		owner := o.owners[len(o.owners)-1]
		switch {
		case e.At < since:
		case e.Kind == truth.Elected && deletedKeys[e.Detail]: // a partitioned node has not yet detected the deletion
		case e.Kind == truth.Elected && e.Node == owner: // the owner's second interface was elected
			revokedWhileServing = false
		case e.Kind == truth.Elected:
			if revokedWhileServing && o.wronglyRevoked == "" {
				o.wronglyRevoked = owner
			}
			o.owners, revokedWhileServing = append(o.owners, e.Node), false
		case e.Kind == truth.KeyDeleted:
			key, _, _ := strings.Cut(e.Detail, " ")
			deletedKeys[key] = true
			if nodes.NodeForKey(e.Detail) != owner || endedLeases[path.Base(key)] {
				continue
			}
			isSecondMove := o.movesAgain && len(o.owners) > 1
			revokedWhileServing = wasServing(owner, e.At) && !hadReleasedVIP(events, owner, e.At) && !isSecondMove
			o.revoked = append(o.revoked, owner)
		}
	}
}

// hadReleasedVIP reports whether a node had been without the VIP for at least a second at the given time. A later
// removal can be the result of a revocation that the lab has not recorded yet.
func hadReleasedVIP(events []truth.Event, node string, at time.Duration) bool {
	hasReleased := false
	for _, e := range events {
		if e.Node != node || e.At > at {
			continue
		}
		switch e.Kind {
		case truth.AddressAdded:
			hasReleased = false
		case truth.AddressRemoved:
			hasReleased = at-e.At >= time.Second
		default:
		}
	}
	return hasReleased
}

// The ways in which fast failover can misbehave.
const (
	downtimeOverLimit   = "the API downtime exceeded the limit of the scenario"
	relapseOverLimit    = "the second API outage exceeded the limit of the scenario"
	downtimeIncreased   = "fast failover increased the API downtime"
	relapseIncreased    = "fast failover caused a second API outage"
	tooManyMoves        = "the VIP changed owners too often"
	servingOwnerRevoked = "an owner lost the VIP while it was serving the API"
)

// checkLimits returns the violations of the scenario's own limits.
func (s failoverScenario) checkLimits(fast failoverOutcome) (violations []string) {
	if s.maxDowntime > 0 && fast.downtime > s.maxDowntime {
		violations = append(violations, downtimeOverLimit)
	}
	if s.maxRelapse > 0 && fast.relapse > s.maxRelapse {
		violations = append(violations, relapseOverLimit)
	}
	return violations
}

// compareOutcomes returns the violations that the baseline without fast failover does not excuse.
func (s failoverScenario) compareOutcomes(fast, baseline failoverOutcome) (violations []string) {
	const (
		// Smaller differences are noise, because an etcd leader election takes 1-2s.
		downtimeTolerance = time.Second
		// After a partition heals, the former owner keeps the VIP until it detects that its lease is lost. A
		// neighbor that has received ARP from the former owner ignores the new owner for one second.
		relapseTolerance = 1500 * time.Millisecond
	)
	hasRevoked := len(fast.revoked) > 0
	if hasRevoked && fast.downtime > baseline.downtime+downtimeTolerance {
		violations = append(violations, downtimeIncreased)
	}
	if hasRevoked && fast.relapse > baseline.relapse+relapseTolerance {
		violations = append(violations, relapseIncreased)
	}
	maxOwners := max(len(baseline.owners), 2)
	if fast.movesAgain || s.fault != "partition" { // other faults can end a lease on their own
		maxOwners++
	}
	if s.maxMoves > 0 {
		maxOwners = s.maxMoves + 1
	}
	if len(fast.owners) > maxOwners {
		violations = append(violations, tooManyMoves)
	}
	// If the baseline also lost a lease, the fault itself ended the lease, as the ghost fault does.
	if fast.wronglyRevoked != "" && len(baseline.revoked) == 0 {
		violations = append(violations, servingOwnerRevoked)
	}
	return violations
}

func TestFailoverOutcomeFromEvents(t *testing.T) {
	t.Parallel()
	firstMove := []truth.Event{
		{Node: "cp-2", Kind: truth.KeyDeleted, Detail: "vip/a1 (cp-1)"},
		{Node: "cp-2", Kind: truth.Elected, Detail: "vip/b1"},
	}
	twoMoves := slices.Concat(firstMove, []truth.Event{
		{Node: "cp-3", Kind: truth.KeyDeleted, Detail: "vip/b1 (cp-2)"},
		{Node: "cp-3", Kind: truth.Elected, Detail: "vip/c1"},
	})
	one, two, three := []string{"cp-1"}, []string{"cp-1", "cp-2"}, []string{"cp-1", "cp-2", "cp-3"}
	for _, tt := range []struct {
		name       string
		events     []truth.Event
		serving    string // the node that serves the API
		movesAgain bool
		want       failoverOutcome
	}{
		{name: "no events", serving: "cp-1", want: failoverOutcome{owners: one}},
		{name: "lease of a failed owner is revoked", events: firstMove, want: failoverOutcome{owners: two, revoked: one}},
		{
			name: "lease of a serving owner is revoked", events: firstMove, serving: "cp-1",
			want: failoverOutcome{owners: two, revoked: one, wronglyRevoked: "cp-1"},
		},
		{
			name: "serving owner had removed the address", serving: "cp-1",
			events: append([]truth.Event{{At: -time.Second, Node: "cp-1", Kind: truth.AddressRemoved}}, firstMove...),
			want:   failoverOutcome{owners: two, revoked: one},
		},
		{
			name: "serving owner removes the address because of the revocation", serving: "cp-1",
			events: append([]truth.Event{{At: -time.Millisecond, Node: "cp-1", Kind: truth.AddressRemoved}}, firstMove...),
			want:   failoverOutcome{owners: two, revoked: one, wronglyRevoked: "cp-1"},
		},
		{
			name: "serving owner resigns", serving: "cp-1",
			events: append([]truth.Event{{Node: "cp-1", Kind: truth.Resigned, Detail: "vip/a1"}}, firstMove...),
			want:   failoverOutcome{owners: two},
		},
		{
			name: "lease expires", serving: "cp-1",
			events: append([]truth.Event{{Node: "cp-3", Kind: truth.LeaseExpired, Detail: "a1"}}, firstMove...),
			want:   failoverOutcome{owners: two},
		},
		{
			name: "monitors move the VIP again", events: twoMoves, serving: "cp-2", movesAgain: true,
			want: failoverOutcome{owners: three, revoked: two, movesAgain: true},
		},
		{
			name: "agents move the VIP again", events: twoMoves, serving: "cp-2",
			want: failoverOutcome{owners: three, revoked: two, wronglyRevoked: "cp-2"},
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			got := failoverOutcome{owners: []string{"cp-1"}, movesAgain: tt.movesAgain}
			got.analyzeEvents(tt.events, 0, func(node string, _ time.Duration) bool { return node == tt.serving })
			if diff := cmp.Diff(tt.want, got, cmp.AllowUnexported(failoverOutcome{})); diff != "" {
				t.Errorf("outcome (-want +got):\n%s", diff)
			}
		})
	}
}

func TestFailoverViolations(t *testing.T) {
	t.Parallel()
	revoked := []string{"cp-1"}
	twoMoves, threeMoves := []string{"cp-1", "cp-2", "cp-3"}, []string{"cp-1", "cp-2", "cp-3", "cp-2"}
	partition := failoverScenario{fault: "partition"}
	for _, tt := range []struct {
		name           string
		scenario       failoverScenario
		fast, baseline failoverOutcome
		want           []string
	}{
		{name: "no effect"},
		{
			name:     "downtime is within the tolerance",
			fast:     failoverOutcome{revoked: revoked, downtime: 4 * time.Second},
			baseline: failoverOutcome{downtime: 3 * time.Second},
		},
		{
			name:     "downtime is longer",
			fast:     failoverOutcome{revoked: revoked, downtime: 5 * time.Second},
			baseline: failoverOutcome{downtime: 3 * time.Second},
			want:     []string{downtimeIncreased},
		},
		{name: "downtime is longer without a revocation", fast: failoverOutcome{downtime: 20 * time.Second}},
		{
			name:     "downtime exceeds the limit",
			scenario: failoverScenario{maxDowntime: maxCrashDowntime},
			fast:     failoverOutcome{downtime: 20 * time.Second},
			want:     []string{downtimeOverLimit},
		},
		{name: "short relapse", fast: failoverOutcome{revoked: revoked, relapse: time.Second}},
		{
			name: "long relapse",
			fast: failoverOutcome{revoked: revoked, relapse: 2 * time.Second},
			want: []string{relapseIncreased},
		},
		{
			name:     "relapse exceeds the limit of the scenario",
			scenario: failoverScenario{maxRelapse: time.Second},
			fast:     failoverOutcome{relapse: time.Second + vipProbeInterval},
			want:     []string{relapseOverLimit},
		},
		{name: "two moves", fast: failoverOutcome{owners: twoMoves}},
		{name: "three moves", fast: failoverOutcome{owners: threeMoves}, want: []string{tooManyMoves}},
		{
			name:     "three moves with two in the baseline",
			fast:     failoverOutcome{owners: threeMoves},
			baseline: failoverOutcome{owners: twoMoves},
		},
		{
			name:     "agents move the VIP twice after a partition",
			scenario: partition,
			fast:     failoverOutcome{owners: twoMoves},
			want:     []string{tooManyMoves},
		},
		{
			name:     "monitors move the VIP twice after a partition",
			scenario: partition,
			fast:     failoverOutcome{owners: twoMoves, movesAgain: true},
		},
		{
			name: "serving owner loses its lease",
			fast: failoverOutcome{revoked: revoked, wronglyRevoked: "cp-1"},
			want: []string{servingOwnerRevoked},
		},
		{
			name:     "the fault itself ends the lease",
			fast:     failoverOutcome{revoked: revoked, wronglyRevoked: "cp-1"},
			baseline: failoverOutcome{revoked: revoked},
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			got := slices.Concat(tt.scenario.checkLimits(tt.fast), tt.scenario.compareOutcomes(tt.fast, tt.baseline))
			if !slices.Equal(got, tt.want) {
				t.Errorf("violations = %q; want %q", got, tt.want)
			}
		})
	}
}
