// Package failover decides when a VIP must be taken from its owner.
//
// Talos elects the owner in etcd. If the owner dies, the next node takes the VIP once the dead one's lease has expired,
// which takes up to a minute. Revoking that lease has the same effect at once. An owner that is alive sees that it has
// lost, and removes the address.
package failover

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/quorum"
	"github.com/vipctl/vipctl/pkg/cluster"
)

const (
	// goneAfter is how long all attempts must go unanswered before a host counts as gone, unless Keeper.GoneAfter says
	// otherwise. Within one segment, an answer takes less than a millisecond.
	goneAfter = 200 * time.Millisecond
	// unservedAfter is how long a kube-apiserver can be away: one that restarts is back sooner.
	unservedAfter = 10 * time.Second
	// followsWithin is how long a kube-apiserver can take to serve again after its etcd. It renews its entry there, by which an agent
	// judges it, every 10 s.
	followsWithin = 15 * time.Second
	// readyWithin is how old a good answer of a kube-apiserver can be. When the node that led etcd is lost, no
	// kube-apiserver is ready until etcd has a new leader.
	readyWithin = 5 * time.Second
	// addsWithin is how long a node that has won can take to add the address. It needs some milliseconds, but in a cloud it
	// first calls the provider's API several times.
	addsWithin = 30 * time.Second
	// removesWithin is how long a former owner that is back can take to notice that it has lost, and to remove the address.
	removesWithin = 300 * time.Millisecond
	// letsGoWithin is how long a node can take to remove the address after its kubelet was restarted. A machine that hangs never
	// does, but its kernel still accepts connections.
	letsGoWithin = 10 * time.Second
	// heldAtMost is the longest that a node which is cut off has the VIP: it removes the address once its lease has expired, 60 s
	// after it was last renewed.
	heldAtMost = 62 * time.Second
	// staysBackFor is how long after its loss a node can still mislead others. It counts from its loss of the VIP.
	staysBackFor = 90 * time.Second
	// avoidedFor is how long a VIP stays away from a live node that did not serve it, so that two such nodes do
	// not pass it back and forth.
	avoidedFor = 10 * time.Minute
	// followedWithin is the longest between two looks at the election after which it is known how its owner lost it.
	followedWithin = 10 * time.Second
)

// Seen is what is known of a VIP and its cluster at one moment.
type Seen struct {
	Now  time.Duration // on the clock of the probes
	Time time.Time     // the same moment as a time of day, which also goes on while this machine sleeps
	// Host are connections to the VIP. A refused one counts as answered, because some host has the address. Ready are
	// requests to the kube-apiserver there, answered only by one that is ready.
	Host, Ready Pulse
	Nodes       []Node // all control-plane nodes
	// Queue is the election: the owner, then the others in the order in which they take over. It is empty if etcd does not
	// answer, because it has no majority or no leader.
	Queue []cluster.Candidate
}

// Node is what is known of a control-plane node.
type Node struct {
	Name string // its host name, by which the queue has it
	// Host are connections to its Talos API from this machine, and Ready requests to its kube-apiserver: see Seen.
	Host, Ready Pulse
	// Elsewhere are other ways to the node, tried while Host fails: its kube-apiserver, and its Talos API through every
	// other node. An agent tries none, because its node IsJudgedHere.
	Elsewhere Pulse
	// IsJudgedHere says that what this machine sees of the node is enough, because etcd's leader runs here.
	IsJudgedHere bool
	// Etcd are reads that its etcd answers only while it follows a leader.
	Etcd Pulse
	// Says is what the node last said of itself. It is asked while the VIP depends on its word: see Awaits.
	Says Report
}

// Report is what a node says of itself. The zero value says nothing.
type Report struct {
	At     time.Duration // when it was asked, on the clock of the probes
	HasVIP bool
	Uptime time.Duration
	Booted time.Time // on the node's own clock, as the IDs of its leases
}

// Connected takes in an attempt to connect to the node.
func (n *Node) Connected(began time.Duration, answered bool) {
	n.Host.Add(began, answered)
	if n.Host.FailingFor() >= goneAfter { // so its services cannot answer, whatever their state
		n.Ready.forget()
		n.Etcd.forget()
	}
}

// Step is what to do now. The zero value means that nothing is wrong.
type Step struct {
	// Lease is the one to revoke, "" if none, and Host the host name of the node that has it.
	Lease, Host string
	// Restart says to restart the kubelet of Host instead: the node then releases the VIP without the help of its etcd.
	Restart bool
	// Found is what was wrong with Host, "" if there is nothing to do.
	Found Trouble
	// Reason says why, as a clause. Without a lease it is why a VIP that does not answer is not moved.
	Reason string
}

// Leases are those to revoke, in this order, given the queue from which the step follows. A node has one for each link with
// the VIP, and would win with its next one: that is wanted only if the VIP must just be announced again.
func (s Step) Leases(queue []cluster.Candidate) []string {
	if s.Lease != queue[0].Lease || s.Found == Leftover || s.Found == StaleNeighbours {
		return []string{s.Lease}
	}
	var own []string
	for _, c := range queue[:len(queue)-len(others(queue))] {
		own = append(own, c.Lease)
	}
	return own
}

// others is the queue from the first node on that is not the owner.
func others(queue []cluster.Candidate) []cluster.Candidate {
	i := slices.IndexFunc(queue, func(c cluster.Candidate) bool { return c.Hostname != queue[0].Hostname })
	if i < 0 {
		return nil
	}
	return queue[i:]
}

// Trouble is why a node loses a lease.
type Trouble string

// The kinds of trouble.
const (
	Silent          Trouble = "silent"   // it had the VIP, and was dead or cut off
	Unfit           Trouble = "unfit"    // it had the VIP, and did not serve the Kubernetes API
	Leftover        Trouble = "leftover" // it did not have the VIP: the lease was from an earlier campaign
	StaleNeighbours Trouble = "unheard"  // it has the VIP and serves, but some clients may still look for it at the last owner
)

// Keeper decides for one VIP, and remembers what it has decided. The zero value is ready to use.
type Keeper struct {
	// GoneAfter is how long all attempts must go unanswered before a host counts as gone, 0 for 200 ms.
	GoneAfter time.Duration
	// CannotRestart says that the program that acts cannot restart a kubelet.
	CannotRestart bool
	// Announces says that the owner of the VIP announces it again and again after a move, so that every client learns the new
	// owner even while the old one still has the address.
	Announces bool

	owner      cluster.Candidate // first in the queue when that was last read, and ownerAt is since when
	ownerAt    time.Duration
	followedAt time.Time        // when that was
	past       map[string]*past // by host name
}

// past is what a node has lost.
type past struct {
	silentAt    time.Duration // when it fell silent and so lost the VIP, negative if to an earlier monitor; 0 if never, or if that is settled
	backAt      time.Duration // since when it answers again, 0 if it does not
	unfitAt     time.Duration // when it lost the VIP while it was alive, but did not serve; 0 if never
	etcdHungAt  time.Duration // when it last had the VIP and its etcd did not respond for some seconds; 0 if never
	restarted   string        // the lease of the VIP's owner when its kubelet was last restarted, and restartedAt is when that was
	restartedAt time.Duration
}

// Replaced notes when a node fell silent, because of which it lost the VIP. A negative time is before the clock began.
func (k *Keeper) Replaced(host string, at time.Duration) {
	p := k.of(host)
	p.silentAt, p.backAt = at, 0
}

// Awaits reports whether a node must be asked whether it still has the VIP: it was cut off, and has lost the VIP since.
func (k *Keeper) Awaits(host string) bool { return k.past[host] != nil && k.past[host].silentAt != 0 }

func (k *Keeper) of(host string) *past {
	if k.past == nil {
		k.past = map[string]*past{}
	}
	if k.past[host] == nil {
		k.past[host] = &past{}
	}
	return k.past[host]
}

// Next decides what to do.
func (k *Keeper) Next(s Seen) Step {
	reached := s.reached()
	isSilent := func(p Pulse) bool { return p.FailingFor() >= cmp.Or(k.GoneAfter, goneAfter) }
	isGone, isUnserved := isSilent(s.Host), s.Ready.FailingFor() >= unservedAfter
	isWell := !isGone && !isUnserved
	switch {
	case !quorum.IsMajority(reached, len(s.Nodes)):
		return unless(isWell, "only %d of %d control plane nodes are reachable from this host", reached, len(s.Nodes))
	case len(s.Queue) == 0:
		return unless(isWell, "etcd has no quorum or has not elected a leader yet")
	}
	if old := analysis.FindLeftoverKey(s.Queue, s.Time); old != nil {
		return Step{Lease: old.Lease, Host: old.Hostname, Found: Leftover, Reason: old.Hostname + " held a stale etcd lease from before its last boot"}
	}
	k.follow(s)
	owner := s.node(s.Queue[0].Hostname)
	if isWell || owner != nil && owner.Host.Answers() { // the old owner can also be why the VIP does not answer
		if step := k.endOldOwner(s); isWell || step.Found != "" {
			return step
		}
	}
	switch {
	case owner == nil:
		return because("%s won the VIP election but is not a known control plane node", s.Queue[0].Hostname)
	case !s.isAnyReady(others(s.Queue)):
		return because("no standby node is serving the Kubernetes API")
	case isGone && isSilent(owner.Host):
		return replaceSilent(s, owner)
	case isGone && owner.Says.At > k.ownerAt && !owner.Says.HasVIP:
		return k.replaceAbsent(s, owner)
	default:
		return k.replaceUnfit(s, owner, isGone)
	}
}

// follow notes which node has won the election, and in what state the last owner was when it lost: to this monitor or to
// another one.
func (k *Keeper) follow(s Seen) {
	wasAway := s.Time.Sub(k.followedAt) > followedWithin // this machine was cut off, or asleep
	k.followedAt = s.Time
	if s.Queue[0].Lease == k.owner.Lease {
		return
	}
	switch last := s.node(k.owner.Hostname); {
	case last == nil, s.Queue[0].Hostname == last.Name: // it has one key for each link with the VIP
	case last.Host.FailingFor() > 0 && !wasAway:
		k.Replaced(last.Name, last.Host.Since)
	case last.Ready.FailingFor() >= unservedAfter/2: // another monitor may have noticed it sooner
		k.of(last.Name).unfitAt = s.Now
	}
	k.owner, k.ownerAt = s.Queue[0], s.Now
}

// replaceSilent takes the VIP from a node that is dead or cut off.
func replaceSilent(s Seen, owner *Node) Step {
	since := owner.Host.Since
	switch {
	case owner.Elsewhere.Answered >= since && owner.Elsewhere.FailingFor() < goneAfter: // it can die later
		return because("%s is still reachable from other nodes", owner.Name)
	case owner.Elsewhere.Failed < since && !owner.IsJudgedHere:
		return because("no other node has confirmed yet that %s is unreachable", owner.Name)
	}
	return s.revoke(Silent, "%s was unreachable", owner.Name)
}

// replaceUnfit takes the VIP from a node that is alive and does not serve the Kubernetes API.
func (k *Keeper) replaceUnfit(s Seen, owner *Node, isGone bool) Step {
	lease, p := s.Queue[0].Lease, k.of(owner.Name)
	hasLetGo := isGone || s.Now-p.restartedAt >= letsGoWithin
	if owner.Etcd.FailingFor() >= unservedAfter/2 { // an occasional failure does not count
		p.etcdHungAt = s.Now
	}
	hasJustRecovered := p.etcdHungAt > 0 && owner.Etcd.Answers() && s.Now-p.etcdHungAt < followsWithin
	switch {
	case owner.Ready.FailingFor() < unservedAfter:
		return because("kube-apiserver on %s recently responded on the node's own IP address", owner.Name)
	case p.unfitAt > 0 && s.Now-p.unfitAt < avoidedFor:
		return because("the VIP was already moved away from %s in the last 10m", owner.Name)
	case hasJustRecovered && p.restarted != lease:
		return because("etcd on %s has just recovered, and kube-apiserver may need a few more seconds", owner.Name)
	case owner.Etcd.Answers(), p.restarted == lease && hasLetGo:
		return s.revoke(Unfit, "%s was not serving the Kubernetes API", owner.Name)
	case p.restarted == lease:
		return because("%s has not released the VIP yet", owner.Name)
	case owner.Etcd.FailingFor() < unservedAfter:
		return because("the state of etcd on %s is not known yet", owner.Name)
	case k.CannotRestart:
		return because("%s cannot release the VIP while its etcd member is unresponsive", owner.Name)
	}
	// A node whose etcd hangs does not see that it has lost, and would keep the address beside the new owner.
	p.restarted, p.restartedAt = lease, s.Now
	return Step{Host: owner.Name, Restart: true, Found: Unfit, Reason: owner.Name + " was not serving the Kubernetes API, and its etcd member was unresponsive"}
}

// replaceAbsent takes the VIP from a node that has won the election and does not have the address.
func (k *Keeper) replaceAbsent(s Seen, owner *Node) Step {
	switch {
	case analysis.EtcdUptimeFromLease(s.Queue[0].Lease, owner.Says.Booted) > 0:
		return s.revoke(Leftover, "%s held a stale etcd lease from before its last boot", owner.Name)
	case s.Now-k.ownerAt < addsWithin:
		return because("%s won the VIP election but has not acquired the VIP yet", owner.Name)
	}
	return s.revoke(Leftover, "%s won the VIP election but did not acquire the VIP", owner.Name)
}

// endOldOwner deals with a node that was cut off, lost the VIP, and is back. It still has the address until its etcd notices
// that, and sends packets from it, so other hosts look for the VIP there. If it has several links with the VIP, it even announces
// it once more. It is made to let go; then the VIP is announced again to every host: the owner's next link wins it, or the next
// node.
func (k *Keeper) endOldOwner(s Seen) Step {
	if k.Announces {
		return Step{}
	}
	next := others(s.Queue)
	hasAnotherLink := len(s.Queue) > 1 && s.Queue[1].Hostname == s.Queue[0].Hostname
	for _, n := range s.Nodes {
		p := k.past[n.Name]
		if p == nil || p.silentAt == 0 || !k.isBack(s, n, p) {
			continue
		}
		switch {
		case n.Says.HasVIP && !k.CannotRestart && p.restarted != k.owner.Lease && s.Now-p.backAt >= removesWithin:
			p.restarted, p.restartedAt = k.owner.Lease, s.Now
			return Step{Host: n.Name, Restart: true, Found: StaleNeighbours, Reason: n.Name + " still had the VIP assigned after a network partition"}
		case n.Says.HasVIP:
		case hasAnotherLink, len(next) > 0 && s.isAnyReady(next[:1]):
			p.silentAt = 0
			return s.revoke(StaleNeighbours, "the VIP had to be announced again after former owner %s reconnected with the VIP still assigned", n.Name)
		}
	}
	return Step{}
}

// isBack reports whether a node that lost the VIP while it was silent came back with the address, and has said whether it still
// has that.
func (k *Keeper) isBack(s Seen, n Node, p *past) bool {
	hasSaid := n.Says.At > max(0, p.silentAt)
	switch {
	case s.Now-p.silentAt > staysBackFor, s.Queue[0].Hostname == n.Name:
		p.silentAt = 0
	case !n.Host.Answers():
		p.backAt = 0
	case hasSaid && n.Says.At-n.Says.Uptime > p.silentAt: // it has booted
		p.silentAt = 0
	case p.backAt == 0 && s.Now-p.silentAt > heldAtMost: // it had removed the address before it came back
		p.silentAt = 0
	case p.backAt == 0:
		p.backAt = s.Now
	case k.ownerAt > p.backAt: // another monitor or agent has moved it
		p.silentAt = 0
	default:
		return hasSaid
	}
	return false
}

// reached is how many nodes answer this machine.
func (s *Seen) reached() (count int) {
	for _, n := range s.Nodes {
		if n.Host.Answers() {
			count++
		}
	}
	return count
}

// node finds a node by its host name, nil if there is none.
func (s *Seen) node(host string) *Node {
	i := slices.IndexFunc(s.Nodes, func(n Node) bool { return n.Name == host })
	if i < 0 {
		return nil
	}
	return &s.Nodes[i]
}

// isAnyReady reports whether one of those nodes serves the Kubernetes API, or did a moment ago.
func (s *Seen) isAnyReady(waiting []cluster.Candidate) bool {
	return slices.ContainsFunc(waiting, func(c cluster.Candidate) bool {
		n := s.node(c.Hostname)
		return n != nil && n.Host.Answers() && n.Ready.Answered > 0 && s.Now-n.Ready.Answered <= readyWithin
	})
}

// revoke returns the step that revokes the owner's lease.
func (s *Seen) revoke(found Trouble, format string, args ...any) Step {
	return Step{Lease: s.Queue[0].Lease, Host: s.Queue[0].Hostname, Found: found, Reason: fmt.Sprintf(format, args...)}
}

// because returns the step that does nothing, for that reason.
func because(format string, args ...any) Step { return Step{Reason: fmt.Sprintf(format, args...)} }

func unless(isWell bool, format string, args ...any) Step {
	if isWell {
		return Step{}
	}
	return because(format, args...)
}

// LeftoverIn finds a key from before its node's etcd was restarted, nil if there is none: see analysis.FindLeftoverKey.
func LeftoverIn(queue []cluster.Candidate, at time.Time) *cluster.Candidate {
	return analysis.FindLeftoverKey(queue, at)
}
