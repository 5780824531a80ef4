package kube

import (
	"crypto/tls"
	"crypto/x509"
	"maps"
	"slices"

	clientcmdapi "k8s.io/client-go/tools/clientcmd/api"

	"github.com/vipctl/vipctl/internal/util/userfile"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// contextEntry is a context of a kubeconfig, without its credentials.
type contextEntry struct {
	name, cluster, server string
	isCurrent             bool
	ca                    []byte
}

// listContexts returns the contexts of a kubeconfig. The current context is first.
func listContexts(file *clientcmdapi.Config) (entries []contextEntry) {
	for _, name := range slices.Sorted(maps.Keys(file.Contexts)) {
		entry := contextEntry{name: name, cluster: file.Contexts[name].Cluster, isCurrent: name == file.CurrentContext}
		settings := file.Clusters[entry.cluster]
		if settings == nil {
			continue
		}
		entry.server, entry.ca = settings.Server, settings.CertificateAuthorityData
		if path := settings.CertificateAuthority; path != "" && userfile.Check(path, maxCredentialSize) == nil {
			entry.ca, _ = userfile.Read(path, maxCredentialSize) // an unreadable CA verifies no server
		}
		if entry.isCurrent {
			entries = slices.Insert(entries, 0, entry)
		} else {
			entries = append(entries, entry)
		}
	}
	return entries
}

func (e contextEntry) verifies(server *tls.ConnectionState) bool {
	cfg := Config{roots: x509.NewCertPool()}
	return server != nil && cfg.roots.AppendCertsFromPEM(e.ca) && cfg.verifyServer(*server) == nil
}

// WithContext returns the selection with the kubeconfig context whose CA verifies the kube-apiserver of a probed node.
//
// The API may be down or behind a proxy, so the only context in --kubeconfig needs no verification. $KUBECONFIG always does,
// because it may be meant for another cluster.
func (c *Client) WithContext(s cluster.Selection) cluster.Selection {
	entries, server, adopted := c.cfg.entries, c.nodeServer.Load(), c.adopted.Load()
	if len(entries) == 0 {
		return s
	}
	i := slices.IndexFunc(entries, func(e contextEntry) bool {
		if adopted != nil {
			return e.name == adopted.context
		}
		return e.verifies(server)
	})
	if i < 0 {
		isForeign := server != nil && isClusterCA(entries[0].ca)
		if isForeign || s.Kubeconfig == "" || len(entries) > 1 {
			s.RequiresKubeContext = isForeign
			return s
		}
		i = 0
	}
	own := entries[i]
	s.KubeContext, s.KubeCluster, s.KubeServer, s.RequiresKubeContext = own.name, own.cluster, own.server, !own.isCurrent
	return s
}
