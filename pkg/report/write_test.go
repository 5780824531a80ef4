package report

import (
	"bytes"
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/google/go-cmp/cmp"
)

func TestWrapSentence(t *testing.T) {
	for _, tt := range []struct {
		line  string
		width int
		want  string
	}{
		{"short enough", 12, "short enough"},
		{"no terminal, no end of it", 0, "no terminal, no end of it"},
		{"these are some words, which are more than fit", 30, "these are some words, which\n  are more than fit"},
		{"  so  these are some words, which are more than fit", 30, "  so  these are some words,\n      which are more than fit"},
		{"FAIL  these are some words, which are more than fit", 30, "FAIL  these are some words,\n      which are more than fit"},
		{"  Fix       $ talosctl -n 10.5.0.2 service etcd restart", 30, "  Fix       $ talosctl -n 10.5.0.2 service etcd restart"},
		{"  Impact    kubectl fails from this host", 32, "  Impact    kubectl fails from\n            this host"},
		{"a-word-is-never-cut-wherever-the-line-ends here", 24, "a-word-is-never-cut-wherever-the-line-ends\n  here"},
		{"zwei Wörter und ähnliches", 25, "zwei Wörter und ähnliches"},
		{"  do  talosctl -n 10.5.0.2,10.5.0.3,10.5.0.4 reboot", 24, "  do  talosctl -n 10.5.0.2,10.5.0.3,10.5.0.4 reboot"},
		{"vipctl doctor says what to do", 20, "vipctl doctor says what to do"},
		{"kubectl get nodes --of all clusters", 20, "kubectl get nodes --of all clusters"},
		{"ip neigh flush to 10.5.0.50", 20, "ip neigh flush to 10.5.0.50"},
		{"very narrow terminals have twenty columns", 6, "very narrow\n  terminals have\n  twenty columns"},
	} {
		if got := wrapSentence(tt.line, tt.width); got != tt.want {
			t.Errorf("wrapSentence(%q, %d) = %q; want %q", tt.line, tt.width, got, tt.want)
		}
	}
}

// table is a document with one table.
type table struct {
	Grid Grid `json:"grid"`
}

func (d table) Grids(bool) []Grid { return []Grid{d.Grid} }

func TestTables(t *testing.T) {
	for _, tt := range []struct {
		name  string
		grid  Grid
		style Style
		want  string
	}{
		{
			name: "columns are two spaces apart, and an empty cell is a dash",
			grid: Grid{Header: []string{"A", "LONG"}, Rows: [][]string{{"one", ""}, {"", "x"}}},
			want: "A    LONG\none  -\n-    x\n",
		},
		{
			name: "without a header",
			grid: Grid{Title: "above", Rows: [][]string{{"name", "value"}}, Footer: []string{"below"}},
			want: "above\nname  value\nbelow\n",
		},
		{
			name: "without rows there is no header",
			grid: Grid{Title: "above", Header: []string{"A"}},
			want: "above\n",
		},
		{
			name:  "the last column is wrapped between words",
			grid:  Grid{Rows: [][]string{{"name", "some words that are more than fit"}}},
			style: Style{Width: 30},
			want:  "name  some words that are more\n      than fit\n",
		},
		{
			name:  "a command is not wrapped",
			grid:  Grid{Footer: []string{"warning: it goes on: see it: vipctl runs show last"}},
			style: Style{Width: 40},
			want:  "warning: it goes on: see it:\n  vipctl runs show last\n",
		},
		{
			name:  "the last column is at least 20 characters wide",
			grid:  Grid{Rows: [][]string{{"a name that is rather long", "some words that are more"}}},
			style: Style{Width: 30},
			want:  "a name that is rather long  some words that are\n                            more\n",
		},
		{
			name: "newlines and tabs in a cell become spaces",
			grid: Grid{Rows: [][]string{{"a\n b", "c\td"}}},
			want: "a b  c d\n",
		},
		{
			name:  "only verdicts are colored",
			grid:  Grid{Rows: [][]string{{"FAIL: two", "no ok", "ok"}}},
			style: Style{Color: true},
			want:  "\x1b[31mFAIL:\x1b[0m two  no ok  \x1b[32mok\x1b[0m\n",
		},
	} {
		if got := render(t, tt.style, Table, table{tt.grid}); got != tt.want {
			t.Errorf("%s:\n%q\nwant\n%q", tt.name, got, tt.want)
		}
	}
}

// Text from a node cannot control a terminal.
func TestControlCharactersAreEscapedInEveryFormat(t *testing.T) {
	evil := "\x1b[2J\x1b]0;t\a \u009b31m \x7f \u202e \U000e0001 \xff end"
	grid := Grid{Title: evil, Header: []string{"NAME", "ERROR"}, Rows: [][]string{{"a", evil}}, Footer: []string{evil}}
	event := OwnershipEvent{Type: EventGap, At: sampleTime, Node: evil, Error: evil}
	for _, format := range Formats(nil) {
		var line bytes.Buffer
		if err := (Style{}).WriteLine(&line, format, event); err != nil {
			t.Fatal(err)
		}
		for _, got := range []string{render(t, Style{}, format, table{grid}), line.String()} {
			if strings.ContainsAny(got, "\x1b\a\u009b\x7f\u202e\U000e0001") || !strings.Contains(got, "end") {
				t.Errorf("as %s: %q; want no control characters", format, got)
			}
		}
	}
}

func TestFormats(t *testing.T) {
	doc := NewVersion("v0.1.0", "<abc>", "", "go1.26", "linux/amd64")
	want := `{
  "apiVersion": "vipctl.dev/v1alpha1",
  "kind": "VersionReport",
  "version": "v0.1.0",
  "commit": "<abc>",
  "go": "go1.26",
  "platform": "linux/amd64"
}
`
	if got := render(t, Style{}, JSON, doc); got != want {
		t.Errorf("as JSON:\n%s\nwant\n%s", got, want)
	}
	want = "apiVersion: vipctl.dev/v1alpha1\ncommit: <abc>\ngo: go1.26\nkind: VersionReport\nplatform: linux/amd64\nversion: v0.1.0\n"
	if got := render(t, Style{}, YAML, doc); got != want {
		t.Errorf("as YAML:\n%s\nwant\n%s", got, want)
	}
	want = "version   v0.1.0\ncommit    <abc>\ndate      -\ngo        go1.26\nplatform  linux/amd64\n"
	if got := render(t, Style{}, Table, doc); got != want {
		t.Errorf("as a table:\n%s\nwant\n%s", got, want)
	}
	var out bytes.Buffer
	var format *FormatError
	if err := Write(&out, "xml", doc); !errors.As(err, &format) || format.Hint() != "expected one of table, wide, json, yaml" {
		t.Errorf("Write(xml) = %v; want a FormatError that lists the formats", err)
	}
	if err := (Style{}).WriteLine(&out, "xml", OwnershipEvent{}); !errors.As(err, &format) {
		t.Errorf("WriteLine(xml) = %v; want a FormatError", err)
	}
	if err := Write(&out, Table, NewError("x", "", 1)); err == nil {
		t.Error("Write(table, error) = nil; want an error because ErrorReport has no table format")
	}
	if out.Len() > 0 {
		t.Errorf("rejected writes printed %q; want nothing", out.String())
	}
}

// Each result appears under its context name, and an error includes its hint.
func TestLists(t *testing.T) {
	lab, dead := loadSnapshot(t, "healthy"), NewError("no Talos node answered", "check --endpoints", 1)
	lab.Context, dead.Context = "lab", "dead"
	bare := *dead
	bare.Hint = ""
	list := NewList(KindOwnership, []Item[Ownership]{{Failure: dead}, {Document: ownershipOf(lab)}, {Failure: &bare}})
	want := `dead: error: no Talos node answered
  hint: check --endpoints

lab:

` + render(t, Style{}, Table, ownershipOf(lab)) + `
dead: error: no Talos node answered
`
	if got := render(t, Style{}, Table, list); got != want {
		t.Errorf("the table is\n%s\nwant\n%s", got, want)
	}
	type item struct{ Kind, Context, Error string }
	type decodedList struct {
		Kind  string
		Items []item
	}
	data, err := yaml.YAMLToJSON([]byte(render(t, Style{}, YAML, list)))
	if err != nil {
		t.Fatal(err)
	}
	var decoded decodedList
	if err := json.Unmarshal(data, &decoded); err != nil {
		t.Fatal(err)
	}
	failure := item{Kind: KindError, Context: "dead", Error: dead.Error}
	wantList := decodedList{
		Kind:  "OwnershipList",
		Items: []item{failure, {Kind: KindOwnership, Context: "lab"}, failure},
	}
	if diff := cmp.Diff(wantList, decoded); diff != "" {
		t.Errorf("decoded YAML (-want +got):\n%s", diff)
	}
	if got := render(t, Style{}, JSON, NewList[Ownership](KindOwnership, nil)); !strings.Contains(got, `"items": []`) {
		t.Errorf("a nil list renders as %s; want an empty list", got)
	}
}

func TestEscapeMarkdown(t *testing.T) {
	if got, want := escapeMarkdown(`C:\_runs|<b>`), `C:\\\_runs\|&lt;b>`; got != want {
		t.Errorf("escapeMarkdown = %s; want %s", got, want)
	}
}
