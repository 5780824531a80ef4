package chaos

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/vip"
)

// Mode describes a type of fault.
type Mode struct {
	Name string
	// FaultName names the fault for readers who do not know the modes. It completes the phrase "after a ...", and
	// defaults to Name.
	FaultName string
	// Does describes the fault by completing the sentence "This will ...". It must refer to the node as "the
	// VIP owner" or "the etcd leader". The short forms "the owner" and "the leader" are also recognized.
	Does string
	// Doing is an optional progress message for the fault. It refers to the node in the same way as Does.
	Doing string
	// OnLeader indicates that the fault targets the etcd leader instead of the VIP owner.
	OnLeader bool
	// Reboots indicates that recovery is complete only after the target has rebooted.
	Reboots bool
	// NeedsPower indicates that the drill powers the target back on afterward. The target must have a power
	// controller and be powered on.
	NeedsPower bool
	// CutsPower indicates that the fault is a power-off request, which the power controller may carry out
	// late.
	CutsPower bool
	// New creates the fault for one node. It returns an error if the node does not support the fault.
	New func(Target) (Fault, error)
	// Predict returns the expected downtime when the target is the VIP owner. The downtime can depend on
	// whether the owner is also the etcd leader.
	Predict func(vip.Timing, vip.Leadership) vip.Prediction
}

// Modes lists the built-in modes, least disruptive first. Help text, shell completion, the validation of
// flags and of the configuration file, and the drill plan are all derived from this list.
var Modes = []Mode{
	{
		Name: "forfeit", FaultName: "leader change",
		Does:     "transfer etcd leadership away from the etcd leader (the VIP must not move)",
		Doing:    "Transferring etcd leadership away from the etcd leader",
		OnLeader: true, New: newForfeitFault, Predict: predictNoDowntime,
	},
	{
		Name: "soft", FaultName: "kubelet restart",
		Does: "restart the kubelet on the VIP owner", Doing: "Restarting the kubelet on the VIP owner",
		New: newKubeletRestartFault, Predict: predictHandover,
	},
	{
		Name: "graceful", FaultName: "reboot",
		Does: "reboot the VIP owner", Doing: "Rebooting the VIP owner",
		Reboots: true, New: rebootFaultFactory("default"), Predict: predictHandover,
	},
	{
		Name: "powercycle", FaultName: "cold reboot",
		Does: "reboot the VIP owner through its firmware, without kexec", Doing: "Rebooting the VIP owner without kexec",
		Reboots: true, New: rebootFaultFactory("powercycle"), Predict: predictHandover,
	},
	{
		Name: "shutdown", Does: "shut down the VIP owner and then power it on again", Doing: "Shutting down the VIP owner",
		Reboots: true, NeedsPower: true, New: newShutdownFault, Predict: predictHandover,
	},
	{
		Name: "force", FaultName: "forced reboot",
		Does: "reboot the VIP owner without stopping its workloads (Talos 1.12+)", Doing: "Force-rebooting the VIP owner",
		Reboots: true, New: newForceRebootFault, Predict: func(t vip.Timing, _ vip.Leadership) vip.Prediction { return t.Force() },
	},
	{
		Name: "hard", FaultName: "power cut",
		Does: "cut power to the VIP owner and then power it on again", Doing: "Cutting power to the VIP owner",
		Reboots: true, NeedsPower: true, CutsPower: true, New: newPowerCutFault, Predict: vip.Timing.Crash,
	},
}

// On returns Does with the node's name filled in.
func (m Mode) On(node string) string { return insertNodeName(m.Does, node) }

// progressMessage returns Doing with the node's name filled in.
func (m Mode) progressMessage(node string) string {
	return insertNodeName(cmp.Or(m.Doing, "Disrupting the VIP owner"), node)
}

func insertNodeName(phrase, node string) string {
	return strings.NewReplacer("the VIP owner", node, "the etcd leader", node, "the owner", node, "the leader", node).Replace(phrase)
}

func predictHandover(t vip.Timing, _ vip.Leadership) vip.Prediction { return t.Handover() }

// predictNoDowntime is the prediction for a fault that does not affect the VIP owner.
func predictNoDowntime(vip.Timing, vip.Leadership) vip.Prediction {
	return vip.Prediction{Basis: "the VIP owner is not disrupted"}
}

// ModeNames returns the names of all modes, in the order of Modes.
func ModeNames() []string {
	var names []string
	for _, m := range Modes {
		names = append(names, m.Name)
	}
	return names
}

// ModeNamed returns the mode with the given name and reports whether the mode exists.
func ModeNamed(name string) (Mode, bool) {
	i := slices.IndexFunc(Modes, func(m Mode) bool { return m.Name == name })
	if i < 0 {
		return Mode{}, false
	}
	return Modes[i], true
}

// Target is the node to disrupt, together with the clients needed to disrupt it.
type Target struct {
	Node  cluster.Node
	Talos TalosAPI
	Power PowerSwitch // nil unless Mode.NeedsPower is set
}

// TalosAPI is the Talos API of one node. Reboot and Shutdown return as soon as the node has accepted the request. If
// the node rejects the request without acting on it, the error is a *RejectedError.
type TalosAPI interface {
	// Reboot reboots the node in one of the modes of talosctl reboot: default, powercycle or force.
	Reboot(ctx context.Context, mode string) error
	Shutdown(ctx context.Context) error
	RestartService(ctx context.Context, id string) error
	// ForfeitLeadership makes the node's etcd member transfer leadership to another member.
	ForfeitLeadership(ctx context.Context) error
}

// PowerSwitch is the power controller of one node. Requesting the power state that the node already has is
// not an error. If the controller rejects a request, the error is a *RejectedError.
type PowerSwitch interface {
	Switch(ctx context.Context, on bool) error // powering off is immediate and bypasses the operating system
	Powered(ctx context.Context) (bool, error)
}

// Fault is a reversible disruption of a node.
type Fault struct {
	// Inject returns when the fault is acknowledged.
	Inject func(context.Context) error
	// Recover undoes the fault. It is also called after Inject has failed, because the fault may have taken
	// effect anyway. Recover is nil if the node recovers automatically.
	Recover func(context.Context) error
}

// GuardBaseline is the name of the guard that refuses a drill if the VIP is not reliably reachable before the
// fault.
const GuardBaseline = "baseline"

// RefusedError explains why a drill cannot run. No node was disrupted.
type RefusedError struct {
	// Guard is the name of the guard that refused.
	Guard  string
	Reason string
	Remedy string // the suggested fix, which Hint returns; may be ""
}

func (e *RefusedError) Error() string { return e.Reason }

// Hint returns the suggested fix.
func (e *RefusedError) Hint() string { return e.Remedy }

// RejectedError indicates that a node or power controller rejected a request without acting on it.
type RejectedError struct{ Err error }

func (e *RejectedError) Error() string { return e.Err.Error() }

// Unwrap returns the underlying error.
func (e *RejectedError) Unwrap() error { return e.Err }
