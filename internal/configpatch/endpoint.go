package configpatch

import (
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// The documents of Talos 1.14 that replace parts of the v1alpha1 configuration. Talos rejects a patch for the replaced part.
const (
	ClusterKind        = "KubeClusterConfig"
	APIServerKind      = "KubeAPIServerConfig"
	ServiceAccountKind = "KubeServiceAccountConfig"
)

// DocumentLayout returns the layout of a configuration that was generated for Talos 1.14 or later. The zero layout is that of
// earlier releases, which an upgrade keeps.
func DocumentLayout() cluster.ConfigLayout {
	return cluster.ConfigLayout{Kinds: []string{ClusterKind, APIServerKind, ServiceAccountKind}}
}

// Endpoint returns the patch that sets the cluster endpoint. On a control plane node, the token issuer and a name in the
// certificate can follow the endpoint, unless an APIServerChange pins them.
func Endpoint(layout cluster.ConfigLayout, url string) Patch {
	if slices.Contains(layout.Kinds, ClusterKind) {
		return document(ClusterKind, setting("endpoint", url))
	}
	return setting("cluster.controlPlane.endpoint", url)
}

// APIServerChange makes settings of the kube-apiserver independent of the cluster endpoint.
type APIServerChange struct {
	// Hosts are the names and addresses for which the certificate must be valid.
	Hosts []string
	// From holds the current token settings, if they are known. To holds the desired settings, and must have an issuer.
	From, To cluster.TokenSettings
}

// Patches returns the patches for a configuration. They state the issuer even if it stays the same, because a configuration
// that is generated again derives the issuer from the endpoint.
func (c APIServerChange) Patches(layout cluster.ConfigLayout) (patches []Patch) {
	isDocument := slices.Contains(layout.Kinds, APIServerKind)
	sansKey := "certSANs"
	if isDocument {
		sansKey = "certExtraSANs"
	}
	var server Patch
	if hosts := c.missingHosts(layout); len(hosts) > 0 {
		server = server.with(sansKey, hosts)
	}
	if c.needsOnlyIssuerURL(layout) {
		patches = append(patches, document(ServiceAccountKind, setting("issuer.issuerURL", c.To.Issuers[0])))
	} else {
		server = server.with("extraArgs", tokenArguments(c.To))
	}
	switch {
	case len(server) == 0:
		return patches
	case isDocument:
		return append(patches, document(APIServerKind, server))
	default:
		return append(patches, setting("cluster.apiServer", server))
	}
}

// missingHosts omits the hosts that the configuration lists, because a patch appends to that list.
func (c APIServerChange) missingHosts(layout cluster.ConfigLayout) (hosts []string) {
	for _, host := range c.Hosts {
		if host != "" && !slices.Contains(layout.CertSANs, host) {
			hosts = text.AppendUnique(hosts, host)
		}
	}
	return hosts
}

// needsOnlyIssuerURL reports whether the issuer in KubeServiceAccountConfig yields the desired settings. Other settings require
// arguments, because a patch can only append to that document's lists.
func (c APIServerChange) needsOnlyIssuerURL(layout cluster.ConfigLayout) bool {
	if !slices.Contains(layout.Kinds, ServiceAccountKind) || layout.HasTokenArguments {
		return false
	}
	if c.From.Equal(c.To) {
		return true
	}
	hasPath := func(url string) bool { return strings.Count(url, "/") > 2 } // Talos merges URLs by field, so an old path would remain
	return hasOnlyIssuer(c.From) && hasOnlyIssuer(c.To) && !slices.ContainsFunc(c.From.Issuers, hasPath)
}

func hasOnlyIssuer(tokens cluster.TokenSettings) bool {
	return len(tokens.Issuers) <= 1 && slices.Equal(tokens.Audiences, tokens.Issuers)
}

func tokenArguments(tokens cluster.TokenSettings) Patch {
	var issuers any = tokens.Issuers
	if len(tokens.Issuers) == 1 { // a list requires Talos 1.13
		issuers = tokens.Issuers[0]
	}
	arguments := setting("service-account-issuer", issuers)
	if len(tokens.Audiences) == 0 {
		return arguments
	}
	return arguments.with("api-audiences", strings.Join(tokens.Audiences, ","))
}
