package talos

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"net/netip"
	"slices"

	"github.com/siderolabs/talos/pkg/machinery/resources/secrets"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// EtcdCredentials returns the TLS configuration for a client of the node's etcd member: the client
// certificate that Talos uses, and the etcd CAs. The result contains a private key, and must not be printed or
// saved. EtcdCredentials requires the os:admin role. The error is a *cluster.MissingError.
func (c *Client) EtcdCredentials(ctx context.Context, node netip.Addr) (*tls.Config, error) {
	conn, ctx, err := c.connect(ctx, Direct(node))
	if err != nil {
		return nil, err
	}
	defer conn.close()
	root, _, err := readSpec[etcdRoot](ctx, conn, secrets.NamespaceName, secrets.EtcdRootType, secrets.EtcdRootID)
	if err != nil {
		return nil, explainEtcdPermissionError(conn.classifyError(err))
	}
	own, err := getResource(secrets.EtcdID, (*secrets.Etcd).TypedSpec)(ctx, conn)
	if err != nil {
		return nil, explainEtcdPermissionError(conn.classifyError(err))
	}
	unreadable := newMissingError(cluster.Failed, "cannot read the etcd certificates") // the original error could quote key material
	admin, pool := own.EtcdAdmin, x509.NewCertPool()
	if admin == nil || !pool.AppendCertsFromPEM(root.bundle()) {
		return nil, unreadable
	}
	pair, err := tls.X509KeyPair(admin.Crt, admin.Key)
	if err != nil {
		return nil, unreadable
	}
	return &tls.Config{RootCAs: pool, Certificates: []tls.Certificate{pair}, MinVersion: tls.VersionTLS12}, nil
}

// etcdRoot holds the certificates in the EtcdRootSecrets resource, without the key. During a CA rotation, which Talos 1.15
// introduces, other etcd members can have a certificate from any of AcceptedCAs.
type etcdRoot struct {
	IssuingCA   encodedCertificate   `yaml:"etcdCA"`
	AcceptedCAs []encodedCertificate `yaml:"acceptedCAs"`
}

type encodedCertificate struct {
	Base64PEM string `yaml:"crt"`
}

// bundle returns all CA certificates in PEM format.
func (r etcdRoot) bundle() (bundle []byte) {
	for _, ca := range append(r.AcceptedCAs, r.IssuingCA) {
		if pem, err := base64.StdEncoding.DecodeString(ca.Base64PEM); err == nil {
			bundle = slices.Concat(bundle, pem, []byte("\n"))
		}
	}
	return bundle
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
