package talos

import (
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/resources/secrets"

	"github.com/vipctl/vipctl/pkg/talos/talostest"
)

func TestEtcdCredentialsTrustAcceptedCAs(t *testing.T) {
	runWithNetwork(t, func(t *testing.T, w *talostest.Network) {
		root, certs := newEtcdSecrets(t)
		issuing, next := root.TypedSpec().EtcdCA.Crt, talostest.NewCA(t).Crt
		spec := fmt.Sprintf("{etcdCA: {crt: %[1]s}, acceptedCAs: [{crt: %[1]s}, {crt: %[2]s}]}",
			base64.StdEncoding.EncodeToString(issuing), base64.StdEncoding.EncodeToString(next))
		w.StartNode("cp-1", "10.5.0.2").PutResources(certs, newRawResource(t, secrets.NamespaceName, secrets.EtcdRootType, secrets.EtcdRootID, spec))
		want := x509.NewCertPool()
		want.AppendCertsFromPEM(issuing)
		want.AppendCertsFromPEM(next)
		got, err := newTestClient(t, w, "10.5.0.2").EtcdCredentials(t.Context(), cp1)
		if err != nil || !got.RootCAs.Equal(want) {
			t.Errorf("EtcdCredentials returned other CAs than the issuing and the accepted CA, with the error %v", err)
		}
	})
}
