package rules

import (
	"fmt"
	"slices"

	"github.com/vipctl/vipctl/internal/configpatch"
	"github.com/vipctl/vipctl/pkg/lint/internal/finding"
	"github.com/vipctl/vipctl/pkg/lint/internal/model"
)

// checkIssuersMatch reports control plane nodes that reject each other's service account tokens.
func checkIssuersMatch(c *model.Cluster, report reportFunc) {
	usual, commonEndpoint := findUsualIssuer(c), mostCommonEndpoint(c)
	if usual == nil {
		return
	}
	for _, m := range c.ControlPlanes {
		change := configpatch.APIServerChange{From: m.Tokens(), To: usual.Tokens()}
		isDueToEndpoint := !hasOwnIssuer(m) && m.Endpoint.Text() != commonEndpoint // checkEndpointsMatch reports the cause
		if len(change.From.Issuers) == 0 || c.IsBaseConfig[m] || isDueToEndpoint || sharesTokens(m, usual) {
			continue
		}
		setting, at := "issuer", m.IssuerArgument()
		if slices.Equal(change.From.Issuers, change.To.Issuers) {
			setting, at = "audience", m.AudiencesArgument()
		}
		fix := fmt.Sprintf("If %s has the cluster's original %s, apply this patch:\n%s", usual.Name, setting, change.Patches(m.TokenLayout())[0].YAML())
		report(at.Or(m.DefaultIssuer()), finding.Error, fix,
			"%s has a different token %s than %s, so the API servers reject each other's service account tokens", m.Name, setting, usual.Name)
	}
}

// findUsualIssuer returns a control plane node with the most common token settings, or nil. In a tie, settings that differ from
// the endpoint win, because they were chosen on purpose.
func findUsualIssuer(c *model.Cluster) (usual *model.Machine) {
	counts, best := make(map[string]int), 0
	for _, m := range c.ControlPlanes {
		tokens := m.Tokens()
		if len(tokens.Issuers) == 0 || c.IsBaseConfig[m] {
			continue
		}
		key := fmt.Sprint(tokens)
		counts[key]++
		score := 2 * counts[key]
		if tokens.Issuers[0] != m.Endpoint.Text() {
			score++
		}
		if score > best {
			usual, best = m, score
		}
	}
	return usual
}

// sharesTokens reports whether two machines are known to accept each other's tokens.
func sharesTokens(m, other *model.Machine) bool {
	a, b := m.Tokens(), other.Tokens()
	isKnown := len(a.Issuers) > 0 && len(b.Issuers) > 0
	return isKnown && !a.RejectsTokensOf(b) && !b.RejectsTokensOf(a)
}
