package kube

import (
	"crypto/tls"
	"crypto/x509"
	"errors"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// contextMatch is the relation between a kubeconfig context and the kube-apiserver of a node.
type contextMatch int32

const (
	matchUnknown contextMatch = iota // no server has responded, or the context may use a proxy
	sameCluster
	otherCluster
)

func (c *Config) matchServer(server tls.ConnectionState) contextMatch {
	switch err := c.verifyServer(server); {
	case err == nil:
		return sameCluster
	case errors.As(err, &x509.UnknownAuthorityError{}) && isClusterCA(c.full.CAData):
		return otherCluster
	default:
		return matchUnknown
	}
}

// WithContext returns the selection with the kubeconfig context of the cluster, as far as the probes have identified it.
// An unverified context counts only if it is from --kubeconfig, because $KUBECONFIG may be meant for another cluster.
func (c *Client) WithContext(s cluster.Selection) cluster.Selection {
	adopted, match := c.adopted.Load(), contextMatch(c.match.Load())
	switch {
	case adopted != nil:
		s.KubeContext, s.RequiresKubeContext = adopted.context, adopted != c.cfg.current
	case match == otherCluster:
		s.RequiresKubeContext = true
	case match == sameCluster, s.Kubeconfig != "":
		s.KubeContext = c.cfg.context
	}
	return s
}
