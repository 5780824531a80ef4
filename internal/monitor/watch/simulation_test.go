package watch

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/vipctl/vipctl/internal/failover"
	"github.com/vipctl/vipctl/internal/failover/agentlog"
	"github.com/vipctl/vipctl/internal/failover/watchdog"
	"github.com/vipctl/vipctl/internal/monitor"
	"github.com/vipctl/vipctl/internal/observer/eventloop"
	"github.com/vipctl/vipctl/internal/testutil/golden"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/outage"
	"github.com/vipctl/vipctl/pkg/talos"
	"github.com/vipctl/vipctl/pkg/vip"
)

var (
	theVIP = netip.MustParseAddr("10.5.0.50")
	start  = time.Date(2026, 3, 2, 9, 0, 0, 0, time.UTC)
)

// simulation models a three-node cluster and a monitor in steps of 20ms. cp-1 initially owns the VIP.
type simulation struct {
	tracker         *tracker
	now             time.Duration
	owner           string                   // the VIP owner, or "" if there is none
	ownerSince      time.Duration            // when the owner acquired the VIP
	poweredOff      map[string]time.Duration // when each powered-off node lost power
	unready         map[string]bool          // nodes whose kube-apiserver does not listen
	booted          map[string]time.Duration
	isDisconnected  bool                     // the monitor host cannot reach any node
	isOverloaded    bool                     // the monitor host is too busy to send most node probes on time
	unreachableNode string                   // a node that is reachable only from the other nodes
	logs            map[string]vip.Log       // by node name
	moves           []agentlog.Move          // in the agents' logs
	partition       [2]time.Duration         // start and end of a full partition, according to the etcd logs
	kubeletRestarts map[string]time.Duration // when each node's kubelet was restarted
	stages          map[string]string        // each node's machine stage
	pollsFrom       time.Duration            // no poll runs before this time
	lastReport      map[string]string        // each node's last address report
	probes          map[target]time.Duration // when probing of each target started
	messages        []string                 // published events, as messages
	published       []publishedEvent
	events          []monitor.Event
}

func newSimulation() *simulation {
	var suspectCount atomic.Int32
	return &simulation{
		tracker:    newTracker("prod", &suspectCount, alwaysTestable),
		owner:      "cp-1",
		poweredOff: map[string]time.Duration{},
		unready:    map[string]bool{},
		booted:     map[string]time.Duration{},
		lastReport: map[string]string{},
		probes:     map[target]time.Duration{},
	}
}

func (w *simulation) nodes() []string { return []string{"cp-1", "cp-2", "cp-3"} }

func (w *simulation) addr(node string) netip.Addr {
	return netip.AddrFrom4([4]byte{10, 5, 0, byte(2 + slices.Index(w.nodes(), node))})
}

// publishedEvent holds the fields of a published event that the tests compare.
type publishedEvent struct {
	Second  int // time of publication since the start of the simulation
	Type    monitor.Type
	Cause   monitor.Cause
	MovedTo string // the new owner, if an outage moved the VIP
	ByAgent bool
}

func newPublishedEvent(at time.Duration, e monitor.Event) publishedEvent {
	p := publishedEvent{Second: int(math.RoundToEven(at.Seconds())), Type: e.Type, Cause: e.Cause}
	if e.Type == monitor.Outage && e.Moved() {
		p.MovedTo, p.ByAgent = e.NewOwner, e.MovedByAgentAfterSeconds != nil
	}
	return p
}

// compareEvents checks that the monitor published the initial Watching event, followed by want.
func (w *simulation) compareEvents(t *testing.T, want []publishedEvent) {
	t.Helper()
	want = append([]publishedEvent{{Type: monitor.Watching}}, want...)
	if diff := cmp.Diff(want, w.published); diff != "" {
		t.Errorf("published events (-want +got):\n%s", diff)
	}
}

// compareMessages compares the published messages, which include the measured downtime, with the test's golden file.
func (w *simulation) compareMessages(t *testing.T) {
	t.Helper()
	golden.Compare(t, "testdata/"+strings.ReplaceAll(t.Name(), ",", "")+".txt", strings.Join(w.messages, "\n")+"\n")
}

// send passes an input to the tracker and records the published messages.
func (w *simulation) send(input any) {
	for _, r := range w.tracker.handle(w.now, start.Add(w.now), input) {
		w.events = append(w.events, r)
		if !r.IsUnexplained() {
			w.messages = append(w.messages, fmt.Sprintf("%.0fs: %s", w.now.Seconds(), r.Sentence()))
			w.published = append(w.published, newPublishedEvent(w.now, r))
		}
	}
}

// run advances the simulation to the given time.
func (w *simulation) run(until time.Duration) {
	const step = 20 * time.Millisecond
	for ; w.now < until; w.now += step {
		wanted := w.tracker.planner.targets()
		maps.DeleteFunc(w.probes, func(t target, _ time.Duration) bool { return !wanted[t] })
		for t := range wanted {
			if _, isRunning := w.probes[t]; !isRunning {
				w.probes[t] = w.now
			}
			if (w.now-w.probes[t])%t.interval == 0 {
				w.probe(t)
			}
		}
		for _, name := range w.nodes() {
			w.report(name)
		}
		if w.now >= w.pollsFrom && !start.Add(w.now).Before(w.tracker.nextPoll) {
			w.tracker.nextPoll = start.Add(w.now + time.Minute)
			w.send(w.poll())
		}
		if w.now%tick == 0 {
			w.send(nil)
		}
	}
}

// probe delivers the result of a probe immediately. A real lost probe is detected only after its timeout.
func (w *simulation) probe(t target) {
	host := t.server
	for _, name := range w.nodes() {
		if t.at.Addr() == w.addr(name) {
			host = name
		}
	}
	if t.vip.IsValid() {
		host = w.owner
	}
	s := outage.Sample{Sent: w.now, Done: w.now + time.Millisecond, Result: outage.OK}
	isServer := t.vip.IsValid() || t.server != ""
	switch {
	case w.isOverloaded && !isServer && w.now/monitor.NodesInterval%9 != 0:
		s = outage.Sample{Sent: w.now, Done: w.now, Suspect: true}
	case w.isDisconnected, host == "", host == w.unreachableNode, !w.hasPower(host):
		s.Result, s.Done = outage.Timeout, w.now+monitor.Timeout
	case isServer && w.unready[host]:
		s.Result = outage.Refused
	}
	w.send(probeResult{t.vip, t.server, s})
}

// hasPower reports whether a node has power.
func (w *simulation) hasPower(name string) bool {
	_, off := w.poweredOff[name]
	return !off
}

// boot powers a node on, which breaks any connections that remain from before.
func (w *simulation) boot(name string) {
	delete(w.poweredOff, name)
	w.booted[name] = w.now + time.Hour
	w.reportAs(name, "silent")
}

// report makes a node report its addresses if they have changed, or marks the node as unreachable.
func (w *simulation) report(name string) {
	state := "without"
	switch {
	case !w.hasPower(name) && w.now-w.poweredOff[name] < 5*time.Second: // the failure is detected with a delay
		return
	case w.isDisconnected, name == w.unreachableNode, !w.hasPower(name):
		state = "silent"
	case w.owner == name:
		state = "with"
	}
	w.reportAs(name, state)
}

func (w *simulation) reportAs(name, state string) {
	if previous := w.lastReport[name]; previous == state || w.tracker.nodes[name] == nil {
		return
	}
	w.lastReport[name] = state
	c := talos.AddressChange{At: start.Add(w.now), Present: []netip.Prefix{}}
	switch state {
	case "silent":
		c.Present, c.Gap = nil, errors.New("no answer")
	case "with":
		c.Present = []netip.Prefix{netip.PrefixFrom(theVIP, 32)}
	}
	w.send(eventloop.AddressChange{Node: name, AddressChange: c})
}

func (w *simulation) poll() pollResult {
	if w.isDisconnected {
		return pollResult{err: errors.New("no node responds"), began: start.Add(w.now)}
	}
	snap := &cluster.Snapshot{TakenAt: start.Add(w.now), VIPs: []cluster.VIP{{Addr: theVIP}}}
	var members []cluster.Member
	for _, name := range w.nodes() {
		members = append(members, cluster.Member{ID: "a" + name[3:], Hostname: name, PeerURLs: []string{"https://" + w.addr(name).String() + ":2380"}})
	}
	for _, name := range w.nodes() {
		n := cluster.Node{Name: name, Addr: w.addr(name), Reachable: cluster.Got(true), Hostname: cluster.Got(name)}
		if !w.hasPower(name) {
			n.Reachable = cluster.See(false, &cluster.MissingError{Reason: cluster.Silent, Detail: "no answer"})
			snap.Nodes = append(snap.Nodes, n)
			continue
		}
		if name == w.unreachableNode {
			n.Via, n.ViaReason = "10.5.0.3", "no answer"
		}
		n.BootTime = cluster.Got(start.Add(w.booted[name] - time.Hour))
		n.VIPs = cluster.Got([]netip.Addr{theVIP})
		if stage := w.stages[name]; stage != "" {
			n.Stage = cluster.Got(cluster.Stage{Stage: stage})
		}
		n.Services = cluster.Got([]cluster.Service{{ID: "kubelet", State: "Running", Since: start.Add(w.kubeletRestarts[name])}})
		own := []cluster.Address{{Prefix: netip.PrefixFrom(n.Addr, 24), Link: "eth0"}}
		if w.owner == name {
			own = append(own, cluster.Address{Prefix: netip.PrefixFrom(theVIP, 32), Link: "eth0", Since: start.Add(w.ownerSince)})
		}
		n.Addresses, n.Members = cluster.Got(own), cluster.Got(members)
		for _, m := range members {
			if m.Hostname != name && w.partition[1] > 0 && w.tracker.explainer.shouldRepoll() {
				peerLost := cluster.Event{
					What: cluster.PeerLost,
					From: start.Add(w.partition[0]),
					To:   start.Add(w.partition[1]),
					Of:   m.ID,
				}
				n.Past = cluster.Got(append(n.Past.Value, peerLost))
			}
		}
		snap.Nodes = append(snap.Nodes, n)
	}
	return pollResult{Assessment: checks.Assess(snap), logs: w.logs, moves: w.moves, began: start.Add(w.now)}
}

type change func(*simulation)

// Each scenario simulates a cluster and checks every message that a user would receive.
func TestPublishedMessages(t *testing.T) {
	const s = time.Second
	moveTo := func(to string) change { return func(w *simulation) { w.owner = to } }
	powerOff := func(name string) change {
		return func(w *simulation) {
			if w.poweredOff[name] = w.now; w.owner == name {
				w.owner = ""
			}
		}
	}
	powerOn := func(name string) change { return func(w *simulation) { w.boot(name) } }
	setServing := func(name string, enabled bool) change { return func(w *simulation) { w.unready[name] = !enabled } }
	setConnected := func(enabled bool) change { return func(w *simulation) { w.isDisconnected = !enabled } }
	movedByAgent := func(reason string) change {
		return func(w *simulation) {
			w.owner = "cp-2"
			w.moves = []agentlog.Move{{At: start.Add(w.now), VIP: theVIP, From: "cp-1", To: "cp-2", Gone: 357 * time.Millisecond, Reason: reason}}
		}
	}
	together := func(changes ...change) change {
		return func(w *simulation) {
			for _, apply := range changes {
				apply(w)
			}
		}
	}
	for _, tt := range []struct {
		name    string
		changes map[time.Duration]change
		want    []publishedEvent
	}{
		{name: "nothing happens"},
		{
			name: "another node is rebooted",
			changes: map[time.Duration]change{
				30 * s: powerOff("cp-2"),
				60 * s: powerOn("cp-2"),
			},
		},
		{
			name: "the owner crashes",
			changes: map[time.Duration]change{
				30 * s:  powerOff("cp-1"),
				80 * s:  moveTo("cp-2"),
				120 * s: powerOn("cp-1"),
			},
			want: []publishedEvent{
				{Second: 35, Type: monitor.Down, Cause: monitor.Silent},
				{Second: 84, Type: monitor.Outage, Cause: monitor.Silent, MovedTo: "cp-2"},
				{Second: 120, Type: monitor.CauseUpdate, Cause: monitor.Crashed},
			},
		},
		{
			name: "the owner crashes, and another monitor moves the VIP",
			changes: map[time.Duration]change{
				30 * s: powerOff("cp-1"),
				31 * s: moveTo("cp-2"),
				60 * s: powerOn("cp-1"),
			},
			want: []publishedEvent{
				{Second: 35, Type: monitor.Outage, Cause: monitor.Silent, MovedTo: "cp-2"},
				{Second: 60, Type: monitor.CauseUpdate, Cause: monitor.Crashed},
			},
		},
		{
			name: "the owner crashes, and an agent moves the VIP",
			changes: map[time.Duration]change{
				30 * s: powerOff("cp-1"),
				31 * s: movedByAgent("cp-1 was unreachable"),
				60 * s: powerOn("cp-1"),
			},
			want: []publishedEvent{
				{Second: 35, Type: monitor.Outage, Cause: monitor.Silent, MovedTo: "cp-2", ByAgent: true},
				{Second: 60, Type: monitor.CauseUpdate, Cause: monitor.Crashed},
			},
		},
		{
			name: "only the other nodes cannot reach the owner, and an agent moves the VIP",
			changes: map[time.Duration]change{
				30 * s: movedByAgent("cp-1 was unreachable"),
			},
			want: []publishedEvent{
				{Second: 34, Type: monitor.Outage, Cause: monitor.Revoked, MovedTo: "cp-2", ByAgent: true},
			},
		},
		{
			name: "an agent moves the VIP between two probes, and the next owner crashes as well",
			changes: map[time.Duration]change{
				30 * s: together(powerOff("cp-1"), moveTo("cp-2")),
				36 * s: powerOff("cp-2"),
				38 * s: moveTo("cp-3"),
				60 * s: powerOn("cp-1"),
				61 * s: powerOn("cp-2"),
			},
			want: []publishedEvent{
				{Second: 35, Type: monitor.Outage, Cause: monitor.Silent, MovedTo: "cp-2"},
				{Second: 42, Type: monitor.Outage, Cause: monitor.Silent, MovedTo: "cp-3"},
				{Second: 60, Type: monitor.CauseUpdate, Cause: monitor.Crashed},
				{Second: 61, Type: monitor.CauseUpdate, Cause: monitor.Crashed},
			},
		},
		{
			name: "the owner reboots",
			changes: map[time.Duration]change{
				30 * s: moveTo("cp-2"),
				35 * s: powerOff("cp-1"),
				60 * s: powerOn("cp-1"),
			},
			want: []publishedEvent{
				{Second: 34, Type: monitor.Outage, Cause: monitor.Released, MovedTo: "cp-2"},
				{Second: 40, Type: monitor.CauseUpdate, Cause: monitor.ShutDown},
				{Second: 60, Type: monitor.CauseUpdate, Cause: monitor.Rebooted},
			},
		},
		{
			name: "another monitor or vipctl failover revokes the lease",
			changes: map[time.Duration]change{
				30 * s: func(w *simulation) {
					w.owner = "cp-2"
					w.logs = map[string]vip.Log{
						"cp-1": {Turns: []vip.Turn{{VIP: theVIP, At: start.Add(w.now), Replaced: true}}},
					}
				},
			},
			want: []publishedEvent{
				{Second: 34, Type: monitor.Outage, Cause: monitor.Revoked, MovedTo: "cp-2"},
			},
		},
		{
			name: "kubelet is restarted on the owner",
			changes: map[time.Duration]change{
				30 * s: func(w *simulation) {
					w.owner, w.kubeletRestarts = "cp-2", map[string]time.Duration{"cp-1": w.now}
				},
			},
			want: []publishedEvent{
				{Second: 34, Type: monitor.Outage, Cause: monitor.Released, MovedTo: "cp-2"},
			},
		},
		{
			name: "kube-apiserver exits on the owner",
			changes: map[time.Duration]change{
				30 * s: setServing("cp-1", false),
				60 * s: setServing("cp-1", true),
			},
			want: []publishedEvent{
				{Second: 35, Type: monitor.Down, Cause: monitor.NotServing},
				{Second: 64, Type: monitor.Outage, Cause: monitor.NotServing},
			},
		},
		{
			name: "the monitor is disconnected",
			changes: map[time.Duration]change{
				30 * s: setConnected(false),
				60 * s: setConnected(true),
			},
			want: []publishedEvent{
				{Second: 35, Type: monitor.Down},
				{Second: 64, Type: monitor.Gap},
			},
		},
		{
			name: "the monitor is disconnected soon after a move",
			changes: map[time.Duration]change{
				30 * s: moveTo("cp-2"),
				40 * s: setConnected(false),
				60 * s: setConnected(true),
			},
			want: []publishedEvent{
				{Second: 34, Type: monitor.Outage, Cause: monitor.Released, MovedTo: "cp-2"},
				{Second: 45, Type: monitor.Down},
				{Second: 64, Type: monitor.Gap},
			},
		},
		{
			name: "the VIP moves while the monitor is disconnected",
			changes: map[time.Duration]change{
				30 * s: setConnected(false),
				45 * s: moveTo("cp-2"),
				60 * s: setConnected(true),
			},
			want: []publishedEvent{
				{Second: 35, Type: monitor.Down},
				{Second: 64, Type: monitor.Gap},
				{Second: 64, Type: monitor.Outage, Cause: monitor.Released, MovedTo: "cp-2"},
			},
		},
		{
			name: "the VIP has no owner for 30s",
			changes: map[time.Duration]change{
				30 * s: moveTo(""),
				60 * s: moveTo("cp-3"),
			},
			want: []publishedEvent{
				{Second: 35, Type: monitor.Down},
				{Second: 64, Type: monitor.Outage, Cause: monitor.Released, MovedTo: "cp-3"},
			},
		},
		{
			name: "all nodes lose power at once",
			changes: map[time.Duration]change{
				30 * s:  together(powerOff("cp-1"), powerOff("cp-2"), powerOff("cp-3")),
				90 * s:  together(powerOn("cp-1"), powerOn("cp-2"), powerOn("cp-3")),
				100 * s: moveTo("cp-2"),
			},
			want: []publishedEvent{
				{Second: 35, Type: monitor.Down},
				{Second: 104, Type: monitor.Outage, Cause: monitor.Crashed, MovedTo: "cp-2"},
			},
		},
		{
			name: "the VIP is down when the monitor reconnects",
			changes: map[time.Duration]change{
				30 * s: setConnected(false),
				55 * s: setServing("cp-1", false),
				60 * s: setConnected(true),
				70 * s: setServing("cp-1", true),
			},
			want: []publishedEvent{
				{Second: 35, Type: monitor.Down},
				{Second: 74, Type: monitor.Gap},
				{Second: 74, Type: monitor.Outage, Cause: monitor.NotServing},
			},
		},
		{
			name: "all nodes lose power",
			changes: map[time.Duration]change{
				30 * s:  powerOff("cp-1"),
				31 * s:  powerOff("cp-2"),
				32 * s:  powerOff("cp-3"),
				90 * s:  powerOn("cp-1"),
				91 * s:  powerOn("cp-2"),
				92 * s:  powerOn("cp-3"),
				150 * s: moveTo("cp-1"),
			},
			want: []publishedEvent{
				{Second: 35, Type: monitor.Down},
				{Second: 154, Type: monitor.Outage, Cause: monitor.Crashed},
			},
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w := newSimulation()
			for at := time.Duration(0); at < 5*time.Minute; at += time.Second {
				if change := tt.changes[at]; change != nil {
					change(w)
				}
				w.run(at + time.Second)
			}
			w.compareEvents(t, tt.want)
			w.compareMessages(t)
		})
	}
}

// The owner failed long before the first poll, so the outage must not be reported as short.
func TestMonitorStartsDuringOutage(t *testing.T) {
	w := newSimulation()
	w.owner, w.poweredOff["cp-1"] = "", 0
	w.run(time.Second)
	w.send(watchdog.Action{Lease: "1", Host: "cp-1", Fault: failover.Unreachable, VIP: theVIP, At: start.Add(w.now)})
	w.owner = "cp-2"
	w.run(30 * time.Second)
	w.boot("cp-1")
	w.run(time.Minute)
	w.compareEvents(t, []publishedEvent{
		{Second: 5, Type: monitor.Outage, Cause: monitor.Silent, MovedTo: "cp-2"},
		{Second: 30, Type: monitor.CauseUpdate, Cause: monitor.Crashed},
	})
	w.compareMessages(t)
}

// An agent can move the VIP between two probes. Its log then supplies the downtime.
func TestAgentLogSuppliesDowntime(t *testing.T) {
	w := newSimulation()
	w.run(10100 * time.Millisecond)
	w.owner, w.poweredOff["cp-1"] = "", w.now
	w.run(10500 * time.Millisecond)
	w.owner = "cp-2"
	w.moves = []agentlog.Move{
		{
			At:     start.Add(w.now),
			VIP:    theVIP,
			From:   "cp-1",
			To:     "cp-2",
			Gone:   357 * time.Millisecond,
			Reason: "cp-1 was unreachable",
		},
	}
	w.run(17 * time.Second)
	w.boot("cp-1")
	w.run(30 * time.Second)
	w.compareEvents(t, []publishedEvent{
		{Second: 15, Type: monitor.Outage, Cause: monitor.Silent, MovedTo: "cp-2", ByAgent: true},
		{Second: 17, Type: monitor.CauseUpdate, Cause: monitor.Crashed},
	})
	w.compareMessages(t)
}

// The owner was neither partitioned from the cluster nor hung.
func TestOwnerUnreachableOnlyFromMonitor(t *testing.T) {
	w := newSimulation()
	w.run(10 * time.Second)
	w.unreachableNode = "cp-1"
	w.run(30 * time.Second)
	w.unreachableNode = ""
	w.run(time.Minute)
	if got := w.events[len(w.events)-1]; got.Cause != monitor.CutOff {
		t.Errorf("the last event is %+v; want the cause %s", got, monitor.CutOff)
	}
	w.compareMessages(t)
}

// All nodes are briefly partitioned from each other, which the owner's log alone does not show. etcd logs the
// partition late.
func TestReasonFromCombinedLogs(t *testing.T) {
	w := newSimulation()
	w.run(30 * time.Second)
	w.owner = ""
	w.run(60 * time.Second)
	w.owner = "cp-3"
	w.run(80 * time.Second)
	w.partition = [2]time.Duration{45 * time.Second, 60 * time.Second}
	w.run(3 * time.Minute)
	n := len(w.messages)
	if got := w.published[n-2]; got.Cause != monitor.Released || got.MovedTo != "cp-3" || got.ByAgent {
		t.Errorf("second to last event = %+v; want a release and a move to cp-3", got)
	}
	if got := w.published[n-1]; got.Type != monitor.CauseUpdate || got.Cause == "" {
		t.Errorf("last event = %+v; want a cause update", got)
	}
	if got := w.messages[n-1]; !strings.Contains(got, "etcd members") {
		t.Errorf("last message = %q; want a cause that mentions etcd members", got)
	}
}

func TestStallIsRecordedOnceAsAGap(t *testing.T) {
	w := newSimulation()
	w.run(30 * time.Second)
	from := w.now
	w.now += 5 * time.Second
	for due := from; due < w.now; due += monitor.Interval {
		w.send(probeResult{vip: theVIP, sample: outage.Sample{Sent: due, Done: w.now, Suspect: true}})
	}
	w.run(time.Minute)
	if events := w.events[1:]; len(events) != 1 || events[0].Type != monitor.Gap || *events[0].Seconds != 5 {
		t.Errorf("want one gap of 5s:\n%s", strings.Join(w.messages, "\n"))
	}
}

// A laptop disables its network just before it is suspended, and enables it after it has resumed.
func TestSuspendedHostRecordsNoLosses(t *testing.T) {
	for offline := 100 * time.Millisecond; offline <= 2*time.Second; offline += 100 * time.Millisecond {
		w := newSimulation()
		w.run(30 * time.Second)
		w.isDisconnected = true
		w.run(w.now + offline)
		from := w.now
		w.now += 25 * time.Second
		w.send(probeResult{sample: outage.Sample{Sent: from, Done: w.now, Suspect: true}}) // an overdue probe of a node
		w.send(nil)
		w.run(w.now + 2*time.Second)
		w.isDisconnected = false
		w.run(w.now + time.Minute)
		if slices.ContainsFunc(w.events, func(e monitor.Event) bool { return e.Type == monitor.Losses }) {
			t.Errorf("offline for %v before the suspension:\n%s", offline, strings.Join(w.messages, "\n"))
		}
	}
}

// A machine that sends only some of its probes must still detect every move, and must not report a network
// problem.
func TestBusyMachineDetectsEveryMove(t *testing.T) {
	w := newSimulation()
	w.isOverloaded = true
	w.run(30 * time.Second)
	var want []recordedOutage
	for i := range 10 {
		old := w.owner
		w.owner = w.nodes()[(i+1)%3]
		want = append(want, recordedOutage{From: old, To: w.owner, Cause: monitor.Released})
		w.run(w.now + 2500*time.Millisecond)
	}
	w.run(w.now + 10*time.Second)
	if diff := cmp.Diff(want, w.outages()); diff != "" {
		t.Errorf("outages (-want +got):\n%s", diff)
	}
	blamesNetwork := func(e monitor.Event) bool { return e.Type == monitor.Gap || e.Type == monitor.Down }
	if slices.ContainsFunc(w.events, blamesNetwork) {
		t.Errorf("the monitor reported a network problem:\n%s", strings.Join(w.messages, "\n"))
	}
}

// With too many suspected outages, the nodes are not probed, so nothing shows that this machine's network works.
func TestFailuresWithoutNodeProbesAreAGap(t *testing.T) {
	w := newSimulation()
	w.run(30 * time.Second)
	w.tracker.suspectCount.Add(maxSuspects)
	w.isDisconnected = true
	w.run(40 * time.Second)
	w.isDisconnected = false
	w.tracker.suspectCount.Add(-maxSuspects)
	w.run(2 * time.Minute)
	if last := w.published[len(w.published)-1]; last.Type != monitor.Gap || len(w.outages()) > 0 {
		t.Errorf("want a gap and no outage:\n%s", strings.Join(w.messages, "\n"))
	}
}

func TestResumedOutageKeepsStartTime(t *testing.T) {
	w := newSimulation()
	w.unready["cp-1"] = true
	since := start.Add(-time.Minute)
	w.tracker.registry.unfinished = []monitor.Event{
		{
			ID:           "left",
			Type:         monitor.Outage,
			VIP:          theVIP.String(),
			StartedAt:    &since,
			Seconds:      new(50.0),
			LowerSeconds: new(50.0),
			OldOwner:     "cp-1",
		},
	}
	w.run(2 * time.Second)
	if vips, _ := w.tracker.vipStatesAndUnreachableNodes(); len(vips) != 1 || !vips[0].DownSince.Equal(since) {
		t.Errorf("the VIPs are %+v; want one that has been down since %v", vips, since)
	}
}

// The VIP moves away and back while the monitor is disconnected.
func TestOwnerSinceAfterUnobservedMoves(t *testing.T) {
	w := newSimulation()
	w.run(10 * time.Second)
	w.isDisconnected = true
	w.run(20 * time.Second)
	w.ownerSince = 17 * time.Second
	w.isDisconnected = false
	w.run(30 * time.Second)
	if vips, _ := w.tracker.vipStatesAndUnreachableNodes(); vips[0].Owner != "cp-1" || !vips[0].Since.Equal(start.Add(17*time.Second)) {
		t.Errorf("the VIP is %+v; want it on cp-1 since %v", vips[0], start.Add(17*time.Second))
	}
}

// An outage ends only after a settling period, but the state shows immediately that the VIP responds.
func TestIsRecoveringBeforeOutageEnds(t *testing.T) {
	w := newSimulation()
	w.run(10 * time.Second)
	for _, step := range []struct {
		owner string
		until time.Duration
		want  bool
	}{
		{owner: "", until: 20 * time.Second, want: false},
		{owner: "cp-1", until: 21 * time.Second, want: true},
		{owner: "", until: 22 * time.Second, want: false},
		{owner: "cp-1", until: 30 * time.Second, want: false},
	} {
		w.owner = step.owner
		w.run(step.until)
		if vips, _ := w.tracker.vipStatesAndUnreachableNodes(); vips[0].IsRecovering != step.want {
			t.Errorf("at %v the VIP is %+v; want IsRecovering %t", step.until, vips[0], step.want)
		}
	}
}

// alwaysTestable treats every VIP as testable.
func alwaysTestable(netip.Addr) string { return "" }
