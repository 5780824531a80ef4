// Package configpatch builds the Talos machine configuration patches that doctor and lint print. The tests in hack/talos-data
// apply them with Talos's own library.
package configpatch

import (
	"encoding/json"
	"fmt"
	"strings"

	"go.yaml.in/yaml/v4"
)

// Patch is one document of a strategic merge patch, or a mapping within that document. Its keys keep their order.
type Patch []field

type field struct {
	key     string
	value   any    // a scalar, a []string, a Patch or a []Patch
	comment string // appears only in YAML
}

// with returns the patch with a further key.
func (p Patch) with(key string, value any) Patch { return append(p, field{key: key, value: value}) }

// setting returns a patch that sets the value at a path of keys that are separated by dots.
func setting(path string, value any) Patch {
	key, rest, isNested := strings.Cut(path, ".")
	if isNested {
		value = setting(rest, value)
	}
	return Patch{}.with(key, value)
}

func document(kind string, content Patch) Patch {
	return append(setting("apiVersion", "v1alpha1").with("kind", kind), content...)
}

// JSON returns the patch on one line, for use as a command argument.
func (p Patch) JSON() string {
	var members []string
	for _, f := range p {
		value, _ := json.Marshal(f.value) // every type of value can be encoded
		members = append(members, fmt.Sprintf("%q:%s", f.key, value))
	}
	return "{" + strings.Join(members, ",") + "}"
}

// MarshalJSON implements json.Marshaler.
func (p Patch) MarshalJSON() ([]byte, error) { return []byte(p.JSON()), nil }

// YAML returns the patch in block style, without a final newline.
func (p Patch) YAML() string {
	var out strings.Builder
	encoder := yaml.NewEncoder(&out)
	encoder.SetIndent(2)
	_ = encoder.Encode(toYAML(p)) // a strings.Builder returns no errors
	_ = encoder.Close()
	return strings.TrimSuffix(out.String(), "\n")
}

func toYAML(value any) *yaml.Node {
	node := &yaml.Node{}
	switch value := value.(type) {
	case Patch:
		node.Kind = yaml.MappingNode
		for _, f := range value {
			child := toYAML(f.value)
			child.LineComment = f.comment
			node.Content = append(node.Content, toYAML(f.key), child)
		}
	case []Patch:
		node.Kind = yaml.SequenceNode
		for _, item := range value {
			node.Content = append(node.Content, toYAML(item))
		}
	default:
		_ = node.Encode(value) // every type of value can be encoded
	}
	return node
}
