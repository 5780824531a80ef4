package main

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config"
	documentconfig "github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/siderolabs/talos/pkg/machinery/config/encoder"
	"github.com/siderolabs/talos/pkg/machinery/config/generate"
	"github.com/siderolabs/talos/pkg/machinery/config/machine"
	"github.com/siderolabs/talos/pkg/machinery/config/validation"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/gendata"
	"go.yaml.in/yaml/v4"
)

// TestLintAcceptsWhatTalosAccepts lints configurations that the latest Talos release accepts. vipctl links an earlier
// release, so the test runs it as a separate program.
func TestLintAcceptsWhatTalosAccepts(t *testing.T) {
	directory, count := t.TempDir(), 0
	latest, singleDocument := generateDocuments(t, config.TalosVersionCurrent), generateDocuments(t, config.TalosVersion1_11)
	for _, kind := range registeredKinds() {
		variants := acceptedVariants(t, kind, latest)
		if kind == legacyKind || len(variants) == 0 { // the kind may conflict with a generated document
			variants = append(variants, acceptedVariants(t, kind, singleDocument)...)
		}
		if len(variants) == 0 {
			t.Errorf("Talos accepts no example of %s", kind)
		}
		for _, text := range variants {
			count++
			if err := os.WriteFile(filepath.Join(directory, fmt.Sprintf("%s-%d.yaml", kind, count)), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
	t.Logf("Talos %s accepts %d configurations", gendata.VersionTag, count)
	vipctl := buildVipctl(t)
	for _, flags := range [][]string{{"--talos", gendata.VersionTag}, nil} {
		// The other rules find mistakes that Talos accepts, so the exit code is irrelevant.
		output, _ := exec.Command(vipctl, slices.Concat([]string{"lint", directory, "-o", "json"}, flags)...).Output()
		var report struct {
			Files    []string
			Findings []struct{ File, Severity, ID, What string }
		}
		if err := json.Unmarshal(output, &report); err != nil || len(report.Files) != count {
			t.Fatalf("lint %q checked %d of %d files: %v", flags, len(report.Files), count, err)
		}
		for _, f := range report.Findings {
			if f.Severity == "error" && slices.Contains([]string{"syntax", "invalid", "release"}, f.ID) {
				t.Errorf("lint %q: %s: %s", flags, filepath.Base(f.File), f.What)
			}
		}
	}
}

func buildVipctl(t *testing.T) string {
	t.Helper()
	vipctl := filepath.Join(t.TempDir(), "vipctl")
	if output, err := exec.Command("go", "build", "-C", "../..", "-o", vipctl, "./cmd/vipctl").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, output)
	}
	return vipctl
}

// acceptedVariants returns the configurations that Talos accepts among those that result from adding an example of a
// document kind to base. Each example is also tried with every sample value of every field. With -short, only the
// examples that Talos rejects are varied.
func acceptedVariants(t *testing.T, kind string, base []documentconfig.Document) (accepted []string) {
	t.Helper()
	document, err := newDocument(kind, "v1alpha1")
	if err != nil {
		t.Fatal(err)
	}
	var examples []any
	if kind != legacyKind { // its example is not a whole configuration
		examples = listExamples(documentationOf(reflect.TypeOf(document)))
	}
	otherDocuments := ""
	for _, generated := range base {
		if generated.Kind() == kind {
			examples = append(examples, generated)
		} else {
			otherDocuments += encode(t, generated) + "---\n"
		}
	}
	settings := listSettings(reflect.TypeOf(document), nil)
	switch kind {
	case "VolumeConfig": // the documentation does not enumerate the names
		for _, name := range documentconfig.PromotableSystemVolumeNames {
			settings = append(settings, setting{path: []string{"name"}, value: name})
		}
	case "RegistryTLSConfig": // the example has a truncated certificate
		examples = append(examples, map[string]any{"apiVersion": "v1alpha1", "kind": kind, "name": "registry.example"})
	}
	var variants []string
	for _, example := range examples {
		text := encode(t, example)
		variants = append(variants, text)
		if testing.Short() && isAccepted(otherDocuments+text) {
			continue
		}
		for _, s := range settings {
			variants = append(variants, encode(t, withValue(decode(t, text), s.path, decode(t, encode(t, s.value)))))
		}
	}
	slices.Sort(variants)
	for _, text := range slices.Compact(variants) {
		if isAccepted(otherDocuments + text) {
			accepted = append(accepted, otherDocuments+text)
		}
	}
	return accepted
}

// setting is a sample value for the field at a path. The key "[]" selects the first item of a list.
type setting struct {
	path  []string
	value any
}

// listSettings returns the documented examples and the enumerated values of all fields of a type.
func listSettings(t reflect.Type, path []string) (settings []setting) {
	switch t.Kind() {
	case reflect.Pointer:
		return listSettings(t.Elem(), path)
	case reflect.Slice:
		return listSettings(t.Elem(), slices.Concat(path, []string{"[]"}))
	case reflect.Bool:
		return []setting{{path: path, value: true}, {path: path, value: false}}
	}
	for _, name := range enumValueNames(t) {
		settings = append(settings, setting{path: path, value: name})
	}
	if t.Kind() != reflect.Struct {
		return settings
	}
	for _, field := range reflect.VisibleFields(t) {
		if name, _, _ := strings.Cut(field.Tag.Get("yaml"), ","); name != "" && name != "-" {
			settings = append(settings, listSettings(field.Type, slices.Concat(path, []string{name}))...)
		}
	}
	for _, field := range documentationOf(t).Fields {
		values := listExamples(&field)
		for _, value := range field.Values {
			values = append(values, value)
		}
		for _, value := range values {
			settings = append(settings, setting{path: slices.Concat(path, []string{field.Name}), value: value})
		}
	}
	return settings
}

func documentationOf(t reflect.Type) *encoder.Doc {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if documented, ok := reflect.New(t).Interface().(encoder.Documented); ok {
		return documented.Doc()
	}
	return &encoder.Doc{}
}

func listExamples(doc *encoder.Doc) (values []any) {
	for _, example := range doc.Examples {
		values = append(values, example.GetValue())
	}
	return values
}

// generateDocuments returns the control plane configuration that talosctl generates for a release.
func generateDocuments(t *testing.T, release *config.VersionContract) []documentconfig.Document {
	t.Helper()
	input, err := generate.NewInput("cluster", "https://192.0.2.1:6443", constants.DefaultKubernetesVersion,
		generate.WithInstallDisk("/dev/sda"), generate.WithVersionContract(release))
	if err != nil {
		t.Fatal(err)
	}
	generated, err := input.Config(machine.TypeControlPlane)
	if err != nil {
		t.Fatal(err)
	}
	return generated.Documents()
}

func encode(t *testing.T, value any) string {
	t.Helper()
	text, err := encoder.NewEncoder(value, encoder.WithComments(encoder.CommentsDisabled)).Encode()
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// decode returns a value that consists of maps, slices and scalars.
func decode(t *testing.T, text string) (value any) {
	t.Helper()
	if err := yaml.Unmarshal([]byte(text), &value); err != nil {
		t.Fatal(err)
	}
	return value
}

// withValue sets the value at a path below parent, and creates any missing maps and lists.
func withValue(parent any, path []string, value any) any {
	if len(path) == 0 {
		return value
	}
	if path[0] == "[]" {
		list, _ := parent.([]any)
		if len(list) == 0 {
			list = []any{nil}
		}
		list[0] = withValue(list[0], path[1:], value)
		return list
	}
	mapping, isMapping := parent.(map[string]any)
	if !isMapping {
		mapping = map[string]any{}
	}
	mapping[path[0]] = withValue(mapping[path[0]], path[1:], value)
	return mapping
}

// bareMetal is the runtime mode with the most checks.
type bareMetal struct{}

func (bareMetal) String() string        { return "metal" }
func (bareMetal) RequiresInstall() bool { return true }
func (bareMetal) InContainer() bool     { return false }

func isAccepted(text string) bool {
	loaded, err := configloader.NewFromBytes([]byte(text))
	if err == nil {
		_, err = loaded.ValidateAsClient(bareMetal{}, validation.WithLocal())
	}
	return err == nil
}
