//go:build linux

// Package failover prepares a lab for failover measurements. It finds the VIP owner and the etcd leader,
// moves the VIP to a node with the required role, and starts monitors with fast failover.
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

// Lab wraps a lab with the vipctl binary to run on its workstation. Its methods consider only the lab's first
// VIP.
type Lab struct {
	*lab.Lab
	Program string // path of the vipctl binary
	Dir     string // an existing directory for vipctl's files
}

// Roles describes the VIP and etcd roles of the nodes.
type Roles struct {
	Owner  string   // the VIP owner; "" unless there is exactly one
	Leader string   // the etcd leader
	Queue  []string // the election candidates in order, starting with the owner
}

// CurrentRoles returns the current roles, based on the lab's status and event log.
func (l *Lab) CurrentRoles(ctx context.Context) (r Roles, err error) {
	st, err := l.Status(ctx)
	if err != nil {
		return r, err
	}
	if holders := st.VIPs[0].Holders; len(holders) == 1 {
		r.Owner = holders[0]
	}
	log, err := l.EventsForFirstVIP(ctx)
	nodes, keys := Candidates{}, []string{}
	for _, e := range log {
		nodes.Observe(e)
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
		r.Queue = append(r.Queue, nodes.NodeForKey(key))
	}
	return r, err
}

// EventsForFirstVIP returns the lab's events, excluding the election events of all VIPs but the first.
func (l *Lab) EventsForFirstVIP(ctx context.Context) (all []truth.Event, err error) {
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

// Candidates maps lease IDs to the nodes that campaign for a VIP. The lease identifies a node reliably,
// whereas the hostname in an election key can change.
type Candidates map[string]string

// Observe updates the map with a lab event.
func (c Candidates) Observe(e truth.Event) {
	if e.Kind == truth.LeaseGranted {
		c[e.Detail] = e.Node
	}
}

// NodeForKey returns the node that an election key belongs to. The key has the form "KEY (HOSTNAME)". A stale
// key from the ghost fault has no known lease and is attributed by its hostname.
func (c Candidates) NodeForKey(key string) string {
	key, host, _ := strings.Cut(key, " (")
	return cmp.Or(c[path.Base(key)], strings.TrimSuffix(host, ")"))
}

// EnsureOwnerEtcdRole waits until every node is in the election, with at most one key per VIP interface, and the owner
// has the required etcd role. The role is leader if leads is true and follower otherwise. It moves the
// VIP rather than the etcd leadership, because a new leader renews every lease.
func (l *Lab) EnsureOwnerEtcdRole(ctx context.Context, leads bool) (r Roles, err error) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Minute)
	defer cancel()
	var refused error
	for {
		st, err := l.Status(ctx)
		if err != nil {
			return r, errors.Join(err, refused)
		}
		if r, err = l.CurrentRoles(ctx); err != nil {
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
			refused = l.runVipctl(ctx, "failover", "--yes", "--vip", st.VIPs[0].Address) // refused until the next node serves the Kubernetes API
		}
		if err := pause.For(ctx, 500*time.Millisecond); err != nil {
			return r, fmt.Errorf("the cluster did not recover (roles: %+v): %w", r, errors.Join(err, refused))
		}
	}
}

// MoveVIP moves the VIP with "vipctl failover". It retries until the next node serves the Kubernetes API.
func (l *Lab) MoveVIP(ctx context.Context) error {
	for {
		err := l.runVipctl(ctx, "failover", "--yes")
		if err == nil || pause.For(ctx, 500*time.Millisecond) != nil {
			return err
		}
	}
}

// StartMonitor starts "vipctl monitor --fast-failover" and returns once the monitor can move the VIP. The
// monitor runs until ctx is canceled or end is called. It logs to NAME.log in Dir, so each monitor needs a
// unique name.
func (l *Lab) StartMonitor(ctx context.Context, name string) (end func(), err error) {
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
		output, err := os.ReadFile(log.Name())
		if err == nil && bytes.Contains(output, []byte("Fast failover is ready")) {
			return end, nil
		}
		select {
		case <-ended:
			cancel()
			return nil, fmt.Errorf("the monitor exited: %s", output)
		case <-time.After(100 * time.Millisecond):
		}
	}
}

// runVipctl runs vipctl on the workstation. If the command fails, the error includes its output.
func (l *Lab) runVipctl(ctx context.Context, args ...string) error {
	log, err := os.Create(filepath.Join(l.Dir, args[0]+".log"))
	if err != nil {
		return err
	}
	defer func() { _ = log.Close() }()
	code, err := l.Exec(ctx, l.command(log, args...))
	if err != nil || code == 0 {
		return err
	}
	output, err := os.ReadFile(log.Name())
	return errors.Join(fmt.Errorf("vipctl %s exited with code %d: %s", args[0], code, output), err)
}

func (l *Lab) command(output *os.File, args ...string) lab.Command {
	return lab.Command{
		Args: append([]string{l.Program}, args...), Env: append(os.Environ(), "XDG_STATE_HOME="+l.Dir), Dir: "/",
		Stdin: os.Stdin, Stdout: output, Stderr: output,
	}
}
