package agent

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/failover/agentlog"
)

// etcd fails briefly and then for a long time.
func TestReportsOnlyPersistentProblems(t *testing.T) {
	a := newLeaderAgent(t)
	var said []string
	a.Changed = func(s agentlog.State) { said = append(said, s.Problem) }
	down, busy := errors.New("etcd is down"), errors.New("etcd is busy")
	since := func(ago time.Duration) { a.readiness.readyAt = a.clock.Now() - ago }
	for _, step := range []struct {
		obstacle error
		before   func()
		want     []string // all problems reported so far
	}{
		{down, func() { since(time.Second) }, nil},
		{nil, func() {}, []string{""}},
		{nil, func() {}, []string{""}},
		{down, func() { since(10 * time.Second) }, []string{""}},
		{down, func() { since(time.Minute) }, []string{"", "etcd is down"}},
		{busy, func() {}, []string{"", "etcd is down"}},
		{busy, func() { a.readiness.reportedAt -= time.Minute }, []string{"", "etcd is down", "etcd is busy"}},
		{nil, func() {}, []string{"", "etcd is down", "etcd is busy", ""}},
	} {
		step.before()
		if a.updateReadiness(step.obstacle, unreadyThreshold); !slices.Equal(said, step.want) {
			t.Errorf("after %v it has said %q; want %q", step.obstacle, said, step.want)
		}
	}
}

func TestPrerequisitesRequireQuorumAndVIP(t *testing.T) {
	a := newLeaderAgent(t)
	for _, n := range a.nodes {
		n.etcd = a.dial(t.Context(), n.addr.Addr(), refuse)
	}
	if err := a.checkPrerequisites(); err == nil || !strings.Contains(err.Error(), "2379") || !strings.Contains(err.Error(), "1 of 3") {
		t.Errorf("the obstacle is %v; want that it reaches too few nodes", err)
	}
	delete(a.vips, address)
	if err := a.checkPrerequisites(); err == nil || !strings.Contains(err.Error(), "VIP") {
		t.Errorf("the obstacle is %v; want that there is no VIP", err)
	}
}

// The agent starts before Talos has written the etcd certificates.
func TestReportsMissingCertificates(t *testing.T) {
	a := newLeaderAgent(t)
	a.Certificates = t.TempDir()
	ctx, cancel := context.WithCancel(t.Context())
	said := ""
	a.Changed = func(s agentlog.State) {
		said = s.Problem
		cancel()
	}
	if a.connectEtcd(ctx) || !strings.Contains(said, "etcd certificates") {
		t.Errorf("it says %q; want that it has no certificates", said)
	}
	if !a.mu.TryLock() {
		t.Error("the agent is locked, and cannot try again")
	}
}

func TestReconcileReportsUnavailableEtcd(t *testing.T) {
	a := newLeaderAgent(t)
	a.local = a.dial(t.Context(), a.nodes[2].addr.Addr(), refuse)
	for _, n := range a.nodes {
		n.etcd = a.local
	}
	said := ""
	a.Changed = func(s agentlog.State) { said = s.Problem }
	if a.reconcile(t.Context()); a.hasEtcd || !strings.Contains(said, net.ErrClosed.Error()) {
		t.Errorf("it has etcd: %t, and says %q; want that the connection is closed", a.hasEtcd, said)
	}
}
