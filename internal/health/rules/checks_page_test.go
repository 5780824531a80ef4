package rules_test

import (
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/rules"
	"github.com/vipctl/vipctl/internal/testutil/golden"
	"github.com/vipctl/vipctl/pkg/checks"
)

// TestChecksPageIsCurrent generates the checks in docs/checks.md, which "doctor explain" also prints.
func TestChecksPageIsCurrent(t *testing.T) {
	var page string
	var category diagnosis.Category
	for _, check := range rules.Checks {
		if check.Category != category {
			category = check.Category
			page += "\n## " + capitalize(checks.Category(category).Shown()) + "\n"
		}
		paragraphs := []string{"### " + check.ID, capitalize(check.Title) + ".", "*On failure:* " + check.Impact}
		page += "\n" + strings.Join(append(paragraphs, check.Details...), "\n\n") + "\n"
	}
	golden.CompareGenerated(t, "../../../docs/checks.md", page)
}

func capitalize(sentence string) string {
	if strings.HasPrefix(sentence, "etcd") || strings.HasPrefix(sentence, "kube") {
		return sentence
	}
	return strings.ToUpper(sentence[:1]) + sentence[1:]
}
