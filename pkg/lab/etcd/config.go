//go:build linux

// Package etcd runs a node's etcd: a real etcd server in a separate process, with mutual TLS for peers and
// clients. As on Talos, it has etcd's default heartbeat (100 ms) and election timeout (1000 ms), unless
// Config.Args changes them.
//
// Its exported names may change at any time.
package etcd

import (
	"net/netip"
	"net/url"
	"os/exec"
	"strings"
	"time"

	"github.com/vipctl/vipctl/pkg/lab/pki"
	"github.com/vipctl/vipctl/pkg/lab/process"
)

// The IANA-assigned etcd client and peer ports.
const (
	ClientPort = 2379
	PeerPort   = 2380
)

// Config is the configuration of one member of an etcd cluster.
type Config struct {
	Name string `json:"name"` // member name, which is the hostname on Talos
	// Dir is the data directory. A member with existing data ignores Peers.
	Dir  string     `json:"dir"`
	Addr netip.Addr `json:"addr"` // address advertised to peers and remote clients
	// Listen lists the addresses to listen on. The default is Addr. Loopback addresses serve only clients.
	Listen []netip.Addr  `json:"listen,omitempty"`
	Peers  []Peer        `json:"peers"` // members of the initial cluster, including this member
	Files  pki.EtcdFiles `json:"files"`
	// ClientPort and PeerPort default to the standard etcd ports. Setting them lets several members share an
	// address.
	ClientPort uint16 `json:"clientPort,omitempty"`
	PeerPort   uint16 `json:"peerPort,omitempty"`
	// Join makes a member without data join a running cluster. The member must already be in the cluster's
	// member list.
	Join bool `json:"join,omitempty"`
	// Stalled makes the member drop all peer messages once it is ready, so that its log does not advance.
	Stalled bool `json:"stalled,omitempty"`
	// Clock is the node's clock offset when the member starts. The offset is visible in lease IDs, which
	// encode the member's start time.
	Clock time.Duration `json:"clock,omitempty"`
	// Args holds extra etcd arguments by name. See ParseTimingArgs.
	Args map[string]string `json:"args,omitempty"`
}

// Peer is a member of the initial cluster.
type Peer struct {
	Name string     `json:"name"`
	Addr netip.Addr `json:"addr"`
	Port uint16     `json:"port,omitempty"` // 0 selects the default, PeerPort
}

// Command writes cfg to configPath and returns a command that runs the member as a child process. The caller
// must set ExtraFiles and start the command.
func Command(cfg Config, configPath string) (*exec.Cmd, error) {
	return process.CommandWithConfig(process.Etcd, configPath, cfg)
}

// PeerURL returns a member's URL for its peers.
func PeerURL(addr netip.Addr) string {
	u := Peer{Addr: addr}.url()
	return u.String()
}

// ClientURL returns a member's URL for clients.
func ClientURL(addr netip.Addr) string {
	u := httpsURL(addr, 0, ClientPort)
	return u.String()
}

func (c Config) clientURL(addr netip.Addr) url.URL { return httpsURL(addr, c.ClientPort, ClientPort) }

func (p Peer) url() url.URL { return httpsURL(p.Addr, p.Port, PeerPort) }

func (c Config) peerURL(addr netip.Addr) url.URL { return Peer{Addr: addr, Port: c.PeerPort}.url() }

// initialCluster returns the value of etcd's flag --initial-cluster: NAME=URL,...
func (c Config) initialCluster() string {
	members := make([]string, 0, len(c.Peers))
	for _, p := range c.Peers {
		u := p.url()
		members = append(members, p.Name+"="+u.String())
	}
	return strings.Join(members, ",")
}

func httpsURL(addr netip.Addr, port, otherwise uint16) url.URL {
	if port == 0 {
		port = otherwise
	}
	return url.URL{Scheme: "https", Host: netip.AddrPortFrom(addr, port).String()}
}
