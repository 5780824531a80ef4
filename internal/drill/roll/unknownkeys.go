package roll

import (
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/vipctl/vipctl/internal/logs/redact"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/talos"
)

const (
	unknownKeysError = "unknown keys found during decoding:"
	maxUnknownKeys   = 5
)

var (
	// rejectedPatch matches talosctl's error for unknown keys. The groups are the document's kind, if any, and the YAML with
	// those keys, their parents and their values. An empty line ends the YAML, unless an indented line follows.
	rejectedPatch = text.LazyRegexp(`(?:document v1alpha1/(\w+).*)?` + unknownKeysError + `\n((?:.+\n?|\n+ )+)`)
	identifier    = text.LazyRegexp(`^[a-zA-Z][\w-]{0,39}$`)
)

// describeUnknownKeys lists the paths of the keys for which talosctl has rejected a patch, or returns "". It shows no value.
func describeUnknownKeys(output string) string {
	match := rejectedPatch().FindStringSubmatch(output)
	var document yaml.Node
	if match == nil || yaml.Unmarshal([]byte(match[2]), &document) != nil || len(document.Content) == 0 {
		return ""
	}
	paths := findUnknownKeys(document.Content[0], func(content any) any {
		if fields, isMapping := content.(map[string]any); isMapping && match[1] != "" {
			fields["apiVersion"], fields["kind"] = "v1alpha1", match[1]
		}
		return content
	})
	if len(paths) > maxUnknownKeys {
		return fmt.Sprintf("%s and %d more", strings.Join(paths[:maxUnknownKeys], ", "), len(paths)-maxUnknownKeys)
	}
	return strings.Join(paths, ", ")
}

// findUnknownKeys returns the paths of the unknown keys below a node. embed returns a document that has only the given
// content, at the position of the node. The YAML does not show where a path ends and a value begins, so a path ends at the
// first key that Talos's loader rejects, or else at the innermost key.
func findUnknownKeys(node *yaml.Node, embed func(content any) any) (paths []string) {
	switch node.Kind {
	case yaml.SequenceNode:
		for _, item := range node.Content {
			for _, path := range findUnknownKeys(item, func(content any) any { return embed([]any{content}) }) {
				paths = text.AppendUnique(paths, path)
			}
		}
	case yaml.MappingNode:
		for pair := range slices.Chunk(node.Content, 2) {
			key, value := pair[0].Value, pair[1]
			embedValue := func(content any) any { return embed(map[string]any{key: content}) }
			var inner []string
			if !hasUnknownKey(embedValue(nil)) {
				inner = findUnknownKeys(value, embedValue)
			}
			if len(inner) == 0 {
				paths = text.AppendUnique(paths, maskKey(key, value))
			}
			for _, path := range inner {
				paths = text.AppendUnique(paths, maskKey(key, value)+"."+path)
			}
		}
	default: // a scalar has no keys
	}
	return paths
}

func hasUnknownKey(document any) bool {
	content, err := yaml.Marshal(document)
	return err == nil && talos.HasUnknownKeys(content)
}

// maskKey hides a key that may be a secret. A typo turns a value into a key without a value, as in {password:hunter2} and
// {password, hunter2}.
func maskKey(key string, value *yaml.Node) string {
	if !identifier().MatchString(key) || value.ShortTag() == "!!null" || redact.Text(key) != key {
		return "*"
	}
	return key
}
