//go:build linux && (integration || slow)

package machined

import (
	"net/netip"
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/lab/pki"
)

func TestAPIDCertificateNamesFormerVIP(t *testing.T) {
	cluster, err := pki.New("v1.13.9", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	own := netip.MustParseAddr("10.5.0.2")
	c := &apidCertificate{cluster: cluster, hostname: "cp-1", addrs: []netip.Addr{own}}
	for _, named := range []bool{false, true} {
		if named {
			c.setAddrs([]netip.Addr{own, testVIP})
		}
		cert, err := c.getCertificate(nil)
		if err != nil {
			t.Fatal(err)
		}
		if err := cert.Leaf.VerifyHostname(testVIP.String()); (err == nil) != named {
			t.Errorf("VerifyHostname(%v) = %v; want it named: %v", testVIP, err, named)
		}
		if err := cert.Leaf.VerifyHostname(own.String()); err != nil {
			t.Errorf("VerifyHostname(%v) = %v; want nil", own, err)
		}
		if ttl := time.Until(cert.Leaf.NotAfter); ttl > apidTTL {
			t.Errorf("the certificate is valid for %v; want %v", ttl, apidTTL)
		}
		if again, err := c.getCertificate(nil); err != nil || again != cert {
			t.Errorf("get() again = %v, %v; want the same certificate", again, err)
		}
	}
}
