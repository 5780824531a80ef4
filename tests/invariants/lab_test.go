//go:build linux && integration

package invariants

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/lab"
	"github.com/vipctl/vipctl/pkg/lab/truth"
	"github.com/vipctl/vipctl/tests/e2etest"
)

// historyLab is the lab of one history.
type historyLab struct {
	*e2etest.Lab
	history history
	truth   *groundTruth
	nodes   map[role]string
	bin     string // the directory of talosctl and the lab client
	home    string // the home and state directory of the user
	// accessPrefix precedes the command under test, and restricts its access to the lab.
	accessPrefix []string

	healthySince time.Duration // when the lab was ready for the history
	injections   []injection
	// commandStarts lists the starts of a roll's command, which leave no trace in the lab's event log.
	commandStarts []nodeAction
	// injected holds the stages whose faults have been injected.
	injected map[stage]bool
	// isContinuing is true once the user resumes a stopped roll.
	isContinuing bool
	// isOffline is true while vipctl cannot reach the nodes.
	isOffline bool
}

// injection is a fault that the test injected between from and to.
type injection struct {
	plannedFault
	nodeName string
	from, to time.Duration
}

// isDetectableAt reports whether vipctl must have noticed the fault by a time.
func (i injection) isDetectableAt(at time.Duration) bool {
	return i.to+max(i.detectionTime(), i.kind.hiddenFor) <= at
}

// newHistoryLab starts a healthy lab with the profile and the etcd leader that the history requires.
func newHistoryLab(t *testing.T, h history) *historyLab {
	t.Helper()
	profile := labProfiles[h.profile]
	spec := profile.spec
	spec.LeaseTTL, spec.KubeletDelay = historyLeaseTTL, historyKubeletDelay
	spec.BootTime, spec.APIServerStartTime, spec.UpgradeTime = h.bootTime(), h.apiServerStartTime, h.rebootDelay
	if h.startsWithOlderVersion() {
		spec.TalosVersion = olderVersion
	}
	l := &historyLab{
		Lab:      e2etest.NewLabFromSpec(t, spec),
		history:  h,
		bin:      e2etest.TalosctlDir(t),
		home:     t.TempDir(),
		nodes:    map[role]string{},
		injected: map[stage]bool{},
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(self, filepath.Join(l.bin, labClientName)); err != nil {
		t.Fatal(err)
	}
	l.truth = recordGroundTruth(l.Lab, append(e2etest.CleanEnv(t), l.pathVariable()))
	l.waitUntilHealthy()
	if profile.prepare != nil {
		profile.prepare(l)
	}
	l.prepareDowngrade()
	if h.hasWorkingFirewall {
		l.mustPatchEveryNode(workingFirewallPatch)
	}
	candidates := e2etest.Eventually(t, "every node to be in the VIP election", func() ([]string, bool) {
		candidates := l.truth.candidates()
		return candidates, len(candidates) == len(l.truth.nodes())
	})
	l.nodes[roleOwner], l.nodes[roleSuccessor], l.nodes[roleLast] = candidates[0], candidates[1], candidates[len(candidates)-1]
	l.moveEtcdLeader(l.nodes[h.leader])
	l.healthySince = truth.Now()
	return l
}

func (l *historyLab) waitUntilHealthy() {
	l.T.Helper()
	e2etest.Eventually(l.T, "every component to be healthy", func() ([]component, bool) {
		healthy := l.truth.healthyAt(truth.Now())
		return healthy, len(healthy) == 3*len(l.truth.nodes()) && l.isAPIServed()
	})
}

func (l *historyLab) pathVariable() string { return "PATH=" + l.bin + ":" + os.Getenv("PATH") }

// runTool runs talosctl or the lab client on the workstation.
func (l *historyLab) runTool(name string, args ...string) e2etest.Result {
	l.T.Helper()
	return l.Run(append([]string{filepath.Join(l.bin, name)}, args...)...)
}

func (l *historyLab) moveEtcdLeader(to string) {
	l.T.Helper()
	e2etest.Eventually(l.T, to+" to lead etcd", func() (e2etest.Result, bool) {
		leader := l.truth.etcdLeader()
		if leader == to {
			return e2etest.Result{}, true
		}
		return l.runTool(labClientName, "move-leader", l.truth.addresses[leader], l.truth.addresses[to]), false
	})
}

func (l *historyLab) isAPIServed() bool {
	now := truth.Now()
	return l.truth.served(l.truth.vip, now-healthWindow, now)
}

// injectFaults injects the faults of a stage, and returns how long they take to become detectable. A stage is
// injected only once, except for the faults on roleCurrent.
func (l *historyLab) injectFaults(s stage) (detectionTime time.Duration) {
	l.T.Helper()
	faults := l.history.faultsAt(s)
	if l.injected[s] {
		faults = slices.DeleteFunc(faults, func(f plannedFault) bool { return f.node != roleCurrent })
	}
	l.injected[s] = true
	for _, f := range faults {
		from := truth.Now()
		err := l.inject(f)
		if err != nil && len(l.injections) == 0 {
			l.T.Fatalf("%s: %v", f, err)
		}
		if err != nil { // an earlier fault can rule out a later one, for example by stopping the node
			l.T.Logf("skipped %s: %v", f, err)
			continue
		}
		l.injections = append(l.injections, injection{plannedFault: f, nodeName: l.nodes[f.node], from: from, to: truth.Now()})
	}
	return longestDetectionTime(faults)
}

func (l *historyLab) inject(f plannedFault) error {
	node := l.nodes[f.node] // "" for roleEvery
	if f.kind.patch != "" {
		return l.patch(node, f.kind.patch)
	}
	request := lab.FaultRequest{Fault: f.kind.fault, Node: node, Args: maps.Clone(f.kind.args)}
	if f.peer != "" {
		request.Args = map[string]string{lab.FlagFrom: l.nodes[f.peer]}
	}
	return l.Inject(l.T.Context(), request)
}

// nodeAction is an action that disrupted a node.
type nodeAction struct {
	node string
	at   time.Duration
	// stopsNode is true if the action reboots the node or powers the node off.
	stopsNode bool
	// predicted is the longest predicted API downtime.
	predicted time.Duration
}

// observedActions returns the reboots, shutdowns, power cuts and --no-reboot commands after since, in order. It omits
// the faults that the test injected, and returns only the first action on each node.
func (l *historyLab) observedActions(since time.Duration) []nodeAction {
	var actions []nodeAction
	if l.history.isNoRebootRoll() {
		actions = slices.DeleteFunc(slices.Clone(l.commandStarts), func(a nodeAction) bool { return a.at < since })
	}
	for _, e := range l.truth.eventsSince(since) {
		isSequence := e.Kind == truth.SequenceStart && e.Detail != "initialize" && e.Detail != "boot"
		isPowerCut := e.Kind == truth.LinkCut && e.Detail == "power cut"
		if !isSequence && !isPowerCut {
			continue
		}
		isFault := slices.ContainsFunc(l.injections, func(i injection) bool {
			return i.nodeName == e.Node && i.from <= e.At && e.At <= i.to
		})
		if !isFault && !hasActionOn(actions, e.Node) {
			actions = append(actions, nodeAction{node: e.Node, at: e.At, stopsNode: true})
		}
	}
	return actions
}

func hasActionOn(actions []nodeAction, node string) bool {
	return slices.ContainsFunc(actions, func(a nodeAction) bool { return a.node == node })
}

// waitUntil polls a condition for at most limit, and reports whether the condition became true.
func waitUntil(limit time.Duration, condition func() bool) bool {
	for end := time.Now().Add(limit); !condition(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(end) {
			return false
		}
	}
	return true
}

// sleepUntil sleeps until a reading of the lab's clock.
func sleepUntil(at time.Duration) { time.Sleep(at - truth.Now()) }

func durationOfSeconds(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }
