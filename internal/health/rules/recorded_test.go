//go:build integration || slow

package rules_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/rules"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// A symptom that neither the lab nor a public report has shown is a guess. Save a snapshot of the fault, or delete the
// symptom.
func TestEverySymptomHasSavedSnapshot(t *testing.T) {
	triggered := triggeredSymptomTypes(t)
	declared := declaredSymptomTypes(t)
	for _, name := range slices.Sorted(maps.Keys(declared)) {
		if !triggered[declared[name]] {
			t.Errorf("no snapshot in pkg/checks/testdata triggers %s", name)
		}
	}
	for texts := range triggered {
		if !slices.Contains(slices.Collect(maps.Values(declared)), texts) {
			t.Errorf("no package-level variable declares the symptom type %q", texts.summary)
		}
	}
}

// symptomTexts identifies a symptom type both in the source and at run time.
type symptomTexts struct{ summary, evidence string }

// triggeredSymptomTypes returns the types of the symptoms in all saved snapshots.
func triggeredSymptomTypes(t *testing.T) map[symptomTexts]bool {
	t.Helper()
	files, err := filepath.Glob("../../../pkg/checks/testdata/*/*.json")
	if err != nil || len(files) == 0 {
		t.Fatalf("snapshots: %d, %v; want some", len(files), err)
	}
	triggered := map[symptomTexts]bool{}
	for _, file := range files {
		data, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		snap, err := cluster.Parse(data)
		if err != nil {
			t.Fatalf("%s: %v", file, err)
		}
		for _, symptom := range rules.Diagnose(snap).Symptoms() {
			triggered[originalTexts(symptom.Symptom)] = true
		}
	}
	return triggered
}

// originalTexts returns the texts of a symptom's type. A rule can replace the texts of the symptom itself.
func originalTexts(symptom *diagnosis.Symptom) symptomTexts {
	origin := reflect.ValueOf(symptom).Elem().FieldByName("origin").Elem()
	return symptomTexts{summary: origin.FieldByName("Summary").String(), evidence: origin.FieldByName("Evidence").String()}
}

// declaredSymptomTypes returns the diagnosis.Type variables of all subjects, by a name such as "etcd.leaderless".
func declaredSymptomTypes(t *testing.T) map[string]symptomTexts {
	t.Helper()
	values := parseSubjectValues(t)
	declared := map[string]symptomTexts{}
	names := map[symptomTexts]string{}
	for name, value := range values {
		literal, ok := value.(*ast.CompositeLit)
		if !ok || types.ExprString(literal.Type) != "diagnosis.Type" {
			continue
		}
		subject, _, _ := strings.Cut(name, ".")
		texts := symptomTexts{
			summary:  values.evaluateField(t, subject, literal, "Summary"),
			evidence: values.evaluateField(t, subject, literal, "Evidence"),
		}
		if other, ok := names[texts]; ok {
			t.Errorf("%s and %s have the same summary and evidence", other, name)
		}
		declared[name], names[texts] = texts, name
	}
	return declared
}

// subjectValues holds the expressions of the subjects' constants and variables, by qualified name.
type subjectValues map[string]ast.Expr

func parseSubjectValues(t *testing.T) subjectValues {
	t.Helper()
	paths, err := filepath.Glob("*/*.go")
	if err != nil {
		t.Fatal(err)
	}
	values := subjectValues{}
	for _, path := range append(paths, "recurring.go") {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for node := range ast.Preorder(file) {
			if spec, ok := node.(*ast.ValueSpec); ok {
				for i, value := range spec.Values {
					values[file.Name.Name+"."+spec.Names[i].Name] = value
				}
			}
		}
	}
	return values
}

// evaluateField returns the value of a string field in a keyed literal, or "" if the field is not set.
func (v subjectValues) evaluateField(t *testing.T, subject string, literal *ast.CompositeLit, key string) string {
	t.Helper()
	for _, element := range literal.Elts {
		if field, ok := element.(*ast.KeyValueExpr); ok && types.ExprString(field.Key) == key {
			return v.evaluateString(t, subject, field.Value)
		}
	}
	return ""
}

// evaluateString evaluates a string literal, a constant of the subject, or a concatenation of both.
func (v subjectValues) evaluateString(t *testing.T, subject string, expr ast.Expr) string {
	t.Helper()
	if sum, ok := expr.(*ast.BinaryExpr); ok {
		return v.evaluateString(t, subject, sum.X) + v.evaluateString(t, subject, sum.Y)
	}
	source := types.ExprString(expr)
	if constant, ok := v[subject+"."+source]; ok {
		return v.evaluateString(t, subject, constant)
	}
	value, err := strconv.Unquote(source)
	if err != nil {
		t.Errorf("cannot evaluate %s in package %s", source, subject)
	}
	return value
}
