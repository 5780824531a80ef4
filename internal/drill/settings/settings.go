// Package settings compares machine configurations, and builds the patches that undo a change. It keeps no value that may be
// secret. It does not use Talos's loader, which rejects the documents of newer releases.
package settings

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"
)

// Digests maps the path of each setting in a machine configuration to its digest. A setting is a scalar, a list, or a mapping.
// A nil map means that the configuration is unknown.
type Digests map[Path]Digest

// Digest identifies a value, and is "" for an absent setting. It has the form CONTENT or CONTENT~SPELLING.
//
// talosctl encodes the whole configuration anew, which adds and drops zero values, and normalizes durations. Only SPELLING depends
// on those. The CONTENT of a list is "[" and a word for each scalar in that list, so that an item does not depend on its index.
type Digest string

// mapping is the digest of every mapping whose keys are settings of their own.
const mapping Digest = "~{}"

func (d Digest) content() string {
	content, _, _ := strings.Cut(string(d), "~")
	return content
}

// items returns the words of a list, or nil for any other setting.
func (d Digest) items() []string {
	if words, isList := strings.CutPrefix(d.content(), "["); isList {
		return strings.Fields(words)
	}
	return nil
}

// Parse returns the digests of a machine configuration, or nil if it is not valid YAML. Comments and the order of keys and
// documents have no effect. The key of the digests is machine.token, so that a weak password cannot be guessed from them.
func Parse(config []byte) Digests { return digestAll(decodeSettings(config)) }

func digestAll(values map[Path]any) Digests {
	if len(values) == 0 {
		return nil
	}
	digests := Digests{}
	for path, value := range values {
		digests[path] = digestOf(fmt.Sprint(values[tokenPath]), path, value)
	}
	return digests
}

// parent is the value of a mapping whose keys are settings of their own.
type parent struct{}

func decodeSettings(config []byte) map[Path]any {
	values := map[Path]any{}
	var add func(Path, any)
	add = func(path Path, value any) {
		children, isMapping := value.(map[string]any)
		if !isMapping || path.isWholeMapping() {
			values[path] = value
			return
		}
		values[path] = parent{}
		for key, child := range children {
			if child != nil {
				add(path.child(key), child)
			}
		}
	}
	for _, document := range decodeDocuments(config, keepSpelling) {
		if len(document) > 0 {
			add(cutHeader(document), document)
		}
	}
	return values
}

// decodeDocuments returns nil if the configuration is not valid YAML. prepare can modify each document before it is decoded.
func decodeDocuments(config []byte, prepare func(*yaml.Node)) (documents []map[string]any) {
	for decoder := yaml.NewDecoder(bytes.NewReader(config)); ; {
		var node yaml.Node
		err := decoder.Decode(&node)
		if errors.Is(err, io.EOF) {
			return documents
		}
		var document map[string]any
		if prepare(&node); err != nil || node.Decode(&document) != nil {
			return nil
		}
		documents = append(documents, document)
	}
}

// keepSpelling turns keys, dates and numbers such as 1.10 into strings, as Talos does for a label.
func keepSpelling(node *yaml.Node) {
	for i, child := range node.Content {
		number, _ := strconv.ParseFloat(child.Value, 64)
		isKey := node.Kind == yaml.MappingNode && i%2 == 0 && child.Tag != "!!merge"
		if isKey || child.Tag == "!!timestamp" || (child.Tag == "!!float" && fmt.Sprint(number) != child.Value) {
			child.Tag = "!!str"
		}
		keepSpelling(child)
	}
}

func digestOf(key string, path Path, value any) Digest {
	if _, isParent := value.(parent); isParent {
		return mapping
	}
	var words []string
	forEachScalar(value, nil, func(keys []string, scalar any) {
		written := fmt.Sprint(scalar)
		if !path.isInStringMap() {
			written = normalize(scalar)
		}
		if written != "" || path.isInStringMap() {
			words = append(words, digest(key, fmt.Sprint(path, keys, written)))
		}
	})
	content := strings.Join(words, " ")
	if isScalar(value) && content != "" {
		return Digest(content)
	}
	if content != "" {
		content = "[" + content
	}
	spelling, _ := json.Marshal(value) // a value that JSON cannot represent has only its content
	return Digest(content + "~" + digest(key, string(spelling)))
}

func isScalar(value any) bool {
	switch value.(type) {
	case []any, map[string]any:
		return false
	}
	return true
}

// forEachScalar visits the scalars of a value in a fixed order, each with the keys that lead to it.
func forEachScalar(value any, keys []string, visit func(keys []string, scalar any)) {
	switch value := value.(type) {
	case nil:
	case []any:
		for _, item := range value {
			forEachScalar(item, keys, visit)
		}
	case map[string]any:
		for _, key := range slices.Sorted(maps.Keys(value)) {
			forEachScalar(value[key], append(slices.Clip(keys), key), visit)
		}
	default:
		visit(keys, value)
	}
}

// normalize returns the text of a scalar as talosctl writes it, or "" for a zero value.
func normalize(scalar any) string {
	if scalar == false || scalar == 0 {
		return ""
	}
	written := fmt.Sprint(scalar)
	if duration, err := time.ParseDuration(written); err == nil {
		return duration.String()
	}
	return written
}

func digest(key, message string) string {
	mac := hmac.New(sha256.New, []byte(key))
	mac.Write([]byte(message))
	return base64.RawURLEncoding.EncodeToString(mac.Sum(nil)[:9])
}
