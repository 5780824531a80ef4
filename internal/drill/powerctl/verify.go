package powerctl

import (
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/power"
)

// The verdicts of Verify. They appear in the JSON output of "vipctl power test".
const (
	Pass    = "pass"
	Fail    = "fail"
	Unknown = "unknown" // the controller may belong to another machine
)

// UnreliableStatus is the reason to reject a controller for which power.TakesFailureForOff is true.
const UnreliableStatus = "statusCommand reports \"off\" even when the outlet cannot be queried"

// Verify determines whether a drill can rely on a power controller. verified is true if the config file marks the
// controller as manually verified.
func Verify(s power.State, verified bool, node cluster.Node) (verdict, reason string) {
	same, known := s.Machine.Is(node.Machine.Value)
	switch {
	case !s.On && node.Reachable.Known():
		return Fail, "the power controller reports that power is off, but " + node.Name + " is reachable"
	case !s.CanOff || !s.CanOn:
		return Fail, "the power controller does not support both power-on and power-off"
	case same:
		return Pass, "the power controller belongs to " + node.Name
	case known:
		return Fail, "the power controller belongs to a different machine"
	case verified:
		return Pass, "the power controller is marked as verified in the config file"
	case !node.Machine.Known():
		return Unknown, "Talos reports no UUID or serial number for " + node.Name + ": " + node.Machine.Why()
	default:
		return Unknown, "the power controller reports no UUID or serial number to match with the node"
	}
}

// VerificationError returns the error for a power controller that failed verification.
func VerificationError(node, reason string) error {
	return usererr.WithCommandHint(usererr.Refusef("cannot use the power controller for %s: %s", node, reason),
		"for details, run", "vipctl power test "+text.ShellQuote(node))
}
