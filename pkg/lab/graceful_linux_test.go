//go:build slow

package lab

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/lab/truth"
)

// TestGracefulFailovers reboots the owner, or restarts its kubelet, seven times.
func TestGracefulFailovers(t *testing.T) {
	l := startAlone(t)
	r := reach{t, l}
	owner := soleHolder(t, l)
	var outages []time.Duration
	for i := range 10 {
		m := move{how: "kubelet restart", from: owner}
		if i%3 == 0 { // a reboot takes longer
			m.how = "reboot"
		}
		stop := probe(t, l, "10.5.0.50:6443", 5*time.Millisecond)
		time.Sleep(100 * time.Millisecond) // the prober's samples before the move
		m.began = truth.Now()
		orderMove(t, r, m)
		m.to = movedFrom(t, l, m)
		time.Sleep(100 * time.Millisecond) // and after it
		samples := stop()
		awaitQueue(t, l, m)
		all := events(t, l)
		m.removed = firstSince(all, m.began, m.from, truth.AddressRemoved)
		m.added = firstSince(all, m.began, m.to, truth.AddressAdded)
		m.answered = firstSince(all, m.began, m.to, truth.Answered)
		var err error
		if m.outage, err = gap(samples, m.began); err != nil {
			t.Error(err)
		}
		t.Log(m)
		judgeGraceful(t, m, all)
		outages = append(outages, m.outage)
		owner = m.to
	}
	slices.Sort(outages)
	t.Logf("outages at a probe interval of 5 ms: %v", outages)
	// Some 10 ms on an idle machine. Waiting for a lease to expire would take 2 s.
	if median := outages[len(outages)/2]; median >= 300*time.Millisecond {
		t.Errorf("the median outage of ten graceful moves = %v; want less than 300 ms", median)
	}
}

// orderMove gives the order to the owner's own API.
func orderMove(t *testing.T, r reach, m move) {
	t.Helper()
	c := r.talos(addrOf(m.from), "admin")
	var err error
	if m.how == "reboot" {
		err = c.Reboot(t.Context())
	} else {
		_, err = c.ServiceRestart(t.Context(), "kubelet")
	}
	if err != nil {
		t.Fatalf("%s of %s = %v", m.how, m.from, err)
	}
}

// addrOf returns the address that the lab gives to a control plane.
func addrOf(node string) string {
	return fmt.Sprintf("10.5.0.%d", int(node[len("cp-")]-'1')+firstNodeHost)
}

// judgeGraceful checks that a move goes as on Talos: the old owner removes the address before the new one adds
// it. In a reboot this happens in the first phase, before any process has ended.
func judgeGraceful(t *testing.T, m move, all []truth.Event) {
	t.Helper()
	// The event that the address was added has a late time, perhaps after the first answer.
	if m.removed == 0 || m.added <= m.removed || m.answered <= m.removed {
		t.Errorf("%v: want the address removed, then added elsewhere, where it answers", m)
	}
	if expired := slices.IndexFunc(all, func(e truth.Event) bool { return e.At >= m.began && e.At <= m.added && e.Kind == truth.LeaseExpired }); expired >= 0 {
		t.Errorf("%v: %v; want a resignation, not an expired lease", m, all[expired])
	}
	if m.how != "reboot" {
		return
	}
	first, ended := phase(all, m, truth.PhaseStart), phase(all, m, truth.PhaseEnd)
	if first.Detail != "cleanup" || ended.Detail != "cleanup" || m.removed < first.At || m.removed > ended.At {
		t.Errorf("%v: the first phase was %q from %v to %v (%q); want the address removed in the phase cleanup", m, first.Detail, first.At, ended.At, ended.Detail)
	}
	if killed := firstSince(all, m.began, m.from, truth.ProcessKilled); killed <= m.removed {
		t.Errorf("%v: the first process ended at %v; want the address removed before, at %v", m, killed, m.removed)
	}
}

// phase returns the first event of that kind in the old owner's sequence.
func phase(all []truth.Event, m move, kind truth.Kind) truth.Event {
	i := slices.IndexFunc(all, func(e truth.Event) bool { return e.At >= m.began && e.Node == m.from && e.Kind == kind })
	if i < 0 {
		return truth.Event{}
	}
	return all[i]
}

// awaitQueue waits until the old owner is a candidate again.
func awaitQueue(t *testing.T, l *Lab, m move) {
	t.Helper()
	eventually(t, m.from+" is in the queue again", func() bool {
		all := events(t, l)
		return firstSince(all, m.began, m.from, truth.LeaseGranted) != 0 &&
			(m.how != "reboot" || firstSince(all, m.began, m.from, truth.Booted) != 0)
	})
}
