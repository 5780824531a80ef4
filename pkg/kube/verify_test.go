package kube

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"net/netip"
	"testing"
	"time"

	"k8s.io/client-go/rest"
)

func TestVerifyAsKubectl(t *testing.T) {
	ca := issue(t, nil, x509.Certificate{})
	roots := x509.NewCertPool()
	roots.AddCert(ca.Leaf)
	withoutVIP := issue(t, ca, x509.Certificate{DNSNames: []string{"localhost", "api.example"}, IPAddresses: []net.IP{net.ParseIP("192.0.2.2")}})
	for name, tt := range map[string]struct {
		server, serverName, vip string
		isInsecure, needsPlugin bool
		want                    string
	}{
		"the VIP":                  {server: "192.0.2.50", vip: "192.0.2.50", want: "rejected"},
		"an exec plugin":           {server: "192.0.2.50", vip: "192.0.2.50", needsPlugin: true, want: "rejected"},
		"a node's address":         {server: "192.0.2.2", vip: "192.0.2.50", want: "rejected"},
		"a DNS name of the VIP":    {server: "localhost", vip: "127.0.0.1", want: "accepted"},
		"the VIP with a name":      {server: "192.0.2.50", serverName: "api.example", vip: "192.0.2.50", want: "accepted"},
		"the VIP with a new name":  {server: "192.0.2.50", serverName: "new.example", vip: "192.0.2.50", want: "rejected"},
		"the name of another host": {server: "localhost", vip: "192.0.2.50", want: "not verified"},
		"a node with a name":       {server: "192.0.2.2", serverName: "cp-1", vip: "192.0.2.50", want: "not verified"},
		"a tunnel":                 {server: "127.0.0.1", vip: "192.0.2.50", want: "not verified"},
		"no CA":                    {server: "192.0.2.50", vip: "192.0.2.50", isInsecure: true, want: "not verified"},
	} {
		cfg := &Config{Server: "https://" + tt.server + ":6443", full: &rest.Config{ServerName: tt.serverName}}
		if !tt.isInsecure {
			cfg.roots = roots
		}
		if tt.needsPlugin { // a context of the default kubeconfig that the probes cannot use
			cfg = &Config{current: cfg}
		}
		got := "not verified"
		if verify := newClient(t, cfg).VerifyAsKubectl(t.Context(), netip.MustParseAddr(tt.vip)); verify != nil {
			got = "accepted"
			if verify(tls.ConnectionState{PeerCertificates: []*x509.Certificate{withoutVIP.Leaf}}) != nil {
				got = "rejected"
			}
		}
		if got != tt.want {
			t.Errorf("%s: a certificate without the VIP is %s; want %s", name, got, tt.want)
		}
	}
}

func TestKubectlRejectsACertificateOutsideItsValidity(t *testing.T) {
	ca, vip := issue(t, nil, x509.Certificate{}), netip.MustParseAddr("192.0.2.50")
	cfg := &Config{Server: "https://192.0.2.50:6443", full: &rest.Config{}, roots: x509.NewCertPool()}
	cfg.roots.AddCert(ca.Leaf)
	verify := newClient(t, cfg).VerifyAsKubectl(t.Context(), vip)
	for name, template := range map[string]x509.Certificate{
		"not valid yet": {NotBefore: time.Now().Add(time.Minute)},
		"expired":       {NotAfter: time.Now().Add(-time.Minute)},
	} {
		template.IPAddresses = []net.IP{vip.AsSlice()}
		err := verify(tls.ConnectionState{PeerCertificates: []*x509.Certificate{issue(t, ca, template).Leaf}})
		if invalid, ok := errors.AsType[x509.CertificateInvalidError](err); !ok || invalid.Reason != x509.Expired {
			t.Errorf("%s: error = %v; want one about the validity period", name, err)
		}
	}
}
