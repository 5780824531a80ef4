package report

import (
	"io"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

func TestYAMLInChunksHasTheSameContent(t *testing.T) {
	long := strings.Repeat("long ", 40)
	document := []byte(`{"kind":"x","no":{"a: b":[[1,2.5],[]],"c":{}},"items":[{"text":"a\n\n b\n\n","z":null}," a\nb","c\n\n","` + long + `",true]}`)
	normalize := func(chunkSize int) string {
		converted, err := jsonToYAML(document, chunkSize)
		if err != nil {
			t.Fatal(err)
		}
		back, err := yaml.YAMLToJSON(converted)
		if err != nil {
			t.Fatalf("%v in\n%s", err, converted)
		}
		return string(back)
	}
	want := normalize(len(document))
	for chunkSize := len("[]"); chunkSize < len(document); chunkSize += 7 {
		if got := normalize(chunkSize); got != want {
			t.Fatalf("with chunks of %d bytes, got %s; want %s", chunkSize, got, want)
		}
	}
}

func TestOversizedTableIsRejected(t *testing.T) {
	rows := append(slices.Repeat([][]string{{"a", "b"}}, 100), []string{strings.Repeat("x", 1<<20), "b"})
	if err := (Style{}).WriteGrids(io.Discard, []Grid{{Rows: rows}}); err == nil {
		t.Error("a table of 100 MiB was rendered; want an error")
	}
}
