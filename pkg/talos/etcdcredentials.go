package talos

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net/netip"

	"github.com/siderolabs/talos/pkg/machinery/resources/secrets"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// EtcdCredentials returns the TLS configuration for a client of the etcd on that node: the certificate of
// Talos's own clients, and etcd's CA. It holds a private key, and must not be printed or saved. It
// requires the role os:admin; the error is a *cluster.MissingError.
func (c *Client) EtcdCredentials(ctx context.Context, node netip.Addr) (*tls.Config, error) {
	conn, ctx, err := c.open(ctx, Direct(node))
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close() }()
	root, err := one(secrets.NamespaceName, secrets.EtcdRootType, secrets.EtcdRootID, (*secrets.EtcdRoot).TypedSpec)(ctx, conn)
	if err != nil {
		return nil, rightToEtcd(conn.explain(err))
	}
	own, err := one(secrets.NamespaceName, secrets.EtcdType, secrets.EtcdID, (*secrets.Etcd).TypedSpec)(ctx, conn)
	if err != nil {
		return nil, rightToEtcd(conn.explain(err))
	}
	unreadable := missing(cluster.Failed, "cannot read the etcd certificates") // an error could quote them
	ca, admin, pool := root.EtcdCA, own.EtcdAdmin, x509.NewCertPool()
	if ca == nil || admin == nil || !pool.AppendCertsFromPEM(ca.Crt) {
		return nil, unreadable
	}
	pair, err := tls.X509KeyPair(admin.Crt, admin.Key)
	if err != nil {
		return nil, unreadable
	}
	return &tls.Config{RootCAs: pool, Certificates: []tls.Certificate{pair}, MinVersion: tls.VersionTLS12}, nil
}

// KubernetesCredentials returns the TLS configuration for a client of a kube-apiserver: the certificate with
// which the kube-apiserver on that node asks kubelets. It gives every right in the cluster, and must not be printed
// or saved. It requires the role os:admin; the error is a *cluster.MissingError.
func (c *Client) KubernetesCredentials(ctx context.Context, node netip.Addr) (*tls.Config, error) {
	conn, ctx, err := c.open(ctx, Direct(node))
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close() }()
	certs, err := one(secrets.NamespaceName, secrets.KubernetesDynamicCertsType, secrets.KubernetesDynamicCertsID, (*secrets.KubernetesDynamicCerts).TypedSpec)(ctx, conn)
	if err != nil {
		return nil, conn.explain(err)
	}
	unreadable := missing(cluster.Failed, "cannot read the kube-apiserver certificates") // an error could quote them
	if certs.APIServerKubeletClient == nil {
		return nil, unreadable
	}
	pair, err := tls.X509KeyPair(certs.APIServerKubeletClient.Crt, certs.APIServerKubeletClient.Key)
	if err != nil {
		return nil, unreadable
	}
	return &tls.Config{Certificates: []tls.Certificate{pair}, MinVersion: tls.VersionTLS12}, nil
}

// rightToEtcd names the missing role.
func rightToEtcd(err error) error {
	if hasReason(err, cluster.Unauthorized) {
		return missing(cluster.Unauthorized, "reading the etcd certificates requires the os:admin role")
	}
	return err
}
