package validate

import (
	"encoding/base64"
	"slices"

	"go.yaml.in/yaml/v4"

	"github.com/vipctl/vipctl/pkg/lint/internal/build"
	"github.com/vipctl/vipctl/pkg/lint/internal/schema"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// minimalBaseConfig returns a valid configuration that conflicts with no patch. It has the oldest layout and omits the
// features, which later releases move to other documents.
func minimalBaseConfig(role string) []*tree.Node {
	d := build.LoadBaseConfig(role, schema.OldestRelease).LegacyDocument()
	return []*tree.Node{d.WithValueAt([]string{"machine", "features"}, d, nil, true)}
}

// mergeIntoBase applies documents to a base configuration as a strategic merge patch.
func mergeIntoBase(base, documents []*tree.Node) []*tree.Node {
	merged := slices.Clone(base)
	for _, d := range documents {
		if i := slices.IndexFunc(base, d.HasSameKindAndName); i >= 0 {
			merged[i] = tree.Merge("", merged[i], d, func(*tree.Node) {})
		} else {
			merged = append(merged, d)
		}
	}
	return merged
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
		i, value := n.Index(key.Value), n.Get(key.Value)
		filled := withBaseSecretsAndEndpoint(value, baseValue)
		switch {
		case filled == value:
		case i >= 0:
			n = n.WithChild(i, filled)
		default:
			extended := base.EmptyCopy()
			if n.Exists() {
				extended = n.EmptyCopy()
				extended.AppendAll(n)
			}
			extended.Append(key, filled)
			n = extended
		}
	}
	return n
}
