package input

import (
	"testing"

	"github.com/vipctl/vipctl/pkg/lint/internal/finding"
)

func TestUnrelatedFilesAreNotRetained(t *testing.T) {
	found := func(name, text string) File {
		return File{Name: name, Found: true, Load: func() ([]byte, error) { return []byte(text), nil }}
	}
	files := Load(&finding.Log{}, []File{
		found("dashboard.json", `{"panels": [{"machine": {"type": "graph"}}]}`),
		found("values.yaml", "replicas: 3\n"),
		found("inventory.yaml", "cluster: home\nmachines: [a, b]\n"),
	}, nil)
	for _, s := range files.Sources {
		if s.Data != nil || s.Documents != nil {
			t.Errorf("%s is retained", s.Name)
		}
	}
	s, err := files.OpenReferencedFile("values.yaml")
	if err != nil || s.FirstDocument().Get("replicas").Text() != "3" {
		t.Errorf("a referenced file was not loaded again: %v", err)
	}
}

func TestDeeplyNestedKeysDoNotMakeJSONRelevant(t *testing.T) {
	for text, isUnrelated := range map[string]bool{
		"{\n    \"a\": {\n        \"machine\": {}}}":   true,
		"{\n    \"a\": 1,\n    \"machine\": {}}":       false,
		`{"url": "/machine/1"}`:                        true,
		`{"a": {"b": "\"{"}, "machine": {}}`:           false,
		`{"machine": {"type": `:                        false,
		`[{"op": "remove", "path": "/machine/token"}]`: false,
	} {
		if got := isUnrelatedFile(File{Name: "a.json", Data: []byte(text)}); got != isUnrelated {
			t.Errorf("isUnrelatedFile(%s) = %t", text, got)
		}
	}
}
