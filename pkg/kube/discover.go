package kube

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"time"

	"k8s.io/client-go/tools/clientcmd"
	certutil "k8s.io/client-go/util/cert"

	"github.com/vipctl/vipctl/internal/util/stall"
	"github.com/vipctl/vipctl/internal/util/text"
)

// LoadDefault reads ~/.kube/config, which can have contexts for any number of clusters. A Client starts anonymous,
// and adopts the first context whose CA verifies the kube-apiserver of a control plane node and whose credentials that
// server accepts. Client certificates are tried before tokens, whose expiry is unknown. Among each kind, the
// current context is first.
//
// The user did not ask vipctl to read the file, so an unusable file or context is ignored.
func LoadDefault() *Config {
	home, err := os.UserHomeDir()
	if err != nil {
		return &Config{}
	}
	path := filepath.Join(home, clientcmd.RecommendedHomeDir, clientcmd.RecommendedFileName)
	if checkKubeconfigFile(path) != nil {
		return &Config{}
	}
	file, err := (&clientcmd.ClientConfigLoadingRules{ExplicitPath: path}).Load()
	if err != nil {
		return &Config{}
	}
	names := slices.Sorted(maps.Keys(file.Contexts))
	if i := slices.Index(names, file.CurrentContext); i > 0 {
		names[0], names[i] = names[i], names[0]
	}
	var current *Config
	var withCertificate, withToken []*Config
	for _, name := range names {
		if checkCredentialFiles(file, name) != nil {
			continue
		}
		candidate, err := loadContext(path, clientcmd.NewNonInteractiveClientConfig(*file, name, &clientcmd.ConfigOverrides{}, nil))
		if err != nil {
			continue
		}
		candidate.context, candidate.isDiscovered = name, true
		if name == file.CurrentContext {
			current = candidate
		}
		if !candidate.isAdoptable() {
			continue
		}
		if candidate.usesToken() {
			withToken = append(withToken, candidate)
		} else {
			withCertificate = append(withCertificate, candidate)
		}
	}
	return &Config{entries: listContexts(file), current: current, candidates: append(withCertificate, withToken...)}
}

// isAdoptable reports whether a context has a CA, and credentials that work without a plugin.
func (c *Config) isAdoptable() bool {
	if c.roots == nil || c.full.ExecProvider != nil || c.full.AuthProvider != nil {
		return false
	}
	if len(c.certificates) > 0 {
		return time.Now().Before(c.certificates[0].Leaf.NotAfter)
	}
	return c.full.BearerToken != ""
}

// Context returns the kubeconfig path and the name of the context in use. If the client has adopted no context of the
// default kubeconfig, Context returns the current context of that file, or "" if the client cannot verify that context.
// isForeign is true if the context has the CA of another Kubernetes cluster. Any other CA can belong to a proxy, such as
// Teleport or Rancher, so the context may be for this cluster.
func (c *Client) Context(ctx context.Context, nodes []netip.Addr) (path, name string, isForeign bool) {
	cfg, isVerified, isForeign := c.verifyContext(ctx, nodes)
	isUnverifiedDefault := !isVerified && !isForeign && cfg == c.config().current
	if cfg.full == nil || isUnverifiedDefault {
		return "", "", false
	}
	return cfg.Path, cfg.context, isForeign
}

// UnverifiedContext returns the name of the context that kubectl would use. It returns "" if there is no such context, or if
// the context's CA verifies the kube-apiserver of one of the nodes.
func (c *Client) UnverifiedContext(ctx context.Context, nodes []netip.Addr) string {
	if cfg, isVerified, _ := c.verifyContext(ctx, nodes); !isVerified {
		return cfg.context
	}
	return ""
}

func (c *Client) verifyContext(ctx context.Context, nodes []netip.Addr) (cfg *Config, isVerified, isForeign bool) {
	cfg = cmp.Or(c.config().current, c.config())
	if cfg.full == nil {
		return cfg, false, false
	}
	config := &tls.Config{
		InsecureSkipVerify: true, // verifyServer checks the certificate
		VerifyConnection:   cfg.verifyServer,
	}
	for _, node := range nodes {
		dialing, cancel := stall.WithTimeout(ctx, c.timeout)
		conn, err := c.dialTLS(dialing, c.At(node), config)
		cancel()
		if err == nil {
			_ = conn.Close()
			return cfg, true, false
		}
		isForeign = isForeign || (errors.As(err, &x509.UnknownAuthorityError{}) && isClusterCA(cfg.full.CAData))
	}
	return cfg, false, isForeign
}

// clusterCASubject matches the CAs that Talos, kubeadm, EKS, minikube, K3s and RKE2 create for a cluster.
var clusterCASubject = text.LazyRegexp(`^(O|CN)=(kubernetes|minikubeCA|(k3s|rke2)-server-ca@\d+)$`)

// isClusterCA reports whether a PEM bundle contains the CA of a Kubernetes cluster.
func isClusterCA(bundle []byte) bool {
	authorities, _ := certutil.ParseCertsPEM(bundle)
	return slices.ContainsFunc(authorities, func(ca *x509.Certificate) bool { return clusterCASubject().MatchString(ca.Subject.String()) })
}
