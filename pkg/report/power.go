package report

import (
	"encoding/json"
	"strings"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// PowerState is the state reported by a node's power controller. Error is set if the query failed.
type PowerState struct {
	Meta
	Node string `json:"node"`
	// Driver is the type of power controller.
	Driver string `json:"driver"`
	// Power is empty if the controller did not report a power state.
	Power string `json:"power,omitempty" jsonschema:"enum=on,enum=off"`
	// CanOn and CanOff report whether the controller supports power-on and immediate power-off.
	CanOn  bool `json:"canOn"`
	CanOff bool `json:"canOff"`
	// Machine identifies the machine as reported by the controller.
	Machine cluster.Machine `json:"machine"`
	Error   string          `json:"error,omitempty"`
	Hint    string          `json:"hint,omitempty"`
}

// PowerStateList holds a PowerState for every node that has a power controller.
type PowerStateList struct {
	Meta
	Items []PowerState `json:"items"`
}

// PowerStates is encoded as a single PowerState if One is set, and as a PowerStateList otherwise.
type PowerStates struct {
	Items []PowerState
	One   bool
}

// MarshalJSON encodes p as a PowerState or a PowerStateList.
func (p *PowerStates) MarshalJSON() ([]byte, error) {
	items := []PowerState{}
	for _, state := range p.Items {
		state.Meta = newMeta(KindPower)
		items = append(items, state)
	}
	if p.One {
		return json.Marshal(items[0])
	}
	return json.Marshal(PowerStateList{newMeta(KindPower + "List"), items})
}

// Grids renders a row for each node.
func (p *PowerStates) Grids(wide bool) []Grid {
	g := newGrid("NODE", "DRIVER", "UUID", "SERIAL", "MACHINE", "POWER")
	for _, one := range p.Items {
		state := one.Power
		if one.Error != "" {
			state = "unknown: " + one.Error
		}
		g.addRow(one.Node, one.Driver, one.Machine.UUID, one.Machine.Serial, one.Machine.Name, state)
	}
	if !wide {
		g = g.withoutColumns("UUID", "SERIAL", "MACHINE")
	}
	return []Grid{g}
}

// PowerTest reports whether a drill can rely on a node's power controller.
type PowerTest struct {
	PowerState
	// Verdict is pass if the controller belongs to the node and can power it off and on. It is unknown if the
	// controller cannot be matched to a node.
	Verdict string `json:"verdict" jsonschema:"enum=pass,enum=fail,enum=unknown"`
	Reason  string `json:"reason"`
	// Verified is true if the configuration file marks the controller as manually verified.
	Verified bool `json:"verified"`
	// NodeMachine identifies the machine as reported to Talos by the node's firmware.
	NodeMachine cluster.Machine `json:"nodeMachine"`
}

// NewPowerTest returns a PowerTest for state. The caller sets the remaining fields.
func NewPowerTest(state PowerState) *PowerTest {
	state.Meta = newMeta(KindPowerTest)
	return &PowerTest{PowerState: state}
}

// Grids renders the verdict and its evidence.
func (p *PowerTest) Grids(bool) []Grid {
	supported := map[bool]string{true: "supported", false: "not supported"}
	return []Grid{
		{Title: strings.ToUpper(p.Verdict) + ": " + p.Reason},
		{Rows: [][]string{{"Power state:", p.Power}, {"Power-on:", supported[p.CanOn]}, {"Power-off:", supported[p.CanOff]}}},
		{Header: []string{"SOURCE", "UUID", "SERIAL", "NAME"}, Rows: [][]string{
			{"controller", p.Machine.UUID, p.Machine.Serial, p.Machine.Name},
			{"Talos", p.NodeMachine.UUID, p.NodeMachine.Serial, p.Node},
		}},
	}
}
