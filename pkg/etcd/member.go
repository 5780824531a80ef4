package etcd

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/vipctl/vipctl/internal/util/userfile"
)

// maxCredentialSize is the size limit for a certificate or key file, in bytes.
const maxCredentialSize = 1 << 20

// FromFiles loads the TLS configuration for an etcd client from a Talos secrets directory:
// /system/secrets/etcd or /system/secrets/kubernetes/kube-apiserver. In the second directory, ca.crt is not
// the etcd CA, so the etcd-client files are used. The CA file may hold several certificates.
func FromFiles(dir string) (*tls.Config, error) {
	caFile, client := filepath.Join(dir, "ca.crt"), filepath.Join(dir, "admin")
	if _, err := os.Stat(filepath.Join(dir, "etcd-client.crt")); err == nil {
		caFile, client = filepath.Join(dir, "etcd-client-ca.crt"), filepath.Join(dir, "etcd-client")
	}
	for _, path := range []string{caFile, client + ".crt", client + ".key"} {
		if _, err := os.Stat(path); err != nil {
			continue // reported when the file is read
		}
		if err := userfile.Check(path, maxCredentialSize); err != nil {
			return nil, err
		}
	}
	ca, err := os.ReadFile(caFile) // the user names the directory
	if err != nil {
		return nil, err
	}
	pair, err := tls.LoadX509KeyPair(client+".crt", client+".key")
	if err != nil {
		return nil, err
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(ca) {
		return nil, fmt.Errorf("no certificate found in %s", caFile)
	}
	return &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{pair}, MinVersion: tls.VersionTLS12}, nil
}

// Leadership is one member's local view of the etcd leader.
type Leadership struct {
	Member uint64 // the ID of the queried member
	Leader uint64 // 0 if the member has no leader
}

// Leadership queries the member for its current leader.
func (c *Conn) Leadership(ctx context.Context) (Leadership, error) {
	started := time.Now()
	resp, err := pb.NewMaintenanceClient(c.conn).Status(ctx, &pb.StatusRequest{})
	return Leadership{resp.GetHeader().GetMemberId(), resp.GetLeader()}, classifyError(ctx, err, started)
}

// Member is a voting etcd member.
//
// Member is not comparable, because Addrs is a slice. Programs written before that field was added
// must compare ID, and use ID as the map key.
type Member struct {
	ID   uint64
	Name string // on Talos, the node's hostname at the time etcd started
	Addr netip.Addr
	// Addrs lists all addresses that the member advertises, including Addr.
	Addrs []netip.Addr
}

// Members returns the voting members that have started. It requires quorum.
func (c *Conn) Members(ctx context.Context) (members []Member, err error) {
	started := time.Now()
	resp, err := pb.NewClusterClient(c.conn).MemberList(ctx, &pb.MemberListRequest{Linearizable: true})
	for _, m := range resp.GetMembers() {
		var addrs []netip.Addr // peer addresses first
		for _, advertised := range slices.Concat(m.GetPeerURLs(), m.GetClientURLs()) {
			at, urlErr := url.Parse(advertised)
			if urlErr != nil {
				continue
			}
			if addr, addrErr := netip.ParseAddr(at.Hostname()); addrErr == nil && !slices.Contains(addrs, addr) {
				addrs = append(addrs, addr)
			}
		}
		if len(addrs) > 0 && !m.GetIsLearner() && m.GetName() != "" {
			members = append(members, Member{m.GetID(), m.GetName(), addrs[0], addrs})
		}
	}
	return members, classifyError(ctx, err, started)
}
