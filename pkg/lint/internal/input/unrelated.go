package input

import (
	"bytes"
	"path"
	"slices"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/lint/internal/services"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// manifestPattern matches the apiVersion line of a Kubernetes manifest.
var manifestPattern = text.LazyRegexp(`(?m)^apiVersion: *["']?(?:v1\b|[\w.-]+/)`)

// talosJSONPattern matches the path of a JSON patch for a machine configuration, or a machine key that may be at the top
// level. Unlike a JSON decoder, the pattern tolerates syntax errors, which lint must report in a Talos file.
var talosJSONPattern = text.LazyRegexp(`"path"\s*:\s*"[/.]?(machine|cluster[/.])|(?m)^(\s*\{.*|[ \t]{0,4})"machine"`)

// talosKeywords lists words of which every supported format contains at least one.
var talosKeywords = []string{"machine", "Machine", "cluster", "kind", "contexts", "nodes", "talos", "v1alpha1"}

// isUnrelatedFile reports whether a file belongs to another program. It recognizes most such files without
// parsing them, which saves time and memory in a repository with thousands of manifests and large dashboards.
func isUnrelatedFile(file File) bool {
	has := func(word string) bool { return bytes.Contains(file.Data, []byte(word)) }
	if path.Ext(file.Name) == ".json" {
		hasKeyword := has(`"machine"`) || has(`"op"`) // much faster than the pattern
		return !hasKeyword || !talosJSONPattern().Match(file.Data)
	}
	if slices.ContainsFunc(services.Keywords, has) {
		return false
	}
	if !slices.ContainsFunc(talosKeywords, has) {
		return true
	}
	for document := range bytes.SplitSeq(file.Data, []byte("\n---")) {
		if !bytes.Contains(document, []byte("apiVersion:")) || !manifestPattern().Match(document) {
			return false
		}
	}
	return !has("cluster.x-k8s.io") && !has("clusters:") // Cluster API manifests and kubeconfigs are relevant
}

// addressSourcePattern matches a platform, a cloud-init setting or a kernel argument that assigns addresses, unless the
// text is in a comment.
var addressSourcePattern = text.LazyRegexp(`(?m)^[^#\n]*\b(nocloud|openstack|hcloud_server|ip_?config\d?\b|guestinfo\.metadata|ip=[\d$]\S*:)`)

// assignsAddresses reports whether a file, such as a Terraform module or an image schematic, may give Talos nodes their
// addresses.
func assignsAddresses(file File) bool {
	isForTalos := bytes.Contains(file.Data, []byte("talos")) || bytes.Contains(file.Data, []byte("extraKernelArgs"))
	return isForTalos && addressSourcePattern().Match(file.Data)
}

// isRelevant reports whether a format, a rule or a message needs the content of the file.
func (s *Source) isRelevant() bool {
	if s.Format != UnknownFormat || s.HasReportableError() || s.ExplainSkip() != "" {
		return true
	}
	return slices.ContainsFunc(s.Documents, func(d *tree.Node) bool { return len(services.Find(d)) > 0 })
}

// unload frees the content of an unrelated file. If another file references the file, reloadSource loads it again.
func (s *Source) unload() {
	s.Documents, s.isReleased = nil, true
	if s.Load != nil {
		s.Data = nil
	}
}
