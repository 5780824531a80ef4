//go:build slow

package lab

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"

	"github.com/vipctl/vipctl/pkg/lab/truth"
)

// scenario describes how the owner fails.
type scenario struct {
	fault         string // power-off or partition
	ownerIsLeader bool   // the owner is the etcd leader
	outageBounds  func(lease time.Duration) (low, high time.Duration)
}

// followerOutageBounds and leaderOutageBounds return the outage range that etcd v3.6.12 allows. The client renews
// a lease after a third of its TTL, which it checks every 500ms. etcd revokes a lease within 500ms of its expiry.
// A new leader resets every lease to its full TTL plus the 1s election timeout. A leader election takes up to 2s
// and sometimes has to be repeated.
func followerOutageBounds(lease time.Duration) (low, high time.Duration) {
	return lease*2/3 - 600*time.Millisecond, lease + time.Second
}

func leaderOutageBounds(lease time.Duration) (low, high time.Duration) {
	return lease + time.Second, lease + 4*time.Second
}

const maxElectionTime = 2 * time.Second

var scenarios = []scenario{
	{fault: "power-off", outageBounds: followerOutageBounds},
	{fault: "power-off", ownerIsLeader: true, outageBounds: leaderOutageBounds},
	{fault: "partition", outageBounds: followerOutageBounds},
	{fault: "partition", ownerIsLeader: true, outageBounds: leaderOutageBounds},
}

func (s scenario) String() string {
	role := "follower"
	if s.ownerIsLeader {
		role = "leader"
	}
	return fmt.Sprintf("%s, owner is etcd %s", s.fault, role)
}

// roundResult holds the measurements of one failover.
type roundResult struct {
	outage  time.Duration // from the fault to the next owner's first response
	prober  time.Duration // the outage as measured by a prober with a 100ms interval
	overlap time.Duration // how long two nodes owned the VIP; if negative, how long it had no owner
	renewed time.Duration // time from the last lease keep-alive to the fault
	expired time.Duration // how long after its last keep-alive the lease expired
	// reelectionDelay is the time from the first etcd leader election to the last, if a busy host caused more than
	// one. Each new leader resets the lease to its full TTL.
	reelectionDelay time.Duration
	// splitVotes counts the Raft terms that ended without a leader.
	splitVotes int
}

// TestFailoverWaitsForTheLease fails the owner of a lab with Talos's timing, and checks that the VIP moves when
// etcd's lease rules predict. A lease that is shorter than Talos's 60s follows the same rules.
func TestFailoverWaitsForTheLease(t *testing.T) {
	t.Parallel()
	const lease = 12 * time.Second
	l := newLeaseLab(t, lease)
	for _, s := range scenarios {
		t.Run(s.String(), func(t *testing.T) { checkResult(t, s, lease, l.runRound(t, s)) })
	}
}

// checkResult checks the result of a scenario against the expected bounds.
func checkResult(t *testing.T, s scenario, lease time.Duration, r roundResult) {
	t.Helper()
	t.Logf("%+v", r)
	low, high := s.outageBounds(lease)
	high += time.Duration(r.splitVotes) * maxElectionTime
	if outage := r.outage - r.reelectionDelay; outage < low || outage > high {
		t.Errorf("outage without repeated leader elections = %v; want %v to %v", outage, low, high)
	}
	if !s.ownerIsLeader && (r.expired < lease-100*time.Millisecond || r.expired > lease+time.Second) {
		t.Errorf("the lease expired %v after its last keep-alive; want %v and up to a second more", r.expired, lease)
	}
	if difference := (r.prober - r.outage).Abs(); difference > 400*time.Millisecond {
		t.Errorf("the prober measured %v, but the event log shows %v", r.prober, r.outage)
	}
	if s.fault != "partition" {
		return
	}
	if s.ownerIsLeader && r.overlap >= 0 {
		t.Errorf("two nodes owned the VIP for %v; want a period without an owner", r.overlap)
	}
	if r.overlap > 2*time.Second {
		t.Errorf("two nodes owned the VIP for %v; want at most about a second", r.overlap)
	}
}

// leaseLab is a lab whose event log is streamed continuously.
type leaseLab struct {
	*Lab
	lease time.Duration

	mu  sync.Mutex // guards all
	all []truth.Event
}

func newLeaseLab(t *testing.T, lease time.Duration) *leaseLab {
	s := &leaseLab{lease: lease, Lab: startSerial(t, func(s *Spec) {
		s.LeaseTTL, s.TalosTiming, s.BootTime = lease, true, 3*time.Second
	})}
	go func() {
		_ = s.Events(t.Context(), true, func(e truth.Event) error {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.all = append(s.all, e)
			return nil
		})
	}()
	return s
}

// await waits for the first event that matches wanted, and returns it.
func (s *leaseLab) await(t *testing.T, what string, timeout time.Duration, wanted func(truth.Event) bool) truth.Event {
	t.Helper()
	for end := time.Now().Add(timeout); ; time.Sleep(50 * time.Millisecond) {
		s.mu.Lock()
		i := slices.IndexFunc(s.all, wanted)
		var e truth.Event
		if i >= 0 {
			e = s.all[i]
		}
		s.mu.Unlock()
		if i >= 0 {
			return e
		}
		if time.Now().After(end) {
			t.Fatalf("after %v there is no event that %s", timeout, what)
		}
	}
}

// runRound fails the owner once and waits until it has rejoined the election.
func (s *leaseLab) runRound(t *testing.T, sc scenario) (r roundResult) {
	owner := s.arrangeOwnerRole(t, sc.ownerIsLeader)
	ready := truth.Now()
	kept := func(e truth.Event) bool { return e.At > ready && e.Node == owner && e.Kind == truth.LeaseKeptAlive }
	s.await(t, "keeps the owner's lease alive", s.lease, kept)
	time.Sleep(rand.N(s.lease / 3)) // anywhere between two keep-alives
	if leader := s.leader(t); (leader == owner) != sc.ownerIsLeader {
		t.Fatalf("%s leads and %s is the owner: etcd has changed its leader by itself", leader, owner)
	}
	stop := startProber(t, s.Lab, "10.5.0.50:6443", 100*time.Millisecond)
	time.Sleep(500 * time.Millisecond)
	term := s.raftTerm(t, owner)
	before := truth.Now()
	if err := s.Inject(t.Context(), FaultRequest{Fault: sc.fault, Node: owner}); err != nil {
		t.Fatal(err)
	}
	began := map[string]truth.Kind{"power-off": truth.LinkCut, "partition": truth.FaultInjected}[sc.fault]
	timeout := s.lease + 30*time.Second
	cut := s.await(t, "cuts the owner off", timeout, func(e truth.Event) bool { return e.At >= before && e.Node == owner && e.Kind == began })
	answered := s.await(t, "is another owner's answer", timeout, func(e truth.Event) bool {
		return e.At > cut.At && e.Node != owner && e.Kind == truth.Answered
	})
	time.Sleep(500 * time.Millisecond)
	r.outage = answered.At - cut.At
	var err error
	if r.prober, err = longestGap(stop(), cut.At); err != nil {
		t.Error(err)
	}
	elections := s.completeResult(t, &r, sc, owner, cut.At, answered)
	r.splitVotes = int(s.raftTerm(t, answered.Node)-term) - elections
	if err := s.Undo(t.Context(), FaultRequest{Fault: sc.fault, Node: owner}); err != nil {
		t.Fatal(err)
	}
	s.await(t, "puts the old owner into the queue again", timeout, func(e truth.Event) bool {
		return e.At > answered.At && e.Kind == truth.KeyWritten && strings.HasSuffix(e.Detail, "("+owner+")")
	})
	return r
}

// completeResult fills in the rest of a round's result from the event log, and returns the number of new etcd leaders.
func (s *leaseLab) completeResult(t *testing.T, r *roundResult, sc scenario, owner string, cut time.Duration, answered truth.Event) int {
	t.Helper()
	if sc.fault == "partition" {
		removed := s.await(t, "removes the address from the old owner", s.lease+30*time.Second, func(e truth.Event) bool {
			return e.At > cut && e.Node == owner && e.Kind == truth.AddressRemoved
		})
		s.mu.Lock()
		r.overlap = removed.At - firstEventTime(s.all, cut, answered.Node, truth.AddressAdded)
		s.mu.Unlock()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	var elected []time.Duration
	for _, e := range s.all {
		if e.Kind == truth.LeaderElected && e.Node != owner && e.At > cut && e.At < answered.At {
			elected = append(elected, e.At)
		}
		if e.Kind == truth.LeaseKeptAlive && e.Node == owner && e.At < cut {
			r.renewed = cut - e.At
		}
		if e.Kind == truth.LeaseExpired && e.At > cut && r.expired == 0 {
			r.expired = e.At - cut + r.renewed
		}
	}
	if n := len(elected); n > 1 {
		r.reelectionDelay = elected[n-1] - elected[0]
	}
	return len(elected)
}

func (s *leaseLab) raftTerm(t *testing.T, node string) uint64 {
	t.Helper()
	status, err := labClient{t, s.Lab}.talos(controlPlaneAddr(node), "reader").EtcdStatus(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return status.GetMessages()[0].GetMemberStatus().GetRaftTerm()
}

// arrangeOwnerRole makes the VIP owner the etcd leader or a follower, and returns the owner. A leader that
// forfeits cannot choose its successor, so the VIP is moved if forfeiting does not produce the required state.
func (s *leaseLab) arrangeOwnerRole(t *testing.T, leads bool) (owner string) {
	t.Helper()
	for try := range 30 {
		owner = requireOwnerName(t, s.Lab)
		leader := s.leader(t)
		if (leader == owner) == leads {
			return owner
		}
		r := labClient{t, s.Lab}
		if try%4 == 3 {
			m := failoverRecord{trigger: "kubelet restart", from: owner, began: truth.Now()}
			stop := startProber(t, s.Lab, "10.5.0.50:6443", 100*time.Millisecond) // awaitNewOwner waits for a response to the prober's connections
			triggerFailover(t, r, m)
			m.to = awaitNewOwner(t, s.Lab, m)
			stop()
			awaitCandidacy(t, s.Lab, m)
			continue
		}
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		_, err := r.talos(controlPlaneAddr(leader), "admin").EtcdForfeitLeadership(ctx, &machineapi.EtcdForfeitLeadershipRequest{})
		cancel()
		if err != nil {
			t.Logf("%s forfeits etcd's leadership: %v", leader, err)
		}
	}
	t.Fatalf("the wanted state was not reached in 30 attempts (owner %s leads: %v)", owner, leads)
	return ""
}

// leader returns the node that is the etcd leader.
func (s *leaseLab) leader(t *testing.T) (node string) {
	t.Helper()
	eventually(t, "one member reports that it leads etcd", func() bool {
		for _, n := range []string{"cp-1", "cp-2", "cp-3"} {
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			st, err := labClient{t, s.Lab}.talos(controlPlaneAddr(n), "reader").EtcdStatus(ctx)
			cancel()
			if err != nil {
				continue
			}
			member := st.GetMessages()[0].GetMemberStatus()
			if member.GetLeader() == member.GetMemberId() {
				node = n
				return true
			}
		}
		return false
	})
	return node
}
