//go:build integration || slow || race

package kube

import (
	"io"
	"net"
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// If the kube-apiserver presents no certificate, the certificate of apid identifies the machine.
func TestSourceFallsBackToApid(t *testing.T) {
	for name, tt := range map[string]struct {
		handle func(net.Conn)
		reason cluster.Reason
	}{
		"the kube-apiserver hangs":                 {func(c net.Conn) { _, _ = io.Copy(io.Discard, c) }, cluster.Silent},
		"the kube-apiserver closes the connection": {func(c net.Conn) { _, _ = c.Read(make([]byte, 1<<12)); _ = c.Close() }, cluster.Failed},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, at, _, apid := startControlPlane(t, tt.handle)
			c.timeout = 4 * time.Second
			for _, readyz := range []bool{true, false} {
				v := querySource(t, c, at, true, readyz).VIPs[0]
				if v.Apid.Value.Fingerprint != apid || v.APIServer.Value.Reason != tt.reason || v.APIServer.Value.Error == "" {
					t.Errorf("VIP = %+v; want apid's certificate %s, and a kube-apiserver error with reason %s", v, apid, tt.reason)
				}
			}
		})
	}
}
