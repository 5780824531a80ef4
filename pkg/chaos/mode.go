package chaos

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/vip"
)

// Mode is a kind of fault. Help, completion, the validation of flags and of the configuration file, and
// the plan all read Modes.
type Mode struct {
	Name string
	// Does completes "This will ...", and calls the node "the VIP owner" or "the etcd leader". The short forms "the owner"
	// and "the leader" are also recognized.
	Does string
	// Doing is the progress message for the fault, and refers to the node as Does does. It is optional.
	Doing string
	// OnLeader says that the fault concerns etcd's leader instead of the VIP owner.
	OnLeader bool
	// Reboots says that the cluster has not recovered before the target has booted.
	Reboots bool
	// NeedsPower says that the target must have a power switch and be on, because it must be switched on
	// again afterwards.
	NeedsPower bool
	// CutsPower says that the power switch is asked to cut the power, which it may do late.
	CutsPower bool
	// New makes the fault for one node. An error says why that is impossible there.
	New func(Target) (Fault, error)
	// Predict returns how long the VIP will be gone if its owner is the target, depending on whether that
	// leads etcd.
	Predict func(vip.Timing, vip.Leadership) vip.Prediction
}

// Modes are all modes, gentlest first.
var Modes = []Mode{
	{
		Name: "forfeit", Does: "transfer etcd leadership away from the etcd leader (the VIP must not move)",
		Doing:    "Transferring etcd leadership away from the etcd leader",
		OnLeader: true, New: forfeit, Predict: stays,
	},
	{
		Name: "soft", Does: "restart the kubelet on the VIP owner", Doing: "Restarting the kubelet on the VIP owner",
		New: restartKubelet, Predict: handover,
	},
	{
		Name: "graceful", Does: "reboot the VIP owner", Doing: "Rebooting the VIP owner",
		Reboots: true, New: reboot("default"), Predict: handover,
	},
	{
		Name: "powercycle", Does: "reboot the VIP owner through its firmware, without kexec", Doing: "Rebooting the VIP owner without kexec",
		Reboots: true, New: reboot("powercycle"), Predict: handover,
	},
	{
		Name: "shutdown", Does: "shut down the VIP owner and then power it on again", Doing: "Shutting down the VIP owner",
		Reboots: true, NeedsPower: true, New: shutDown, Predict: handover,
	},
	{
		Name: "force", Does: "reboot the VIP owner without stopping its workloads (Talos 1.12+)", Doing: "Force-rebooting the VIP owner",
		Reboots: true, New: forceReboot, Predict: func(t vip.Timing, _ vip.Leadership) vip.Prediction { return t.Force() },
	},
	{
		Name: "hard", Does: "cut power to the VIP owner and then power it on again", Doing: "Cutting power to the VIP owner",
		Reboots: true, NeedsPower: true, CutsPower: true, New: cutPower, Predict: vip.Timing.Crash,
	},
}

// On returns Does with the name of the node.
func (m Mode) On(node string) string { return withNode(m.Does, node) }

// progress returns Doing with the name of the node.
func (m Mode) progress(node string) string {
	return withNode(cmp.Or(m.Doing, "Disrupting the VIP owner"), node)
}

func withNode(phrase, node string) string {
	return strings.NewReplacer("the VIP owner", node, "the etcd leader", node, "the owner", node, "the leader", node).Replace(phrase)
}

func handover(t vip.Timing, _ vip.Leadership) vip.Prediction { return t.Handover() }

// stays is the prediction for a fault that does not concern the VIP owner.
func stays(vip.Timing, vip.Leadership) vip.Prediction {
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

// ModeNamed returns the mode of that name; false if there is none.
func ModeNamed(name string) (Mode, bool) {
	i := slices.IndexFunc(Modes, func(m Mode) bool { return m.Name == name })
	if i < 0 {
		return Mode{}, false
	}
	return Modes[i], true
}

// Target is the node to disturb, with access to it.
type Target struct {
	Node  cluster.Node
	Talos TalosAPI
	Power PowerSwitch // nil unless the mode needs it
}

// TalosAPI is the Talos API of one node. Its calls return when the node has accepted the request. If it
// refused, and so did nothing, the error is a *RejectedError.
type TalosAPI interface {
	// Reboot takes the modes of talosctl reboot: default, powercycle, force.
	Reboot(ctx context.Context, mode string) error
	Shutdown(ctx context.Context) error
	RestartService(ctx context.Context, id string) error
	// ForfeitLeadership has the node's etcd pass the leadership to another member.
	ForfeitLeadership(ctx context.Context) error
}

// PowerSwitch switches the power of one node. Switching off a node that is off, or on one that is on, is
// not an error. If the switch refused, the error is a *RejectedError.
type PowerSwitch interface {
	Switch(ctx context.Context, on bool) error // off means at once, without the operating system
	Powered(ctx context.Context) (bool, error)
}

// Fault is a disturbance of a node that can be undone.
type Fault struct {
	// Inject returns when the fault is acknowledged.
	Inject func(context.Context) error
	// Recover undoes the fault. It is also called after a failed Inject, which may have had an effect. It
	// is nil if the node recovers by itself.
	Recover func(context.Context) error
}

// GuardBaseline refuses a drill if the VIP does not answer reliably before the fault.
const GuardBaseline = "baseline"

// RefusedError says why a drill cannot run. Nothing was touched.
type RefusedError struct {
	// Guard is the name of the guard that refused.
	Guard  string
	Reason string
	Remedy string // what to try, for Hint; may be ""
}

func (e *RefusedError) Error() string { return e.Reason }

// Hint says what to try.
func (e *RefusedError) Hint() string { return e.Remedy }

// RejectedError says that the request for a fault was refused, and nothing was touched.
type RejectedError struct{ Err error }

func (e *RejectedError) Error() string { return e.Err.Error() }

// Unwrap returns the refusal.
func (e *RejectedError) Unwrap() error { return e.Err }
