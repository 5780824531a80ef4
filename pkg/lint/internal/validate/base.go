package validate

import (
	"encoding/base64"

	"go.yaml.in/yaml/v4"

	"github.com/vipctl/vipctl/pkg/lint/internal/build"
	"github.com/vipctl/vipctl/pkg/lint/internal/schema"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// minimalBaseConfig returns a valid configuration that conflicts with no patch. It has the oldest layout and omits the
// features, which later releases move to other documents.
func minimalBaseConfig(role string) []*tree.Node {
	d := build.LoadBaseConfig(role, schema.OldestRelease)[0]
	return []*tree.Node{d.WithValueAt([]string{"machine", "features"}, d, nil, true)}
}

// secretStandIn represents every secret in a base configuration. Certificates and keys have it in Base64.
const secretStandIn = "<secret>"

var encodedSecretStandIn = base64.StdEncoding.EncodeToString([]byte(secretStandIn))

// withBaseSecretsAndEndpoint returns n with the secrets and the endpoint of the base wherever n omits them. Users often keep secrets
// out of their repositories, and Omni provides the endpoint.
func withBaseSecretsAndEndpoint(n, base *tree.Node) *tree.Node {
	if base.Kind != yaml.MappingNode {
		isSupplied := base.Value == secretStandIn || base.Value == encodedSecretStandIn || base.Value == build.PlaceholderEndpoint
		if isSupplied && n.Text() == "" {
			return base
		}
		return n
	}
	for key, baseValue := range base.Pairs() {
		value := n.Get(key.Value)
		if filled := withBaseSecretsAndEndpoint(value, baseValue); filled != value {
			n = n.WithValueAt([]string{key.Value}, key, filled, true)
		}
	}
	return n
}
