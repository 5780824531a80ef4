package pki

import (
	"crypto/tls"
	"net/netip"
	"path/filepath"
	"time"
)

// EtcdFiles holds the paths of a node's etcd PEM files. The file names match Talos, and a single CA signs all
// certificates.
type EtcdFiles struct {
	CA         string `json:"ca"`
	Cert       string `json:"cert"` // serving certificate for the client port
	Key        string `json:"key"`
	PeerCert   string `json:"peerCert"` // used as both server and client certificate for peer connections
	PeerKey    string `json:"peerKey"`
	ClientCert string `json:"clientCert"` // client certificate for etcd clients on this node
	ClientKey  string `json:"clientKey"`
}

// WriteEtcdFiles issues a node's etcd certificates and writes them to dir, creating it if needed. ips must list
// the node's addresses, because an etcd member rejects a peer whose certificate does not include the peer's
// source address.
func (c *Cluster) WriteEtcdFiles(dir, hostname string, ips []netip.Addr) (EtcdFiles, error) {
	authority := c.bundle.Certs.Etcd
	hosts, addrs := nodeSANs(hostname, ips)
	// The server certificate also allows client authentication, because etcd's gRPC gateway uses it to
	// connect to the client port.
	server, err := issue(authority, leaf{commonName: hostname, hosts: hosts, ips: addrs, usage: bothAuth, ttl: year})
	if err != nil {
		return EtcdFiles{}, err
	}
	peer, err := issue(authority, leaf{commonName: hostname, hosts: hosts, ips: addrs, usage: bothAuth, ttl: year})
	if err != nil {
		return EtcdFiles{}, err
	}
	// The client certificate has no SANs, because a client can connect from any address.
	client, err := issue(authority, leaf{commonName: "talos", usage: clientAuth, ttl: year})
	if err != nil {
		return EtcdFiles{}, err
	}
	d := directory{path: dir}
	files := EtcdFiles{CA: d.write("ca.crt", authority.Crt)}
	files.Cert, files.Key = d.writePair("server", server)
	files.PeerCert, files.PeerKey = d.writePair("peer", peer)
	files.ClientCert, files.ClientKey = d.writePair("admin", client)
	return files, d.err
}

// RenewEtcdPeerCertificate issues a new etcd peer certificate and overwrites the files. A negative ttl yields
// a certificate that expired that long ago.
func (c *Cluster) RenewEtcdPeerCertificate(files EtcdFiles, hostname string, ips []netip.Addr, ttl time.Duration) error {
	hosts, addrs := nodeSANs(hostname, ips)
	peer, err := issue(c.bundle.Certs.Etcd, leaf{commonName: hostname, hosts: hosts, ips: addrs, usage: bothAuth, ttl: ttl})
	if err != nil {
		return err
	}
	d := directory{path: filepath.Dir(files.PeerCert)}
	d.writePair("peer", peer)
	return d.err
}

// ClientTLS loads the TLS configuration for an etcd client.
func (f EtcdFiles) ClientTLS() (*tls.Config, error) {
	return loadClientTLS(f.CA, f.ClientCert, f.ClientKey)
}
