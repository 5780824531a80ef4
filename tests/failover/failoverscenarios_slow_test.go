//go:build linux && slow

package failover

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/lab"
)

var (
	failoverRounds = flag.Uint64("failover-rounds", 0, "number of random scenarios of TestFastFailoverScenarios")
	failoverSeed   = flag.Uint64("failover-seed", uint64(time.Now().Unix()),
		"seed of the first random scenario of TestFastFailoverScenarios")
)

// failoverScenario is a fault on one node of a cluster with fast failover and the default Talos lease.
type failoverScenario struct {
	name string

	cluster clusterVariant
	setup   failoverSetup

	// priorFault is injected on the node before the measurement begins.
	priorFault string
	fault      string
	args       map[string]string
	hold       time.Duration
	// repeatEvery, if set, injects the fault again at this interval during hold. With onAllNodes, each injection
	// targets the next node.
	repeatEvery time.Duration
	onAllNodes  bool
	// By default, the faults affect a node that is the VIP owner and an etcd follower.
	onCandidate, onEtcdLeader bool
	// mayBeRefused is true if the lab may be unable to inject the fault on such a node.
	mayBeRefused bool

	// maxDowntime limits the API downtime with fast failover. Zero means no limit.
	maxDowntime time.Duration
	// maxMoves, if set, replaces the usual limit on the changes of owner.
	maxMoves int
	// maxRelapse, if set, limits the API downtime after the first recovery.
	maxRelapse time.Duration
}

// failoverSetup selects the components that perform fast failover.
type failoverSetup struct {
	agents   bool
	monitors int
}

var (
	noFastFailover      = failoverSetup{}
	byAgents            = failoverSetup{agents: true}
	byMonitors          = failoverSetup{monitors: 2}
	byAgentsAndMonitors = failoverSetup{agents: true, monitors: 2}
)

// clusterVariant is a cluster configuration.
type clusterVariant struct {
	flags []string // flags of "vipctl lab run"
	// permanentFault stays active on every node. The agents need up to detectionTime to detect the fault.
	permanentFault lab.FaultRequest
	detectionTime  time.Duration
}

var (
	twoNICCluster     = clusterVariant{flags: []string{"--network-cards", "2"}}
	customPortCluster = clusterVariant{flags: []string{"--apiserver-port", "7443"}}
	// Talos v1.13 rejects anonymous requests for /readyz.
	talos113Cluster = clusterVariant{flags: []string{"--talos-version", "v1.13.9"}}
	// In this cluster, etcd listens on ::1 instead of 127.0.0.1.
	ipv6LoopbackCluster = clusterVariant{
		flags: []string{"--talos-version", "v1.12.1", "--etcd-listen-subnets", "--vip", "10.5.0.50,fd10:5::50"},
	}
)

// maxCrashDowntime is the longest acceptable downtime after a crash, including an etcd leader election.
const maxCrashDowntime = 5 * time.Second

// maxRestartDowntime is the longest acceptable downtime after a kube-apiserver has stopped.
const maxRestartDowntime = 2 * time.Second

// maxTwoNICRelapse limits the second outage with two interfaces, which docs/measurements.md describes.
const maxTwoNICRelapse = 1500 * time.Millisecond

var restartOnce = map[string]string{"once": "true"}

// failoverRegressions lists scenarios in which fast failover is prone to miss a failure or to revoke a lease
// needlessly.
var failoverRegressions = []failoverScenario{
	{
		name:    "owner with two NICs is partitioned for 1s",
		cluster: twoNICCluster, setup: byAgents,
		fault: "partition", hold: time.Second,
	},
	{
		name:    "owner with two NICs is partitioned for 5s",
		cluster: twoNICCluster, setup: byAgents,
		fault: "partition", hold: 5 * time.Second,
		maxRelapse: maxTwoNICRelapse,
	},
	{
		name:    "owner with two NICs is partitioned for 20s",
		cluster: twoNICCluster, setup: byAgents,
		fault: "partition", hold: 20 * time.Second,
		maxRelapse: maxTwoNICRelapse,
	},
	{
		name:    "owner with two NICs is partitioned for 70s",
		cluster: twoNICCluster, setup: byAgents,
		fault: "partition", hold: 70 * time.Second,
	},
	{
		name:    "power cut with a custom API port",
		cluster: customPortCluster, setup: byAgents,
		fault: "power-off", hold: 5 * time.Second,
	},
	{
		name:    "power cut with etcd on the IPv6 loopback address",
		cluster: ipv6LoopbackCluster, setup: byAgents,
		fault: "power-off", hold: 5 * time.Second,
	},
	{
		name:    "power cut after all hostnames changed",
		cluster: clusterVariant{permanentFault: lab.FaultRequest{Fault: "rename"}}, setup: byAgents,
		fault: "power-off", hold: 5 * time.Second,
	},
	{
		name: "power cut with an unreachable second VIP",
		cluster: clusterVariant{
			flags:          []string{"--vip", "10.5.0.50,10.5.0.51"},
			permanentFault: lab.FaultRequest{Fault: "port-security", Args: map[string]string{"vip": "10.5.0.51"}},
			detectionTime:  65 * time.Second,
		},
		setup: byAgents,
		fault: "power-off", hold: 5 * time.Second,
	},
	{
		name: "power cut with the API port closed between nodes",
		cluster: clusterVariant{
			permanentFault: lab.FaultRequest{Fault: "apiserver-firewall"},
			detectionTime:  25 * time.Second,
		},
		setup: byAgents,
		fault: "power-off", hold: 20 * time.Second,
		maxDowntime: maxCrashDowntime,
	},
	{
		name:  "power cut after the owner changed its address",
		setup: byAgents, priorFault: "new-address",
		fault: "power-off", hold: 5 * time.Second,
	},
	{
		name:  "owner boots with its clock an hour behind",
		setup: byAgents,
		fault: "power-off", args: map[string]string{"clock": "-1h"}, hold: 5 * time.Second,
	},
	{
		name:    "restarted kube-apiserver stays unready and rejects anonymous clients",
		cluster: talos113Cluster, setup: byAgents, priorFault: "apiserver-unready",
		fault: "apiserver-kill", args: restartOnce, hold: 40 * time.Second,
	},
	{
		name:  "kube-apiserver restarts on the owner",
		setup: byAgents,
		fault: "apiserver-kill", args: restartOnce, hold: 10 * time.Second,
		maxDowntime: maxRestartDowntime, maxMoves: 1,
	},
	{
		name:  "kube-apiserver crash-loops on the owner",
		setup: byMonitors,
		fault: "apiserver-kill", args: restartOnce, hold: 40 * time.Second, repeatEvery: 6 * time.Second,
		maxDowntime: maxRestartDowntime, maxMoves: 1,
	},
	{
		name:  "kube-apiserver crash-loops on all nodes",
		setup: byAgentsAndMonitors,
		fault: "apiserver-kill", args: restartOnce, hold: time.Minute, repeatEvery: 6 * time.Second, onAllNodes: true,
		maxMoves: 3,
	},
	{
		name:  "etcd follower crashes on the owner",
		setup: byAgents,
		fault: "etcd-kill", args: map[string]string{"hold": "true"}, hold: 20 * time.Second,
		maxDowntime: maxCrashDowntime,
	},
	{
		name:  "etcd leader crashes on the owner",
		setup: byMonitors,
		fault: "etcd-kill", args: map[string]string{"hold": "true"}, hold: 20 * time.Second, onEtcdLeader: true,
		maxDowntime: maxCrashDowntime,
	},
}

// TestFastFailoverScenarios checks that fast failover never moves the VIP away from a serving owner, and never
// makes a fault worse than the same fault without fast failover. Add a random scenario that finds a defect to
// failoverRegressions.
func TestFastFailoverScenarios(t *testing.T) {
	for _, s := range failoverRegressions {
		t.Run(s.name, s.test)
	}
	for i := range *failoverRounds {
		seed := *failoverSeed + i
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			s := randomFailoverScenario(seed)
			t.Logf("%+v\nreplay: -run '%s$' -failover-seed %d -failover-rounds 1", s, t.Name(), seed)
			s.test(t)
		})
	}
}

// test runs the scenario with fast failover. It runs the scenario again without fast failover only if the
// result depends on that baseline, and only until the baseline has enough downtime.
func (s failoverScenario) test(t *testing.T) {
	// A lab with monitors needs about one core. Next to other labs, its requests would time out and count as downtime.
	if s.setup.monitors == 0 {
		t.Parallel()
	}
	var fast, baseline failoverOutcome
	passed := t.Run("with fast failover", func(t *testing.T) {
		fast = newScenarioLab(t, s, s.setup).measure(func(time.Duration) bool { return false })
	})
	if !passed {
		return
	}
	// A worse baseline only ever excuses more, so a comparison that passes early would also pass later.
	isExcusedBy := func(downtime time.Duration) bool {
		return len(s.compareOutcomes(fast, failoverOutcome{downtime: downtime})) == 0
	}
	if !isExcusedBy(0) {
		t.Run("without fast failover", func(t *testing.T) {
			baseline = newScenarioLab(t, s, noFastFailover).measure(isExcusedBy)
		})
	}
	if violations := slices.Concat(s.checkLimits(fast), s.compareOutcomes(fast, baseline)); len(violations) > 0 {
		t.Errorf("%q\nwith fast failover: %s\nwithout: %s\n%s", violations, fast, baseline, fast.log)
	}
}

// harmlessFaults affect neither the VIP nor fast failover. The same is true of the api-* faults.
var harmlessFaults = []string{
	"agent-kill", "apiserver-firewall", "clock-skew", "etcd-peer-address", "etcd-peer-vip", "learner",
	"no-time-server", "node-ip-vip", "upgrade-rollback",
}

// randomFailoverScenario returns a scenario that depends only on the seed.
func randomFailoverScenario(seed uint64) failoverScenario {
	faults := slices.DeleteFunc(lab.Faults(), func(f lab.Fault) bool {
		// etcd-firewall does not affect the VIP until a member restarts.
		return strings.HasPrefix(f.Name, "api-") || f.Name == "etcd-firewall" || slices.Contains(harmlessFaults, f.Name)
	})
	clusters := []clusterVariant{
		{}, twoNICCluster, customPortCluster, talos113Cluster, ipv6LoopbackCluster,
		{flags: []string{"--hcloud-call", "800ms"}},
		{flags: []string{"--talos-timing", "--vip-traffic"}},
	}
	setups := []failoverSetup{byAgents, byMonitors, byAgentsAndMonitors}
	holds := []time.Duration{3 * time.Second, 10 * time.Second, 30 * time.Second}

	random := rand.New(rand.NewPCG(seed, 0))
	s := failoverScenario{
		cluster:      clusters[random.IntN(len(clusters))],
		setup:        setups[random.IntN(len(setups))],
		fault:        faults[random.IntN(len(faults))].Name,
		hold:         holds[random.IntN(len(holds))],
		onCandidate:  random.IntN(2) == 0,
		onEtcdLeader: random.IntN(2) == 0,
		mayBeRefused: true,
	}
	if s.fault == "partition" && random.IntN(4) == 0 {
		s.args = map[string]string{lab.FlagFrom: "workstation"}
	}
	return s
}
