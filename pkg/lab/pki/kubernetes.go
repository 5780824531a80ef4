package pki

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/netip"
	"os"
	"slices"

	talosx509 "github.com/siderolabs/crypto/x509"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"
	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"
)

// masters is the Kubernetes RBAC group that has all permissions.
const masters = "system:masters"

// NodeFiles holds a node's certificates and keys.
type NodeFiles struct {
	Cluster   *Cluster
	Etcd      EtcdFiles
	APIServer APIServerFiles
	// ServiceAccount is the path of the key that a real kube-apiserver uses to sign service account tokens.
	ServiceAccount string
}

// APIServerFiles holds the paths of a node's kube-apiserver PEM files.
type APIServerFiles struct {
	CA         string `json:"ca"` // signs both the serving and the client certificates
	Cert       string `json:"cert"`
	Key        string `json:"key"`
	ClientCert string `json:"clientCert"` // client certificate in group system:masters, used for the node's own probes
	ClientKey  string `json:"clientKey"`
}

// WriteAPIServerFiles issues a node's kube-apiserver certificates and writes them to dir, which it creates if
// needed. The serving certificate has the hostname, kubernetes, kubernetes.default, kubernetes.default.svc,
// localhost, the loopback addresses and ips.
func (c *Cluster) WriteAPIServerFiles(dir, hostname string, ips []netip.Addr, extraNames ...string) (APIServerFiles, error) {
	authority := c.bundle.Certs.K8s
	server, err := c.issueAPIServer(hostname, ips, extraNames...)
	if err != nil {
		return APIServerFiles{}, err
	}
	client, err := issue(authority, leaf{
		commonName: "apiserver-kubelet-client", organizations: []string{masters}, usage: clientAuth, ttl: year,
	})
	if err != nil {
		return APIServerFiles{}, err
	}
	d := directory{path: dir}
	files := APIServerFiles{CA: d.write("ca.crt", authority.Crt)}
	files.Cert, files.Key = d.writePair("apiserver", server)
	files.ClientCert, files.ClientKey = d.writePair("client", client)
	return files, d.err
}

// APIServerCertificate issues the same serving certificate as WriteAPIServerFiles, but does not write it to a
// file.
func (c *Cluster) APIServerCertificate(hostname string, ips []netip.Addr) (tls.Certificate, error) {
	pair, err := c.issueAPIServer(hostname, ips)
	if err != nil {
		return tls.Certificate{}, err
	}
	return *pair.Certificate, nil
}

func (c *Cluster) issueAPIServer(hostname string, ips []netip.Addr, extraNames ...string) (*talosx509.KeyPair, error) {
	var dnsNames []string
	for _, name := range extraNames {
		if addr, err := netip.ParseAddr(name); err != nil {
			dnsNames = append(dnsNames, name)
		} else if !slices.Contains(ips, addr) {
			ips = append(slices.Clip(ips), addr)
		}
	}
	hosts, addrs := nodeSANs(hostname, ips)
	hosts = append(hosts, dnsNames...)
	hosts = append(hosts, "kubernetes", "kubernetes.default", "kubernetes.default.svc")
	return issue(c.bundle.Certs.K8s, leaf{
		commonName: "kube-apiserver", organizations: []string{"kube-master"},
		hosts: hosts, ips: addrs, usage: serverAuth, ttl: year,
	})
}

// KubernetesClientTLS returns the TLS configuration of a client in the group
// system:masters.
func (c *Cluster) KubernetesClientTLS() (*tls.Config, error) {
	pair, err := issue(c.bundle.Certs.K8s, leaf{commonName: "talos", organizations: []string{masters}, usage: clientAuth, ttl: year})
	if err != nil {
		return nil, err
	}
	roots, err := newCertPool(c.bundle.Certs.K8s.Crt)
	return &tls.Config{MinVersion: tls.VersionTLS12, Certificates: []tls.Certificate{*pair.Certificate}, RootCAs: roots}, err
}

// WriteServiceAccountKey writes the cluster's key for service account tokens to dir, which it creates if needed,
// and returns the file's path.
func (c *Cluster) WriteServiceAccountKey(dir string) (string, error) {
	d := directory{path: dir}
	path := d.write("service-account.key", c.bundle.Certs.K8sServiceAccount.Key)
	return path, d.err
}

// ServerTLS loads the serving certificate and the client CA pool.
func (f APIServerFiles) ServerTLS() (tls.Certificate, *x509.CertPool, error) {
	cert, err := tls.LoadX509KeyPair(f.Cert, f.Key)
	if err != nil {
		return tls.Certificate{}, nil, err
	}
	ca, err := os.ReadFile(f.CA)
	if err != nil {
		return tls.Certificate{}, nil, err
	}
	clients, err := newCertPool(ca)
	if err != nil {
		return tls.Certificate{}, nil, fmt.Errorf("%s: %w", f.CA, err)
	}
	return cert, clients, nil
}

// ClientTLS loads the TLS configuration that the node uses to probe its kube-apiserver.
func (f APIServerFiles) ClientTLS() (*tls.Config, error) {
	return loadClientTLS(f.CA, f.ClientCert, f.ClientKey)
}

// Kubeconfig returns a kubeconfig file for an administrator (group
// system:masters, valid for a year), with one context "admin@CLUSTER". server
// is a URL such as "https://10.5.0.50:6443".
func (c *Cluster) Kubeconfig(cluster, server string) ([]byte, error) {
	pair, err := issue(c.bundle.Certs.K8s, leaf{
		commonName: "admin", organizations: []string{masters}, usage: clientAuth, ttl: year,
	})
	if err != nil {
		return nil, err
	}
	name := "admin@" + cluster
	return clientcmd.Write(clientcmdapi.Config{
		Clusters: map[string]*clientcmdapi.Cluster{
			cluster: {Server: server, CertificateAuthorityData: c.bundle.Certs.K8s.Crt},
		},
		AuthInfos: map[string]*clientcmdapi.AuthInfo{
			name: {ClientCertificateData: pair.CrtPEM, ClientKeyData: pair.KeyPEM},
		},
		Contexts:       map[string]*clientcmdapi.Context{name: {Cluster: cluster, AuthInfo: name, Namespace: "default"}},
		CurrentContext: name,
	})
}

// ClientTLS loads the client TLS configuration from a kubeconfig file.
func ClientTLS(kubeconfig string) (*tls.Config, error) {
	config, err := clientcmd.BuildConfigFromFlags("", kubeconfig)
	if err != nil {
		return nil, err
	}
	return rest.TLSConfigFor(config)
}
