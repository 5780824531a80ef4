//go:build linux

package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/vipctl/vipctl/hack/failover"
	"github.com/vipctl/vipctl/pkg/lab"
)

// harmlessFaults affect neither the VIP nor fast failover. The same is true of the api-* faults, which are
// filtered by prefix.
var harmlessFaults = strings.Fields("agent-kill apiserver-firewall clock-skew etcd-peer-address etcd-peer-vip learner no-time-server node-ip-vip upgrade-rollback")

// soakFailover injects the same random fault into two labs with the default Talos lease, one with fast
// failover and one without. It compares the Kubernetes API downtime of the two labs.
func soakFailover(ctx context.Context, args []string) (code int) {
	if len(args) > 3 && args[0] == clientFlag {
		return probeReadyz(ctx, args[1], args[2], args[3:])
	}
	flags := flag.NewFlagSet("soak failover", flag.ContinueOnError)
	rounds := flags.Int("rounds", 20, "number of rounds; each takes up to 3 minutes")
	seed := flags.Uint64("seed", uint64(time.Now().UnixNano()), "random seed of the first round, incremented for each further round")
	only := flags.String("faults", "", "comma-separated faults to choose from (default: all that can affect the VIP)")
	by := flags.String("by", "", "component that performs fast failover: "+strings.Join(slices.Sorted(maps.Keys(failoverSetups)), ", ")+" (default: chosen at random)")
	program := flags.String("vipctl", "", "vipctl binary to run (default: built from this tree)")
	if flags.Parse(args) != nil {
		return 2
	}
	names := slices.DeleteFunc(selectFaults(*only), func(name string) bool {
		return *only == "" && (strings.HasPrefix(name, "api-") || slices.Contains(harmlessFaults, name))
	})
	if *rounds < 1 || len(names) == 0 {
		fmt.Fprintln(os.Stderr, "error: -rounds must be positive, and -faults must name at least one fault")
		return 2
	}
	if _, ok := failoverSetups[*by]; !ok && *by != "" {
		fmt.Fprintf(os.Stderr, "error: invalid value %q for -by\n", *by)
		return 2
	}
	dir, err := os.MkdirTemp("", "vipctl-soak")
	if err == nil {
		defer func() { _ = os.RemoveAll(dir) }()
		*program, err = ensureBinary(ctx, *program, dir)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		return 1
	}
	var with, without time.Duration
	failed, done := 0, 0
	for i := uint64(0); i < uint64(*rounds) && ctx.Err() == nil; i++ {
		m := newScenario(names, *seed+i, *only == "")
		m.by = cmp.Or(*by, m.by)
		fast, alone, err := m.runWithAndWithoutFastFailover(ctx, *program, dir)
		if ctx.Err() != nil {
			break
		}
		done, with, without = done+1, with+fast.downtime, without+alone.downtime
		fmt.Printf("%3d  seed %d  %s  with %s %s, without %s", i+1, *seed+i, m, m.by, fast, alone)
		if err != nil {
			failed++
			fmt.Printf("  FAILED: %v", err)
		}
		fmt.Println()
	}
	fmt.Printf("%d rounds, %d failed; total Kubernetes API downtime %.1fs with fast failover, %.1fs without\n", done, failed, with.Seconds(), without.Seconds())
	if failed > 0 || done < *rounds {
		return 1
	}
	return 0
}

// failoverSetup selects the components that perform fast failover.
type failoverSetup struct {
	agents   bool
	monitors int
}

var failoverSetups = map[string]failoverSetup{"agents": {agents: true}, "monitors": {monitors: 2}, "both": {agents: true, monitors: 2}}

// clusterVariant is a cluster configuration to inject faults into.
type clusterVariant struct {
	name      string
	configure func(*lab.Spec)
	// first is a fault that stays active on every node, and settle is how long that fault needs to take
	// effect. Variants with such a fault are used only in regressionCases.
	first  lab.FaultRequest
	settle time.Duration
}

var clusterVariants = []clusterVariant{
	{name: "", configure: func(*lab.Spec) {}},
	{name: "two NICs", configure: func(s *lab.Spec) { s.NetworkCards = 2 }},
	{name: "Hetzner Cloud", configure: func(s *lab.Spec) { s.HCloudCall = 800 * time.Millisecond }},
	{name: "Talos v1.13", configure: func(s *lab.Spec) { s.TalosVersion = "v1.13.9" }}, // rejects anonymous requests for /readyz
	{name: "Talos timing and traffic", configure: func(s *lab.Spec) { s.TalosTiming, s.VIPTraffic = true, true }},
	{name: "custom API port", configure: func(s *lab.Spec) { s.APIServerPort = 7443 }},
	{name: "etcd at ::1", configure: func(s *lab.Spec) {
		s.TalosVersion, s.EtcdListenSubnets, s.VIPs = "v1.12.1", true, append(s.VIPs, netip.MustParseAddr("fd10:5::50"))
	}},
	{name: "changed hostnames", configure: func(*lab.Spec) {}, first: lab.FaultRequest{Fault: "rename"}},
	{name: "API port closed between nodes", configure: func(*lab.Spec) {}, first: lab.FaultRequest{Fault: "apiserver-firewall"}, settle: 25 * time.Second},
	{
		name: "unreachable second VIP", configure: func(s *lab.Spec) { s.VIPs = append(s.VIPs, unreachableVIP) },
		first: lab.FaultRequest{Fault: "port-security", Args: map[string]string{"vip": unreachableVIP.String()}}, settle: 65 * time.Second,
	},
}

var unreachableVIP = netip.MustParseAddr("10.5.0.51")

// caseCycleLength is the number of consecutive rounds in which each regression case runs once. The other
// rounds are random.
const caseCycleLength = 20

// crashDowntime is the longest acceptable downtime after a crash, including an etcd leader election.
const crashDowntime = 5 * time.Second

// regressionCases are scenarios in which agents are prone to miss a failure or to revoke a lease needlessly.
var regressionCases = []scenario{
	{cluster: "two NICs", fault: "partition", owns: true, hold: time.Second, by: "agents"},
	{cluster: "two NICs", fault: "partition", owns: true, hold: 5 * time.Second, by: "agents", forbidsRelapse: true},
	{cluster: "two NICs", fault: "partition", owns: true, hold: 20 * time.Second, by: "agents", forbidsRelapse: true},
	{cluster: "two NICs", fault: "partition", owns: true, hold: 70 * time.Second, by: "agents"},
	{cluster: "custom API port", fault: "power-off", owns: true, hold: 5 * time.Second, by: "agents"},
	{cluster: "etcd at ::1", fault: "power-off", owns: true, hold: 5 * time.Second, by: "agents"},
	{cluster: "changed hostnames", fault: "power-off", owns: true, hold: 5 * time.Second, by: "agents"},
	{cluster: "unreachable second VIP", fault: "power-off", owns: true, hold: 5 * time.Second, by: "agents"},
	{fault: "power-off", args: map[string]string{"clock": "-1h"}, owns: true, hold: 5 * time.Second, by: "agents"},
	{first: "new-address", fault: "power-off", owns: true, hold: 5 * time.Second, by: "agents"},
	// The restarted kube-apiserver never becomes ready, and returns 401 to clients without a certificate.
	{cluster: "Talos v1.13", first: "apiserver-unready", fault: "apiserver-kill", args: map[string]string{"once": "true"}, owns: true, hold: 40 * time.Second, by: "agents"},
	{fault: "etcd-kill", args: map[string]string{"hold": "true"}, owns: true, hold: 20 * time.Second, by: "agents", maxDowntime: crashDowntime},
	{fault: "etcd-kill", args: map[string]string{"hold": "true"}, owns: true, leads: true, hold: 20 * time.Second, by: "monitors", maxDowntime: crashDowntime},
	{cluster: "API port closed between nodes", fault: "power-off", owns: true, hold: 20 * time.Second, by: "agents", maxDowntime: crashDowntime},
}

// scenario is a fault on a node that is selected by its VIP and etcd roles.
type scenario struct {
	cluster     string // the name of an entry in clusterVariants
	first       string // a fault that is injected on the node beforehand; "" if none
	fault       string
	args        map[string]string
	owns, leads bool // whether the node is the VIP owner, and whether it is the etcd leader
	hold        time.Duration
	by          string // a key of failoverSetups
	// maxDowntime limits the downtime with fast failover. Zero means no limit.
	maxDowntime time.Duration
	// forbidsRelapse is true if any second outage fails the round.
	forbidsRelapse bool
}

// newScenario returns the scenario for a seed. If hasCases is true, the scenario may be a regression case.
// Otherwise it uses one of the named faults.
func newScenario(names []string, seed uint64, hasCases bool) scenario {
	if i := seed % caseCycleLength; hasCases && i < uint64(len(regressionCases)) {
		return regressionCases[i]
	}
	rng := rand.New(rand.NewPCG(seed, 0))
	m := scenario{
		fault: names[rng.IntN(len(names))], owns: rng.IntN(2) == 0, leads: rng.IntN(2) == 0,
		hold: []time.Duration{3 * time.Second, 10 * time.Second, 30 * time.Second}[rng.IntN(3)],
	}
	if m.fault == "partition" && rng.IntN(4) == 0 {
		m.args = map[string]string{lab.FlagFrom: workstation}
	}
	usual := slices.DeleteFunc(slices.Clone(clusterVariants), func(c clusterVariant) bool { return c.first.Fault != "" })
	m.cluster = usual[rng.IntN(len(usual))].name
	m.by = slices.Sorted(maps.Keys(failoverSetups))[rng.IntN(len(failoverSetups))]
	return m
}

// variant returns the scenario's cluster variant.
func (m scenario) variant() clusterVariant {
	return clusterVariants[slices.IndexFunc(clusterVariants, func(c clusterVariant) bool { return c.name == m.cluster })]
}

// labSpec returns the lab spec for the scenario's cluster with the given fast failover setup.
func (m scenario) labSpec(by failoverSetup, program string) lab.Spec {
	s := lab.Spec{Name: fmt.Sprintf("soak-%d-alone", os.Getpid())}.Default()
	if by != (failoverSetup{}) {
		s.Name = fmt.Sprintf("soak-%d-fast", os.Getpid())
	}
	if by.agents {
		s.Agent = program
	}
	m.variant().configure(&s)
	return s
}

func (m scenario) String() string {
	s := lab.ActiveFault{Fault: m.fault, Args: m.args}.String()
	if m.first != "" {
		s = m.first + ", then " + s
	}
	if m.cluster != "" {
		s = m.cluster + ": " + s
	}
	return fmt.Sprintf("%s for %v, on a node that %s and %s", s, m.hold, map[bool]string{true: "owns the VIP", false: "is a VIP candidate"}[m.owns], map[bool]string{true: "is the etcd leader", false: "is an etcd follower"}[m.leads])
}

// faultRequests returns the requests for the preliminary fault and the main fault, both on a node with the
// scenario's roles.
func (m scenario) faultRequests(r failover.Roles) (first, fault lab.FaultRequest) {
	fault = lab.FaultRequest{Fault: m.fault, Args: m.args}
	if m.fault == "foreign-host" { // this fault does not target a node
		return first, fault
	}
	i := slices.IndexFunc(r.Queue, func(node string) bool { return (node == r.Owner) == m.owns && (node == r.Leader) == m.leads })
	fault.Node = r.Queue[i]
	return lab.FaultRequest{Fault: m.first, Node: fault.Node}, fault
}

// runWithAndWithoutFastFailover runs the scenario with and without fast failover concurrently. It returns an error if fast failover
// misbehaved.
func (m scenario) runWithAndWithoutFastFailover(ctx context.Context, program, dir string) (fast, alone outcome, err error) {
	ctx, cancel := context.WithTimeout(ctx, 8*time.Minute)
	defer cancel()
	var (
		running   sync.WaitGroup
		ready     sync.WaitGroup // keeps one lab's startup from disturbing the other's measurement
		errs      [2]error
		isStarted [2]func()
	)
	ready.Add(2)
	for i := range isStarted {
		isStarted[i] = sync.OnceFunc(ready.Done)
	}
	do := func(i int, s *outcome, by failoverSetup) {
		defer isStarted[i]()
		*s, errs[i] = m.run(ctx, program, dir, by, func() { isStarted[i](); ready.Wait() })
	}
	running.Go(func() { do(0, &fast, failoverSetups[m.by]) })
	running.Go(func() { do(1, &alone, failoverSetup{}) })
	running.Wait()
	if err := errors.Join(errs[:]...); err != nil {
		return fast, alone, err
	}
	if err := m.checkFastFailoverOutcome(fast, alone); err != nil {
		return fast, alone, fmt.Errorf("%w\n%s", err, fast.log)
	}
	return fast, alone, nil
}

// checkFastFailoverOutcome compares the outcomes with and without fast failover, and returns an error if fast failover
// misbehaved.
func (m scenario) checkFastFailoverOutcome(fast, alone outcome) (wrong error) {
	if len(fast.revoked) > 0 && fast.downtime > alone.downtime+time.Second { // smaller differences are noise, because an etcd leader election takes 1-2s
		wrong = errors.Join(wrong, errors.New("fast failover increased the API downtime"))
	}
	if m.maxDowntime > 0 && fast.downtime > m.maxDowntime {
		wrong = errors.Join(wrong, fmt.Errorf("the API was down for more than %v", m.maxDowntime))
	}
	moves := max(len(alone.owners), 2)
	if fast.movesAgain || m.fault != "partition" { // other faults can end a lease on their own
		moves++
	}
	if len(fast.owners) > moves {
		wrong = errors.Join(wrong, errors.New("the VIP changed owners too often"))
	}
	// After a partition heals, the former owner keeps the VIP until it detects that its lease is lost. A
	// neighbor that has received ARP from the former owner ignores the new owner for one second.
	const again = 1500 * time.Millisecond
	if (len(fast.revoked) > 0 && fast.relapse > alone.relapse+again) || (m.forbidsRelapse && fast.relapse > 0) {
		wrong = errors.Join(wrong, fmt.Errorf("the API was down again for %.1fs after recovering", fast.relapse.Seconds()))
	}
	if fast.wronglyRevoked != "" && len(alone.revoked) == 0 { // otherwise the fault itself ended the lease, as the ghost fault does
		wrong = errors.Join(wrong, fmt.Errorf("%s lost the VIP while it was serving the API", fast.wronglyRevoked))
	}
	return wrong
}
