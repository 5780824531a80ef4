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
	var reported []string
	a.Changed = func(s agentlog.State) { reported = append(reported, s.Problem) }
	down, busy := errors.New("etcd is down"), errors.New("etcd is busy")
	setLastReady := func(ago time.Duration) { a.readiness.readyAt = a.clock.Now() - ago }
	for _, step := range []struct {
		problem error
		before  func()
		want    []string // all problems reported so far
	}{
		{down, func() { setLastReady(time.Second) }, nil},
		{nil, func() {}, []string{""}},
		{nil, func() {}, []string{""}},
		{down, func() { setLastReady(10 * time.Second) }, []string{""}},
		{down, func() { setLastReady(time.Minute) }, []string{"", "etcd is down"}},
		{busy, func() {}, []string{"", "etcd is down"}},
		{busy, func() { a.readiness.reportedAt -= time.Minute }, []string{"", "etcd is down", "etcd is busy"}},
		{nil, func() {}, []string{"", "etcd is down", "etcd is busy", ""}},
	} {
		step.before()
		if a.updateReadiness(step.problem, unreadyThreshold); !slices.Equal(reported, step.want) {
			t.Errorf("after %v: reported %q; want %q", step.problem, reported, step.want)
		}
	}
}

func TestPrerequisitesRequireQuorumAndVIP(t *testing.T) {
	a := newLeaderAgent(t)
	for _, n := range a.nodes {
		n.etcd = dialEtcd(t.Context(), n.addr.Addr(), a.currentTLSConfig, refuse)
	}
	if err := a.checkPrerequisites(); err == nil || !strings.Contains(err.Error(), "2379") || !strings.Contains(err.Error(), "1 of 3") {
		t.Errorf("checkPrerequisites() = %v; want an error about too few reachable nodes", err)
	}
	delete(a.vips, address)
	if err := a.checkPrerequisites(); err == nil || !strings.Contains(err.Error(), "VIP") {
		t.Errorf("checkPrerequisites() = %v; want an error about the missing VIP", err)
	}
}

// The agent starts before Talos has written the etcd certificates.
func TestReportsMissingCertificates(t *testing.T) {
	a := newLeaderAgent(t)
	a.Certificates = t.TempDir()
	ctx, cancel := context.WithCancel(t.Context())
	reported := ""
	a.Changed = func(s agentlog.State) {
		reported = s.Problem
		cancel()
	}
	if a.connectEtcd(ctx) || !strings.Contains(reported, "etcd certificates") {
		t.Errorf("reported %q; want missing etcd certificates", reported)
	}
	if !a.mu.TryLock() {
		t.Error("the agent's mutex is still locked, which prevents a retry")
	}
}

func TestReconcileReportsUnavailableEtcd(t *testing.T) {
	a := newLeaderAgent(t)
	a.local = dialEtcd(t.Context(), a.nodes[2].addr.Addr(), a.currentTLSConfig, refuse)
	for _, n := range a.nodes {
		n.etcd = a.local
	}
	reported := ""
	a.Changed = func(s agentlog.State) { reported = s.Problem }
	if a.reconcile(t.Context()); a.hasEtcd || !strings.Contains(reported, net.ErrClosed.Error()) {
		t.Errorf("hasEtcd = %t, reported %q; want false and a closed connection", a.hasEtcd, reported)
	}
}
