package talos

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net/netip"

	"github.com/siderolabs/talos/pkg/machinery/resources/secrets"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// EtcdCredentials returns the TLS configuration for a client of the node's etcd member: the client
// certificate that Talos uses, and the etcd CA. The result contains a private key, and must not be printed or
// saved. EtcdCredentials requires the os:admin role. The error is a *cluster.MissingError.
func (c *Client) EtcdCredentials(ctx context.Context, node netip.Addr) (*tls.Config, error) {
	conn, ctx, err := c.connect(ctx, Direct(node))
	if err != nil {
		return nil, err
	}
	defer conn.close()
	root, err := getResource(secrets.EtcdRootID, (*secrets.EtcdRoot).TypedSpec)(ctx, conn)
	if err != nil {
		return nil, explainEtcdPermissionError(conn.classifyError(err))
	}
	own, err := getResource(secrets.EtcdID, (*secrets.Etcd).TypedSpec)(ctx, conn)
	if err != nil {
		return nil, explainEtcdPermissionError(conn.classifyError(err))
	}
	unreadable := newMissingError(cluster.Failed, "cannot read the etcd certificates") // the original error could quote key material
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

// KubernetesCredentials returns the TLS configuration for a kube-apiserver client. It uses the kubelet client
// certificate of the node's kube-apiserver, which grants full access to the cluster and must not be printed
// or saved. KubernetesCredentials requires the os:admin role. The error is a *cluster.MissingError.
func (c *Client) KubernetesCredentials(ctx context.Context, node netip.Addr) (*tls.Config, error) {
	conn, ctx, err := c.connect(ctx, Direct(node))
	if err != nil {
		return nil, err
	}
	defer conn.close()
	certs, err := getResource(secrets.KubernetesDynamicCertsID, (*secrets.KubernetesDynamicCerts).TypedSpec)(ctx, conn)
	if err != nil {
		return nil, conn.classifyError(err)
	}
	unreadable := newMissingError(cluster.Failed, "cannot read the kube-apiserver certificates") // the original error could quote key material
	if certs.APIServerKubeletClient == nil {
		return nil, unreadable
	}
	pair, err := tls.X509KeyPair(certs.APIServerKubeletClient.Crt, certs.APIServerKubeletClient.Key)
	if err != nil {
		return nil, unreadable
	}
	return &tls.Config{Certificates: []tls.Certificate{pair}, MinVersion: tls.VersionTLS12}, nil
}

// explainEtcdPermissionError replaces an authorization error with an error that names the required role.
func explainEtcdPermissionError(err error) error {
	if hasReason(err, cluster.Unauthorized) {
		return newMissingError(cluster.Unauthorized, "reading the etcd certificates requires the os:admin role")
	}
	return err
}
