//go:build integration || slow

package lint

import (
	"fmt"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/pkg/lint/internal/model"
)

// The indexes cap the number of comparisons, which must not hide a mistake in the last of many files.
func TestMistakesAreFoundAmongManyFiles(t *testing.T) {
	const n = 3 * model.MaxCandidates
	last := fmt.Sprintf("clusters/%d/", n-1)
	for _, tt := range []struct {
		kind string
		file File
		want string
	}{
		{
			kind: "host patches",
			file: foundFile("hosts/host-999.yaml", replaceText(hostPatch(n-1), "host-", "other-")),
			want: "machines-apart",
		},
		{
			kind: "machines in one cluster",
			file: foundFile("cp-999.yaml", clusterMember("home", "cp-999", addressOf(n-1)+"/16", "10.0.200.50")),
			want: "machines-apart",
		},
		{
			kind: "clusters",
			file: foundFile(last+"talosconfig", "contexts: {a: {endpoints: ["+subnetOf(n-1)+".50]}}"),
			want: "talosconfig-endpoint",
		},
		{
			kind: "clusters",
			file: foundFile(last+"service.yaml", "apiVersion: v1\nkind: Service\nspec: {loadBalancerIP: "+subnetOf(n-1)+".50}"),
			want: "vip-taken",
		},
	} {
		findings := Lint(append(generateItems(tt.kind, n), tt.file), nil, nil).Findings
		if len(findings) != 1 || findings[0].ID != tt.want {
			t.Errorf("%s with %s: got %+v, want only %s", tt.kind, tt.file.Name, findings, tt.want)
		}
	}
}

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
