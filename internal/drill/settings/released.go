package settings

import (
	"fmt"
	"maps"

	"go.yaml.in/yaml/v4"
)

// CompareReleased returns a change that an earlier release has recorded, and the digests of a later configuration in the format of
// that release. That format has a digest of the path of each scalar, in which a list item has its index. From Talos 1.11 and older,
// those releases read only the first document.
func CompareReleased(c Change, config []byte, hasOnlyFirstDocument bool) (limited Change, now Digests) {
	documents := decodeDocuments(config, func(*yaml.Node) {})
	all := digestByIndex(documents)
	if !hasOnlyFirstDocument || len(documents) == 0 {
		return c, all
	}
	limited, now = Change{Before: maps.Clone(c.Before), After: maps.Clone(c.After)}, digestByIndex(documents[:1])
	for path := range all {
		if now[path] == "" {
			delete(limited.Before, path)
			delete(limited.After, path)
		}
	}
	return limited, now
}

func digestByIndex(documents []map[string]any) Digests {
	values := map[string]string{}
	for _, document := range documents {
		root := ""
		if document["kind"] != nil {
			root = fmt.Sprintf("%v:%v", document["kind"], document["name"])
		}
		flatten(values, root, document)
	}
	if len(values) == 0 {
		return nil
	}
	digests := Digests{}
	for path, value := range values {
		digests[Path(digest("", path))] = Digest(digest(values["/machine/token"], path+"="+value))
	}
	return digests
}

func flatten(values map[string]string, path string, node any) {
	switch node := node.(type) {
	case nil:
	case map[string]any:
		for key, child := range node {
			flatten(values, path+"/"+key, child)
		}
	case []any:
		for i, child := range node {
			flatten(values, fmt.Sprintf("%s/%d", path, i), child)
		}
	default:
		values[path] = fmt.Sprint(node)
	}
}
