//go:build linux && slow

package failover

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/hack/failover"
	"github.com/vipctl/vipctl/pkg/lab"
	"github.com/vipctl/vipctl/pkg/lab/truth"
	"github.com/vipctl/vipctl/tests/e2etest"
)

const (
	// failoverSettleTime is how long monitors need to connect to every etcd member, and how long monitors and
	// agents need to detect a change.
	failoverSettleTime = 5 * time.Second
	// recoveredAfter is how long all requests to the VIP must succeed before a measurement ends.
	recoveredAfter = 5 * time.Second
	// scenarioRecoveryLimit allows for several lease expiries and reboots.
	scenarioRecoveryLimit = 5 * time.Minute
)

// scenarioLab is a lab that runs one failoverScenario.
type scenarioLab struct {
	*e2etest.Lab
	election *failover.Lab
	scenario failoverScenario
	monitors []*e2etest.Process
	clients  *readyzClients
}

// newScenarioLab starts the scenario's cluster with the given setup, and waits until the setup is ready.
func newScenarioLab(t *testing.T, s failoverScenario, setup failoverSetup) *scenarioLab {
	t.Helper()
	flags := append([]string{"--boot-time", "3s"}, s.cluster.flags...)
	if setup.agents {
		flags = append(flags, "--agent")
	}
	l := &scenarioLab{Lab: e2etest.NewLab(t, flags...), scenario: s}
	l.election = &failover.Lab{Lab: l.Lab.Lab, Program: "vipctl", Dir: t.TempDir()}
	if request := s.cluster.permanentFault; request.Fault != "" {
		for _, node := range l.currentStatus().Nodes {
			request.Node = node.Name
			l.mustInject(request)
		}
	}
	for range setup.monitors {
		l.monitors = append(l.monitors, startFastFailover(l.Lab, t.TempDir()))
	}
	l.arrangeRoles()
	l.clients = startReadyzClients(l.Lab, l.currentStatus(), s.cluster.apiServerPort())
	if setup == noFastFailover {
		return l
	}
	began := truth.Now()
	time.Sleep(max(failoverSettleTime, s.cluster.detectionTime))
	for _, e := range l.firstVIPEvents() {
		if e.Kind == truth.Elected && e.At > began && s.cluster.detectionTime > 0 {
			t.Fatalf("a healthy VIP moved to %s\n%s", e.Node, l.renderLog(began))
		}
	}
	return l
}

func (c clusterVariant) apiServerPort() string {
	if i := slices.Index(c.flags, "--apiserver-port"); i >= 0 {
		return c.flags[i+1]
	}
	return "6443"
}

// arrangeRoles moves the VIP until a node has the roles that the scenario requires. It returns that node and
// the VIP owner.
func (l *scenarioLab) arrangeRoles() (target, owner string) {
	l.T.Helper()
	onOwner, onLeader := !l.scenario.onCandidate, l.scenario.onEtcdLeader
	roles, err := l.election.EnsureOwnerEtcdRole(l.T.Context(), onOwner == onLeader)
	if err != nil {
		l.T.Fatal(err)
	}
	i := slices.IndexFunc(roles.Queue, func(node string) bool {
		return (node == roles.Owner) == onOwner && (node == roles.Leader) == onLeader
	})
	return roles.Queue[i], roles.Owner
}

// measure injects the fault, undoes the fault, and returns the outcome after the lab has recovered. As soon as
// isEnough accepts the downtime so far, measure returns only that downtime.
func (l *scenarioLab) measure(isEnough func(downtime time.Duration) bool) failoverOutcome {
	l.T.Helper()
	s := l.scenario
	target, owner := l.arrangeRoles() // etcd may have elected another leader
	if s.priorFault != "" {
		l.mustInject(lab.FaultRequest{Fault: s.priorFault, Node: target})
		time.Sleep(failoverSettleTime)
	}
	if s.fault == "foreign-host" { // this fault does not target a node
		target = ""
	}
	began := truth.Now()
	if err := l.Inject(l.T.Context(), lab.FaultRequest{Fault: s.fault, Node: target, Args: s.args}); err != nil {
		if s.mayBeRefused {
			l.T.Skip(err)
		}
		l.T.Fatal(err)
	}
	undo := lab.FaultRequest{All: true}
	if s.cluster.permanentFault.Fault != "" {
		undo = lab.FaultRequest{Fault: s.fault, Node: target}
	}

	holdEnd := truth.Now() + s.hold
	if s.repeatEvery > 0 {
		l.repeatFault(target, holdEnd)
	}
	var readyAt time.Duration
	// Each step is retried until it succeeds.
	steps := []func() error{
		func() error { return requireTime(holdEnd) },
		func() error { return l.Undo(l.T.Context(), undo) }, // fails while the node reboots
		func() error { readyAt = truth.Now(); return l.checkReady() },
		func() error {
			return requireTime(max(readyAt, l.clients.vipProbes(began).lastFailure()) + recoveredAfter)
		},
	}
	for _, step := range steps {
		for err := step(); err != nil; err = step() {
			if downtime := l.clients.vipProbes(began).downtime(); isEnough(downtime) {
				l.T.Logf("stopped after %v of downtime", downtime)
				return failoverOutcome{downtime: downtime}
			}
			if truth.Now() > holdEnd+scenarioRecoveryLimit {
				l.T.Fatalf("the Kubernetes API or the lab did not recover: %v\n%s", err, l.renderLog(began))
			}
			time.Sleep(250 * time.Millisecond)
		}
	}

	probes := l.clients.vipProbes(began)
	o := failoverOutcome{
		downtime: probes.downtime(), owners: []string{owner}, movesAgain: len(l.monitors) > 0, log: l.renderLog(began),
	}
	if s.fault == "partition" {
		o.relapse = probes.relapse()
	}
	o.analyzeEvents(l.firstVIPEvents(), began, l.clients.wasServing)
	l.T.Log(o)
	return o
}

// repeatFault injects the scenario's fault again and again until the given reading of the lab's clock.
func (l *scenarioLab) repeatFault(target string, end time.Duration) {
	l.T.Helper()
	s, nodes := l.scenario, l.currentStatus().Nodes
	for time.Sleep(s.repeatEvery); truth.Now() < end; time.Sleep(s.repeatEvery) {
		if err := l.Undo(l.T.Context(), lab.FaultRequest{Fault: s.fault, Node: target}); err != nil {
			l.T.Fatal(err)
		}
		if s.onAllNodes {
			i := slices.IndexFunc(nodes, func(n lab.NodeStatus) bool { return n.Name == target })
			target = nodes[(i+1)%len(nodes)].Name
		}
		l.mustInject(lab.FaultRequest{Fault: s.fault, Node: target, Args: s.args})
	}
}

// requireTime returns an error until the lab's clock reaches the given reading.
func requireTime(at time.Duration) error {
	if remaining := at - truth.Now(); remaining > 0 {
		return fmt.Errorf("%v remain", remaining)
	}
	return nil
}

// checkReady returns an error unless all nodes are powered on, only the permanent fault is active, and each VIP
// has exactly one owner.
func (l *scenarioLab) checkReady() error {
	status := l.currentStatus()
	for _, node := range status.Nodes {
		if node.Power != lab.PowerOn {
			return fmt.Errorf("%s is %s", node.Name, node.Power)
		}
		for _, fault := range node.Faults {
			if name, _, _ := strings.Cut(fault, " "); name != l.scenario.cluster.permanentFault.Fault {
				return fmt.Errorf("%s has the fault %s", node.Name, fault)
			}
		}
	}
	for _, vip := range status.VIPs {
		if len(vip.Holders) != 1 {
			return fmt.Errorf("%s is owned by %v", vip.Address, vip.Holders)
		}
	}
	return nil
}

func (l *scenarioLab) mustInject(request lab.FaultRequest) {
	l.T.Helper()
	if err := l.Inject(l.T.Context(), request); err != nil {
		l.T.Fatal(err)
	}
}

func (l *scenarioLab) currentStatus() lab.Status {
	l.T.Helper()
	status, err := l.Status(l.T.Context())
	if err != nil {
		l.T.Fatal(err)
	}
	return status
}

func (l *scenarioLab) firstVIPEvents() []truth.Event {
	l.T.Helper()
	events, err := l.election.EventsForFirstVIP(l.T.Context())
	if err != nil {
		l.T.Fatal(err)
	}
	return events
}

// agentLinePattern matches the agent's lines on a node's console, which start with a timestamp.
var agentLinePattern = regexp.MustCompile(`(?m)^20\S+Z .*\n`)

// renderLog lists the VIP events and the failed VIP requests after since, followed by the output of the monitors
// and agents.
func (l *scenarioLab) renderLog(since time.Duration) string {
	l.T.Helper()
	kinds := []truth.Kind{
		truth.Elected, truth.KeyDeleted, truth.AddressAdded, truth.AddressRemoved, truth.ARPSent, truth.LeaderElected,
		truth.FaultInjected, truth.FaultUndone,
	}
	events := slices.DeleteFunc(l.firstVIPEvents(), func(e truth.Event) bool {
		return e.At < since || !slices.Contains(kinds, e.Kind)
	})
	for _, p := range l.clients.vipProbes(since).failures() {
		events = append(events, truth.Event{At: p.At, Node: "workstation", Kind: truth.Kind(p.Result)})
	}
	slices.SortStableFunc(events, func(a, b truth.Event) int { return cmp.Compare(a.At, b.At) })
	var log, consoles strings.Builder
	for _, e := range events {
		fmt.Fprintf(&log, "%8.3fs  %s %s %s\n", (e.At - since).Seconds(), e.Node, e.Kind, e.Detail)
	}
	for _, monitorRun := range l.monitors {
		log.WriteString(monitorRun.StderrText())
	}
	for _, node := range l.currentStatus().Nodes {
		if err := l.Logs(l.T.Context(), node.Name, &consoles); err != nil {
			l.T.Fatal(err)
		}
	}
	return log.String() + strings.Join(agentLinePattern.FindAllString(consoles.String(), -1), "")
}
