package report

import (
	"bytes"
	"encoding/json"
	"net/netip"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	generate "github.com/invopop/jsonschema"
	validate "github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/vipctl/vipctl/internal/testutil/golden"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/config"
)

const schemaDir = "../../schemas/"

// kinds lists the types that have a schema, with the name of the schema file. Only the configuration rejects
// unknown keys, because documents may gain fields.
var kinds = map[string]struct {
	of   any
	kind string
}{
	"ownership":            {Ownership{}, KindOwnership},
	"ownershipevent":       {OwnershipEvent{}, KindEvent},
	"etcdreport":           {EtcdReport{}, KindEtcd},
	"etcdbackup":           {EtcdBackup{}, KindEtcdBackup},
	"etcdverification":     {EtcdVerification{}, KindEtcdVerification},
	"doctorreport":         {DoctorReport{}, KindDoctor},
	"drillreport":          {DrillReport{}, KindDrill},
	"permission":           {Permission{}, KindPermission},
	"permissionlist":       {PermissionList{}, KindPermission + "List"},
	"versionreport":        {VersionReport{}, KindVersion},
	"error":                {ErrorReport{}, KindError},
	"snapshot":             {cluster.Snapshot{}, cluster.Kind},
	"config":               {config.Config{}, ""},
	"ownershiplist":        {List[Ownership]{}, KindOwnership + "List"},
	"etcdreportlist":       {List[EtcdReport]{}, KindEtcd + "List"},
	"doctorreportlist":     {List[DoctorReport]{}, KindDoctor + "List"},
	"ownershiphistory":     {OwnershipHistory{}, KindHistory},
	"powerstate":           {PowerState{}, KindPower},
	"powerstatelist":       {PowerStateList{}, KindPower + "List"},
	"powertest":            {PowerTest{}, KindPowerTest},
	"runlist":              {RunList{}, KindRun + "List"},
	"comparison":           {Comparison{}, KindComparison},
	"analysis":             {Analysis{}, KindAnalysis},
	"selftest":             {Selftest{}, KindSelftest},
	"failoverreport":       {FailoverReport{}, KindFailover},
	"statusreport":         {StatusReport{}, KindStatus},
	"ownershiphistorylist": {List[OwnershipHistory]{}, KindHistory + "List"},
	"lintreport":           {LintReport{}, KindLint},
	"monitorevent":         {MonitorEvent{}, KindMonitorEvent},
	"monitorreport":        {MonitorReport{}, KindMonitorReport},
}

func TestSchemasAreUpToDate(t *testing.T) {
	var want []string
	for name, k := range kinds {
		want = append(want, name+".json")
		data, err := json.MarshalIndent(schemaOf(name, k.of, k.kind), "", "  ")
		if err != nil {
			t.Fatal(err)
		}
		golden.Compare(t, schemaDir+name+".json", string(data)+"\n")
	}
	entries, err := os.ReadDir(schemaDir)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		if strings.HasSuffix(e.Name(), ".json") && !slices.Contains(want, e.Name()) {
			t.Errorf("schemas/%s belongs to no type", e.Name())
		}
	}
}

func schemaOf(name string, v any, kind string) *generate.Schema {
	r := &generate.Reflector{ExpandedStruct: true, AllowAdditionalProperties: name != "config", Mapper: mapType, Anonymous: true, Namer: schemaName}
	s := r.Reflect(v)
	s.ID = generate.ID("https://github.com/vipctl/vipctl/blob/main/schemas/" + name + ".json")
	setConst := func(property, value string) {
		if p, ok := s.Properties.Get(property); ok && value != "" {
			p.Const = value
		}
	}
	setConst("apiVersion", APIVersion)
	setConst("kind", kind)
	for p := s.Properties.Oldest(); p != nil; p = p.Next() {
		if p.Value.Ref == "#/$defs/"+reflect.TypeOf(v).Name() { // a reference to the root document, which is not in $defs
			p.Value.Ref = "#"
		}
	}
	return s
}

// schemaName distinguishes the string type vip.Ownership from the document Ownership.
func schemaName(t reflect.Type) string {
	if t.Kind() == reflect.String {
		return t.String()
	}
	return t.Name()
}

// mapType returns the schemas of the types that have custom JSON encodings.
func mapType(t reflect.Type) *generate.Schema {
	switch {
	case t == reflect.TypeFor[cluster.Times]():
		return inlineSchema(reflect.TypeFor[[]time.Time]())
	case t.Kind() == reflect.String, t == reflect.TypeFor[netip.Addr](), t == reflect.TypeFor[netip.AddrPort](), t == reflect.TypeFor[netip.Prefix]():
		return &generate.Schema{Type: "string"}
	case t == reflect.TypeFor[config.Duration]():
		return &generate.Schema{Type: "string", Examples: []any{"60s", "1m30s"}}
	case strings.HasPrefix(t.Name(), "Fact["):
		return factSchema(t)
	case strings.HasPrefix(t.Name(), "Item["):
		return itemSchema(t)
	default:
		return nil
	}
}

func inlineSchema(t reflect.Type) *generate.Schema {
	s := (&generate.Reflector{DoNotReference: true, AllowAdditionalProperties: true, Mapper: mapType, Anonymous: true}).ReflectFromType(t)
	s.Version = ""
	return s
}

// factSchema returns the schema of a Fact: null if it was not collected, and otherwise a value or an error.
func factSchema(t reflect.Type) *generate.Schema {
	value, _ := t.FieldByName("Value")
	either := func(name string, s *generate.Schema) *generate.Schema {
		p := generate.NewProperties()
		p.Set(name, s)
		return &generate.Schema{Type: "object", Properties: p, Required: []string{name}}
	}
	return &generate.Schema{OneOf: []*generate.Schema{
		{Type: "null"}, either("value", inlineSchema(value.Type)), either("error", &generate.Schema{Type: "string"}),
	}}
}

// itemSchema returns the schema of a list item, which is a document or the error of a context.
func itemSchema(t reflect.Type) *generate.Schema {
	either := &generate.Schema{}
	for _, name := range []string{"Document", "Failure"} {
		field, _ := t.FieldByName(name)
		s := inlineSchema(field.Type.Elem())
		for _, k := range kinds {
			if kind, ok := s.Properties.Get("kind"); ok && reflect.TypeOf(k.of) == field.Type.Elem() {
				kind.Const = k.kind
			}
		}
		if name == "Failure" {
			s.Required = append(s.Required, "context")
		}
		either.OneOf = append(either.OneOf, s)
	}
	return either
}

// TestDocumentsMatchTheirSchemas validates every lab snapshot, the output of each command for that snapshot,
// and the remaining documents. Events are validated in their own tests.
func TestDocumentsMatchTheirSchemas(t *testing.T) {
	checkValid := func(name, schema string, doc any) {
		t.Helper()
		if err := validateSchema(t, schema, doc); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
	for _, name := range snapshotNames(t) {
		s := loadSnapshot(t, name)
		checkValid(name, "snapshot", s)
		checkValid(name, "ownership", ownershipOf(s))
		checkValid(name, "etcdreport", etcdOf(s))
		checkValid(name, "doctorreport", doctorOf(s))
	}
	s, dead := snapshotWithQueue(t, sampleQueue()...), NewError("no Talos node answered", "", 1)
	dead.Context = "dead"
	checkValid("an election", "snapshot", s)
	checkValid("an election", "ownership", ownershipOf(s))
	checkValid("a simulated node loss", "etcdreport", etcdWithout(t, s, "cp-3"))
	checkValid("an error", "error", NewError("no talosconfig", "set TALOSCONFIG", 2))
	checkValid("a version", "versionreport", NewVersion("v0.1.0", "abc", "", "go1.26", "linux/amd64"))
	checkValid("owners", "ownershiplist", NewList(KindOwnership, []Item[Ownership]{{Document: ownershipOf(s)}, {Failure: dead}}))
	checkValid("a history", "ownershiphistory", historyOf(s, sampleLogs()...))
	checkValid("histories", "ownershiphistorylist", NewList(KindHistory, []Item[OwnershipHistory]{{Document: historyOf(s)}, {Failure: dead}}))
	checkValid("etcd reports", "etcdreportlist", NewList(KindEtcd, []Item[EtcdReport]{{Document: etcdOf(s)}, {Failure: dead}}))
	checkValid("doctor reports", "doctorreportlist", NewList(KindDoctor, []Item[DoctorReport]{{Document: doctorOf(s)}, {Failure: dead}}))
	state := PowerState{Node: "cp-1", Driver: "redfish", Power: "on", CanOn: true, CanOff: true, Machine: cluster.Machine{UUID: "x"}}
	test := NewPowerTest(state)
	test.Verdict, test.Reason = "pass", "the switch is that of cp-1"
	checkValid("a power state", "powerstate", &PowerStates{Items: []PowerState{state}, One: true})
	checkValid("power states", "powerstatelist", &PowerStates{Items: []PowerState{state, {Node: "cp-2", Driver: "ipmi", Error: "no answer"}}})
	checkValid("a power test", "powertest", test)
	checkValid("a configuration", "config", config.Config{
		APIVersion: config.APIVersion, VIPs: []netip.Addr{s.VIPs[0].Addr},
		Nodes: map[string]config.Node{"cp-1": {Power: &config.Power{Driver: "redfish", URL: "https://bmc.example"}}},
	})
}

func TestSchemasRejectInvalidDocuments(t *testing.T) {
	healthy := loadSnapshot(t, "healthy")
	badVerdict, nullNodes := doctorOf(healthy), ownershipOf(healthy)
	badVerdict.Verdict, nullNodes.Nodes = "unknown", nil
	for _, tt := range []struct {
		name, schema string
		doc          any
	}{
		{name: "another kind", schema: "ownership", doc: doctorOf(healthy)},
		{name: "an invalid verdict", schema: "doctorreport", doc: badVerdict},
		{name: "null for a list", schema: "ownership", doc: nullNodes},
		{
			name:   "an item of another kind",
			schema: "etcdreportlist",
			doc: map[string]any{
				"apiVersion": APIVersion,
				"kind":       KindEtcd + "List",
				"items":      []any{ownershipOf(healthy)},
			},
		},
		{
			name:   "a failed item without its context",
			schema: "ownershiplist",
			doc:    NewList(KindOwnership, []Item[Ownership]{{Failure: NewError("x", "", 1)}}),
		},
		{
			name:   "a missing field",
			schema: "error",
			doc:    map[string]any{"apiVersion": APIVersion, "kind": KindError, "error": "x"},
		},
		{
			name:   "an unknown key in the configuration",
			schema: "config",
			doc:    map[string]any{"apiVersion": APIVersion, "vip": "x"},
		},
	} {
		if err := validateSchema(t, tt.schema, tt.doc); err == nil {
			t.Errorf("%s: schema %s accepts the document; want an error", tt.name, tt.schema)
		}
	}
}

var compiled = map[string]*validate.Schema{}

// validateSchema validates the JSON encoding of v against the named schema in schemas/.
func validateSchema(t *testing.T, name string, v any) error {
	t.Helper()
	if compiled[name] == nil {
		schema, err := validate.NewCompiler().Compile(schemaDir + name + ".json")
		if err != nil {
			t.Fatal(err)
		}
		compiled[name] = schema
	}
	data, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	doc, err := validate.UnmarshalJSON(bytes.NewReader(data))
	if err != nil {
		t.Fatal(err)
	}
	return compiled[name].Validate(doc)
}
