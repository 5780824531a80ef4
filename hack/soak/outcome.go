//go:build linux

package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/netip"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/vipctl/vipctl/hack/failover"
	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/pkg/lab"
	"github.com/vipctl/vipctl/pkg/lab/pki"
	"github.com/vipctl/vipctl/pkg/lab/truth"
	"github.com/vipctl/vipctl/pkg/outage"
	"github.com/vipctl/vipctl/pkg/probe"
)

const (
	// asking is the hidden argument for running as a client in the lab.
	asking = "-asking"
	// workstation is the host of the VIP's client. Other clients are on the nodes.
	workstation = "workstation"
	// clientEvery is how often the VIP's client sends a request, and nodeEvery how often a node sends one to
	// another.
	clientEvery, nodeEvery = 100 * time.Millisecond, 500 * time.Millisecond
)

// outcome has the consequences of a fault in a lab.
type outcome struct {
	refused string        // why the lab could not inject the fault
	gone    time.Duration // for how long clients were without the Kubernetes API
	// again is how much of that came after the API was back, only after a cut: other faults come and go by themselves.
	again   time.Duration
	owners  []string // the nodes that had the VIP, in this order
	revoked []string // the nodes that lost it because a monitor or an agent revoked their lease
	// robbed is an owner that lost the VIP to a monitor or an agent although it served /readyz to another node
	// before and after. Its kube-apiserver serves /readyz only if its etcd is in contact with the leader.
	robbed string
	// movesAgain says that the VIP can move once more, so that every client notices its new owner: monitors do that, while agents
	// have it announced.
	movesAgain bool
	said       string // what happened, and the output of the monitors and agents
}

func (s outcome) String() string {
	if s.refused != "" {
		return "refused: " + s.refused
	}
	text := fmt.Sprintf("%.1f s (%s", s.gone.Seconds(), strings.Join(s.owners, " > "))
	if len(s.revoked) > 0 {
		text += "; revoked the lease of " + strings.Join(s.revoked, ", ")
	}
	return text + ")"
}

// play starts a lab with that kind of fast failover, and injects the fault once start has returned.
func (m scenario) play(ctx context.Context, program, dir string, by mover, start func()) (s outcome, err error) {
	spec, kind := m.spec(by, program), m.kind()
	up, err := lab.Up(ctx, spec, lab.Options{Bound: true})
	if err != nil {
		return s, err
	}
	defer func() { err = errors.Join(err, up.Down(context.WithoutCancel(ctx))) }()
	if dir, err = os.MkdirTemp(dir, ""); err != nil {
		return s, err
	}
	l := &failover.Lab{Lab: up, Program: program, Dir: dir}
	if err := kind.prepare(ctx, up); err != nil {
		return s, err
	}
	for i := range by.monitors {
		end, err := l.Monitor(ctx, fmt.Sprint("monitor-", i+1))
		if err != nil {
			return s, err
		}
		defer end()
	}
	if _, err := l.Arrange(ctx, m.owns == m.leads); err != nil {
		return s, err
	}
	clients, err := startClients(ctx, up, spec.APIServerPort)
	if err != nil {
		return s, err
	}
	defer clients.end()
	if err := pause.For(ctx, max(settled, kind.settle)); err != nil {
		return s, err
	}
	start()
	return m.measure(ctx, l, clients, by)
}

// measure injects the fault, and returns its consequences once it has ended.
func (m scenario) measure(ctx context.Context, l *failover.Lab, clients *clients, by mover) (s outcome, err error) {
	roles, err := l.Arrange(ctx, m.owns == m.leads)
	if err != nil {
		return s, err
	}
	first, fault := m.requests(roles)
	if first.Fault != "" {
		if err := errors.Join(l.Inject(ctx, first), pause.For(ctx, settled)); err != nil {
			return s, err
		}
	}
	begin := truth.Now()
	if err := l.Inject(ctx, fault); err != nil {
		s.refused = err.Error()
		return s, ctx.Err()
	}
	if err := m.endFault(ctx, l, fault); err != nil {
		return s, err
	}
	if err := clients.awaitServed(ctx); err != nil {
		return s, err
	}
	events, err := l.Log(ctx)
	s.gone, s.owners, s.movesAgain = clients.without(begin), []string{roles.Owner}, by.monitors > 0
	if m.fault == "partition" {
		s.again = clients.again(begin)
	}
	s.follow(events, begin, clients.served)
	s.said = clients.story(events, begin) + monitorsSaid(l.Dir, by.monitors) + agentsSaid(ctx, l, slices.Sorted(maps.Keys(clients.addrs)))
	return s, err
}

// settled is how long monitors take to connect to every etcd, and both they and agents to notice a change.
const settled = 5 * time.Second

// prepare injects the fault that the nodes of such a cluster have all the time.
func (c cluster) prepare(ctx context.Context, l *lab.Lab) error {
	st, err := l.Status(ctx)
	if err != nil || c.first.Fault == "" {
		return err
	}
	for _, n := range st.Nodes {
		fault := c.first
		fault.Node = n.Name
		err = errors.Join(err, l.Inject(ctx, fault))
	}
	return err
}

// endFault undoes the fault after its time, and waits until all nodes are ready again.
func (m scenario) endFault(ctx context.Context, l *failover.Lab, fault lab.FaultRequest) error {
	if err := pause.For(ctx, m.hold); err != nil {
		return err
	}
	keeps := m.kind().first.Fault
	undo := lab.FaultRequest{All: true}
	if keeps != "" {
		undo = lab.FaultRequest{Fault: fault.Fault, Node: fault.Node}
	}
	for err := l.Undo(ctx, undo); err != nil; err = l.Undo(ctx, undo) {
		if pause.For(ctx, time.Second) != nil { // a node can be rebooting
			return fmt.Errorf("undo: %w", err)
		}
	}
	return (&round{keeps: keeps}).awaitReady(ctx, l.Lab)
}

// agentsSaid returns the output of the nodes' agents.
func agentsSaid(ctx context.Context, l *failover.Lab, nodes []string) (all string) {
	var console strings.Builder
	for _, n := range nodes {
		if err := l.Logs(ctx, n, &console); err != nil {
			return err.Error()
		}
	}
	for line := range strings.Lines(console.String()) {
		if ofAgent.MatchString(line) {
			all += line
		}
	}
	return all
}

// ofAgent matches the lines of an agent in a node's console, which begin with the time.
var ofAgent = regexp.MustCompile(`^20\S+Z `)

// monitorsSaid returns the output of the monitors.
func monitorsSaid(dir string, monitors int) (all string) {
	for i := range monitors {
		said, _ := os.ReadFile(filepath.Join(dir, fmt.Sprintf("monitor-%d.log", i+1)))
		all += string(said)
	}
	return all
}

// follow evaluates the events of the lab's log since the fault. served reports whether a node served others at
// that time.
func (s *outcome) follow(events []truth.Event, fault time.Duration, served func(node string, at time.Duration) bool) {
	ended := map[string]bool{} // leases that expired or were released; a candidate's key ends in its lease's ID
	for _, e := range events {
		switch e.Kind {
		case truth.LeaseExpired, truth.LeaseRevoked, truth.Resigned:
			ended[path.Base(e.Detail)] = true
		}
	}
	nodes, deleted, wasServing := failover.Candidates{}, map[string]bool{}, false
	for _, e := range events {
		nodes.Follow(e)
	}
	for _, e := range events {
		owner := s.owners[len(s.owners)-1]
		switch {
		case e.At < fault:
		case e.Kind == truth.Elected && deleted[e.Detail]: // a node that was cut off does not know yet that it has lost
		case e.Kind == truth.Elected && e.Node == owner: // for its other link
			wasServing = false
		case e.Kind == truth.Elected:
			if wasServing && s.robbed == "" {
				s.robbed = owner
			}
			s.owners, wasServing = append(s.owners, e.Node), false
		case e.Kind == truth.KeyDeleted:
			key, _, _ := strings.Cut(e.Detail, " ")
			deleted[key] = true
			if nodes.Of(e.Detail) != owner || ended[path.Base(key)] {
				continue
			}
			wasServing = served(owner, e.At) && (len(s.owners) == 1 || !s.movesAgain)
			s.revoked = append(s.revoked, owner)
		}
	}
}

// reply is the result of a request for /readyz.
type reply struct {
	From, To string // the host that sent the request, and the address that it went to
	At       time.Duration
	Result   outage.Result
}

func (r reply) ok() bool { return r.Result == outage.OK }

// clients has a client on the workstation, which sends requests to the VIP, and one on each node, which sends
// requests to the other nodes.
type clients struct {
	addrs map[string]string // of the nodes' kube-apiservers, by node
	end   func()

	mu      sync.Mutex // guards replies
	replies []reply
}

func startClients(ctx context.Context, l *lab.Lab, port uint16) (*clients, error) {
	st, err := l.Status(ctx)
	if err != nil {
		return nil, err
	}
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	r, w, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	ask := func(args ...string) {
		running.Go(func() {
			_, _ = l.Exec(ctx, lab.Command{Args: args, Env: os.Environ(), Dir: "/", Stdin: os.Stdin, Stdout: w, Stderr: os.Stderr})
		})
	}
	c := &clients{addrs: map[string]string{}}
	api := func(addr string) string { return netip.AddrPortFrom(netip.MustParseAddr(addr), port).String() }
	ask(self, "failover", asking, workstation, clientEvery.String(), api(st.VIPs[0].Address))
	for _, n := range st.Nodes {
		c.addrs[n.Name] = api(n.Address)
		args := []string{"nsenter", fmt.Sprintf("--net=/proc/%d/ns/net", n.PID), self, "failover", asking, n.Name, nodeEvery.String()}
		for _, other := range st.Nodes {
			if other.Name != n.Name {
				args = append(args, api(other.Address))
			}
		}
		ask(args...)
	}
	read := make(chan struct{})
	go func() {
		defer close(read)
		for lines := json.NewDecoder(r); ; {
			var one reply
			if lines.Decode(&one) != nil {
				return
			}
			c.mu.Lock()
			c.replies = append(c.replies, one)
			c.mu.Unlock()
		}
	}()
	c.end = func() {
		cancel()
		running.Wait()
		_ = w.Close()
		<-read
		_ = r.Close()
	}
	return c, nil
}

// chosen returns the replies for which is returns true, in the order of their requests.
func (c *clients) chosen(is func(reply) bool) (list []reply) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, r := range c.replies {
		if is(r) {
			list = append(list, r)
		}
	}
	slices.SortFunc(list, func(a, b reply) int { return int(a.At - b.At) })
	return list
}

// without returns for how long new requests to the VIP have failed since then.
func (c *clients) without(since time.Duration) time.Duration {
	failed := c.chosen(func(r reply) bool { return r.From == workstation && r.At >= since && !r.ok() })
	return time.Duration(len(failed)) * clientEvery
}

// again returns for how long of that the VIP had already been served for half a second.
func (c *clients) again(since time.Duration) (gone time.Duration) {
	var last time.Duration
	for _, r := range c.chosen(func(r reply) bool { return r.From == workstation && r.At >= since && !r.ok() }) {
		if gone > 0 || last > 0 && r.At-last > 500*time.Millisecond {
			gone += clientEvery
		}
		last = r.At
	}
	return gone
}

// story lists what happened to the VIP since the fault, and the client's requests that failed.
func (c *clients) story(events []truth.Event, fault time.Duration) string {
	told := []truth.Kind{
		truth.Elected, truth.KeyDeleted, truth.AddressAdded, truth.AddressRemoved, truth.ARPSent, truth.LeaderElected, truth.FaultInjected, truth.FaultUndone,
	}
	events = slices.DeleteFunc(slices.Clone(events), func(e truth.Event) bool { return e.At < fault || !slices.Contains(told, e.Kind) })
	for _, r := range c.chosen(func(r reply) bool { return r.From == workstation && r.At >= fault && !r.ok() }) {
		events = append(events, truth.Event{At: r.At, Node: r.From, Kind: truth.Kind(r.Result)})
	}
	slices.SortStableFunc(events, func(a, b truth.Event) int { return cmp.Compare(a.At, b.At) })
	var lines strings.Builder
	for _, e := range events {
		fmt.Fprintf(&lines, "%8.3f s  %s %s %s\n", (e.At - fault).Seconds(), e.Node, e.Kind, e.Detail)
	}
	return lines.String()
}

// awaitServed waits until every request to the VIP has been answered for some seconds.
func (c *clients) awaitServed(ctx context.Context) error {
	const long = 5 * time.Second
	for begin := truth.Now(); truth.Now() < begin+long || c.without(truth.Now()-long) > 0; {
		if err := pause.For(ctx, 200*time.Millisecond); err != nil {
			return fmt.Errorf("the Kubernetes API has not come back: %w", err)
		}
	}
	return nil
}

// served reports whether a node answered others directly before and after that time.
func (c *clients) served(node string, at time.Duration) bool {
	all := c.chosen(func(r reply) bool { return r.To == c.addrs[node] })
	i := slices.IndexFunc(all, func(r reply) bool { return r.At >= at })
	return i > 0 && all[i-1].ok() && all[i].ok()
}

// askReadyz runs in the lab. It repeatedly requests /readyz from each address, and writes the replies to
// stdout.
func askReadyz(ctx context.Context, from, every string, addrs []string) (code int) {
	var config *tls.Config
	interval, err := time.ParseDuration(every)
	if err == nil {
		config, err = pki.ClientTLS(os.Getenv("KUBECONFIG"))
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		return 2
	}
	var (
		running sync.WaitGroup
		mu      sync.Mutex // guards out
		out     = json.NewEncoder(io.Writer(os.Stdout))
	)
	for _, to := range addrs {
		running.Go(func() {
			begin, clock := truth.Now(), probe.NewClock()
			api := probe.API{Addr: netip.MustParseAddrPort(to), TLS: config, Authenticated: true}
			probe.Run(ctx, clock, probe.Pacer{Interval: interval, Timeout: time.Second}, api, func(s outage.Sample) {
				if s.Suspect {
					return
				}
				mu.Lock()
				defer mu.Unlock()
				_ = out.Encode(reply{From: from, To: to, At: begin + s.Sent, Result: s.Result})
			})
		})
	}
	running.Wait()
	return 0
}
