//go:build linux

package apiserver

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	utiljson "k8s.io/apimachinery/pkg/util/json"
)

// What a strategic merge patch can have besides fields.
const (
	patchDirective  = "$patch"      // delete or replace
	retainKeys      = "$retainKeys" // only these remain
	deleteFromList  = "$deleteFromPrimitiveList/"
	setElementOrder = "$setElementOrder/"
)

// strategicMerge does the same as StrategicMergePatch of k8s.io/apimachinery. That package also loads OpenAPI
// schemas, which would slow down the start of every vipctl command.
func strategicMerge(data, patch []byte, kind any) ([]byte, error) {
	var old, change map[string]any
	if err := utiljson.Unmarshal(data, &old); err != nil {
		return nil, err
	}
	if err := utiljson.Unmarshal(patch, &change); err != nil {
		return nil, err
	}
	merged, err := mergeObject(old, change, reflect.TypeOf(kind))
	if err != nil {
		return nil, err
	}
	return json.Marshal(merged)
}

// mergeObject applies the patch to old, which it changes. The Go type determines how lists are merged.
func mergeObject(old, patch map[string]any, t reflect.Type) (map[string]any, error) {
	switch directive := patch[patchDirective]; directive {
	case nil:
	case "replace":
		delete(patch, patchDirective)
		return patch, nil
	case "delete":
		return map[string]any{}, nil
	default:
		return nil, fmt.Errorf("unknown %s: %v", patchDirective, directive)
	}
	if old == nil {
		old = make(map[string]any)
	}
	shorten(old, patch)
	for name, value := range patch {
		if strings.HasPrefix(name, "$") {
			continue
		}
		f, err := fieldOf(t, name)
		if err != nil {
			return nil, err
		}
		if value == nil {
			delete(old, name)
		} else if old[name], err = f.merge(old[name], value); err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
	}
	for name, order := range patch {
		if list, ok := strings.CutPrefix(name, setElementOrder); ok {
			f, err := fieldOf(t, list)
			if err != nil {
				return nil, err
			}
			f.sort(old[list], order)
		}
	}
	return old, nil
}

// shorten removes the list elements that the patch names in deleteFromList, and the fields that it does not
// name in retainKeys.
func shorten(old, patch map[string]any) {
	if keep, ok := patch[retainKeys].([]any); ok {
		maps.DeleteFunc(old, func(name string, _ any) bool { return !has(keep, name) })
	}
	for name, value := range patch {
		list, ok := strings.CutPrefix(name, deleteFromList)
		if was, isList := old[list].([]any); ok && isList {
			gone, _ := value.([]any)
			old[list] = slices.DeleteFunc(was, func(e any) bool { return has(gone, e) })
		}
	}
}

// merge applies a patch to the field's value and returns the result.
func (f field) merge(old, patch any) (any, error) {
	switch patch := patch.(type) {
	case map[string]any:
		was, _ := old.(map[string]any)
		if f.replaced {
			was = nil
		}
		return mergeObject(was, patch, f.Type)
	case []any:
		if f.merged {
			was, _ := old.([]any)
			return mergeList(was, patch, f)
		}
	}
	return patch, nil
}

// sort puts a list in that order. Elements that the order does not name come last.
func (f field) sort(list, order any) {
	elements, _ := list.([]any)
	places, _ := order.([]any)
	slices.SortStableFunc(elements, func(a, b any) int { return f.place(places, a) - f.place(places, b) })
}

// mergeList changes the elements whose key is also in the patch, and adds the patch's other elements at the
// end. mergeObject then sorts the list by setElementOrder.
func mergeList(old, patch []any, f field) ([]any, error) {
	if slices.ContainsFunc(patch, func(e any) bool { m, _ := e.(map[string]any); return m[patchDirective] == "replace" }) {
		old = nil
	}
	for _, e := range patch {
		change, isObject := e.(map[string]any)
		i := f.place(old, e)
		switch {
		case !isObject && i == len(old):
			old = append(old, e)
		case !isObject, change[patchDirective] == "replace":
		case change[f.key] == nil:
			return nil, fmt.Errorf("a list element is missing the key %q", f.key)
		case change[patchDirective] == "delete":
			old = slices.Delete(old, i, min(i+1, len(old)))
		default:
			if i == len(old) {
				old = append(old, nil)
			}
			was, _ := old[i].(map[string]any)
			merged, err := mergeObject(was, change, f.Type)
			if err != nil {
				return nil, err
			}
			old[i] = merged
		}
	}
	return old, nil
}

// field is a field of an object, with the merge strategy from its struct tags.
type field struct {
	reflect.Type        // of an element, if the field is a list
	merged       bool   // a list whose elements are merged instead of replaced
	replaced     bool   // an object that is replaced instead of merged
	key          string // identifies the elements of a list; "" if they are plain values
}

func fieldOf(t reflect.Type, name string) (field, error) {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if t.Kind() == reflect.Map {
		return field{Type: t.Elem()}, nil
	}
	if t.Kind() == reflect.Struct {
		for _, f := range reflect.VisibleFields(t) {
			if tag, _, _ := strings.Cut(f.Tag.Get("json"), ","); tag != name {
				continue
			}
			strategies := strings.Split(f.Tag.Get("patchStrategy"), ",")
			found := field{f.Type, slices.Contains(strategies, "merge"), slices.Contains(strategies, "replace"), f.Tag.Get("patchMergeKey")}
			if f.Type.Kind() == reflect.Slice {
				found.Type = f.Type.Elem()
			}
			return found, nil
		}
	}
	return field{}, fmt.Errorf("%s has no field %q", t.Name(), name)
}

// place returns the index of that element in the list, or the list's length.
func (f field) place(list []any, e any) int {
	i := slices.IndexFunc(list, func(other any) bool { return reflect.DeepEqual(f.id(other), f.id(e)) })
	if i < 0 {
		return len(list)
	}
	return i
}

func (f field) id(e any) any {
	if m, ok := e.(map[string]any); ok {
		return m[f.key]
	}
	return e
}

func has(list []any, e any) bool {
	return slices.ContainsFunc(list, func(other any) bool { return reflect.DeepEqual(other, e) })
}
