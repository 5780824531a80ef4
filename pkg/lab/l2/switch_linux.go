// Package l2 implements a learning Ethernet switch in user space. The switch can disconnect and partition
// ports, and delay or drop frames, without any kernel modules. It also records when a watched address first
// accepts a connection.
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
// Forwarding holds a read lock on mu until the frame has been written to every destination port. Disconnect and
// Partition take the write lock, so no frame is in flight when they return. The lock is not held while a
// frame is delayed, so a delayed frame is checked again on delivery.
type Switch struct {
	truth      truth.Recorder
	responders *responderTracker

	mu         sync.RWMutex     // guards the following fields
	ports      map[string]*Port // by interface name; a host can have several ports
	partitions map[direction]struct{}
	cables     map[string]*cable // by port name
	// lostARP holds the addresses whose gratuitous ARP packets are dropped, by port. The key "" applies to
	// all ports.
	lostARP map[string][]netip.Addr
	refused map[string][]netip.Addr // source addresses that port security blocks, by port name
	// blockedTCP holds the ports whose TCP segments are dropped, by destination.
	blockedTCP map[netip.AddrPort][]string
	// blockedSYN holds the destinations to which new TCP connections are dropped.
	blockedSYN []netip.AddrPort
	firewalls  map[string]Firewall // by port name

	learned sync.Map // forwarding table that maps each learned MAC to its *Port
}

// direction is one direction of the traffic between two ports. It refers to the ports by name, because a
// partition can outlive them.
type direction struct{ from, to string }

// New returns a switch without ports. The switch records the first SYN-ACK from each watched address as
// truth.Answered. It records another event when a different port responds, or after ResetResponseTracking.
func New(recorder truth.Recorder, watch ...netip.AddrPort) *Switch {
	return &Switch{
		truth: recorder, responders: newResponderTracker(watch),
		ports: make(map[string]*Port), partitions: make(map[direction]struct{}),
		cables: make(map[string]*cable), lostARP: make(map[string][]netip.Addr), refused: make(map[string][]netip.Addr),
		blockedTCP: make(map[netip.AddrPort][]string), firewalls: make(map[string]Firewall),
	}
}

// Attach connects an interface to a new port. The interface must be up and in the calling thread's namespace.
// The port forwards frames until it is closed or the interface is deleted. Ports with the same name belong to
// one host and share their faults.
func (s *Switch) Attach(name, link string) (*Port, error) {
	conn, err := openPacketSocket(link)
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
	s.ports[link], p.cable = p, s.getOrCreateCable(name)
	unplugged := p.cable.unplugged
	s.mu.Unlock()
	go p.receive()
	if unplugged {
		if err := netns.SetLinkDown(link); err != nil {
			return nil, fmt.Errorf("failed to attach %s: %w", name, errors.Join(err, p.Close()))
		}
	}
	return p, nil
}

// ResetResponseTracking makes the switch record the port's next response as a first response, for example
// after the host has released the watched address.
func (s *Switch) ResetResponseTracking(port string) { s.responders.forgetPort(port) }

// handleIngressFrame applies the ingress faults to a frame that arrived on p, and then forwards the frame.
func (s *Switch) handleIngressFrame(p *Port, frame []byte) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if len(frame) < headerLen || !s.isActive(p) {
		return
	}
	if addr, lost := s.shouldDropGratuitousARP(p.name, frame); lost {
		s.truth.Record(truth.Event{Node: p.name, Kind: truth.ARPLost, Detail: addr.String()})
		return
	}
	if s.violatesPortSecurity(p.name, frame) || s.isBlockedTCP(p.name, frame) {
		return
	}
	line := &p.cable.lines[Out]
	switch wait, action := line.decideFrameAction(); action {
	case actionDrop:
	case actionForward:
		s.forwardOrFlood(p, frame)
	case actionDelay:
		s.delayFrame(line, wait, p, nil, frame)
	}
}

// forwardOrFlood sends a frame from p to the destination's port, or floods it to all ports if the destination is
// unknown. The caller must hold mu.
func (s *Switch) forwardOrFlood(p *Port, frame []byte) {
	dst, src := parseMACs(frame)
	if known, _ := s.learned.Load(src); known != p && !src.isMulticast() {
		s.learned.Store(src, p)
	}
	// Record the event before forwarding, so that it precedes the client's receipt of the response.
	if from, ok := parseSYNACK(frame); ok && s.responders.recordResponse(from, p.name) {
		s.truth.Record(truth.Event{Node: p.name, Kind: truth.Answered, Detail: from.Addr().String()})
	}
	if to, ok := s.learned.Load(dst); ok && !dst.isMulticast() {
		s.deliver(p, to.(*Port), frame)
		return
	}
	for _, to := range s.ports {
		s.deliver(p, to, frame)
	}
}

// deliver writes the frame to a port, subject to partitions and impairments. The caller must hold mu.
func (s *Switch) deliver(from, to *Port, frame []byte) {
	if !s.isActive(to) || !s.canForward(from, to) || s.isRefusedByHost(to.name, frame) {
		return
	}
	line := &to.cable.lines[In]
	switch wait, action := line.decideFrameAction(); action {
	case actionDrop:
	case actionForward:
		to.send(frame)
	case actionDelay:
		s.delayFrame(line, wait, from, to, frame)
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
