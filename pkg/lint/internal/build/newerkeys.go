package build

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/vipctl/vipctl/pkg/lint/internal/finding"
	"github.com/vipctl/vipctl/pkg/lint/internal/schema"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// checkNewerValue checks the value of a key that the linked Talos loader cannot validate. in is the mapping that has the
// key, and known lists the key paths of the document.
func checkNewerValue(log *finding.Log, release int, in, value *tree.Node, path string, known []string) {
	if log == nil || !value.Exists() || value.HasPlaceholder() {
		return
	}
	if listChildKeys(known, path+".") != nil && value.Kind != yaml.MappingNode {
		log.RecordRejection(value, "", "%s: must be a mapping", path)
		return
	}
	if strings.HasSuffix(path, schema.AddressScopeKey) {
		checkAddressScope(log, in, value, path)
	}
	checkKeyPaths(log, release, value, path+".", known)
}

// checkAddressScope reports a scope that Talos rejects for an address.
func checkAddressScope(log *finding.Log, address, scope *tree.Node, path string) {
	allowed := []string{"global", "link", "host"}
	if strings.Contains(address.Get("address").KnownText(), ":") { // the kernel derives the scope of an IPv6 address
		allowed = allowed[:1]
	}
	if !slices.Contains(allowed, strings.ToLower(scope.Text())) {
		log.RecordRejection(scope, "", "%s: must be one of: %s", path, strings.Join(allowed, ", "))
	}
}
