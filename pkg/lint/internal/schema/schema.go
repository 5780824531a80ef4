// Package schema describes the documents, keys and releases of Talos.
package schema

import (
	"cmp"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/siderolabs/talos/pkg/machinery/config/configloader"

	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// CountCommonSegments returns the number of leading segments that two paths share.
func CountCommonSegments(a, b, separator string) (n int) {
	for {
		one, restA, moreA := strings.Cut(a, separator)
		other, restB, moreB := strings.Cut(b, separator)
		if one != other {
			return n
		}
		n++
		if !moreA || !moreB {
			return n
		}
		a, b = restA, restB
	}
}

// These are the values of machine.type that lint distinguishes.
const (
	ControlPlane = "controlplane"
	Worker       = "worker"
)

// IsMachineType reports whether Talos accepts text as a machine type.
func IsMachineType(text string) bool {
	return slices.Contains([]string{"controlplane", "worker", "init", "join"}, text)
}

// The schema of a document is the Go type that Talos decodes the document into.

// Lookup returns the Go type of a document, or nil if the Talos loader does not support its kind.
func Lookup(d *tree.Node) reflect.Type {
	kind := d.Get("kind")
	isKnown := Latest.Kinds[kind.Text()] > 0 && d.TextAt("apiVersion") == "v1alpha1"
	if kind.Exists() && !isKnown {
		return loadSchema(d)
	}
	cached, ok := schemas.Load(kind.Text())
	if !ok {
		cached = loadSchema(d)
		schemas.Store(kind.Text(), cached)
	}
	schema, _ := cached.(reflect.Type)
	return schema
}

// schemas caches the result of loadSchema for each known document kind.
var schemas sync.Map

func loadSchema(d *tree.Node) reflect.Type {
	text := []byte("debug: false")
	if kind := d.Get("kind"); kind.Exists() {
		text = tree.Encode(tree.Mapping(d, "apiVersion", d.Get("apiVersion"), "kind", kind))
	}
	config, err := configloader.NewFromBytes(text)
	if err != nil {
		return nil
	}
	return reflect.TypeOf(config.Documents()[0])
}

// LookupKeyType returns the type of the value under key in a mapping of type t, or the element type if t is a
// list. It returns nil for an unknown key.
func LookupKeyType(t reflect.Type, key string) reflect.Type {
	t = DerefType(t)
	switch t.Kind() {
	case reflect.Map, reflect.Slice:
		return t.Elem()
	case reflect.Struct:
		for _, field := range reflect.VisibleFields(t) {
			switch name, inline := yamlName(field); {
			case inline && field.Type.Kind() == reflect.Map:
				return field.Type.Elem()
			case !inline && name == key:
				return field.Type
			}
		}
	}
	return nil
}

// ListKeys returns the YAML keys of struct type t. It returns nil for other types, such as maps, which accept
// any key.
func ListKeys(t reflect.Type) (keys []string) {
	if t = DerefType(t); t.Kind() == reflect.Struct {
		for _, field := range reflect.VisibleFields(t) {
			if name, inline := yamlName(field); !inline {
				keys = append(keys, name)
			}
		}
	}
	return keys
}

// yamlName returns the YAML key of a struct field. The keys of an inline field appear directly in the parent
// mapping.
func yamlName(field reflect.StructField) (name string, inline bool) {
	name, options, _ := strings.Cut(field.Tag.Get("yaml"), ",")
	return cmp.Or(name, strings.ToLower(field.Name)), options == "inline"
}

// DerefType returns the type that remains after following all pointers.
func DerefType(t reflect.Type) reflect.Type {
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	return t
}

// LookupPathType returns the type of the value at a path such as machine.network.interfaces[].vip, or nil for
// an unknown path.
func LookupPathType(t reflect.Type, path string) reflect.Type {
	for key := range strings.SplitSeq(strings.ReplaceAll(path, "[]", ".[]"), ".") {
		if t = LookupKeyType(t, key); t == nil {
			return nil
		}
	}
	return t
}
