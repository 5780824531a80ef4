//go:build slow

package lab

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/lab/truth"
)

// TestGracefulFailovers checks ten failovers, each triggered by rebooting the owner or restarting its kubelet.
func TestGracefulFailovers(t *testing.T) {
	l := start(t)
	r := labClient{t, l}
	owner := requireOwnerName(t, l)
	for i := range 10 {
		m := failoverRecord{trigger: "kubelet restart", from: owner}
		if i%3 == 0 { // a reboot takes longer
			m.trigger = "reboot"
		}
		stop := startProber(t, l, "10.5.0.50:6443", 5*time.Millisecond)
		time.Sleep(100 * time.Millisecond) // collect samples before the failover
		m.began = truth.Now()
		triggerFailover(t, r, m)
		m.to = awaitNewOwner(t, l, m)
		time.Sleep(100 * time.Millisecond) // collect samples after the failover
		samples := stop()
		awaitCandidacy(t, l, m)
		all := events(t, l)
		m.removed = firstEventTime(all, m.began, m.from, truth.AddressRemoved)
		m.added = firstEventTime(all, m.began, m.to, truth.AddressAdded)
		m.answered = firstEventTime(all, m.began, m.to, truth.Answered)
		var err error
		if m.outage, err = longestGap(samples, m.began); err != nil {
			t.Error(err)
		}
		t.Log(m)
		checkGracefulFailover(t, m, all)
		owner = m.to
	}
}

// triggerFailover requests the reboot or kubelet restart through the owner's own Talos API.
func triggerFailover(t *testing.T, r labClient, m failoverRecord) {
	t.Helper()
	c := r.talos(controlPlaneAddr(m.from), "admin")
	var err error
	if m.trigger == "reboot" {
		err = c.Reboot(t.Context())
	} else {
		_, err = c.ServiceRestart(t.Context(), "kubelet")
	}
	if err != nil {
		t.Fatalf("%s of %s = %v", m.trigger, m.from, err)
	}
}

// controlPlaneAddr returns the address that the lab assigns to a control plane node.
func controlPlaneAddr(node string) string {
	return fmt.Sprintf("10.5.0.%d", int(node[len("cp-")]-'1')+firstNodeHost)
}

// checkGracefulFailover checks that a failover follows the same order as on Talos: the old owner removes the
// address before the new owner adds it. During a reboot, the removal happens in the first phase, before any
// process exits.
func checkGracefulFailover(t *testing.T, m failoverRecord, all []truth.Event) {
	t.Helper()
	// The AddressAdded event is timestamped late, possibly after the new owner's first response.
	if m.removed == 0 || m.added <= m.removed || m.answered <= m.removed {
		t.Errorf("%v: want the address removed, then added elsewhere, where it answers", m)
	}
	if expired := slices.IndexFunc(all, func(e truth.Event) bool { return e.At >= m.began && e.At <= m.added && e.Kind == truth.LeaseExpired }); expired >= 0 {
		t.Errorf("%v: %v; want a resignation, not an expired lease", m, all[expired])
	}
	if m.trigger != "reboot" {
		return
	}
	first, ended := firstOwnerEvent(all, m, truth.PhaseStart), firstOwnerEvent(all, m, truth.PhaseEnd)
	if first.Detail != "cleanup" || ended.Detail != "cleanup" || m.removed < first.At || m.removed > ended.At {
		t.Errorf("%v: the first phase was %q from %v to %v (%q); want the address removed in the phase cleanup",
			m, first.Detail, first.At, ended.At, ended.Detail)
	}
	if killed := firstEventTime(all, m.began, m.from, truth.ProcessKilled); killed <= m.removed {
		t.Errorf("%v: the first process ended at %v; want the address removed before, at %v", m, killed, m.removed)
	}
}

// firstOwnerEvent returns the old owner's first event of the given kind since the failover began.
func firstOwnerEvent(all []truth.Event, m failoverRecord, kind truth.Kind) truth.Event {
	i := slices.IndexFunc(all, func(e truth.Event) bool { return e.At >= m.began && e.Node == m.from && e.Kind == kind })
	if i < 0 {
		return truth.Event{}
	}
	return all[i]
}

// awaitCandidacy waits until the old owner has rejoined the election.
func awaitCandidacy(t *testing.T, l *Lab, m failoverRecord) {
	t.Helper()
	eventually(t, m.from+" is in the queue again", func() bool {
		all := events(t, l)
		return firstEventTime(all, m.began, m.from, truth.LeaseGranted) != 0 &&
			(m.trigger != "reboot" || firstEventTime(all, m.began, m.from, truth.Booted) != 0)
	})
}
