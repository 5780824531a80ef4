//go:build integration || slow || race

package probe

import (
	"crypto/tls"
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/outage"
)

func TestHTTPSIdentifiesNode(t *testing.T) {
	known, foreign := newCertificate(t), newCertificate(t)
	hosts := hostsWith(known)
	vip := func(cert tls.Certificate) Prober {
		return HTTPS{Addr: startAPIServer(t, cert, status(200)), Hosts: hosts}
	}

	checkProbe(t, vip(known), 5*time.Second, outage.OK, "cp-1")
	checkProbe(t, vip(foreign), 5*time.Second, outage.WrongHost, "")

	// A rebooted node has a new certificate, which the prober learns by probing the node's own address.
	own := HTTPS{Addr: startAPIServer(t, foreign, status(200)), Hosts: hosts, Node: "cp-2"}
	checkProbe(t, own, 5*time.Second, outage.OK, "cp-2")
	checkProbe(t, vip(foreign), 5*time.Second, outage.OK, "cp-2")
	checkProbe(t, vip(known), 5*time.Second, outage.OK, "cp-1")
}
