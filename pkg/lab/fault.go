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

// Scope is what a fault affects, which decides what part of the lab injects it.
type Scope string

// The scopes.
const (
	ScopePower   Scope = "power"   // the node's power
	ScopeSwitch  Scope = "switch"  // the switch, at the node's port
	ScopeNetwork Scope = "network" // something else on the segment
	ScopeNode    Scope = "node"    // the node itself
)

// Target is the node argument that a fault takes.
type Target string

// The targets.
const (
	TargetNode    Target = ""              // one node, which must be named
	TargetNodeAll Target = "node-or-every" // one node, or all nodes if none is named
	TargetNone    Target = "none"          // no node
)

// Fault is something that can go wrong with a node or the network.
type Fault struct {
	Name   string `json:"name"`
	What   string `json:"what"`
	Scope  Scope  `json:"scope"`
	Target Target `json:"target,omitempty"`
	// Lasting faults are in etcd or on the node's disk: a reboot or a power cut does
	// not end them.
	Lasting bool `json:"lasting,omitempty"`
	// Reset means that a reset of the node ends a lasting fault.
	Reset bool `json:"reset,omitempty"`
	// Flags maps the names of its arguments to their descriptions. See checks.
	Flags map[string]string `json:"flags,omitempty"`
	// Needs are the flags that must be given.
	Needs []string `json:"needs,omitempty"`
}

// outlives reports whether the fault remains when the node's processes end.
func (f Fault) outlives() bool {
	return f.Lasting || f.Scope == ScopeSwitch || f.Scope == ScopeNetwork || f.Name == faultPowerOff
}

// FlagFrom is an argument of the fault partition.
const FlagFrom = "from"

// The other arguments.
const (
	flagDirection = "direction"
	flagDelay     = "delay"
	flagJitter    = "jitter"
	flagPercent   = "percent"
	flagVIP       = "vip"
	flagAnnounce  = "announce"
	flagClock     = "clock"
	flagMemory    = "memory"
	flagDiskFull  = "disk-full"
	flagExpired   = "expired-cert"
)

// afterHelp describes the argument "after" of the faults api-hang, api-garbage and api-drip.
const afterHelp = "accept (default) or handshake: only once TLS is established"

// Defaults of the faults delay and loss.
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
	faultForeignHost = "foreign-host"
)

// Faults lists every fault, in the order in which they are shown.
func Faults() []Fault { //nolint:funlen // a table
	const direction = "which frames of the node: in, out or both (default: both)"
	vip := map[string]string{flagVIP: "the VIP (default: the lab's first)"}
	return []Fault{
		{Name: faultPowerOff, Scope: ScopePower, What: "cut the node's power; undo switches it on again",
			Flags: map[string]string{flagClock: "by how much its clock is ahead when it boots, such as 90s; -1h for behind"}},
		{Name: faultFreeze, Scope: ScopePower, What: "stop every process of the node, and drop its frames"},
		{Name: faultPartition, Scope: ScopeSwitch, What: "drop every frame between the node and others",
			Flags: map[string]string{FlagFrom: "the other hosts, separated by commas (default: all)", flagDirection: direction}},
		{Name: faultLinkDown, Scope: ScopeSwitch, What: "unplug the node's cable: its link has no carrier"},
		{Name: faultDelay, Scope: ScopeSwitch, What: "delay the node's frames",
			Flags: map[string]string{flagDelay: "how long (default: " + defaultDelay + ")",
				flagJitter: "up to how much longer (default: 0s)", flagDirection: direction}},
		{Name: faultLoss, Scope: ScopeSwitch, What: "lose some of the node's frames",
			Flags: map[string]string{flagPercent: "how many, in percent (default: " + defaultPercent + ")", flagDirection: direction}},
		{Name: faultLoseGARP, Scope: ScopeSwitch, Target: TargetNodeAll, What: "drop the gratuitous ARPs for a VIP, of one node or of all",
			Flags: map[string]string{flagVIP: "for which VIP (default: all)"}},
		{Name: faultSecurity, Scope: ScopeSwitch, What: "drop what the node sends from a VIP, as port security on a switch does",
			Flags: map[string]string{flagVIP: "from which VIP (default: all)"}},
		{Name: faultForeignHost, Scope: ScopeNetwork, Target: TargetNone, What: "add a host that has the VIP's address but is not a node",
			Flags: map[string]string{flagVIP: "which VIP (default: the first)", flagAnnounce: "whether it sends a gratuitous ARP: true or false (default: false)"}},
		{Name: "apiserver-kill", Scope: ScopeNode, What: "kill the kube-apiserver and keep it from coming back",
			Flags: map[string]string{"once": "let it come back after 1s", flagMemory: "as the kernel does for lack of memory"}},
		{Name: "agent-kill", Scope: ScopeNode, What: "kill vipctl's agent and keep it from coming back",
			Flags: map[string]string{"once": "let it come back after 1s"}},
		{Name: "leftover-vip", Scope: ScopeNode, What: "put the VIP on the node although it is not the owner", Flags: vip},
		{Name: "etcd-kill", Scope: ScopeNode, What: "kill etcd; the node starts it again after 5s",
			Flags: map[string]string{"hold": "keep it down until undo", flagDiskFull: "let it first log that its disk is full",
				flagExpired: "only restart it, with a certificate for its peers that has expired; undo renews that"}},
		{Name: "etcd-nospace", Scope: ScopeNode, Lasting: true, What: "raise the alarm that the node's etcd is out of disk space: no write to the cluster succeeds"},
		{Name: "slow-disk", Scope: ScopeNode, What: "imitate a slow disk by stopping etcd repeatedly for a moment",
			Flags: map[string]string{"pause": "how long it is stopped (default: 200ms)", "every": "how often (default: 1s)"}},
		{Name: "learner", Scope: ScopeNode, Lasting: true, What: "add a learner to etcd's members that never starts"},
		{Name: "learner-stuck", Scope: ScopeNode, Lasting: true, Reset: true,
			What: "make the node's member a learner that gets nothing from the leader: its log stands still, and no other node can join"},
		{Name: "member-removed", Scope: ScopeNode, Lasting: true, Reset: true,
			What: "remove the node's etcd member from the cluster; undo lets it join with an empty disk"},
		{Name: "own-etcd", Scope: ScopeNode, Lasting: true, Reset: true,
			What: "give the node an etcd cluster of its own, in which it elects itself, as a second bootstrap does"},
		{Name: "etcd-peer-address", Scope: ScopeNode, What: "let etcd look for the node's member at an address that no node has, until undone or the next boot",
			Flags: map[string]string{"address": "which address (default: an unused one)"}},
		{Name: "apiserver-hang", Scope: ScopeNode, What: "let the kube-apiserver accept connections and never answer"},
		{Name: "apiserver-unready", Scope: ScopeNode, Lasting: true, What: "let the kube-apiserver answer /readyz with 500, and everything else as usual"},
		{Name: "apiserver-absent", Scope: ScopeNode, What: "remove the static pod of the kube-apiserver"},
		{Name: "kubelet-stop", Scope: ScopeNode, What: "let the kubelet crash and stay down"},
		{Name: "split-brain", Scope: ScopeNode, What: "let the node have and announce the VIP as if it owned it", Flags: vip},
		{Name: "static-vip", Scope: ScopeNode, What: "make the VIP a static address in the node's machine configuration", Flags: vip},
		{Name: "node-ip-vip", Scope: ScopeNode, What: "let the kubelet use the VIP as the node's address", Flags: vip},
		{Name: "etcd-peer-vip", Scope: ScopeNode, Lasting: true, What: "let the node's etcd advertise the VIP to its peers as well", Flags: vip},
		{Name: "ghost", Scope: ScopeNode, What: "leave a ghost key of the node in the election: a failover waits for its lease",
			Flags: map[string]string{flagVIP: vip[flagVIP], "hostname": "the host name in the key (default: the node's)"}},
		{Name: "duplicate-hostname", Scope: ScopeNode, What: "give the node the host name of another",
			Flags: map[string]string{"as": "the other node (default: the first other one)"}},
		{Name: "rename", Scope: ScopeNode, What: "change the node's host name; its etcd keeps the old one until it is restarted",
			Flags: map[string]string{"to": "the new host name (default: the node's with -renamed)"}},
		{Name: "new-address", Scope: ScopeNode, What: "give the node another address, 150 above its own, as DHCP can, until undone or the next boot"},
		{Name: "api-hang", Scope: ScopeNode, What: "let the Talos API accept connections and never answer",
			Flags: map[string]string{"after": afterHelp}},
		{Name: "api-refuse", Scope: ScopeNode, What: "close the Talos API's port and reset its connections"},
		{Name: "api-garbage", Scope: ScopeNode, What: "let the Talos API answer with random bytes",
			Flags: map[string]string{"after": afterHelp}},
		{Name: "api-drip", Scope: ScopeNode, What: "let the Talos API send four bytes a second",
			Flags: map[string]string{"after": afterHelp}},
		{Name: "api-oversize", Scope: ScopeNode, What: "make each answer of the Talos API 40 MiB long"},
		{Name: "api-expired-cert", Scope: ScopeNode, What: "let the Talos API show a certificate that expired a day ago"},
		{Name: "api-foreign-cert", Scope: ScopeNode, What: "let the Talos API show a certificate of another cluster"},
		{Name: "api-wrong-name", Scope: ScopeNode, What: "let the Talos API show a certificate that does not name the node"},
		{Name: "clock-skew", Scope: ScopeNode, What: "set the node's clock wrong, until undone or the next boot",
			Flags: map[string]string{"offset": "by how much it is ahead, such as 90s; -90s for behind"}, Needs: []string{"offset"}},
		{Name: "no-time-server", Scope: ScopeNode, Lasting: true,
			What: "let the node lose its time servers: its next boot waits for them, without etcd and kubelet"},
		{Name: "wrong-link", Scope: ScopeNode, Lasting: true,
			What: "reboot the node with its VIPs configured on a link that does not exist; undo reboots it again"},
		{Name: "maintenance", Scope: ScopeNode, Lasting: true,
			What: "reboot the node into maintenance mode; undo restores its configuration and reboots"},
	}
}

// checks returns a check for the value of each flag, by the flag's name, which means the same for every fault.
// A flag without a check takes any value.
func checks() map[string]func(string) error {
	return map[string]func(string) error{
		FlagFrom:      checkHosts,
		flagDirection: checkDirection,
		flagDelay:     checkDelay,
		flagJitter:    checkDelay,
		flagPercent:   checkPercent,
		flagVIP:       func(v string) error { _, err := netip.ParseAddr(v); return err },
		"address":     func(v string) error { _, err := netip.ParseAddr(v); return err },
		flagAnnounce:  checkSwitch,
		"hold":        checkSwitch,
		"once":        checkSwitch,
		flagMemory:    checkSwitch,
		flagDiskFull:  checkSwitch,
		flagExpired:   checkSwitch,
		"pause":       checkDelay,
		"every":       checkDelay,
		"after":       checkStage,
		"offset":      checkOffset,
		flagClock:     checkOffset,
	}
}

// IsSwitch reports whether a flag of a fault is a boolean, which is true if the flag is given without a value.
func IsSwitch(name string) bool {
	return slices.Contains([]string{flagAnnounce, "hold", "once", flagMemory, flagDiskFull, flagExpired}, name)
}

func checkSwitch(v string) error { _, err := strconv.ParseBool(v); return err }

func checkOffset(v string) error { _, err := time.ParseDuration(v); return err }

func checkStage(v string) error {
	if v != "accept" && v != "handshake" {
		return errors.New("stages are accept and handshake")
	}
	return nil
}

func checkHosts(v string) error {
	if slices.Contains(strings.Split(v, ","), "") {
		return errors.New("hosts are separated by single commas")
	}
	return nil
}

func checkDirection(v string) error {
	if v != "in" && v != "out" && v != "both" {
		return errors.New("directions are in, out and both")
	}
	return nil
}

// maxDelay is far more than any cluster tolerates.
const maxDelay = time.Minute

func checkDelay(v string) error {
	d, err := time.ParseDuration(v)
	if err == nil && (d < 0 || d > maxDelay) {
		err = fmt.Errorf("delays are from 0s to %v", maxDelay)
	}
	return err
}

func checkPercent(v string) error {
	n, err := strconv.ParseFloat(v, 64)
	if err == nil && !(n > 0 && n <= 100) { // refuses NaN, too
		err = errors.New("losses are more than 0 and at most 100")
	}
	return err
}

// Owner can replace a node's name and stands for the node that holds the VIP.
const Owner = "owner"

// FaultRequest is a fault to inject or to undo.
type FaultRequest struct {
	Fault string            `json:"fault"`
	Node  string            `json:"node"` // a node's name, or Owner, or "" if the fault needs none
	Args  map[string]string `json:"args,omitempty"`
	// All undoes every fault; the other fields are empty then.
	All bool `json:"all,omitempty"`
}

// ActiveFault is a fault that was injected and not undone.
type ActiveFault struct {
	Fault string            `json:"fault"`
	Node  string            `json:"node,omitempty"` // "" if it affects the network or every node
	Args  map[string]string `json:"args,omitempty"`
	// AsOwner means that the request named Owner. Another node can be the owner by now.
	AsOwner bool `json:"asOwner,omitempty"`
}

// String is the fault with its arguments, without the node.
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

// on returns where the fault is, for messages.
func (a ActiveFault) on() string { return cmp.Or(a.Node, "the network") }

// UsageError is the error for a request that is invalid whatever the lab's state: it names an unknown fault,
// node or flag, or has an invalid value.
type UsageError struct{ msg string }

func (e *UsageError) Error() string { return e.msg }

func usagef(format string, args ...any) error { return &UsageError{fmt.Sprintf(format, args...)} }

// hintedError is an error with advice.
type hintedError interface {
	error
	Hint() string
}

type hinted struct {
	error
	hint string
}

func (e *hinted) Hint() string  { return e.hint }
func (e *hinted) Unwrap() error { return e.error }

func withHint(err error, format string, args ...any) error {
	return &hinted{error: err, hint: fmt.Sprintf(format, args...)}
}

// listHint is the advice for an unknown fault or a wrong argument.
const listHint = "`vipctl lab fault list` shows the faults and their arguments"

// CheckFault returns a UsageError with a hint if the request is invalid for every lab. It does not check
// whether the node and the VIP exist, which depends on the lab.
func CheckFault(req FaultRequest) error {
	f, err := findFault(req.Fault)
	if err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(req.Args)) {
		if _, ok := f.Flags[name]; !ok {
			return withHint(usagef("the fault %s takes no --%s", f.Name, name), listHint)
		}
		if check := checks()[name]; check != nil {
			if err := check(req.Args[name]); err != nil {
				return withHint(usagef("--%s %q: %v", name, req.Args[name], err), listHint)
			}
		}
	}
	for _, name := range f.Needs {
		if req.Args[name] == "" {
			return withHint(usagef("the fault %s needs --%s", f.Name, name), "--%s is %s", name, f.Flags[name])
		}
	}
	switch {
	case f.Target == TargetNode && req.Node == "":
		return withHint(usagef("the fault %s needs a node", f.Name), "name a node, or %s: `vipctl lab fault inject %s %s`", Owner, f.Name, Owner)
	case f.Target == TargetNone && req.Node != "":
		return withHint(usagef("the fault %s affects the network and takes no node", f.Name), "`vipctl lab fault inject %s`", f.Name)
	}
	return nil
}

// CheckUndo is CheckFault for a request to undo.
func CheckUndo(req FaultRequest) error {
	f, err := findFault(req.Fault)
	if err == nil && f.Target == TargetNone && req.Node != "" {
		err = withHint(usagef("the fault %s affects the network, not a node", f.Name), "`vipctl lab fault undo %s`", f.Name)
	}
	return err
}

// findFault returns the fault with that name. Its error suggests similar names.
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
	err := usagef("there is no fault %q", name)
	if len(near) == 0 || plain(name) == "" {
		return Fault{}, withHint(err, listHint)
	}
	return Fault{}, withHint(err, "did you mean %s? %s", strings.Join(near, " or "), listHint)
}
