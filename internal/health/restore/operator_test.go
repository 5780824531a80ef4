package restore_test

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/health/restore"
	"github.com/vipctl/vipctl/internal/health/rules"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/internal/testutil/testenv"
	"github.com/vipctl/vipctl/pkg/checks"
)

var seeds = flag.Int("seeds", testenv.Count(400, 5000), "the number of random clusters in which the obedient operator follows the advice")

// operator runs every printed command whose condition is true, even after the previous command has failed.
type operator struct {
	*world
	t          *testing.T
	random     *rand.Rand
	round      int
	transcript []string

	selectedFile      string // the copy that the first backup selected
	wasToldImpossible bool
}

const (
	// Commands can fail, and nodes can return, only in the first rounds.
	unreliableRounds = 4
	maxRounds        = 16
)

func TestObedientOperatorKeepsTheLatestWrite(t *testing.T) {
	for name, tt := range map[string]struct {
		size   int
		change func(w *world, n []*node)
	}{
		"two databases are corrupt, and the third disk is full": {3, func(_ *world, n []*node) {
			n[0].data.isCorrupt, n[1].data.isCorrupt, n[2].state = true, true, diskFull
		}},
		"the survivor with the latest data has a full disk": {5, func(_ *world, n []*node) {
			n[0].data.writes, n[1].state = []string{"a"}, diskFull
			n[2].state, n[3].state, n[4].state = off, off, off
		}},
		"the lost nodes return after a restore": {3, func(w *world, n []*node) { w.bootstrap(n[0], []string{"a", "b", "c", "after the restore"}) }},
		"two nodes cannot pull the image": {3, func(_ *world, n []*node) {
			n[1].state, n[1].returnsIn, n[2].state, n[2].returnsIn = pullFails, 4, pullFails, 4
		}},
		"two nodes are booting": {3, func(_ *world, n []*node) {
			n[1].state, n[1].returnsIn, n[2].state, n[2].returnsIn = booting, 4, booting, 4
		}},
		"two nodes are behind a partition": {3, func(_ *world, n []*node) {
			n[1].state, n[1].returnsIn, n[2].state, n[2].returnsIn = cutOff, 4, cutOff, 4
		}},
		"the first copies are missing": {3, func(w *world, n []*node) {
			w.roundsInContainer, n[1].state, n[1].data, n[2].state, n[2].data = unreliableRounds+1, off, nil, off, nil
		}},
		"old etcd has lost its first node, and another is repairable": {3, func(w *world, n []*node) {
			w.hasOldEtcd, n[0].state, n[1].state, n[1].returnsIn = true, off, diskFull, 6
		}},
		"only the first node of old etcd survives": {3, func(w *world, n []*node) { w.hasOldEtcd, n[1].state, n[2].state = true, off, off }},
		"only a learner survives":                  {3, func(w *world, n []*node) { w.clusters[0].learner, n[0].state, n[1].state = 3, off, off }},
		"a voter and a restarted learner survive": {3, func(w *world, n []*node) {
			w.clusters[0].learner, n[2].hasRestarted, n[1].state = 3, true, off
		}},
		"a node of type init was removed": {3, func(w *world, n []*node) {
			n[0].isInit = true
			w.clusters[0].remove(n[0])
		}},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(tt.size)
			tt.change(w, w.nodes)
			o := followAdvice(t, w, rand.New(rand.NewPCG(1, 0)))
			servesLatestWrite := func(n *node) bool { return n.state == running && slices.Contains(n.data.writes, "c") }
			if !o.isHealthy() || !slices.ContainsFunc(w.nodes, servesLatestWrite) {
				o.fail("the cluster does not serve the latest write")
			}
		})
	}
}

func TestObedientOperatorGetsAdviceIfTheOnlyDataIsOnALockedVolume(t *testing.T) {
	w := newWorld(3)
	w.nodes[0].data, w.nodes[1].data, w.nodes[2].state = nil, nil, locked
	if o := followAdvice(t, w, rand.New(rand.NewPCG(1, 0))); !o.wasToldImpossible {
		o.fail("the advice does not lead to an earlier backup")
	}
}

func TestObedientOperatorRestoresNoEmptyDatabase(t *testing.T) {
	w := newWorld(3)
	w.nodes[0].state, w.nodes[1].state = off, off
	w.clusters[0].learner, w.nodes[2].data.writes, w.nodes[2].hasRestarted = 3, nil, true
	if o := followAdvice(t, w, rand.New(rand.NewPCG(1, 0))); !o.wasToldImpossible {
		o.fail("the advice does not lead to an earlier backup")
	}
}

func followAdvice(t *testing.T, w *world, random *rand.Rand) *operator {
	o := &operator{world: w, t: t, random: random}
	before := w.writes()
	for o.round = 1; o.round <= maxRounds; o.round++ {
		for _, n := range w.nodesMatching(func(n *node) bool { return n.returnsIn == o.round }) {
			n.state, n.isUnreadable, n.returnsIn = running, false, 0
		}
		w.settle()
		o.transcript = append(o.transcript, fmt.Sprintf("--- round %d\n%s", o.round, w))
		o.wasToldImpossible = false
		o.runDoctor()
		if after := w.writes(); !maps.Equal(before, after) {
			o.fail("writes = %v; want %v", after, before)
		}
		isFinal := !slices.ContainsFunc(w.nodes, func(n *node) bool { return n.returnsIn > 0 })
		hasNoWorkingNode := !slices.ContainsFunc(w.nodes, func(n *node) bool { return !n.isLost() })
		if isFinal && (o.isHealthy() || o.wasToldImpossible || hasNoWorkingNode) {
			return o
		}
	}
	o.fail("the advice leads nowhere")
	return o
}

func (o *operator) fail(format string, args ...any) {
	o.t.Helper()
	o.t.Fatalf("%s\n%s", fmt.Sprintf(format, args...), strings.Join(o.transcript, "\n"))
}

// isHealthy reports whether all running nodes form one cluster with quorum.
func (o *operator) isHealthy() bool {
	count := len(o.nodesMatching(func(n *node) bool { return n.state == running }))
	return slices.ContainsFunc(o.clusters, func(c *etcdCluster) bool { return o.hasQuorum(c) && len(o.voters(c)) == count })
}

// runDoctor follows the fix of each problem, until a fix has changed the cluster.
func (o *operator) runDoctor() {
	assessment, before := checks.Assess(o.snapshot()), o.String()
	clustersWithQuorum := len(slices.DeleteFunc(slices.Clone(o.clusters), func(c *etcdCluster) bool { return !o.hasQuorum(c) }))
	for _, p := range assessment.Problems(assessment.Run(checks.All())) {
		o.transcript = append(o.transcript, "doctor: "+p.What)
		if clustersWithQuorum != 1 && strings.Contains(strings.Join(p.Commands, " "), " reset ") {
			o.fail("doctor prints a wipe while %d clusters have quorum: %q", clustersWithQuorum, p.Do)
		}
		if o.String() == before {
			o.follow(p.Do, false)
		}
	}
}

func (o *operator) runBackup(keep string) {
	d := rules.Diagnose(o.snapshot())
	if len(restore.SnapshotSources(d.Etcd)) > 0 {
		return
	}
	files := maps.Clone(o.files)
	steps := o.backUp(d, keep)
	if o.round <= o.roundsInContainer {
		o.files = files
	}
	if choices := keepFlag.FindAllStringSubmatch(strings.Join(steps, "\n"), -1); len(choices) > 0 {
		o.chooseCluster(choices[o.random.IntN(len(choices))][1])
		return
	}
	o.follow(steps, true)
}

func (o *operator) chooseCluster(name string) {
	o.transcript = append(o.transcript, "  --keep "+name)
	for _, c := range o.clusters {
		c.isDiscarded = c != o.named(name)[0].data.cluster
	}
	o.selectedFile = ""
	o.runBackup(name)
}

var (
	keepFlag    = regexp.MustCompile(`--keep (\S+)`)
	isCondition = regexp.MustCompile(`(?i)\bonly (if|for)\b|can come back`).MatchString
)

func (o *operator) named(sentence string) []*node {
	return o.nodesMatching(func(n *node) bool { return strings.Contains(sentence, n.name()) })
}

// follow runs the steps until a condition is false. The next round repeats doctor and the backup.
func (o *operator) follow(steps []string, isBackup bool) {
	for _, step := range steps {
		o.transcript = append(o.transcript, "  "+step)
		switch step := o.runGuards(step); {
		case step == "vipctl etcd backup" && !isBackup:
			o.runBackup("")
		case strings.HasPrefix(step, "talosctl -n "):
			o.runTalosctl(step)
		case isCondition(step) && !o.isTrue(step):
			return
		case strings.Contains(step, "from an earlier backup"):
			o.followGuide()
		case strings.HasPrefix(step, "If a node cannot be repaired, power it off"):
			for _, n := range o.nodesMatching((*node).isLost) {
				n.state = off
			}
		}
	}
	o.settle()
}

// runGuards returns the step without its guards, or "" if a guard fails.
func (o *operator) runGuards(step string) string {
	parts := strings.Split(step, " && ")
	for _, guard := range parts[:len(parts)-1] {
		for file := range strings.FieldsSeq(strings.TrimPrefix(strings.TrimPrefix(guard, "test -s "), "vipctl etcd verify ")) {
			if _, exists := o.files[file]; !exists {
				return ""
			}
		}
	}
	return parts[len(parts)-1]
}

// followGuide prepares the restore of an earlier backup, if there is one.
func (o *operator) followGuide() {
	if o.selectedFile == "" {
		o.acceptDataLoss()
		return
	}
	for _, n := range o.nodesMatching(func(n *node) bool { return n.data != nil }) {
		n.state = off
	}
}

// acceptDataLoss verifies the statement that no reachable node has valid data.
func (o *operator) acceptDataLoss() {
	for _, n := range o.nodesMatching(func(n *node) bool { return n.state == running && n.data != nil && !n.data.isCorrupt }) {
		if len(n.data.writes) > 0 {
			o.fail("%s has valid data", n.name())
		}
	}
	o.wasToldImpossible = true
}

// isTrue evaluates a condition as an operator who knows the truth would.
func (o *operator) isTrue(condition string) bool {
	matches := func(pattern string) bool { return regexp.MustCompile(pattern).MatchString(condition) }
	switch {
	case matches(`permanently lost|cannot be repaired|can come back`):
		return !slices.ContainsFunc(o.named(condition), func(n *node) bool { return !n.isLost() })
	case matches(`still elect no leader`):
		return !slices.ContainsFunc(o.nodes, func(n *node) bool { return n.returnsIn > 0 })
	case matches(`should be an etcd member again|should join that cluster`):
		return true
	case matches(`Only for a new cluster|will never return|no machine runs|still not responding`):
		return false
	}
	o.fail("unknown condition %q", condition)
	return false
}

func (o *operator) runTalosctl(command string) {
	_, file, isRestore := strings.Cut(command, "--recover-from=")
	if isRestore && file != "FILE" {
		if _, exists := o.files[file]; !exists {
			return
		}
		o.selectedFile = cmp.Or(o.selectedFile, file)
	}
	targets := o.nodesMatching(func(n *node) bool { return strings.Fields(command)[2] == snap.NodeAddr(n.number).String() })
	if len(targets) == 0 || (o.round <= unreliableRounds && o.random.IntN(5) == 0) {
		o.transcript = append(o.transcript, "  (failed)")
		return
	}
	switch n := targets[0]; {
	case strings.Contains(command, " reset "):
		o.wipe(n, command)
	case isRestore && o.selectedFile == "":
		o.acceptDataLoss() // the step asks for an earlier snapshot
	case isRestore && o.files[o.selectedFile].isCorrupt:
		o.fail("a corrupt copy is restored")
	case isRestore && len(o.files[o.selectedFile].writes) == 0:
		o.fail("an empty database is restored")
	case isRestore && n.data == nil && n.state == running:
		o.bootstrap(n, o.files[o.selectedFile].writes)
		o.selectedFile = ""
	case isRestore && n.isLost(): // the node cannot start etcd, so the operator replaces it
		n.state = off
	case strings.HasSuffix(command, " bootstrap"):
		o.fail("an empty cluster is bootstrapped")
	case strings.Contains(command, "type: controlplane"):
		n.isInit = false
	case strings.Contains(command, " shutdown"):
		n.state = off
	}
}

func (o *operator) wipe(n *node, command string) {
	if n.isInit {
		o.fail("%s has the type init, and creates an empty cluster", n.name())
	}
	if n.hasEtcdPartition != strings.Contains(command, "ETCD") {
		o.fail("the wrong partition of %s is wiped", n.name())
	}
	if db := n.data; db != nil && n.isMemberOf(db.cluster) && !db.cluster.isDiscarded && o.willRegainQuorum(db.cluster) {
		o.fail("%s is wiped, although its cluster can regain quorum", n.name())
	}
	n.data = nil
	if n.state == diskFull {
		n.state, n.returnsIn = running, 0
	}
}
