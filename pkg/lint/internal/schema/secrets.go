package schema

import (
	"strings"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// SecretKeyPattern matches the keys whose values are secrets.
var SecretKeyPattern = text.LazyRegexp(`(?i)(token|secret|key|password|passphrase|auth|crt)$`)

// RedactSecrets replaces the documents' secret values in text with an ellipsis.
func RedactSecrets(text string, documents []*tree.Node) string {
	const shortest = 4 // replacing shorter values would garble the text
	for _, d := range documents {
		d.Walk(func(n *tree.Node) {
			for key, value := range n.Pairs() {
				for _, secret := range value.Scalars() {
					if len(secret.Value) >= shortest && SecretKeyPattern().MatchString(key.Text()) {
						text = strings.ReplaceAll(text, secret.Value, "...")
					}
				}
			}
		})
	}
	return text
}
