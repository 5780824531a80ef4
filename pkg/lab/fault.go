package lab

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Scope identifies the lab component that a fault affects and that injects the fault.
type Scope string

// Fault scopes.
const (
	ScopePower   Scope = "power"   // the node's power
	ScopeSwitch  Scope = "switch"  // the node's switch port
	ScopeNetwork Scope = "network" // another host on the network segment
	ScopeNode    Scope = "node"    // the node itself
)

// Target specifies whether a fault takes a node argument.
type Target string

// Fault targets.
const (
	TargetNode    Target = ""              // one node, which must be named
	TargetNodeAll Target = "node-or-every" // one node, or all nodes if none is named
	TargetNone    Target = "none"          // no node
)

// Fault describes a type of node or network failure that the lab can inject.
type Fault struct {
	Name   string `json:"name"`
	What   string `json:"what"`
	Scope  Scope  `json:"scope"`
	Target Target `json:"target,omitempty"`
	// Lasting is true if the fault is stored in etcd or on the node's disk, and therefore survives reboots
	// and power loss.
	Lasting bool `json:"lasting,omitempty"`
	// Reset is true if resetting the node clears a lasting fault.
	Reset bool `json:"reset,omitempty"`
	// Flags maps each flag name to its description. See flagValidators for the accepted values.
	Flags map[string]string `json:"flags,omitempty"`
	// Needs lists the required flags.
	Needs []string `json:"needs,omitempty"`
}

// survivesReboot reports whether the fault stays active after the node's processes exit.
func (f Fault) survivesReboot() bool {
	return f.Lasting || f.Scope == ScopeSwitch || f.Scope == ScopeNetwork || f.Name == faultPowerOff
}

// FlagFrom is the flag of the partition fault that lists the hosts to isolate the node from.
const FlagFrom = "from"

// Names of other fault flags.
const (
	flagDirection = "direction"
	flagDelay     = "delay"
	flagJitter    = "jitter"
	flagPercent   = "percent"
	flagVIP       = "vip"
	flagAnnounce  = "announce"
	flagClock     = "clock"
	flagWipe      = "wipe"
	flagMemory    = "memory"
	flagDiskFull  = "disk-full"
	flagExpired   = "expired-cert"
)

// afterHelp is the help text for the --after flag of the api-hang, api-garbage and api-drip faults.
const afterHelp = "when the fault starts on each connection: accept (after the TCP connection is accepted, default) or handshake (after the TLS handshake)"

// Defaults for the delay and loss faults.
const (
	defaultDelay   = "100ms"
	defaultPercent = "10"
)

// The faults that the supervisor injects itself.
const (
	faultPowerOff    = "power-off"
	faultFreeze      = "freeze"
	faultPartition   = "partition"
	faultLinkDown    = "link-down"
	faultDelay       = "delay"
	faultLoss        = "loss"
	faultLoseGARP    = "lose-garp"
	faultSecurity    = "port-security"
	faultAPIPort     = "apiserver-firewall"
	faultEtcdPorts   = "etcd-firewall"
	faultForeignHost = "foreign-host"
)

// Faults returns all supported faults in display order.
func Faults() []Fault { //nolint:funlen // a table
	const direction = "direction of the affected traffic: in, out or both (default: both)"
	vip := map[string]string{flagVIP: "VIP to use (default: the first VIP)"}
	return []Fault{
		{Name: faultPowerOff, Scope: ScopePower, What: "cut power to the node (undoing the fault powers the node on)",
			Flags: map[string]string{
				flagClock: "clock offset to apply at the node's next boot, such as 90s (ahead) or -1h (behind)",
				flagWipe:  "also wipe the node's etcd data, so that it returns like a replacement machine with the same configuration",
			}},
		{Name: faultFreeze, Scope: ScopePower, What: "pause all processes on the node and drop its network traffic"},
		{Name: faultPartition, Scope: ScopeSwitch, What: "drop all traffic between the node and other hosts",
			Flags: map[string]string{FlagFrom: "comma-separated list of hosts to isolate the node from (default: all)", flagDirection: direction}},
		{Name: faultLinkDown, Scope: ScopeSwitch, What: "unplug the node's network cable, so that its interface loses carrier"},
		{Name: faultDelay, Scope: ScopeSwitch, What: "add latency to the node's network traffic",
			Flags: map[string]string{flagDelay: "latency to add (default: " + defaultDelay + ")",
				flagJitter: "maximum random latency added on top of --delay (default: 0s)", flagDirection: direction}},
		{Name: faultLoss, Scope: ScopeSwitch, What: "drop a percentage of the node's packets",
			Flags: map[string]string{flagPercent: "percentage of packets to drop (default: " + defaultPercent + ")", flagDirection: direction}},
		{Name: faultLoseGARP, Scope: ScopeSwitch, Target: TargetNodeAll, What: "drop gratuitous ARP packets for a VIP, from one node or from all nodes",
			Flags: map[string]string{flagVIP: "VIP whose gratuitous ARP packets are dropped (default: all)"}},
		{Name: faultSecurity, Scope: ScopeSwitch, What: "simulate switch port security by dropping packets that the node sends from a VIP",
			Flags: map[string]string{flagVIP: "VIP to block as a source address (default: all)"}},
		{Name: faultAPIPort, Scope: ScopeSwitch, What: "drop other nodes' connections to the kube-apiserver port at the node's own addresses, but not at a VIP"},
		{Name: faultEtcdPorts, Scope: ScopeSwitch, Target: TargetNodeAll,
			What: "drop new connections to etcd's ports on one node or on all nodes. Established connections work until a member restarts"},
		{Name: faultForeignHost, Scope: ScopeNetwork, Target: TargetNone, What: "add a non-cluster host that uses the VIP as its IP address",
			Flags: map[string]string{flagVIP: vip[flagVIP], flagAnnounce: "send a gratuitous ARP from the added host (default: false)"}},
		{Name: "apiserver-kill", Scope: ScopeNode, What: "kill the kube-apiserver and prevent it from restarting",
			Flags: map[string]string{"once": "allow the process to restart after 1s", flagMemory: "simulate an out-of-memory (OOM) kill"}},
		{Name: "agent-kill", Scope: ScopeNode, What: "kill the vipctl agent and prevent it from restarting",
			Flags: map[string]string{"once": "allow the process to restart after 1s"}},
		{Name: "leftover-vip", Scope: ScopeNode, What: "leave the VIP assigned on a node that does not own it", Flags: vip},
		{Name: "etcd-kill", Scope: ScopeNode, What: "kill etcd (the node restarts it after 5s)",
			Flags: map[string]string{"hold": "keep etcd stopped until the fault is undone", flagDiskFull: "make etcd log a disk full error before it exits",
				flagExpired: "restart etcd with an expired peer certificate (undoing the fault renews the certificate)"}},
		{Name: "etcd-nospace", Scope: ScopeNode, Lasting: true, What: "raise a NOSPACE alarm on the node's etcd member, which blocks all writes to etcd"},
		{Name: "slow-disk", Scope: ScopeNode, What: "simulate a slow disk by pausing etcd at regular intervals",
			Flags: map[string]string{"pause": "duration of each pause (default: 200ms)", "every": "interval between pauses (default: 1s)"}},
		{Name: "learner", Scope: ScopeNode, Lasting: true, What: "add an etcd learner that never starts"},
		{Name: "learner-stuck", Scope: ScopeNode, Lasting: true, Reset: true,
			What: "turn the node's etcd member into a stuck learner, which prevents other nodes from joining etcd"},
		{Name: "member-removed", Scope: ScopeNode, Lasting: true, Reset: true,
			What: "remove the node's etcd member from the cluster (undoing the fault adds the member back with an empty data directory)"},
		{Name: "own-etcd", Scope: ScopeNode, Lasting: true, Reset: true,
			What: "simulate a second bootstrap: the node forms a separate etcd cluster and elects itself VIP owner"},
		{Name: "etcd-peer-address", Scope: ScopeNode, What: "set the node's etcd peer URL to an unused address until the fault is undone or the node reboots",
			Flags: map[string]string{"address": "IP address for the peer URL (default: an unused address)"}},
		{Name: "apiserver-hang", Scope: ScopeNode, What: "make the kube-apiserver accept connections but never respond"},
		{Name: "apiserver-unready", Scope: ScopeNode, Lasting: true, What: "make the kube-apiserver return HTTP 500 for /readyz while serving other requests normally"},
		{Name: "apiserver-absent", Scope: ScopeNode, What: "remove the kube-apiserver static pod"},
		{Name: "kubelet-stop", Scope: ScopeNode, What: "crash the kubelet and prevent it from restarting"},
		{Name: "kubelet-slow", Scope: ScopeNode, What: "make the kubelet slow to stop when it is restarted",
			Flags: map[string]string{flagDelay: "how long the kubelet takes to stop (default: 10s)"}},
		{Name: "split-brain", Scope: ScopeNode, What: "make the node acquire and announce the VIP without winning the VIP election", Flags: vip},
		{Name: "static-vip", Scope: ScopeNode, Lasting: true, What: "add the VIP as a static address in the node's machine configuration", Flags: vip},
		{Name: "node-ip-vip", Scope: ScopeNode, What: "make the kubelet use the VIP as its node IP", Flags: vip},
		{Name: "etcd-peer-vip", Scope: ScopeNode, Lasting: true, What: "add the VIP to the advertised peer URLs of the node's etcd member", Flags: vip},
		{Name: "ghost", Scope: ScopeNode, What: "add a stale VIP election key for the node. Failover is delayed until the key's etcd lease expires",
			Flags: map[string]string{flagVIP: vip[flagVIP], "hostname": "hostname to store in the election key (default: the node's hostname)"}},
		{Name: "duplicate-hostname", Scope: ScopeNode, Lasting: true, What: "give the node the same hostname as another node",
			Flags: map[string]string{"as": "node whose hostname is copied (default: the first node other than the target)"}},
		{Name: "rename", Scope: ScopeNode, What: "change the node's hostname (its etcd member keeps the old name until etcd restarts)",
			Flags: map[string]string{"to": "new hostname (default: the current hostname with the suffix -renamed)"}},
		{Name: "new-address", Scope: ScopeNode, What: "simulate a DHCP address change by adding 150 to the last octet of the node's IP address, until the fault is undone or the node reboots"},
		{Name: "api-hang", Scope: ScopeNode, What: "make the Talos API accept connections but never respond",
			Flags: map[string]string{"after": afterHelp}},
		{Name: "api-refuse", Scope: ScopeNode, What: "close the Talos API port and reset open connections"},
		{Name: "api-garbage", Scope: ScopeNode, What: "make the Talos API respond with random bytes",
			Flags: map[string]string{"after": afterHelp}},
		{Name: "api-drip", Scope: ScopeNode, What: "throttle the Talos API to four bytes per second",
			Flags: map[string]string{"after": afterHelp}},
		{Name: "api-oversize", Scope: ScopeNode, What: "pad every Talos API response to 40 MiB"},
		{Name: "api-expired-cert", Scope: ScopeNode, What: "make the Talos API present a certificate that expired a day ago"},
		{Name: "api-foreign-cert", Scope: ScopeNode, What: "make the Talos API present a certificate from another cluster"},
		{Name: "api-wrong-name", Scope: ScopeNode, What: "make the Talos API present a certificate that is not valid for the node's name or address"},
		{Name: "clock-skew", Scope: ScopeNode, What: "skew the node's clock until the fault is undone or the node reboots",
			Flags: map[string]string{"offset": "the clock offset, such as 90s (ahead) or -90s (behind)"}, Needs: []string{"offset"}},
		{Name: "no-time-server", Scope: ScopeNode, Lasting: true,
			What: "make the node's NTP servers unreachable. After the next boot, etcd and the kubelet do not start"},
		{Name: "wrong-link", Scope: ScopeNode, Lasting: true,
			What: "reboot the node with its VIPs configured on a nonexistent interface (undoing the fault reboots the node again)"},
		{Name: "upgrade-rollback", Scope: ScopeNode, Lasting: true,
			What: "make every upgrade of the node roll back, so that the node reboots into its previous Talos version"},
		{Name: "maintenance", Scope: ScopeNode, Lasting: true,
			What: "reboot the node into maintenance mode (undoing the fault restores the configuration and reboots the node)"},
	}
}

// flagValidators maps flag names to functions that validate their values. A flag has the same syntax for
// every fault. A flag without a validator accepts any value.
func flagValidators() map[string]func(string) error {
	return map[string]func(string) error{
		FlagFrom:      checkHosts,
		flagDirection: checkDirection,
		flagDelay:     checkDelay,
		flagJitter:    checkDelay,
		flagPercent:   checkPercent,
		flagVIP:       func(v string) error { _, err := netip.ParseAddr(v); return err },
		"address":     func(v string) error { _, err := netip.ParseAddr(v); return err },
		flagAnnounce:  checkBool,
		"hold":        checkBool,
		"once":        checkBool,
		flagMemory:    checkBool,
		flagDiskFull:  checkBool,
		flagExpired:   checkBool,
		"pause":       checkDelay,
		"every":       checkDelay,
		"after":       checkStage,
		"offset":      checkOffset,
		flagClock:     checkOffset,
		flagWipe:      checkBool,
	}
}

// IsSwitch reports whether the named fault flag is a boolean flag, which can be specified without a value.
func IsSwitch(name string) bool {
	return slices.Contains([]string{flagAnnounce, "hold", "once", flagWipe, flagMemory, flagDiskFull, flagExpired}, name)
}

func checkBool(v string) error { _, err := strconv.ParseBool(v); return err }

func checkOffset(v string) error { _, err := time.ParseDuration(v); return err }

func checkStage(v string) error {
	if v != "accept" && v != "handshake" {
		return errors.New("must be accept or handshake")
	}
	return nil
}

func checkHosts(v string) error {
	if slices.Contains(strings.Split(v, ","), "") {
		return errors.New("the host list must not contain empty entries")
	}
	return nil
}

func checkDirection(v string) error {
	if v != "in" && v != "out" && v != "both" {
		return errors.New("must be in, out or both")
	}
	return nil
}

// maxDelay is the upper limit for injected delays. It is far longer than any cluster tolerates.
const maxDelay = time.Minute

func checkDelay(v string) error {
	d, err := time.ParseDuration(v)
	if err == nil && (d < 0 || d > maxDelay) {
		err = fmt.Errorf("must be between 0s and %gs", maxDelay.Seconds())
	}
	return err
}

func checkPercent(v string) error {
	n, err := strconv.ParseFloat(v, 64)
	if err == nil && !(n > 0 && n <= 100) { // also rejects NaN
		err = errors.New("must be greater than 0 and at most 100")
	}
	return err
}

// Owner is a placeholder that can be used instead of a node name to select the current VIP owner.
const Owner = "owner"

// FaultRequest is a request to inject or undo a fault.
type FaultRequest struct {
	Fault string            `json:"fault"`
	Node  string            `json:"node"` // a node's name, or Owner, or "" if the fault needs none
	Args  map[string]string `json:"args,omitempty"`
	// All requests that every active fault be undone. The other fields must be empty.
	All bool `json:"all,omitempty"`
}

// ActiveFault is a fault that was injected and not undone.
type ActiveFault struct {
	Fault string            `json:"fault"`
	Node  string            `json:"node,omitempty"` // empty if the fault affects the network or every node
	Args  map[string]string `json:"args,omitempty"`
	// AsOwner is true if the request selected the node with Owner. The VIP may have moved to another node
	// since.
	AsOwner bool `json:"asOwner,omitempty"`
}

// String returns the fault's name and arguments, without the node.
func (a ActiveFault) String() string {
	var args []string
	for _, name := range slices.Sorted(maps.Keys(a.Args)) {
		args = append(args, name+" "+a.Args[name])
	}
	if len(args) == 0 {
		return a.Fault
	}
	return fmt.Sprintf("%s (%s)", a.Fault, strings.Join(args, ", "))
}

// location returns the affected node's name, or "the network", for use in messages.
func (a ActiveFault) location() string { return cmp.Or(a.Node, "the network") }

// UsageError indicates a request that is invalid regardless of the lab's state, such as an unknown fault,
// node or flag, or an invalid value.
type UsageError struct{ msg string }

func (e *UsageError) Error() string { return e.msg }

func usageErrorf(format string, args ...any) error { return &UsageError{fmt.Sprintf(format, args...)} }

// hintedError is an error that carries a hint for the user.
type hintedError interface {
	error
	Hint() string
}

type errorWithHint struct {
	error
	hint string
}

func (e *errorWithHint) Hint() string  { return e.hint }
func (e *errorWithHint) Unwrap() error { return e.error }

func withHint(err error, format string, args ...any) error {
	return &errorWithHint{error: err, hint: fmt.Sprintf(format, args...)}
}

// listHint is the hint for an unknown fault or an invalid flag.
const listHint = `run "vipctl lab fault list" to list the faults and their flags`

// CheckFault returns a UsageError with a hint if the request is invalid for every lab. It does not check
// whether the node and the VIP exist, which depends on the lab.
func CheckFault(req FaultRequest) error {
	f, err := findFault(req.Fault)
	if err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(req.Args)) {
		if _, ok := f.Flags[name]; !ok {
			return withHint(usageErrorf("fault %s does not accept --%s", f.Name, name), listHint)
		}
		if check := flagValidators()[name]; check != nil {
			if err := check(req.Args[name]); err != nil {
				return withHint(usageErrorf("--%s %q: %v", name, req.Args[name], err), listHint)
			}
		}
	}
	for _, name := range f.Needs {
		if req.Args[name] == "" {
			return withHint(usageErrorf("fault %s requires --%s", f.Name, name), "set --%s to %s", name, f.Flags[name])
		}
	}
	switch {
	case f.Target == TargetNode && req.Node == "":
		return withHint(usageErrorf("fault %s requires a node", f.Name), `specify a node name or %q, as in "vipctl lab fault inject %s %s"`, Owner, f.Name, Owner)
	case f.Target == TargetNone && req.Node != "":
		return withHint(usageErrorf("fault %s applies to the whole network and does not accept a node", f.Name), `run "vipctl lab fault inject %s"`, f.Name)
	}
	return nil
}

// CheckUndo is like CheckFault, but validates a request to undo a fault.
func CheckUndo(req FaultRequest) error {
	f, err := findFault(req.Fault)
	if err == nil && f.Target == TargetNone && req.Node != "" {
		err = withHint(usageErrorf("fault %s applies to the whole network and does not accept a node", f.Name), `run "vipctl lab fault undo %s"`, f.Name)
	}
	return err
}

// findFault returns the fault with the given name. For an unknown name, the error suggests similar names.
func findFault(name string) (Fault, error) {
	plain := func(name string) string { return strings.ToLower(strings.ReplaceAll(name, "-", "")) }
	var near []string
	for _, f := range Faults() {
		if f.Name == name {
			return f, nil
		}
		if strings.Contains(plain(f.Name), plain(name)) || strings.Contains(plain(name), plain(f.Name)) {
			near = append(near, f.Name)
		}
	}
	err := usageErrorf("unknown fault %q", name)
	if len(near) == 0 || plain(name) == "" {
		return Fault{}, withHint(err, listHint)
	}
	return Fault{}, withHint(err, "did you mean %s? Otherwise, %s", strings.Join(near, " or "), listHint)
}
