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
)

// FromFiles returns the TLS configuration for a client of etcd from a directory in which Talos keeps such a certificate: that of etcd
// (/system/secrets/etcd) or of the kube-apiserver (/system/secrets/kubernetes/kube-apiserver). The latter's ca.crt is not etcd's.
func FromFiles(dir string) (*tls.Config, error) {
	caFile, client := filepath.Join(dir, "ca.crt"), filepath.Join(dir, "admin")
	if _, err := os.Stat(filepath.Join(dir, "etcd-client.crt")); err == nil {
		caFile, client = filepath.Join(dir, "etcd-client-ca.crt"), filepath.Join(dir, "etcd-client")
	}
	ca, err := os.ReadFile(caFile) //nolint:gosec // the user names the directory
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

// Leadership is what a member knows of etcd's leader, without asking the others.
type Leadership struct {
	Member uint64 // the ID of the one that was asked
	Leader uint64 // 0 if it knows of none
}

// Leadership asks the member who leads.
func (c *Conn) Leadership(ctx context.Context) (Leadership, error) {
	begun := time.Now()
	resp, err := pb.NewMaintenanceClient(c.conn).Status(ctx, &pb.StatusRequest{})
	return Leadership{resp.GetHeader().GetMemberId(), resp.GetLeader()}, explain(ctx, err, begun)
}

// Member is a voting etcd member.
//
// Member is not comparable, because Addrs is a slice. Programs written before that field was added
// must compare ID, and use ID as the map key.
type Member struct {
	ID   uint64
	Name string // on Talos, the host name of its node when etcd was started there
	Addr netip.Addr
	// Addrs are all addresses that it advertises, Addr among them.
	Addrs []netip.Addr
}

// Members returns the voting members that have started. It needs a majority.
func (c *Conn) Members(ctx context.Context) (members []Member, err error) {
	begun := time.Now()
	resp, err := pb.NewClusterClient(c.conn).MemberList(ctx, &pb.MemberListRequest{Linearizable: true})
	for _, m := range resp.GetMembers() {
		var addrs []netip.Addr // those for the other members first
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
	return members, explain(ctx, err, begun)
}
