package docs

import (
	"fmt"
	"go/constant"
	"go/token"
	"go/types"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestLimitsMatchTheCode compares the figures in reference.md with the constants that enforce them.
func TestLimitsMatchTheCode(t *testing.T) {
	const yaml, snapshot = "internal/util/yamlfile/yamlfile.go", "pkg/commands/snapshotlimits.go"
	page, err := os.ReadFile("reference.md")
	if err != nil {
		t.Fatal(err)
	}
	rows := strings.Split(strings.ReplaceAll(string(page), ",000", "000"), "\n")
	for _, limit := range []struct{ row, file, name, unit string }{
		{"talosconfig", "pkg/talos/config.go", "maxFileSize", "MiB"},
		{"kubeconfig", "pkg/kube/config.go", "maxFileSize", "MiB"},
		{"Configuration file", "pkg/config/config.go", "maxSize", "MiB"},
		{"YAML in", yaml, "maxLines", "lines"},
		{"YAML in", yaml, "maxDirectives", "directives"},
		{"YAML in", yaml, "maxValues", "values"},
		{"YAML in", yaml, "maxText", "MiB"},
		{"YAML in", yaml, "maxDepth", "levels"},
		{"Certificate", "pkg/kube/config.go", "maxCredentialSize", "MiB"},
		{"Certificate", "pkg/etcd/member.go", "maxCredentialSize", "MiB"},
		{"Diagnostic snapshot", snapshot, "maxSnapshotSize", "MiB"},
		{"Diagnostic snapshot", snapshot, "maxSnapshotEntries", "list entries"},
		{"Diagnostic snapshot", snapshot, "maxSnapshotDepth", "levels"},
		{"Lists in a diagnostic snapshot", snapshot, `"nodes":`, "control plane nodes"},
		{"Lists in a diagnostic snapshot", snapshot, `"members":`, "etcd members"},
		{"Lists in a diagnostic snapshot", snapshot, `"vips":`, "VIPs"},
		{"Lists in a diagnostic snapshot", snapshot, "maxShortList", "entries"},
		{"Talos log", "pkg/talos/logs.go", "tailBytes", "MiB"},
		{"Service logs", "pkg/talos/digests.go", "maxServiceLogs", "per node"},
		{"Line of a log", "pkg/talos/viplog.go", "maxLineLength", "KiB"},
		{"Log line", "internal/logs/redact/redact.go", "MaxLineLength", "bytes"},
		{"Text of a Talos", "internal/logs/redact/snapshot.go", "maxDetailLength", "bytes"},
		{"Response headers", "pkg/kube/client.go", "maxHeaderBytes", "KiB"},
		{"Response of a Redfish", "pkg/power/http.go", "maxResponseSize", "MiB"},
		{"Response of a notification", "internal/monitor/notify/post.go", "maxResponseSize", "KiB"},
		{"Output of a command", "internal/util/child/child.go", "tailSize", "KiB"},
	} {
		shift := map[string]int{"KiB": 10, "MiB": 20}[limit.unit]
		want := fmt.Sprintf(" %d %s", readConstant(t, limit.file, limit.name)>>shift, limit.unit)
		statesLimit := func(row string) bool { return strings.HasPrefix(row, "| "+limit.row) && strings.Contains(row, want) }
		if !slices.ContainsFunc(rows, statesLimit) {
			t.Errorf("the row %q must state %q, as %s in %s does", limit.row, want, limit.name, limit.file)
		}
	}
}

// readConstant evaluates the number that follows a name in a Go file. The constants are not exported.
func readConstant(t *testing.T, file, name string) int64 {
	t.Helper()
	source, err := os.ReadFile("../" + file)
	if err != nil {
		t.Fatal(err)
	}
	match := regexp.MustCompile(`\s` + name + ` +=? *(\d[\d_ <]*)`).FindSubmatch(source)
	if match == nil {
		t.Fatalf("%s does not define %s", file, name)
	}
	result, err := types.Eval(token.NewFileSet(), nil, token.NoPos, string(match[1]))
	if err != nil {
		t.Fatal(err)
	}
	value, _ := constant.Int64Val(result.Value)
	return value
}
