// Package jsonpath applies a JSONPath template to a JSON document, as kubectl does.
package jsonpath

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"

	"k8s.io/apimachinery/pkg/util/json"
	"k8s.io/client-go/util/jsonpath"
)

// templateError is a mistake in the user's template.
type templateError struct{ error }

// Hint implements usererr.Hinted.
func (templateError) Hint() string {
	return "use the syntax of kubectl and the fields of -o json, as in -o jsonpath='{.kind}'"
}

// Template is a parsed template. It is not safe for concurrent use.
type Template struct {
	source string
	path   *jsonpath.JSONPath
}

// Parse returns the template with the given source.
func Parse(source string) (*Template, error) {
	if source == "" {
		return nil, templateError{errors.New("the jsonpath format requires a template")}
	}
	path := jsonpath.New("output").AllowMissingKeys(true)
	if err := cmp.Or(path.Parse(source), checkKeywords(source)); err != nil {
		return nil, templateError{fmt.Errorf("invalid JSONPath template %q: %w", source, err)}
	}
	return &Template{source: source, path: path}, nil
}

// Apply returns the result for a JSON document. A missing field is empty, and the result has no final newline.
func (t *Template) Apply(document []byte) ([]byte, error) {
	var fields any
	if err := json.Unmarshal(document, &fields); err != nil { // keeps integers, which filters compare only with integers
		return nil, err
	}
	var out bytes.Buffer
	if err := t.path.Execute(&out, fields); err != nil {
		return nil, templateError{fmt.Errorf("cannot apply the JSONPath template %q: %w", t.source, err)}
	}
	return out.Bytes(), nil
}

// checkKeywords finds the mistakes that fail for every document, but that the parser accepts.
func checkKeywords(source string) error {
	parsed, err := jsonpath.Parse("output", source)
	if err != nil {
		return err
	}
	openRanges := 0
	for _, expression := range parsed.Root.Nodes {
		list, isList := expression.(*jsonpath.ListNode)
		for i := 0; isList && i < len(list.Nodes); i++ {
			switch keyword, isKeyword := list.Nodes[i].(*jsonpath.IdentifierNode); {
			case !isKeyword:
			case keyword.Name == "range":
				openRanges++
			case keyword.Name != "end":
				return fmt.Errorf("a field needs a leading period, as in .%s", keyword.Name)
			case openRanges == 0:
				return errors.New("end has no matching range")
			default:
				openRanges--
			}
		}
	}
	return nil
}
