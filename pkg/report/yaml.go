package report

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"

	"sigs.k8s.io/yaml"
)

// yamlChunkSize is the size of the largest JSON array or object that is converted to YAML at once. The converter
// allocates about 100 times the size of its input.
const yamlChunkSize = 1 << 20

// jsonToYAML converts a JSON value to YAML. It converts an array or object of more than chunkSize bytes item by item.
func jsonToYAML(data []byte, chunkSize int) ([]byte, error) {
	switch {
	case !needsSplitting(data, chunkSize):
		return yaml.JSONToYAML(data)
	case data[0] == '[':
		return arrayToYAML(data, chunkSize)
	default:
		return objectToYAML(data, chunkSize)
	}
}

// needsSplitting reports whether a JSON value is an array or object of more than chunkSize bytes.
func needsSplitting(value []byte, chunkSize int) bool {
	return len(value) > chunkSize && (value[0] == '[' || value[0] == '{')
}

func arrayToYAML(data []byte, chunkSize int) (out []byte, err error) {
	var items []json.RawMessage
	if err := json.Unmarshal(data, &items); err != nil {
		return nil, err
	}
	for _, item := range items {
		converted, err := itemToYAML(item, chunkSize)
		if err != nil {
			return nil, err
		}
		out = append(out, converted...)
	}
	return out, nil
}

func itemToYAML(item []byte, chunkSize int) ([]byte, error) {
	if !needsSplitting(item, chunkSize) {
		return yaml.Marshal([]json.RawMessage{item})
	}
	converted, err := jsonToYAML(item, chunkSize)
	if err != nil {
		return nil, err
	}
	converted = indentYAML(converted)
	converted[0] = '-'
	return converted, nil
}

func objectToYAML(data []byte, chunkSize int) (out []byte, err error) {
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(data, &fields); err != nil {
		return nil, err
	}
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		converted, err := fieldToYAML(name, fields[name], chunkSize)
		if err != nil {
			return nil, err
		}
		out = append(out, converted...)
	}
	return out, nil
}

func fieldToYAML(name string, value []byte, chunkSize int) ([]byte, error) {
	if !needsSplitting(value, chunkSize) {
		return yaml.Marshal(map[string]json.RawMessage{name: value})
	}
	heading, err := yaml.Marshal(map[string]any{name: nil})
	if err != nil {
		return nil, err
	}
	converted, err := jsonToYAML(value, chunkSize)
	if value[0] == '{' { // like the converter, do not indent a list under its key
		converted = indentYAML(converted)
	}
	return slices.Concat(bytes.TrimSuffix(heading, []byte(" null\n")), []byte("\n"), converted), err
}

// indentYAML indents each line that is not empty by one level.
func indentYAML(in []byte) (out []byte) {
	for line := range bytes.Lines(in) {
		if len(line) > 1 {
			out = append(out, "  "...)
		}
		out = append(out, line...)
	}
	return out
}
