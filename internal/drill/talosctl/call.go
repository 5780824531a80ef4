// Package talosctl describes what a call of talosctl does, from its arguments. It covers talosctl 1.8 to 1.15, and never runs
// a program or reads a file.
package talosctl

import "slices"

// Verb is a talosctl command, without aliases.
type Verb string

// The commands that a roll distinguishes. A Call can have other verbs, such as "get" or "etcd defrag".
const (
	Reboot            Verb = "reboot"
	Shutdown          Verb = "shutdown"
	Reset             Verb = "reset"
	Upgrade           Verb = "upgrade"
	Rollback          Verb = "rollback"
	Patch             Verb = "patch"
	ApplyConfig       Verb = "apply-config"
	Edit              Verb = "edit"
	Service           Verb = "service"
	EtcdLeave         Verb = "etcd leave"
	EtcdRemoveMember  Verb = "etcd remove-member"
	EtcdDowngrade     Verb = "etcd downgrade"
	UpgradeKubernetes Verb = "upgrade-k8s"
)

// The values of --mode for a configuration change, other than the default.
const (
	ModeReboot   = "reboot"
	ModeNoReboot = "no-reboot"
	ModeStaged   = "staged"
	ModeTry      = "try"
)

// Call is one call of talosctl. It contains no patch or other secret, so it can be stored.
type Call struct {
	// Verb is "" if the command is missing or unknown.
	Verb Verb `json:"verb,omitempty"`
	// Understood is false if the command is unknown, or a shell variable hides its arguments. Such a call has no other fields
	// than Verb, and all its methods return false.
	Understood bool `json:"understood"`
	Help       bool `json:"help,omitempty"`
	DryRun     bool `json:"dryRun,omitempty"`

	// The connection flags are parsed only for the commands that can disrupt a node. If Nodes is empty, talosctl uses the nodes
	// of the talosconfig context.
	Nodes       []string `json:"nodes,omitempty"`
	Endpoints   []string `json:"endpoints,omitempty"`
	Talosconfig string   `json:"talosconfig,omitempty"`
	Context     string   `json:"context,omitempty"`
	Cluster     string   `json:"cluster,omitempty"`
	Insecure    bool     `json:"insecure,omitempty"` // the call is for a node in maintenance mode

	// Mode is how a configuration is applied, or how a node reboots. It is "" without the flag.
	Mode string `json:"mode,omitempty"`

	// The flags of upgrade.
	Image        string `json:"image,omitempty"`
	TalosVersion string `json:"talosVersion,omitempty"`
	SchematicID  string `json:"schematicID,omitempty"`
	NoReboot     bool   `json:"noReboot,omitempty"` // false with --legacy, which always reboots
	Stage        bool   `json:"stage,omitempty"`
	Legacy       bool   `json:"legacy,omitempty"`

	// Drain is the flag of reboot. NoDrain is --drain=false for an upgrade, and is false with --legacy, which always drains.
	Drain   bool `json:"drain,omitempty"`
	NoDrain bool `json:"noDrain,omitempty"`
	// HasDrainEndpoint is true if --k8s-endpoint replaces the cluster endpoint for the drain.
	HasDrainEndpoint bool `json:"hasDrainEndpoint,omitempty"`

	// The flags of reset.
	Graceful   bool     `json:"graceful,omitempty"`
	Reboot     bool     `json:"reboot,omitempty"`
	WipeMode   string   `json:"wipeMode,omitempty"`
	WipeLabels []string `json:"wipeLabels,omitempty"`

	// The flags of apply-config.
	File     string `json:"file,omitempty"`
	HasPatch bool   `json:"hasPatch,omitempty"`

	// The arguments of service.
	Service       string `json:"service,omitempty"`
	ServiceAction string `json:"serviceAction,omitempty"`

	// Member is the ID that etcd remove-member removes. The nodes of that call only relay the request.
	Member string `json:"member,omitempty"`
}

// Does reports whether the call runs one of the commands, and is neither a dry run nor a request for help.
func (c Call) Does(verbs ...Verb) bool {
	return c.Understood && !c.Help && !c.DryRun && slices.Contains(verbs, c.Verb)
}

// IsReadOnly reports whether the call is known to change no node.
func (c Call) IsReadOnly() bool {
	isStatus := c.Verb == Service && (c.ServiceAction == "" || c.ServiceAction == "status")
	return c.Understood && (c.Help || c.DryRun || isStatus || slices.Contains(readOnlyVerbs, c.Verb))
}

// ChangesConfig reports whether the call changes the machine configuration. Before Talos 1.14, the default mode reboots the
// node if the change requires it, which the arguments do not show.
func (c Call) ChangesConfig() bool { return c.Does(Patch, ApplyConfig, Edit) }

// MayRestart reports whether the call changes the active configuration, which can restart any component of its nodes.
func (c Call) MayRestart() bool { return c.ChangesConfig() && c.Mode != ModeStaged }

// Reboots reports whether the call reboots its nodes or powers them off.
func (c Call) Reboots() bool {
	return c.Does(Reboot, Shutdown, Reset, Rollback) || (c.Does(Upgrade) && !c.NoReboot) || (c.ChangesConfig() && c.Mode == ModeReboot)
}

// StopsEtcd reports whether the call stops or removes an etcd member without a reboot.
func (c Call) StopsEtcd() bool {
	stopsService := c.Does(Service) && c.Service == "etcd" && (c.ServiceAction == "stop" || c.ServiceAction == "restart")
	return stopsService || c.Does(EtcdLeave, EtcdRemoveMember)
}

// TakesNodeDown reports whether the call takes a node or its etcd member down, at least briefly.
func (c Call) TakesNodeDown() bool { return c.Reboots() || c.StopsEtcd() }

// LeavesNodeDown reports whether the call powers its nodes off, or wipes their configuration.
func (c Call) LeavesNodeDown() bool {
	keepsConfig := c.WipeMode == "user-disks" || (len(c.WipeLabels) > 0 && !slices.Contains(c.WipeLabels, "STATE"))
	return c.Does(Shutdown) || (c.Does(Reset) && (!c.Reboot || !keepsConfig))
}
