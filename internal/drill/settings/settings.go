// Package settings compares machine configurations without keeping their content, which includes the cluster's keys.
package settings

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"

	"go.yaml.in/yaml/v4"
)

// Digests has an entry for each value in a machine configuration. It maps a digest of the value's path to a digest of the
// value. A nil map means that the configuration is unknown.
type Digests map[string]string

// Parse returns the digests of a machine configuration, or nil if it is not valid YAML. Comments and the order of keys and
// documents have no effect. The key of the value digests is machine.token, so that a weak password cannot be guessed from them.
func Parse(config []byte) Digests { return parse(config, math.MaxInt) }

func parse(config []byte, maxDocuments int) Digests {
	values, decoder := map[string]string{}, yaml.NewDecoder(bytes.NewReader(config))
	for range maxDocuments {
		var document map[string]any
		err := decoder.Decode(&document)
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return nil
		}
		flatten(values, identify(document), document)
	}
	if len(values) == 0 {
		return nil
	}
	digests := Digests{}
	for path, value := range values {
		digests[digest("", path)] = digest(values["/machine/token"], path+"="+value)
	}
	return digests
}

// identify returns the root of a document's paths. The v1alpha1 document has no kind.
func identify(document map[string]any) string {
	if document["kind"] == nil {
		return ""
	}
	return fmt.Sprintf("%v:%v", document["kind"], document["name"])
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

func digest(key, message string) string {
	mac := hmac.New(sha256.New, []byte(key))
	mac.Write([]byte(message))
	return base64.RawURLEncoding.EncodeToString(mac.Sum(nil)[:9])
}

// Change is a configuration before and after a command. Its methods return false unless all configurations are known.
type Change struct {
	Before Digests `json:"before,omitempty"`
	After  Digests `json:"after,omitempty"`
}

// LimitToFirstDocument returns the change and the digests of a later configuration, both without the other documents of that
// configuration.
func (c Change) LimitToFirstDocument(config []byte) (limited Change, now Digests) {
	all, now := Parse(config), parse(config, 1)
	limited = Change{Before: maps.Clone(c.Before), After: maps.Clone(c.After)}
	for path := range all {
		if now[path] == "" {
			delete(limited.Before, path)
			delete(limited.After, path)
		}
	}
	return limited, now
}

// IsKnown reports whether both configurations are known.
func (c Change) IsKnown() bool { return c.Before != nil && c.After != nil }

// HasEffect reports whether the command has set or deleted a value.
func (c Change) HasEffect() bool { return c.IsKnown() && !maps.Equal(c.Before, c.After) }

// IsUndoneIn reports whether a later configuration has reverted a value that the command has set or deleted.
func (c Change) IsUndoneIn(now Digests) bool {
	return c.hasPath(now, func(path string) bool { return now[path] == c.Before[path] })
}

// IsOverwrittenIn reports whether a later configuration has a third value where the command has set or deleted one.
func (c Change) IsOverwrittenIn(now Digests) bool {
	return c.hasPath(now, func(path string) bool { return now[path] != c.Before[path] && now[path] != c.After[path] })
}

// HasDeletionIn reports whether a later configuration still lacks a value that the command has deleted.
func (c Change) HasDeletionIn(now Digests) bool {
	return c.hasPath(now, func(path string) bool { return c.After[path] == "" && now[path] == "" })
}

// hasPath reports whether a path that the command has changed matches.
func (c Change) hasPath(now Digests, matches func(path string) bool) bool {
	if !c.IsKnown() || now == nil {
		return false
	}
	for _, digests := range []Digests{c.Before, c.After} {
		for path := range digests {
			if c.Before[path] != c.After[path] && matches(path) {
				return true
			}
		}
	}
	return false
}
