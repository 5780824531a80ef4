//go:build integration || slow

package lab

import (
	"errors"
	"go/ast"
	"go/build/constraint"
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/lab/l2"
	"github.com/vipctl/vipctl/pkg/lab/truth"
)

func TestCheckFault(t *testing.T) {
	args := func(kv ...string) map[string]string {
		m := make(map[string]string)
		for i := 0; i < len(kv); i += 2 {
			m[kv[i]] = kv[i+1]
		}
		return m
	}
	for name, row := range map[string]struct {
		req  FaultRequest
		want string
	}{
		"known fault": {req: FaultRequest{Fault: "freeze", Node: "cp-1"}, want: ""},
		"fault with its own flags": {
			req:  FaultRequest{Fault: "partition", Node: "cp-1", Args: args("from", "cp-2,cp-3", "direction", "in")},
			want: "",
		},
		"optional node omitted":   {req: FaultRequest{Fault: "lose-garp"}, want: ""},
		"optional node specified": {req: FaultRequest{Fault: "lose-garp", Node: Owner}, want: ""},
		"network-wide fault": {
			req:  FaultRequest{Fault: "foreign-host", Args: args("vip", "10.5.0.50", "announce", "true")},
			want: "",
		},
		"flag of another fault": {
			req:  FaultRequest{Fault: "freeze", Node: "cp-1", Args: args("from", "cp-2")},
			want: "--from",
		},
		"unknown fault":          {req: FaultRequest{Fault: "frost", Node: "cp-1"}, want: `"frost"`},
		"capitalized fault name": {req: FaultRequest{Fault: "Freeze", Node: "cp-1"}, want: `"Freeze"`},
		"missing required flag": {
			req:  FaultRequest{Fault: "clock-skew", Node: "cp-1"},
			want: "--offset",
		},
		"missing node": {req: FaultRequest{Fault: "freeze"}, want: "freeze"},
		"network-wide fault with a node": {
			req:  FaultRequest{Fault: "foreign-host", Node: "cp-1"},
			want: "foreign-host",
		},
		"an invalid direction": {
			req:  FaultRequest{Fault: "loss", Node: "cp-1", Args: args("direction", "up")},
			want: `--direction "up"`,
		},
		"a delay without a unit": {
			req:  FaultRequest{Fault: "delay", Node: "cp-1", Args: args("delay", "20")},
			want: `--delay "20": time: missing unit in duration "20"`,
		},
		"a negative jitter": {
			req:  FaultRequest{Fault: "delay", Node: "cp-1", Args: args("jitter", "-1ms")},
			want: `--jitter "-1ms"`,
		},
		"a loss of 0 %": {
			req:  FaultRequest{Fault: "loss", Node: "cp-1", Args: args("percent", "0")},
			want: `--percent "0"`,
		},
		"a loss of more than 100 %": {
			req:  FaultRequest{Fault: "loss", Node: "cp-1", Args: args("percent", "101")},
			want: `--percent "101"`,
		},
		"a loss that is not a number": {
			req:  FaultRequest{Fault: "loss", Node: "cp-1", Args: args("percent", "NaN")},
			want: `--percent "NaN"`,
		},
		"a list with an empty item": {
			req:  FaultRequest{Fault: "partition", Node: "cp-1", Args: args("from", "cp-2,")},
			want: `--from "cp-2,"`,
		},
		"an invalid VIP": {
			req:  FaultRequest{Fault: "lose-garp", Args: args("vip", "x")},
			want: `--vip "x": ParseAddr("x"): unable to parse IP`,
		},
		"an invalid boolean": {
			req:  FaultRequest{Fault: "foreign-host", Args: args("announce", "loud")},
			want: `--announce "loud": strconv.ParseBool: parsing "loud": invalid syntax`,
		},
		"an empty value is not treated as unset": {
			req:  FaultRequest{Fault: "delay", Node: "cp-1", Args: args("delay", "")},
			want: `--delay "": time: invalid duration ""`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			err := CheckFault(row.req)
			if (err == nil) != (row.want == "") || (err != nil && !strings.Contains(err.Error(), row.want)) {
				t.Errorf("CheckFault(%+v) = %v; want %q", row.req, err, row.want)
			}
			if _, usage := errors.AsType[*UsageError](err); err != nil && (!usage || hintOf(err) == "") {
				t.Errorf("CheckFault(%+v) = %T with the hint %q; want a UsageError with a hint", row.req, err, hintOf(err))
			}
		})
	}
}

// Every fault needs a setter. Every flag of a fault that the supervisor applies needs a validator.
func TestEveryFaultHasASetter(t *testing.T) {
	names := make(map[string]bool)
	for _, fault := range Faults() {
		if names[fault.Name] {
			t.Errorf("duplicate fault name %s", fault.Name)
		}
		names[fault.Name] = true
		if (&faultInjector{}).lookupFaultSetter(fault) == nil {
			t.Errorf("lookupFaultSetter(%s) = nil; want the function that injects it", fault.Name)
		}
		for flag := range fault.Flags {
			if fault.Scope != ScopeNode && flagValidators()[flag] == nil {
				t.Errorf("the flag --%s of %s has no validator", flag, fault.Name)
			}
		}
	}
}

func TestActiveFaultString(t *testing.T) {
	for want, a := range map[string]ActiveFault{
		"freeze":                             {Fault: "freeze", Node: "cp-1"},
		"partition (from cp-2,cp-3)":         {Fault: "partition", Node: "cp-1", Args: map[string]string{"from": "cp-2,cp-3"}},
		"delay (delay 20ms, direction in)":   {Fault: "delay", Args: map[string]string{"direction": "in", "delay": "20ms"}},
		"foreign-host (vip 10.5.0.50)":       {Fault: "foreign-host", Args: map[string]string{"vip": "10.5.0.50"}},
		"partition (direction out, from cp)": {Fault: "partition", Args: map[string]string{"from": "cp", "direction": "out"}},
	} {
		if got := a.String(); got != want {
			t.Errorf("String(%+v) = %q; want %q", a, got, want)
		}
	}
}

func TestPartitionedPairs(t *testing.T) {
	hosts := []string{"cp-1", "cp-2", workstationName}
	partition := func(from, direction string) ActiveFault {
		return ActiveFault{Fault: "partition", Node: "cp-1", Args: map[string]string{"direction": direction, "from": from}}
	}
	for name, row := range map[string]struct {
		fault ActiveFault
		want  []hostPair
	}{
		"from one host": {
			fault: partition("cp-2", "both"),
			want:  []hostPair{{"cp-2", "cp-1"}, {"cp-1", "cp-2"}},
		},
		"incoming frames": {
			fault: partition("cp-2", "in"),
			want:  []hostPair{{"cp-2", "cp-1"}},
		},
		"outgoing frames": {
			fault: partition("cp-2", "out"),
			want:  []hostPair{{"cp-1", "cp-2"}},
		},
		"from all hosts, including the foreign host": {
			fault: partition("", "in"),
			want:  []hostPair{{"cp-2", "cp-1"}, {workstationName, "cp-1"}, {foreignName, "cp-1"}},
		},
		"from itself": {fault: partition("cp-1", "in"), want: nil},
	} {
		if got, err := partitionedPairs(row.fault, hosts); !slices.Equal(got, row.want) || (err != nil) != (row.want == nil) {
			t.Errorf("partitionedPairs(%s) = %v, %v; want %v", name, got, err, row.want)
		}
	}
}

func TestCombinedImpairment(t *testing.T) {
	active := []ActiveFault{
		{Fault: "delay", Node: "cp-1", Args: map[string]string{"delay": "20ms", "jitter": "5ms", "direction": "in"}},
		{Fault: "loss", Node: "cp-1"},
		{Fault: "delay", Node: "cp-2"},
	}
	for _, row := range []struct {
		node string
		way  l2.Way
		want l2.Impairment
	}{
		{
			node: "cp-1",
			way:  l2.In,
			want: l2.Impairment{Delay: 20 * time.Millisecond, Jitter: 5 * time.Millisecond, Loss: 0.1},
		},
		{node: "cp-1", way: l2.Out, want: l2.Impairment{Loss: 0.1}},
		{node: "cp-2", way: l2.Out, want: l2.Impairment{Delay: 100 * time.Millisecond}},
		{node: "cp-3", way: l2.In, want: l2.Impairment{}},
	} {
		if got, err := combinedImpairment(active, row.node, row.way); err != nil || got != row.want {
			t.Errorf("combinedImpairment(%s, %v) = %+v, %v; want %+v", row.node, row.way, got, err, row.want)
		}
	}
}

// Undoing a fault on "owner" also finds a fault that was injected on "owner" when another node owned the VIP.
func TestUndoOnTheOwner(t *testing.T) {
	on := func(node string, asOwner bool) ActiveFault {
		return ActiveFault{Fault: "freeze", Node: node, AsOwner: asOwner}
	}
	for name, row := range map[string]struct {
		active []ActiveFault
		owner  string
		want   string // node name or error substring
	}{
		"fault on the current owner": {
			active: []ActiveFault{on("cp-1", false), on("cp-2", false)},
			owner:  "cp-1",
			want:   "cp-1",
		},
		"fault on a former owner": {
			active: []ActiveFault{on("cp-1", true), on("cp-3", false)},
			owner:  "cp-2",
			want:   "cp-1",
		},
		"fault on a former owner, VIP unowned": {active: []ActiveFault{on("cp-1", true)}, want: "cp-1"},
		"current owner takes precedence": {
			active: []ActiveFault{on("cp-1", true), on("cp-2", true)},
			owner:  "cp-2",
			want:   "cp-2",
		},
		"fault on two former owners": {
			active: []ActiveFault{on("cp-1", true), on("cp-2", true)},
			owner:  "cp-3",
			want:   "freeze is active on 2 nodes",
		},
		"fault on a non-owner only": {
			active: []ActiveFault{on("cp-1", false)},
			owner:  "cp-2",
			want:   "freeze is not active on cp-2",
		},
		"neither a fault nor an owner": {want: "10.5.0.50 has 0 owners"},
	} {
		t.Run(name, func(t *testing.T) {
			f := &faultInjector{spec: Spec{}.Default(), log: &truth.Log{}, machines: map[string]*machine{}, active: row.active}
			for _, p := range f.spec.nodeLayouts() {
				f.machines[p.Name] = &machine{layout: p, power: PowerOn}
			}
			if row.owner != "" {
				f.log.Record(truth.Event{Node: row.owner, Kind: truth.AddressAdded, Detail: hostPrefix(DefaultVIP)})
			}
			got, err := f.findActive("freeze", Owner)
			if err == nil && got.Node != row.want || err != nil && !strings.Contains(err.Error(), row.want) {
				t.Errorf("findActive(freeze, owner) = %+v, %v; want %s", got, err, row.want)
			}
		})
	}
}

// Every fault needs a test that injects it in a lab. This test searches the test sources for the fault names.
func TestEveryFaultHasATest(t *testing.T) {
	tests, err := filepath.Glob("*_linux_test.go")
	if err != nil || len(tests) == 0 {
		t.Skipf("test sources not found: %v", err)
	}
	named := make(map[string]bool)
	for _, path := range tests {
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		hasBuildConstraint := len(file.Comments) > 0 && constraint.IsGoBuild(file.Comments[0].List[0].Text)
		if !hasBuildConstraint { // only files with a build constraint start a lab
			continue
		}
		ast.Inspect(file, func(n ast.Node) bool {
			if lit, ok := n.(*ast.BasicLit); ok {
				if text, err := strconv.Unquote(lit.Value); err == nil {
					named[text] = true
				}
			}
			return true
		})
	}
	for _, f := range Faults() {
		if !named[f.Name] {
			t.Errorf("no lab test injects %s", f.Name)
		}
	}
}

func hintOf(err error) string {
	var h interface {
		error
		Hint() string
	}
	if errors.As(err, &h) {
		return h.Hint()
	}
	return ""
}
