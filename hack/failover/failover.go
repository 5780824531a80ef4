//go:build linux

// Package failover prepares a lab for measuring failovers. It finds the VIP's owner and etcd's leader, moves
// the VIP to the wanted node, and starts monitors with fast failover.
package failover

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/pkg/lab"
	"github.com/vipctl/vipctl/pkg/lab/truth"
)

// Lab is a lab, and the vipctl to run on its workstation. Only the lab's first VIP counts.
type Lab struct {
	*lab.Lab
	Program string // vipctl
	Dir     string // an existing directory for vipctl's files
}

// Roles are the roles of the nodes.
type Roles struct {
	Owner  string   // the node that has the VIP; "" if none or several have it
	Leader string   // etcd's leader
	Queue  []string // the nodes in the election: the owner, then the next one
}

// Roles reads the nodes' roles from the lab's log.
func (l *Lab) Roles(ctx context.Context) (r Roles, err error) {
	st, err := l.Status(ctx)
	if err != nil {
		return r, err
	}
	if holders := st.VIPs[0].Holders; len(holders) == 1 {
		r.Owner = holders[0]
	}
	log, err := l.Log(ctx)
	nodes, keys := Candidates{}, []string{}
	for _, e := range log {
		nodes.Follow(e)
		switch e.Kind {
		case truth.LeaderElected:
			r.Leader = e.Node
		case truth.KeyWritten:
			keys = append(keys, e.Detail)
		case truth.KeyDeleted:
			keys = slices.DeleteFunc(keys, func(key string) bool { return key == e.Detail })
		}
	}
	for _, key := range keys {
		r.Queue = append(r.Queue, nodes.Of(key))
	}
	return r, err
}

// Log returns the events of the lab's log, without the elections of other VIPs than the first.
func (l *Lab) Log(ctx context.Context) (all []truth.Event, err error) {
	st, err := l.Status(ctx)
	if err != nil {
		return nil, err
	}
	err = l.Events(ctx, false, func(e truth.Event) error {
		isOfElection := slices.Contains([]truth.Kind{truth.KeyWritten, truth.KeyDeleted, truth.Elected, truth.Resigned}, e.Kind)
		if !isOfElection || strings.Contains(e.Detail, ":"+st.VIPs[0].Address+"/") {
			all = append(all, e)
		}
		return nil
	})
	return all, err
}

// Candidates are the nodes that campaign for a VIP, by their lease. The key of a candidate only has its host name, which can
// change.
type Candidates map[string]string

// Follow takes in an event of the lab's log.
func (c Candidates) Follow(e truth.Event) {
	if e.Kind == truth.LeaseGranted {
		c[e.Detail] = e.Node
	}
}

// Of returns the node with that key, which is followed by its host name in brackets. A key without a campaign, as the fault ghost
// leaves it, belongs to the node with that name.
func (c Candidates) Of(key string) string {
	key, host, _ := strings.Cut(key, " (")
	return cmp.Or(c[path.Base(key)], strings.TrimSuffix(host, ")"))
}

// Arrange waits until every node is in the election, at most once for each link with the VIP, and the owner is etcd's
// leader or, if leads is false, a follower. To get there, it moves the VIP instead of etcd's leadership, because a new leader renews every
// lease.
func (l *Lab) Arrange(ctx context.Context, leads bool) (r Roles, err error) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Minute)
	defer cancel()
	var refused error
	for {
		st, err := l.Status(ctx)
		if err != nil {
			return r, errors.Join(err, refused)
		}
		if r, err = l.Roles(ctx); err != nil {
			return r, errors.Join(err, refused)
		}
		nodes, links := slices.Compact(slices.Sorted(slices.Values(r.Queue))), 0
		for _, n := range st.Nodes {
			links += len(strings.Split(n.VIPLinks[st.VIPs[0].Address], ","))
		}
		switch isComplete := len(nodes) == len(st.Nodes) && len(r.Queue) <= links && r.Owner == r.Queue[0]; {
		case isComplete && (r.Owner == r.Leader) == leads:
			return r, nil
		case isComplete:
			refused = l.run(ctx, "failover", "--yes", "--vip", st.VIPs[0].Address) // until the next node serves the Kubernetes API
		}
		if err := pause.For(ctx, 500*time.Millisecond); err != nil {
			return r, fmt.Errorf("the cluster has not recovered, it has %+v: %w", r, errors.Join(err, refused))
		}
	}
}

// Monitor starts "vipctl monitor --fast-failover" and returns once it watches the VIP. The name distinguishes
// several monitors. It runs until ctx ends or end is called, and prints to the file NAME.log in Dir.
func (l *Lab) Monitor(ctx context.Context, name string) (end func(), err error) {
	log, err := os.Create(filepath.Join(l.Dir, name+".log"))
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_, _ = l.Exec(ctx, l.command(log, "monitor", "--fast-failover", "-o", "json", "--state", filepath.Join(l.Dir, name)))
		_ = log.Close()
	}()
	end = func() { cancel(); <-ended }
	for {
		said, err := os.ReadFile(log.Name())
		if err == nil && bytes.Contains(said, []byte("watching")) {
			return end, nil
		}
		select {
		case <-ended:
			cancel()
			return nil, fmt.Errorf("the monitor has ended: %s", said)
		case <-time.After(100 * time.Millisecond):
		}
	}
}

// run runs vipctl, and returns what it printed if it failed.
func (l *Lab) run(ctx context.Context, args ...string) error {
	log, err := os.Create(filepath.Join(l.Dir, args[0]+".log"))
	if err != nil {
		return err
	}
	defer func() { _ = log.Close() }()
	code, err := l.Exec(ctx, l.command(log, args...))
	if err != nil || code == 0 {
		return err
	}
	said, err := os.ReadFile(log.Name())
	return errors.Join(fmt.Errorf("vipctl %s ended with exit code %d: %s", args[0], code, said), err)
}

func (l *Lab) command(output *os.File, args ...string) lab.Command {
	return lab.Command{
		Args: append([]string{l.Program}, args...), Env: append(os.Environ(), "XDG_STATE_HOME="+l.Dir), Dir: "/",
		Stdin: os.Stdin, Stdout: output, Stderr: output,
	}
}
