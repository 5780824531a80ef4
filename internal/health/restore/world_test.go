package restore_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/health/restore"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// etcdCluster is the truth about one etcd cluster.
type etcdCluster struct {
	members     map[int]string // the member ID of each node number
	removed     []string
	founder     int  // the number of the node that did not join as a learner
	learner     int  // the number of the node that is not promoted yet, or 0
	isDiscarded bool // the operator has chosen another cluster
}

// database is the etcd data on a disk or in a file. A stale database has a prefix of the cluster's writes.
type database struct {
	cluster   *etcdCluster
	memberID  string
	writes    []string
	isCorrupt bool
}

type nodeState string

const (
	running   nodeState = "running"
	diskFull  nodeState = "disk full"
	pullFails nodeState = "pull fails"
	locked    nodeState = "locked"
	booting   nodeState = "booting"
	off       nodeState = "off"
	cutOff    nodeState = "cut off"
)

type node struct {
	number int
	state  nodeState
	data   *database // nil if absent
	// returnsIn is the round in which the node runs again, or 0 if that never happens.
	returnsIn int

	isInit, hasEtcdPartition, isUnreadable, hasRestarted bool
}

func (n *node) name() string      { return snap.NodeName(n.number) }
func (n *node) isReachable() bool { return n.state != off && n.state != cutOff }
func (n *node) isLost() bool      { return n.state != running && n.returnsIn == 0 }

// isMemberOf reports whether the node has data with which it can take part in the cluster.
func (n *node) isMemberOf(c *etcdCluster) bool {
	return n.data != nil && !n.data.isCorrupt && n.data.cluster == c && c.members[n.number] == n.data.memberID
}

func (n *node) isVoterOf(c *etcdCluster) bool { return n.isMemberOf(c) && c.learner != n.number }

// world simulates how Talos and etcd treat the data of the nodes.
type world struct {
	nodes    []*node
	clusters []*etcdCluster
	files    map[string]database
	lastID   int

	hasOldEtcd        bool // etcd never updates a stored member
	isWindows         bool
	roundsInContainer int // the first rounds, in which the copies vanish when the backup exits
}

func (w *world) newID() string {
	w.lastID++
	return snap.MemberID(w.lastID)
}

// newWorld returns a cluster whose running nodes have the same three writes.
func newWorld(size int) *world {
	w := &world{files: map[string]database{}, lastID: 1}
	for i := range size {
		w.nodes = append(w.nodes, &node{number: i + 1, state: running})
	}
	w.bootstrap(w.nodes[0], []string{"a", "b", "c"})
	w.settle()
	return w
}

func randomWorld(r *rand.Rand) *world {
	w := newWorld([]int{1, 3, 3, 3, 5}[r.IntN(5)])
	original := w.clusters[0]
	for _, n := range w.nodes {
		switch r.IntN(10) {
		case 0, 1:
			n.data.writes = n.data.writes[:1+r.IntN(2)]
		case 2:
			n.data.isCorrupt = true
		case 3:
			n.data = nil
		case 4:
			if len(original.members) > 2 {
				original.remove(n)
				n.data.writes = n.data.writes[:1]
			}
		case 5:
			w.bootstrap(n, slices.Repeat([]string{"only on " + n.name()}, 1+r.IntN(5)))
		}
		n.state = []nodeState{running, running, running, running, running, diskFull, pullFails, locked, booting, off, off, cutOff}[r.IntN(12)]
		if n.state == booting || n.state == cutOff || (n.state != running && r.IntN(2) == 0) {
			n.returnsIn = 2 + r.IntN(3)
		}
		n.isInit = n.number == 1 && n.data != nil && r.IntN(4) == 0
		n.hasEtcdPartition, n.isUnreadable = r.IntN(4) == 0, n.state == diskFull && r.IntN(3) == 0
	}
	w.roundsInContainer = []int{0, 0, 0, 3}[r.IntN(4)]
	w.hasOldEtcd = r.IntN(3) == 0
	if last := w.nodes[len(w.nodes)-1]; len(w.nodes) > 1 && last.isMemberOf(original) && r.IntN(3) == 0 {
		original.learner, last.data.writes = last.number, last.data.writes[:r.IntN(2)]
		last.hasRestarted = r.IntN(2) == 0
	}
	return w
}

func (c *etcdCluster) remove(n *node) {
	if id := c.members[n.number]; id != "" {
		c.removed = append(c.removed, id)
		delete(c.members, n.number)
	}
	if c.learner == n.number {
		c.learner = 0
	}
	if c.founder == n.number {
		c.founder = 0
	}
}

func (c *etcdCluster) isMajority(voters []*node) bool {
	if c.learner != 0 {
		return 2*len(voters) > len(c.members)-1
	}
	return 2*len(voters) > len(c.members)
}

// storedMembers returns the member list in a database.
func (w *world) storedMembers(c *etcdCluster) []cluster.Member {
	members := c.list()
	for i, m := range members {
		if w.hasOldEtcd && m.ID != c.members[c.founder] {
			members[i].Hostname, members[i].Learner = "", true
		}
	}
	return members
}

func (c *etcdCluster) list() (members []cluster.Member) {
	for _, i := range slices.Sorted(maps.Keys(c.members)) {
		url := fmt.Sprintf("https://%s:2380", snap.NodeAddr(i))
		members = append(members, cluster.Member{ID: c.members[i], Hostname: snap.NodeName(i), PeerURLs: []string{url}, Learner: i == c.learner})
	}
	return members
}

func (w *world) bootstrap(n *node, writes []string) {
	c := &etcdCluster{members: map[int]string{n.number: snap.MemberID(n.number)}} // the ID depends only on the address
	if n.number > 1 {                                                             // that ID belongs to a member that joined the first cluster
		c.members[n.number] = "b" + c.members[n.number]
	}
	c.founder = n.number
	w.clusters = append(w.clusters, c)
	n.data = &database{cluster: c, memberID: c.members[n.number], writes: writes}
}

func (w *world) nodesMatching(matches func(*node) bool) []*node {
	return slices.DeleteFunc(slices.Clone(w.nodes), func(n *node) bool { return !matches(n) })
}

func (w *world) voters(c *etcdCluster) []*node {
	return w.nodesMatching(func(n *node) bool { return n.state == running && n.isVoterOf(c) })
}

func (w *world) hasQuorum(c *etcdCluster) bool { return c.isMajority(w.voters(c)) }

func (w *world) willRegainQuorum(c *etcdCluster) bool {
	return c.isMajority(w.nodesMatching(func(n *node) bool { return !n.isLost() && n.isVoterOf(c) }))
}

// settle lets empty nodes join a cluster that has quorum, and its members catch up.
func (w *world) settle() {
	isEmpty := func(n *node) bool { return n.state == running && n.data == nil }
	for _, c := range w.clusters {
		if !w.hasQuorum(c) {
			continue
		}
		for _, n := range w.nodesMatching(isEmpty) {
			c.remove(n)
			c.members[n.number] = w.newID()
			n.data = &database{cluster: c, memberID: c.members[n.number]}
		}
		if c.learner != 0 && w.nodes[c.learner-1].state == running {
			c.learner = 0
		}
		latest := slices.MaxFunc(w.voters(c), func(a, b *node) int { return len(a.data.writes) - len(b.data.writes) })
		for _, n := range w.voters(c) {
			n.data.writes = latest.data.writes
		}
	}
}

// snapshot returns what vipctl would collect.
func (w *world) snapshot() *cluster.Snapshot {
	s := snap.Healthy(len(w.nodes), snap.NoVIPs, snap.ReleaseVIP())
	for _, n := range w.nodes {
		w.describe(n, s)
	}
	for _, n := range w.nodesMatching(func(n *node) bool { return !n.isReachable() }) {
		snap.PoweredOff(n.number)(s)
	}
	return s
}

func (w *world) describe(n *node, s *cluster.Snapshot) {
	facts := &s.Nodes[n.number-1]
	facts.EtcdDatabase = cluster.Got(n.data != nil && n.state != locked && n.state != booting)
	if n.isInit {
		facts.Type = cluster.Got("init")
	}
	if n.hasEtcdPartition {
		snap.AddEtcdPartition(n.number, 8000, 7000)(s)
	}
	stop := func(state, why, logged string) {
		snap.EtcdStopped(n.number)(s)
		facts.Services.Value[0] = cluster.Service{ID: "etcd", State: state, Why: why, Since: snap.TestTime.Add(-5 * time.Minute)}
		facts.EtcdError, facts.Peers = cluster.Got(logged), cluster.Got([]cluster.Connection{})
		facts.Stage = cluster.Got(cluster.Stage{Stage: cluster.StageBooting, Unmet: []string{"services: etcd not running"}})
	}
	const exits = `Error running Containerd(etcd), going to restart forever: task "etcd" failed: exit code 1`
	switch {
	case n.state == booting:
		stop("Waiting", `Waiting for service "cri" to be "up"`, "")
		facts.BootTime = cluster.Got(snap.TestTime.Add(-12 * time.Second))
	case n.state == locked:
		stop("Waiting", `Waiting for volume "ETCD" to be mounted`, "")
	case n.state == pullFails, n.data == nil:
		stop("Preparing", "Running pre state", "")
	case n.state == diskFull:
		stop("Waiting", exits, "failed to commit tx: no space left on device")
	case n.data.isCorrupt:
		stop("Waiting", exits, "failed to open database: invalid database")
	case !n.isMemberOf(n.data.cluster) && len(w.voters(n.data.cluster)) > 0:
		stop("Waiting", exits, "the member has been permanently removed from the cluster")
	case w.hasQuorum(n.data.cluster):
		facts.Etcd.Value.MemberID, facts.Etcd.Value.Leader = n.data.memberID, w.voters(n.data.cluster)[0].data.memberID
		facts.Members = cluster.Got(n.data.cluster.list())
	case n.data.cluster.learner == n.number && !n.hasRestarted: // a learner never campaigns, so it keeps its last leader
		facts.Etcd.Value.MemberID, facts.Etcd.Value.Learner = n.data.memberID, true
		facts.Members = snap.Missing[[]cluster.Member](cluster.Failed)
		facts.Services.Value[0].Since = snap.TestTime.Add(-time.Hour)
		if len(w.voters(n.data.cluster)) == 0 {
			facts.Peers = cluster.Got([]cluster.Connection{})
		}
	case n.number%2 == 0, n.hasRestarted: // etcd has restarted since it lost quorum
		snap.EtcdStarting(n.number)(s)
		if slices.ContainsFunc(w.clusters, func(c *etcdCluster) bool { return w.hasQuorum(c) && c.members[n.number] != "" }) {
			facts.EtcdError = cluster.Got("request cluster ID mismatch")
		}
	default:
		facts.Etcd.Value.MemberID = n.data.memberID
		snap.Leaderless(n.number)(s)
	}
}

// backUp copies every node, and returns the steps that the backup prints.
func (w *world) backUp(d *diagnosis.Diagnosis, keep string) []string {
	request := restore.Request{Diagnosis: d, Keep: keep, Backup: remedy.Command("vipctl etcd backup"), IsWindows: w.isWindows}
	for _, n := range w.nodes {
		request.Copies = append(request.Copies, w.copyData(n))
	}
	var steps []string
	for _, step := range restore.Plan(request) {
		steps = append(steps, step.Text())
	}
	return steps
}

// copyData returns what a backup would save from the node.
func (w *world) copyData(n *node) restore.Copy {
	saved := restore.Copy{Node: n.name()}
	switch {
	case !n.isReachable():
		saved.State = restore.Unreachable
	case n.data == nil, n.state == locked, n.state == booting:
		saved.State = restore.Absent
	case n.isUnreadable:
		saved.State = restore.Failed
	default:
		saved.State, saved.File = restore.Corrupt, "/backups/"+w.newID()
		w.files[saved.File] = *n.data
	}
	if saved.File != "" && !n.data.isCorrupt {
		saved.State = restore.Valid
		saved.Contents = restore.Contents{Revision: int64(len(n.data.writes)), Members: w.storedMembers(n.data.cluster), RemovedIDs: n.data.cluster.removed}
	}
	return saved
}

// writes returns the writes that are intact on a disk or in a file.
func (w *world) writes() map[string]bool {
	all := slices.Collect(maps.Values(w.files))
	for _, n := range w.nodesMatching(func(n *node) bool { return n.data != nil }) {
		all = append(all, *n.data)
	}
	found := map[string]bool{}
	for _, db := range all {
		if !db.isCorrupt {
			maps.Copy(found, text.SetOf(db.writes))
		}
	}
	return found
}

func (w *world) String() string {
	var lines []string
	for _, n := range w.nodes {
		line := fmt.Sprintf("%s: %s, returns in round %d", n.name(), n.state, n.returnsIn)
		if db := n.data; db != nil {
			line += fmt.Sprintf(", cluster %d, member %t, voter %t, corrupt %t, writes %q",
				slices.Index(w.clusters, db.cluster), n.isMemberOf(db.cluster), n.isVoterOf(db.cluster), db.isCorrupt, db.writes)
		}
		lines = append(lines, line)
	}
	return strings.Join(lines, "\n")
}
