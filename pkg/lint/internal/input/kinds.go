package input

import (
	"math"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/typo"
	"github.com/vipctl/vipctl/pkg/lint/internal/schema"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// vipNamePattern matches any lower-case name for a VIP document.
var vipNamePattern = text.LazyRegexp(`.*(vip|virtualip|sharedip|floatingip).*`)

// SuggestKind returns the known kind that a document is probably meant to have, or "". Among the kinds with a similar
// name, it selects the kind that accepts the most keys of the document. Unless the name resembles a typo, the kind must
// accept all keys, because the document could be from a later Talos release.
func SuggestKind(d *tree.Node) (best string) {
	written := d.DocumentKind()
	stem := vipNamePattern().ReplaceAllString(strings.TrimSuffix(strings.ToLower(written), "config"), "vip")
	closest, limit := typo.Closest(written, schema.KnownKinds), 1
	if closest != "" {
		limit = math.MaxInt
	}
	for _, kind := range append([]string{"Layer2VIPConfig", closest}, schema.KnownKinds...) { // the first kind wins a tie
		if kind != closest && !strings.Contains(strings.ToLower(kind), stem) {
			continue
		}
		accepted := strings.Fields(schema.Latest.Keys[kind])
		unknown := slices.DeleteFunc(slices.Clone(d.Keys), func(key *tree.Node) bool { return slices.Contains(accepted, key.Value) })
		if len(unknown) < limit {
			best, limit = kind, len(unknown)
		}
	}
	return best
}
