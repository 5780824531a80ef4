//go:build linux

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/pkg/lab"
	"github.com/vipctl/vipctl/pkg/lab/etcd"
	"github.com/vipctl/vipctl/pkg/lab/pki"
	"github.com/vipctl/vipctl/pkg/lab/truth"
	"github.com/vipctl/vipctl/pkg/outage"
	"github.com/vipctl/vipctl/pkg/probe"
)

// What is watched: the VIP, and by the name of each node its kube-apiserver and its member of etcd.
const (
	theVIP   = "VIP"
	serverOf = "kube-apiserver on "
	etcdOf   = "etcd on "
)

// success is a request that something has answered correctly.
type success struct {
	What string
	At   time.Duration // when it was sent
	// Cluster and Voters are the ID of the member's cluster and the number of its voting members.
	Cluster uint64
	Voters  int
}

// watch asks everything in a lab all the time, from the workstation.
type watch struct {
	subjects []string
	end      func()

	mu  sync.Mutex // guards all
	all []success
}

const (
	watchEvery = 200 * time.Millisecond
	// answersWithin is how long a request can take: on a slow network, etcd needs more than a second without its fastest member.
	answersWithin = 2 * time.Second
)

func startWatch(ctx context.Context, l *lab.Lab) (*watch, error) {
	st, err := l.Status(ctx)
	if err != nil {
		return nil, err
	}
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	r, out, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	w := &watch{subjects: []string{theVIP}}
	args := []string{self, "can-i", "-watch", st.VIPs[0].Address}
	for _, n := range st.Nodes {
		w.subjects = append(w.subjects, serverOf+n.Name, etcdOf+n.Name)
		args = append(args, n.Name+"="+n.Address)
	}
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() {
		_, _ = l.Exec(ctx, lab.Command{Args: args, Env: os.Environ(), Dir: "/", Stdin: os.Stdin, Stdout: out, Stderr: os.Stderr})
		_ = out.Close()
	})
	running.Go(func() {
		for lines := json.NewDecoder(r); ; {
			var one success
			if lines.Decode(&one) != nil {
				return
			}
			w.mu.Lock()
			w.all = append(w.all, one)
			w.mu.Unlock()
		}
	})
	w.end = func() {
		cancel()
		running.Wait()
		_ = r.Close()
	}
	return w, nil
}

// of returns the successes of the subjects since then, in order. Members of etcd count only if they are in the cluster of most.
func (w *watch) of(since time.Duration, subjects ...string) (list []success) {
	w.mu.Lock()
	defer w.mu.Unlock()
	clusters, most := map[uint64]int{}, uint64(0)
	for _, s := range w.all {
		if s.Cluster != 0 {
			clusters[s.Cluster]++
		}
		if clusters[s.Cluster] > clusters[most] {
			most = s.Cluster
		}
	}
	for _, s := range w.all {
		if s.At >= since && slices.Contains(subjects, s.What) && (s.Cluster == 0 || s.Cluster == most) {
			list = append(list, s)
		}
	}
	slices.SortFunc(list, func(a, b success) int { return int(a.At - b.At) })
	return list
}

// gone is the longest time since then in which none of the subjects worked.
func (w *watch) gone(since time.Duration, subjects ...string) (longest time.Duration) {
	last := since
	for _, s := range append(w.of(since, subjects...), success{At: truth.Now() - answersWithin}) { // newer requests can be under way
		longest, last = max(longest, s.At-last), s.At
	}
	return longest
}

// working returns the subjects that have worked for a few seconds.
func (w *watch) working(now time.Duration) []string {
	return slices.DeleteFunc(slices.Clone(w.subjects), func(s string) bool { return w.gone(now-answersWithin-interruption, s) > time.Second })
}

// await waits until all of the subjects work.
func (w *watch) await(ctx context.Context, subjects []string, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for {
		works := w.working(truth.Now())
		missing := slices.DeleteFunc(slices.Clone(subjects), func(s string) bool { return slices.Contains(works, s) })
		if len(missing) == 0 {
			return nil
		}
		if pause.For(ctx, watchEvery) != nil {
			return fmt.Errorf("not back after %v: %s", limit, strings.Join(missing, ", "))
		}
	}
}

// voters returns the different numbers of voting members that etcd has had since then.
func (w *watch) voters(since time.Duration) (counts []int) {
	for _, s := range w.of(since, w.subjects...) {
		if s.Voters > 0 && !slices.Contains(counts, s.Voters) {
			counts = append(counts, s.Voters)
		}
	}
	return counts
}

// watchInLab runs on the workstation. It writes every success to stdout.
func watchInLab(ctx context.Context, args []string) error {
	config, err := pki.ClientTLS(os.Getenv("KUBECONFIG"))
	if err != nil {
		return err
	}
	cluster, err := pki.ReadFile(filepath.Join(filepath.Dir(os.Getenv("KUBECONFIG")), "secrets.yaml"))
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "vipctl-soak")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	files, err := cluster.EtcdFiles(dir, workstation, nil)
	if err != nil {
		return err
	}
	var (
		running sync.WaitGroup
		mu      sync.Mutex // guards out
		out     = json.NewEncoder(os.Stdout)
	)
	write := func(s success) {
		mu.Lock()
		defer mu.Unlock()
		_ = out.Encode(s)
	}
	askAPI := func(what, addr string) {
		begin, clock := truth.Now(), probe.NewClock()
		api := probe.API{Addr: netip.AddrPortFrom(netip.MustParseAddr(addr), 6443), TLS: config, Authenticated: true}
		probe.Run(ctx, clock, probe.Pacer{Interval: watchEvery, Timeout: answersWithin}, api, func(s outage.Sample) {
			if s.Result == outage.OK {
				write(success{What: what, At: begin + s.Sent})
			}
		})
	}
	running.Go(func() { askAPI(theVIP, args[0]) })
	for _, arg := range args[1:] {
		name, addr, _ := strings.Cut(arg, "=")
		client, err := etcd.Client(files, etcd.ClientURL(netip.MustParseAddr(addr)))
		if err != nil {
			return err
		}
		defer func() { _ = client.Close() }()
		running.Go(func() { askAPI(serverOf+name, addr) })
		running.Go(func() {
			for pause.For(ctx, watchEvery) == nil {
				at := truth.Now()
				within, cancel := context.WithTimeout(ctx, answersWithin)
				list, err := client.MemberList(within) // fails if the member is a learner, lacks data or has no majority
				cancel()
				if err != nil {
					continue
				}
				s := success{What: etcdOf + name, At: at, Cluster: list.Header.GetClusterId()}
				for _, m := range list.Members {
					if !m.IsLearner {
						s.Voters++
					}
				}
				write(s)
			}
		})
	}
	running.Wait()
	return nil
}
