package l2

import (
	"bytes"
	"errors"
	"net/netip"
	"slices"
	"time"

	"github.com/vipctl/vipctl/pkg/lab/netns"
	"github.com/vipctl/vipctl/pkg/lab/truth"
)

// Port faults can be set before the port is attached, and persist when the port is reattached, just as a
// faulty cable stays faulty when its host reboots.

// cable is the connection between a host and its port.
type cable struct {
	lines     [2]line // one line per direction, indexed by Way
	unplugged bool    // guarded by the switch's mu
}

// getOrCreateCable returns the cable for the named port, creating it if needed. The caller must hold mu for writing.
func (s *Switch) getOrCreateCable(port string) *cable {
	c := s.cables[port]
	if c == nil {
		c = &cable{}
		s.cables[port] = c
	}
	return c
}

// Partition drops the frames from one port to another, but not those in the other direction.
func (s *Switch) Partition(from, to string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.partitions[direction{from, to}] = struct{}{}
}

// HealPartition undoes Partition, in the same direction only.
func (s *Switch) HealPartition(from, to string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.partitions, direction{from, to})
}

// Impair sets the delay and loss for one direction of a port's cable, replacing any previous impairment.
// Frames that are already queued are still delivered.
func (s *Switch) Impair(port string, way Way, i Impairment) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.getOrCreateCable(port).lines[way].setImpairment(i)
}

// DropGratuitousARP drops gratuitous ARP packets for addrs that arrive on the port, and records each as
// truth.ARPLost. An empty port name matches every port. Calling DropGratuitousARP without addresses removes
// the filter.
func (s *Switch) DropGratuitousARP(port string, addrs ...netip.Addr) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lostARP[port] = addrs
}

// shouldDropGratuitousARP reports whether a frame that arrived on the port is a gratuitous ARP that must be
// dropped. The caller must hold mu.
func (s *Switch) shouldDropGratuitousARP(port string, frame []byte) (netip.Addr, bool) {
	if len(s.lostARP) == 0 {
		return netip.Addr{}, false
	}
	addr, ok := parseGratuitousARP(frame)
	return addr, ok && (slices.Contains(s.lostARP[port], addr) || slices.Contains(s.lostARP[""], addr))
}

// BlockSourceAddrs emulates port security by dropping the frames that arrive on the port with one of addrs as
// their source. Calling BlockSourceAddrs without addresses removes the filter.
func (s *Switch) BlockSourceAddrs(port string, addrs ...netip.Addr) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refused[port] = addrs
}

// violatesPortSecurity reports whether a frame that arrived on the port has a refused source address. The
// caller must hold mu.
func (s *Switch) violatesPortSecurity(port string, frame []byte) bool {
	if len(s.refused) == 0 {
		return false
	}
	sender, advertised := parseSourceAddrs(frame)
	return slices.Contains(s.refused[port], sender) || slices.Contains(s.refused[port], advertised)
}

// BlockTCP emulates a firewall by dropping the TCP segments for dst that arrive on one of the ports. Calling
// BlockTCP without ports removes the filter.
func (s *Switch) BlockTCP(dst netip.AddrPort, ports ...string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.blockedTCP[dst] = ports
}

// BlockNewTCP emulates a stateful firewall by dropping the SYN segments for the destinations. It replaces the
// destinations of the previous call.
func (s *Switch) BlockNewTCP(dsts ...netip.AddrPort) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.blockedSYN = dsts
}

// isBlockedTCP reports whether a frame that arrived on the port matches a BlockTCP or BlockNewTCP filter. The
// caller must hold mu.
func (s *Switch) isBlockedTCP(port string, frame []byte) bool {
	if len(s.blockedTCP) == 0 && len(s.blockedSYN) == 0 {
		return false
	}
	dst, flags := parseTCPDestination(frame)
	if flags&flagSYN != 0 && slices.Contains(s.blockedSYN, dst) {
		return true
	}
	return slices.Contains(s.blockedTCP[dst], port)
}

// Firewall reports whether a host accepts a new TCP connection from the source to one of its TCP ports.
type Firewall func(source netip.Addr, port uint16) bool

// SetFirewall sets the firewall of the host behind the port.
func (s *Switch) SetFirewall(port string, accepts Firewall) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.firewalls[port] = accepts
}

// isRefusedByHost reports whether the frame opens a connection that the firewall of the host behind the port
// drops. The caller must hold mu.
func (s *Switch) isRefusedByHost(port string, frame []byte) bool {
	dst, flags := parseTCPDestination(frame)
	if flags&(flagSYN|flagACK) != flagSYN {
		return false
	}
	source, _ := parseSourceAddrs(frame)
	accepts := s.firewalls[port]
	return accepts != nil && !accepts(source, dst.Port())
}

// Unplug disconnects every port with the given name, so that the host's interfaces lose carrier. It must be
// called in the namespace in which the ports were attached.
func (s *Switch) Unplug(port string) error {
	s.mu.Lock()
	s.getOrCreateCable(port).unplugged = true
	links := s.interfacesForPort(port)
	for _, link := range links {
		s.ports[link].disconnects++
	}
	s.mu.Unlock()
	s.truth.Record(truth.Event{Node: port, Kind: truth.LinkCut, Detail: "unplugged"})
	return forEachLink(links, netns.SetLinkDown)
}

// Plug undoes Unplug and restores carrier. It must be called in the same namespace as Unplug.
func (s *Switch) Plug(port string) error {
	s.mu.Lock()
	s.getOrCreateCable(port).unplugged = false
	links := s.interfacesForPort(port)
	s.mu.Unlock()
	s.truth.Record(truth.Event{Node: port, Kind: truth.LinkRestored, Detail: "plugged in"})
	return forEachLink(links, netns.SetLinkUp)
}

// interfacesForPort returns the interfaces of the ports with the given name. The caller must hold mu.
func (s *Switch) interfacesForPort(port string) (links []string) {
	for link, p := range s.ports {
		if p.name == port {
			links = append(links, link)
		}
	}
	return links
}

func forEachLink(links []string, do func(string) error) error {
	var errs []error
	for _, link := range links {
		errs = append(errs, do(link))
	}
	return errors.Join(errs...)
}

// delayFrame queues a frame on the line. The frame is dropped if its source or destination port is disconnected
// before delivery. to is nil if the destination has not been determined yet. The caller must hold mu.
func (s *Switch) delayFrame(l *line, wait time.Duration, from, to *Port, frame []byte) {
	frame = bytes.Clone(frame)
	sent, expected := from.disconnects, uint64(0)
	if to != nil {
		expected = to.disconnects
	}
	l.enqueue(wait, func() {
		s.mu.RLock()
		defer s.mu.RUnlock()
		switch {
		case !s.isActive(from) || from.disconnects != sent:
		case to == nil:
			s.forwardOrFlood(from, frame)
		case s.isActive(to) && to.disconnects == expected && s.canForward(from, to):
			to.send(frame)
		}
	})
}

// isActive reports whether the port is attached and neither cut nor unplugged. The caller must hold mu.
func (s *Switch) isActive(p *Port) bool {
	return s.ports[p.link] == p && !p.cut && !p.cable.unplugged
}

// canForward reports whether the two ports are distinct and not partitioned. The caller must hold mu.
func (s *Switch) canForward(from, to *Port) bool {
	_, partitioned := s.partitions[direction{from.name, to.name}]
	return !partitioned && from != to
}
