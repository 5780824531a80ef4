//go:build integration || slow

package l2

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/mdlayher/packet"
	"golang.org/x/sys/unix"

	"github.com/vipctl/vipctl/pkg/lab/netns"
	"github.com/vipctl/vipctl/pkg/lab/truth"
)

// tap sends and receives entire frames on the link of a host. Their type is not used otherwise.
type tap struct {
	*packet.Conn
	t testing.TB
}

const testType = 0x88b5 // IEEE 802: local experimental EtherType 1

func (s *segment) tap(host string) tap {
	s.t.Helper()
	var conn *packet.Conn
	s.must(s.hosts[host].Do(func() error {
		link, err := net.InterfaceByName("eth0")
		if err != nil {
			return err
		}
		conn, err = packet.Listen(link, packet.Raw, testType, nil)
		return err
	}))
	s.t.Cleanup(func() { _ = conn.Close() })
	return tap{conn, s.t}
}

// broadcastFrame returns a frame of testType whose payload is n.
func broadcastFrame(n byte) []byte {
	return []byte{0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 2, 0, 0, 0, 0, 9, 0x88, 0xb5, n}
}

// send broadcasts a frame with the number.
func (c tap) send(n byte) { c.write(broadcastFrame(n)) }

func (c tap) write(frame []byte) {
	c.t.Helper()
	if _, err := c.WriteTo(frame, &packet.Addr{HardwareAddr: net.HardwareAddr(frame[:6])}); err != nil {
		c.t.Fatal(err)
	}
}

// receive returns the numbers of the frames that arrive within the time.
func (c tap) receive(within time.Duration) (numbers []byte) {
	c.t.Helper()
	buf := make([]byte, 100)
	_ = c.SetReadDeadline(time.Now().Add(within))
	for {
		_, _, err := c.ReadFrom(buf)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return numbers
		}
		if err != nil {
			c.t.Fatal(err)
		}
		numbers = append(numbers, buf[headerLen])
	}
}

// receiveAtLeast returns the numbers of the frames that arrive. It waits at least for the time, and until there are
// enough frames, because some can be late on a busy machine.
func (c tap) receiveAtLeast(many int, within time.Duration) (numbers []byte) {
	c.t.Helper()
	numbers = c.receive(within)
	for end := time.Now().Add(10 * time.Second); len(numbers) < many && time.Now().Before(end); {
		numbers = append(numbers, c.receive(within)...)
	}
	return numbers
}

// until waits for a condition.
func (s *segment) until(what string, holds func() bool) {
	s.t.Helper()
	for end := time.Now().Add(10 * time.Second); !holds(); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			s.t.Fatalf("after 10s it is still not true that %s", what)
		}
	}
}

// took returns how long a TCP connection from a to the address takes.
func (s *segment) took(addr string) time.Duration {
	s.t.Helper()
	begin := time.Now()
	if _, err := s.dial(addr, 10*time.Second); err != nil {
		s.t.Fatal(err)
	}
	return time.Since(begin)
}

func TestImpairDelaysOneWayOrBoth(t *testing.T) {
	s := newSegment(t)
	const delay = 60 * time.Millisecond
	s.wantAnswer("10.9.0.2", "b") // fills the ARP cache
	for name, row := range map[string]struct {
		ways []Way
		want time.Duration // at least
	}{
		"towards b": {[]Way{In}, delay},
		"from b":    {[]Way{Out}, delay},
		"both":      {[]Way{In, Out}, 2 * delay},
	} {
		for _, w := range row.ways {
			s.sw.Impair("b", w, Impairment{Delay: delay, Jitter: 5 * time.Millisecond, Seed: 1})
		}
		if got := s.took("10.9.0.2"); got < row.want {
			t.Errorf("%s: a connection took %v; want at least %v", name, got, row.want)
		}
		for _, w := range row.ways {
			s.sw.Impair("b", w, Impairment{})
		}
		s.until(name+" undone, a connection is quick again", func() bool { return s.took("10.9.0.2") < delay })
	}
}

func TestImpairKeepsOrderAndLosesFrames(t *testing.T) {
	s := newSegment(t)
	s.wantAnswer("10.9.0.2", "b") // the links have their carrier
	s.wantAnswer("10.9.0.3", "c")
	from, to, other := s.tap("a"), s.tap("b"), s.tap("c")
	all := make([]byte, 100)
	for i := range all {
		all[i] = byte(i)
	}
	s.sw.Impair("b", In, Impairment{Delay: 5 * time.Millisecond, Jitter: 30 * time.Millisecond, Seed: 1})
	for _, n := range all {
		from.send(n)
	}
	if got := to.receiveAtLeast(len(all), 100*time.Millisecond); !slices.Equal(got, all) {
		t.Errorf("frames that arrived with jitter: %v; want 0 to 99 in order", got)
	}
	if got := other.receiveAtLeast(len(all), 100*time.Millisecond); !slices.Equal(got, all) {
		t.Errorf("frames that arrived at the other host: %v; want 0 to 99", got)
	}
	s.sw.Impair("b", In, Impairment{Loss: 0.3, Seed: 1})
	for _, n := range all {
		from.send(n)
	}
	got := to.receiveAtLeast(50, 100*time.Millisecond)
	if len(got) < 50 || len(got) > 90 || !slices.IsSorted(got) {
		t.Errorf("frames that arrived with a loss of 30 %%: %v; want about 70 of them, in order", got)
	}
}

func TestDisconnectDropsDelayedFrames(t *testing.T) {
	const delay, slack = 200 * time.Millisecond, 100 * time.Millisecond
	for name, row := range map[string]struct {
		port    string // the port whose cable has the delay
		way     Way
		silence func(s *segment) // a silence while the frames are on their way
		want    []byte
	}{
		"the receiver is cut, frames on its cable": {
			port:    "b",
			way:     In,
			silence: func(s *segment) { s.ports["b"].Disconnect(); s.ports["b"].Reconnect() },
			want:    nil,
		},
		"the sender is cut, frames on its cable": {
			port:    "a",
			way:     Out,
			silence: func(s *segment) { s.ports["a"].Disconnect(); s.ports["a"].Reconnect() },
			want:    nil,
		},
		"the sender is cut, frames on the receiver's cable": {
			port:    "b",
			way:     In,
			silence: func(s *segment) { s.ports["a"].Disconnect(); s.ports["a"].Reconnect() },
			want:    nil,
		},
		"the receiver is unplugged": {
			port:    "b",
			way:     In,
			silence: func(s *segment) { s.must(s.sw.Unplug("b")); s.must(s.sw.Plug("b")) },
			want:    nil,
		},
		"a partition": {
			port:    "b",
			way:     In,
			silence: func(s *segment) { s.sw.Partition("a", "b") },
			want:    nil,
		},
		"the sender is closed": {
			port:    "a",
			way:     Out,
			silence: func(s *segment) { s.must(s.ports["a"].Close()) },
			want:    nil,
		},
		"another port is cut": {
			port:    "b",
			way:     In,
			silence: func(s *segment) { s.ports["c"].Disconnect() },
			want:    []byte{1, 2},
		},
		"a partition in the other direction": {
			port:    "b",
			way:     In,
			silence: func(s *segment) { s.sw.Partition("b", "a") },
			want:    []byte{1, 2},
		},
		"the delay is undone, frames still arrive": {
			port:    "b",
			way:     In,
			silence: func(s *segment) { s.sw.Impair("b", In, Impairment{}) },
			want:    []byte{1, 2},
		},
	} {
		t.Run(name, func(t *testing.T) {
			// The silence must happen before the frames are due, but the kernel can take long to close or
			// unplug a port.
			for range 10 {
				if got, took := acrossSilence(t, row.port, row.way, delay, slack, len(row.want), row.silence); took < delay {
					if !slices.Equal(got, row.want) {
						t.Errorf("frames after the silence: %v; want %v", got, row.want)
					}
					return
				}
			}
			t.Fatalf("in ten attempts the silence always took more than %v", delay)
		})
	}
}

// acrossSilence sends two frames from a to b over a cable with a delay, then silences a port. It returns the
// frames that arrived, and how long sending and silencing took.
func acrossSilence(t *testing.T, port string, way Way, delay, slack time.Duration, want int, silence func(*segment)) (got []byte, took time.Duration) {
	s := newSegment(t)
	defer s.close()
	s.wantAnswer("10.9.0.2", "b") // both links have their carrier
	to := s.tap("b")
	s.sw.Impair(port, way, Impairment{Delay: delay})
	begin := time.Now()
	// Pass the frames directly to the switch, so that both are queued before the silence. The queue length
	// would not prove this, because it also counts the last segments of the connection above.
	s.sw.handleIngressFrame(s.ports["a"], broadcastFrame(1))
	s.sw.handleIngressFrame(s.ports["a"], broadcastFrame(2))
	silence(s)
	took = time.Since(begin)
	return to.receiveAtLeast(want, delay+slack), took
}

func TestLoseARP(t *testing.T) {
	s := newSegment(t)
	s.wantAnswer("10.9.0.2", "b") // the links have their carrier
	from, to := s.tap("a"), s.arp("b")
	garp := announcement([4]byte{10, 9, 0, 50})
	other := announcement([4]byte{10, 9, 0, 51})
	watched := netip.MustParseAddr(vip)
	for _, step := range []struct {
		what  string
		do    func()
		frame []byte
		comes bool
	}{
		{what: "no fault", do: func() {}, frame: garp, comes: true},
		{what: "of another port", do: func() { s.sw.DropGratuitousARP("c", watched) }, frame: garp, comes: true},
		{what: "of this port", do: func() { s.sw.DropGratuitousARP("a", watched) }, frame: garp},
		{what: "another address", do: func() {}, frame: other, comes: true},
		{
			what:  "undone",
			do:    func() { s.sw.DropGratuitousARP("a"); s.sw.DropGratuitousARP("c") },
			frame: garp,
			comes: true,
		},
		{what: "of every port", do: func() { s.sw.DropGratuitousARP("", watched) }, frame: garp},
		{what: "undone again", do: func() { s.sw.DropGratuitousARP("") }, frame: garp, comes: true},
	} {
		step.do()
		from.write(step.frame)
		want := 0
		if step.comes {
			want = 1
		}
		if got := len(to.receiveAtLeast(want, 100*time.Millisecond)) > 0; got != step.comes {
			t.Errorf("%s: the announcement arrived = %v; want %v", step.what, got, step.comes)
		}
	}
	var lost []string
	s.log.mu.Lock()
	defer s.log.mu.Unlock()
	for _, e := range s.log.events {
		if e.Kind == truth.ARPLost {
			lost = append(lost, e.Node+" "+e.Detail)
		}
	}
	if want := []string{"a " + vip, "a " + vip}; !slices.Equal(lost, want) {
		t.Errorf("recorded as lost: %v; want %v", lost, want)
	}
}

// arp receives the ARP frames of a host.
func (s *segment) arp(host string) tap {
	s.t.Helper()
	var conn *packet.Conn
	s.must(s.hosts[host].Do(func() error {
		link, err := net.InterfaceByName("eth0")
		if err != nil {
			return err
		}
		conn, err = packet.Listen(link, packet.Raw, unix.ETH_P_ARP, nil)
		return err
	}))
	s.t.Cleanup(func() { _ = conn.Close() })
	return tap{conn, s.t}
}

// announcement returns the gratuitous ARP with which Talos announces a VIP.
func announcement(ip [4]byte) []byte {
	f := []byte{0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 2, 0, 0, 0, 0, 1, 8, 6, 0, 1, 8, 0, 6, 4, 0, 1}
	for range 2 {
		f = append(append(f, 2, 0, 0, 0, 0, 1), ip[:]...)
	}
	return f
}

func TestUnplugRemovesCarrier(t *testing.T) {
	s := newSegment(t)
	running := func() bool {
		var up bool
		s.must(s.hosts["b"].Do(func() error {
			link, err := net.InterfaceByName("eth0")
			if err != nil {
				return err
			}
			up = link.Flags&net.FlagRunning != 0
			return nil
		}))
		return up
	}
	s.wantAnswer("10.9.0.2", "b")
	s.must(s.sw.Unplug("b"))
	s.wantSilence("10.9.0.2")
	s.until("the link of an unplugged host has no carrier", func() bool { return !running() })
	// The cable remains unplugged when the host boots.
	s.must(s.ports["b"].Close())
	var err error
	s.must(netns.SetLinkUp("tb"))
	if s.ports["b"], err = s.sw.Attach("b", "tb"); err != nil {
		t.Fatal(err)
	}
	s.until("the host's link still has no carrier", func() bool { return !running() })
	s.must(s.sw.Plug("b"))
	s.until("the link of a plugged host is running", running) // the kernel reports it a little later
	s.wantAnswer("10.9.0.2", "b")
	if err := s.sw.Unplug("nobody"); err != nil {
		t.Errorf("Unplug(a port not attached) = %v; want nil", err)
	}
}
