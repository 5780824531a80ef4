// Package l2 is a learning Ethernet switch in user space. It can cut ports, separate pairs of them, and delay
// or lose frames without kernel modules. It also records when a watched address first answers.
//
// Its exported names may change at any time.
package l2

import (
	"errors"
	"fmt"
	"net/netip"
	"sync"

	"github.com/vipctl/vipctl/pkg/lab/netns"
	"github.com/vipctl/vipctl/pkg/lab/truth"
)

// Switch forwards frames between its ports. It is safe for concurrent use.
//
// A frame is handled with mu locked for reading until it has been written to its last port. Cut and Partition
// lock mu for writing, so when they return, no frame is on its way any more. While a frame is delayed, mu is
// released; the frame is checked again when it is due.
type Switch struct {
	truth   truth.Recorder
	answers *answers

	mu         sync.RWMutex     // guards following
	ports      map[string]*Port // by link: a host can have several
	partitions map[direction]struct{}
	cables     map[string]*cable // by port's name
	// lostARP has the addresses whose gratuitous ARPs are dropped, by port; "" means all ports.
	lostARP map[string][]netip.Addr
	refused map[string][]netip.Addr // see Refuse, by port

	learned sync.Map // MAC -> *Port
}

// direction is one direction between two ports. It has their names, because it can outlive the ports
// themselves.
type direction struct{ from, to string }

// New returns a switch without ports. The first answer (SYN-ACK) of each of
// the watched addresses is recorded as truth.Answered, again whenever another
// port answers and after Forget.
func New(recorder truth.Recorder, watch ...netip.AddrPort) *Switch {
	return &Switch{
		truth: recorder, answers: newAnswers(watch),
		ports: make(map[string]*Port), partitions: make(map[direction]struct{}),
		cables: make(map[string]*cable), lostARP: make(map[string][]netip.Addr), refused: make(map[string][]netip.Addr),
	}
}

// Attach makes a port of the link, which must be up and in the namespace of
// the calling thread. Frames flow until the port is closed or its link is gone.
// All ports with the same name belong to one host, and have the same faults.
func (s *Switch) Attach(name, link string) (*Port, error) {
	conn, err := listen(link)
	if err != nil {
		return nil, fmt.Errorf("failed to attach %s: %w", name, err)
	}
	raw, err := conn.SyscallConn()
	if err != nil {
		_ = conn.Close()
		return nil, fmt.Errorf("failed to attach %s: %w", name, err)
	}
	p := &Port{name: name, link: link, sw: s, conn: conn, raw: raw, done: make(chan struct{})}
	s.mu.Lock()
	if s.ports[link] != nil {
		s.mu.Unlock()
		_ = conn.Close()
		return nil, fmt.Errorf("failed to attach %s: interface %s is already connected to a switch port", name, link)
	}
	s.ports[link], p.cable = p, s.cable(name)
	unplugged := p.cable.unplugged
	s.mu.Unlock()
	go p.receive()
	if unplugged {
		if err := netns.SetDown(link); err != nil {
			return nil, fmt.Errorf("failed to attach %s: %w", name, errors.Join(err, p.Close()))
		}
	}
	return p, nil
}

// Forget makes the switch record the next answer through the port again, for example after its host has lost
// the watched address.
func (s *Switch) Forget(port string) { s.answers.forget(port) }

// forward handles a frame that came in through p.
func (s *Switch) forward(p *Port, frame []byte) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if len(frame) < headerLen || !s.attached(p) {
		return
	}
	if addr, lost := s.losesARP(p.name, frame); lost {
		s.truth.Record(truth.Event{Node: p.name, Kind: truth.ARPLost, Detail: addr.String()})
		return
	}
	if s.refuses(p.name, frame) {
		return
	}
	line := &p.cable.lines[Out]
	switch wait, fate := line.admit(); fate {
	case passes:
		s.distribute(p, frame)
	case waits:
		s.delay(line, wait, p, nil, frame)
	}
}

// distribute sends a frame from p to its destination's port or, if that is unknown, to all ports. The caller
// holds mu.
func (s *Switch) distribute(p *Port, frame []byte) {
	dst, src := ends(frame)
	if known, _ := s.learned.Load(src); known != p && !src.group() {
		s.learned.Store(src, p)
	}
	// Record this before forwarding the frame, so that no client receives the answer earlier.
	if from, ok := synAck(frame); ok && s.answers.first(from, p.name) {
		s.truth.Record(truth.Event{Node: p.name, Kind: truth.Answered, Detail: from.Addr().String()})
	}
	if to, ok := s.learned.Load(dst); ok && !dst.group() {
		s.pass(p, to.(*Port), frame)
		return
	}
	for _, to := range s.ports {
		s.pass(p, to, frame)
	}
}

// pass writes the frame to a port, unless a fault prevents that. The caller holds mu.
func (s *Switch) pass(from, to *Port, frame []byte) {
	if !s.attached(to) || !s.connects(from, to) {
		return
	}
	line := &to.cable.lines[In]
	switch wait, fate := line.admit(); fate {
	case passes:
		to.send(frame)
	case waits:
		s.delay(line, wait, from, to, frame)
	}
}

func (s *Switch) detach(p *Port) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ports[p.link] == p {
		delete(s.ports, p.link)
	}
	s.learned.Range(func(mac, port any) bool {
		if port == p {
			s.learned.Delete(mac)
		}
		return true
	})
}
