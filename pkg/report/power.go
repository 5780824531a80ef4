package report

import (
	"encoding/json"
	"strings"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// PowerState is what a node's power switch reports. One that did not answer has an error.
type PowerState struct {
	Meta
	Node string `json:"node"`
	// Driver is the kind of switch.
	Driver string `json:"driver"`
	// Power is "" if the switch did not report it.
	Power string `json:"power,omitempty" jsonschema:"enum=on,enum=off"`
	// CanOn and CanOff say whether the switch offers to switch on, and off at once.
	CanOn  bool `json:"canOn"`
	CanOff bool `json:"canOff"`
	// Machine is what the switch says about its machine.
	Machine cluster.Machine `json:"machine"`
	Error   string          `json:"error,omitempty"`
	Hint    string          `json:"hint,omitempty"`
}

// PowerStateList is the same for every node that has a switch.
type PowerStateList struct {
	Meta
	Items []PowerState `json:"items"`
}

// PowerStates is a PowerState if one node was asked about, else a PowerStateList.
type PowerStates struct {
	Items []PowerState
	One   bool
}

// MarshalJSON writes whichever of the two it is.
func (p *PowerStates) MarshalJSON() ([]byte, error) {
	items := []PowerState{}
	for _, state := range p.Items {
		state.Meta = meta(KindPower)
		items = append(items, state)
	}
	if p.One {
		return json.Marshal(items[0])
	}
	return json.Marshal(PowerStateList{meta(KindPower + "List"), items})
}

// Grids has a row a node.
func (p *PowerStates) Grids(wide bool) []Grid {
	g := Grid{Header: []string{"NODE", "DRIVER", "UUID", "SERIAL", "MACHINE", "POWER"}}
	for _, one := range p.Items {
		state := one.Power
		if one.Error != "" {
			state = "unknown: " + one.Error
		}
		g.Rows = append(g.Rows, []string{one.Node, one.Driver, one.Machine.UUID, one.Machine.Serial, one.Machine.Name, state})
	}
	if !wide {
		g = g.without("UUID", "SERIAL", "MACHINE")
	}
	return []Grid{g}
}

// PowerTest says whether a drill can rely on a node's power switch.
type PowerTest struct {
	PowerState
	// Verdict is pass if the switch belongs to the node and can switch it off and on, and unknown if it cannot be told
	// whose it is.
	Verdict string `json:"verdict" jsonschema:"enum=pass,enum=fail,enum=unknown"`
	Reason  string `json:"reason"`
	// Verified says that, according to the configuration file, a person has checked the switch.
	Verified bool `json:"verified"`
	// NodeMachine is what the node's firmware reports to Talos about the machine.
	NodeMachine cluster.Machine `json:"nodeMachine"`
}

// NewPowerTest returns the document of a test. The rest is the caller's to fill in.
func NewPowerTest(state PowerState) *PowerTest {
	state.Meta = meta(KindPowerTest)
	return &PowerTest{PowerState: state}
}

// Grids shows the verdict, and what it rests on.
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
