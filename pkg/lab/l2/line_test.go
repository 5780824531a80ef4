//go:build linux && (integration || slow)

package l2

import (
	"net/netip"
	"slices"
	"sync"
	"testing"
	"time"
)

func TestLineLosesSameFrames(t *testing.T) {
	lost := func(i Impairment) (which []int) {
		var l line
		l.setImpairment(i)
		for n := range 1000 {
			if _, f := l.decideFrameAction(); f == actionDrop {
				which = append(which, n)
			}
		}
		return which
	}
	first := lost(Impairment{Loss: 0.2, Seed: 7})
	if len(first) < 150 || len(first) > 250 {
		t.Errorf("%d of 1000 frames are lost at 20 %%; want about 200", len(first))
	}
	if again := lost(Impairment{Loss: 0.2, Seed: 7}); !slices.Equal(first, again) {
		t.Errorf("frames lost with the same seed = %v, then %v; want the same", first, again)
	}
	if other := lost(Impairment{Loss: 0.2, Seed: 8}); slices.Equal(first, other) {
		t.Error("another seed loses the same frames")
	}
	if all := lost(Impairment{Loss: 1}); len(all) != 1000 {
		t.Errorf("%d of 1000 frames are lost at 100 %%; want all", len(all))
	}
	if none := lost(Impairment{}); len(none) != 0 {
		t.Errorf("%d frames are lost on a line without an impairment; want none", len(none))
	}
}

func TestLineKeepsFramesInOrder(t *testing.T) {
	var (
		l    line
		mu   sync.Mutex // guards got
		got  []int
		wg   sync.WaitGroup
		want []int
	)
	add := func(n int) {
		wait, f := l.decideFrameAction()
		if f != actionDelay {
			t.Fatalf("admit(frame %d) = %v, %v; want it to wait", n, wait, f)
		}
		wg.Add(1)
		want = append(want, n)
		l.enqueue(wait, func() {
			defer wg.Done()
			mu.Lock()
			defer mu.Unlock()
			got = append(got, n)
		})
	}
	begin := time.Now()
	l.setImpairment(Impairment{Delay: 50 * time.Millisecond, Jitter: 20 * time.Millisecond, Seed: 1})
	for n := range 100 {
		add(n)
	}
	l.setImpairment(Impairment{})
	add(100) // behind the frames on the line, although the impairment has ended
	wg.Wait()
	if took := time.Since(begin); !slices.Equal(got, want) || took < 50*time.Millisecond {
		t.Errorf("frames that arrived after %v: %v; want all in order, and none early", took, got)
	}
	for end := time.Now().Add(10 * time.Second); l.impaired.Load(); {
		if time.Now().After(end) {
			t.Fatal("frames wait on an empty line without an impairment")
		}
	}
}

func TestLineHasLimit(t *testing.T) {
	var l line
	l.setImpairment(Impairment{Delay: time.Hour})
	l.queue = make([]delayedFrame, maxQueue)
	if _, f := l.decideFrameAction(); f != actionDrop {
		t.Errorf("admit() on a full line = %v; want actionDrop", f)
	}
}

func TestParseGratuitousARP(t *testing.T) {
	const (
		head  = "ffffffffffff" + "020000000032" + "0806" + "0001" + "0800" + "0604"
		mac   = "020000000032"
		vip   = "0a050032"
		other = "0a050001"
	)
	addr := netip.MustParseAddr("10.5.0.50")
	for name, row := range map[string]struct {
		frame []byte
		want  netip.Addr // the zero value means none
	}{
		"a request as Talos sends it": {frame(t, head, "0001", mac, vip, mac, vip), addr},
		"a reply":                     {frame(t, head, "0002", mac, vip, "ffffffffffff", vip), addr},
		"a normal request":            {frame(t, head, "0001", mac, other, "000000000000", vip), netip.Addr{}},
		"a probe":                     {frame(t, head, "0001", mac, "00000000", "000000000000", vip), netip.Addr{}},
		"the address 0.0.0.0":         {frame(t, head, "0001", mac, "00000000", mac, "00000000"), netip.Addr{}},
		"cut short":                   {frame(t, head, "0001", mac, vip, mac, "0a0500"), netip.Addr{}},
		"of another protocol":         {frame(t, "ffffffffffff0200000000320806000186dd0604", "0001", mac, vip, mac, vip), netip.Addr{}},
		"TCP":                         {frame(t, ethernet4, ipv4Head, tcpHead, "12", tcpTail), netip.Addr{}},
	} {
		if got, ok := parseGratuitousARP(row.frame); ok != row.want.IsValid() || ok && got != row.want {
			t.Errorf("parseGratuitousARP(%s) = %v, %v; want %v", name, got, ok, row.want)
		}
	}
}
