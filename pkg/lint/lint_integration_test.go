//go:build integration || slow

package lint

import (
	"fmt"
	"strings"
	"testing"
)

// TestLimitsFindingsPerDocument checks that findings are capped and that the cap is reported.
func TestLimitsFindingsPerDocument(t *testing.T) {
	text := "machine:\n"
	for i := range 3000 {
		text += fmt.Sprintf("  key%d: x\n", i)
	}
	_, result := lintAndFormat(t, files{"a.yaml": text})
	if n := len(result.Findings); n < 100 || n > 1000 || !strings.Contains(result.Findings[0].What, "first 499") {
		t.Errorf("lint has %d findings, the first %+v; want some hundred, and that there are more", n, result.Findings[0])
	}
}
