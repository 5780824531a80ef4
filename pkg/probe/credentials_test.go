package probe

import (
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/vipctl/vipctl/pkg/outage"
)

type staticToken string

func (s staticToken) Token() string { return string(s) }

func TestOnlyVerifiedServersReceiveCredentials(t *testing.T) {
	type request struct {
		Authorization  string
		HasCertificate bool
	}
	authenticated := request{Authorization: "Bearer secret", HasCertificate: true}
	for _, tt := range []struct {
		name   string
		verify func(tls.ConnectionState) error
		want   []request // of API and then of Reused
	}{
		{name: "verified", verify: func(tls.ConnectionState) error { return nil }, want: []request{authenticated, authenticated}},
		{name: "rejected", verify: func(tls.ConnectionState) error { return errors.New("unknown CA") }, want: []request{{}}},
		{name: "no verification", want: []request{{HasCertificate: true}, {HasCertificate: true}}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			requests := make(chan request, 2)
			addr := startAPIServer(t, newCertificate(t), func(_ http.ResponseWriter, r *http.Request) {
				requests <- request{Authorization: r.Header.Get("Authorization"), HasCertificate: len(r.TLS.PeerCertificates) > 0}
			})
			config := &tls.Config{
				InsecureSkipVerify: true,
				Certificates:       []tls.Certificate{newCertificate(t)},
				VerifyConnection:   tt.verify,
			}
			API{Addr: addr, TLS: config, Token: staticToken("secret")}.Probe(t.Context())
			reused := NewReusedWithToken(addr, config, staticToken("secret"))
			defer reused.Close()
			reused.Probe(t.Context())
			var got []request
			for range len(requests) {
				got = append(got, <-requests)
			}
			if diff := cmp.Diff(tt.want, got); diff != "" {
				t.Errorf("requests (-want +got):\n%s", diff)
			}
		})
	}
}

func TestExpiredTokenIsNotAnOutage(t *testing.T) {
	config := &tls.Config{VerifyConnection: func(tls.ConnectionState) error { return nil }}
	for code, want := range map[int]outage.Result{401: outage.OK, 403: outage.BadStatus, 500: outage.BadStatus} {
		addr := startAPIServer(t, newCertificate(t), status(code))
		prober := API{Addr: addr, TLS: config, Token: staticToken("expired"), Authenticated: true}
		if got, _ := prober.Probe(t.Context()); got != want {
			t.Errorf("status %d: result = %s; want %s", code, got, want)
		}
	}
}

// Talos issues a new certificate when a node first acquires the VIP.
func TestHostsWaitsForANewCertificate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var hosts Hosts
		issued, foreign := [sha256.Size]byte{1}, [sha256.Size]byte{2}
		time.AfterFunc(time.Second, func() { hosts.Store(issued, "cp-2") })
		if node, _ := hosts.await(t.Context(), issued); node != "cp-2" {
			t.Errorf("the new certificate belongs to %q; want cp-2", node)
		}
		if node, known := hosts.await(t.Context(), foreign); known {
			t.Errorf("the foreign certificate belongs to %q; want no node", node)
		}
	})
}
