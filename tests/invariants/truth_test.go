//go:build linux && integration

package invariants

import (
	"context"
	"encoding/json"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/vipctl/vipctl/pkg/lab"
	"github.com/vipctl/vipctl/pkg/lab/truth"
	"github.com/vipctl/vipctl/tests/e2etest"
)

// groundTruth is the lab's own view of the cluster: its event log, and the probes of the lab client. It covers
// the control plane nodes and the first VIP.
type groundTruth struct {
	vip       endpoint
	addresses map[string]string // by node name

	mu        sync.Mutex // guards successes and events
	successes []probeSuccess
	events    []truth.Event
}

// recordGroundTruth records the lab's view until the test ends. env must have the lab client in its PATH.
func recordGroundTruth(l *e2etest.Lab, env []string) *groundTruth {
	l.T.Helper()
	status, err := l.Status(l.T.Context())
	if err != nil {
		l.T.Fatal(err)
	}
	g := &groundTruth{vip: endpoint{Service: serviceAPI, Address: status.VIPs[0].Address}, addresses: map[string]string{}}
	for _, n := range status.Nodes {
		if n.Role == lab.RoleControlPlane {
			g.addresses[n.Name] = n.Address
		}
	}
	reader, writer, err := os.Pipe()
	if err != nil {
		l.T.Fatal(err)
	}
	var running sync.WaitGroup
	l.T.Cleanup(running.Wait)
	// Without these sources, every service would appear to be down, and no history could be evaluated.
	mustOutliveTest := func(source string, run func(context.Context) error) {
		running.Go(func() {
			if err := run(l.T.Context()); l.T.Context().Err() == nil {
				l.T.Errorf("%s ended early: %v", source, err)
			}
		})
	}
	mustOutliveTest("the lab client", func(ctx context.Context) error {
		defer writer.Close()
		args := []string{labClientName, "probe"}
		_, err := l.Exec(ctx, lab.Command{Args: args, Env: env, Dir: "/", Stdin: os.Stdin, Stdout: writer, Stderr: os.Stderr})
		return err
	})
	mustOutliveTest("the probe log", func(context.Context) error {
		defer reader.Close()
		for lines := json.NewDecoder(reader); ; {
			var s probeSuccess
			if err := lines.Decode(&s); err != nil {
				return err
			}
			g.mu.Lock()
			g.successes = append(g.successes, s)
			g.mu.Unlock()
		}
	})
	mustOutliveTest("the event log", func(ctx context.Context) error {
		return l.Events(ctx, true, func(e truth.Event) error {
			g.mu.Lock()
			defer g.mu.Unlock()
			g.events = append(g.events, e)
			return nil
		})
	})
	return g
}

func (g *groundTruth) nodes() []string { return slices.Sorted(maps.Keys(g.addresses)) }

// eventsSince returns the events at or after a time.
func (g *groundTruth) eventsSince(since time.Duration) []truth.Event {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(g.events), func(e truth.Event) bool { return e.At < since })
}

// firstEvent returns the time of the node's first event of a kind at or after since.
func (g *groundTruth) firstEvent(node string, kind truth.Kind, since time.Duration) (at time.Duration, found bool) {
	for _, e := range g.eventsSince(since) {
		if e.Node == node && e.Kind == kind {
			return e.At, true
		}
	}
	return 0, false
}

// isFaultActive reports whether a fault without arguments had been injected and not undone at a time.
func (g *groundTruth) isFaultActive(node, fault string, at time.Duration) (isActive bool) {
	for _, e := range g.eventsSince(0) {
		if e.Node == node && e.Detail == fault && e.At <= at {
			isActive = e.Kind == truth.FaultInjected
		}
	}
	return isActive
}

// candidates returns the nodes in the order of the VIP election.
func (g *groundTruth) candidates() []string {
	var keys []string // each is "KEY (HOSTNAME)"
	for _, e := range g.eventsSince(0) {
		if e.Kind == truth.KeyWritten && strings.Contains(e.Detail, g.vip.Address+"/") {
			keys = append(keys, e.Detail)
		}
		if e.Kind == truth.KeyDeleted {
			keys = slices.DeleteFunc(keys, func(key string) bool { return key == e.Detail })
		}
	}
	var nodes []string
	for _, key := range keys {
		_, hostname, _ := strings.Cut(key, " ")
		nodes = append(nodes, strings.Trim(hostname, "()"))
	}
	return nodes
}

// lastNodeWith returns the node of the last event of a kind before a time whose detail has the prefix, or "".
func (g *groundTruth) lastNodeWith(kind truth.Kind, prefix string, before time.Duration) (node string) {
	for _, e := range g.eventsSince(0) {
		if e.Kind == kind && e.At < before && strings.HasPrefix(e.Detail, prefix) {
			node = e.Node
		}
	}
	return node
}

func (g *groundTruth) etcdLeader() string {
	return g.lastNodeWith(truth.LeaderElected, "", truth.Now())
}

func (g *groundTruth) ownerAt(at time.Duration) string {
	return g.lastNodeWith(truth.AddressAdded, g.vip.Address+"/", at)
}

// served reports whether a probe of the endpoint started and succeeded within an interval.
func (g *groundTruth) served(e endpoint, from, to time.Duration) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.ContainsFunc(g.successes, func(s probeSuccess) bool {
		return s.Endpoint == e && s.Sent >= from && s.Done <= to
	})
}

// firstOutageOver returns the start of the first period within an interval in which no request to the VIP
// succeeded for longer than limit.
func (g *groundTruth) firstOutageOver(limit, from, to time.Duration) (start time.Duration, found bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	start = from
	for _, s := range g.successes {
		if s.Endpoint != g.vip || s.Done < from || s.Done > to {
			continue
		}
		if s.Done-start > limit {
			return start, true
		}
		start = s.Done
	}
	return start, to-start > limit
}

// hadQuorum reports whether any etcd member served a linearizable read within an interval.
func (g *groundTruth) hadQuorum(from, to time.Duration) bool {
	return slices.ContainsFunc(g.nodes(), func(node string) bool {
		return g.served(endpoint{Service: serviceEtcd, Address: g.addresses[node]}, from, to)
	})
}

// serviceKubelet is the only component that the lab client cannot probe. Its state comes from the event log.
const serviceKubelet = "kubelet"

// component is a service on a node.
type component struct{ service, node string }

func (c component) String() string { return c.service + " on " + c.node }

// worked reports whether the component worked at some time within an interval.
func (g *groundTruth) worked(c component, from, to time.Duration) bool {
	if c.service != serviceKubelet {
		return g.served(endpoint{Service: c.service, Address: g.addresses[c.node]}, from, to)
	}
	isRunning := false
	for _, e := range g.eventsSince(0) {
		if e.Node != c.node {
			continue
		}
		isStopped := e.Kind == truth.FaultInjected && e.Detail == kubeletStop.fault
		if e.At <= from && (isStopped || e.Kind == truth.PowerOff) {
			isRunning = false
		}
		isBooted := e.Kind == truth.SequenceStart && e.Detail == "boot"
		isRepaired := e.Kind == truth.FaultUndone && e.Detail == kubeletStop.fault
		if e.At <= to && (isBooted || isRepaired) {
			isRunning = true
		}
	}
	return isRunning
}

// healthWindow is how recent a successful probe must be to prove that a component is healthy.
const healthWindow = time.Second

// healthyAt returns the components that are known to have been healthy just before a time.
func (g *groundTruth) healthyAt(at time.Duration) []component {
	var healthy []component
	for _, node := range g.nodes() {
		for _, service := range []string{serviceAPI, serviceEtcd, serviceKubelet} {
			if c := (component{service: service, node: node}); g.worked(c, at-healthWindow, at) {
				healthy = append(healthy, c)
			}
		}
	}
	return healthy
}

// brokenThroughout returns the components that did not work at any time within an interval.
func (g *groundTruth) brokenThroughout(components []component, from, to time.Duration) []component {
	return slices.DeleteFunc(slices.Clone(components), func(c component) bool { return g.worked(c, from, to) })
}
