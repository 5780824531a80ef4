package node

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"time"
)

// Fault holds the functions that inject and undo a fault from inside a node. Undo receives the same arguments
// as Inject. If the fault survives reboots, Undo can run in a later boot.
type Fault struct {
	Inject, Undo func(context.Context, FaultArgs) error
	// OnWorkers allows the fault on workers. Always allows the fault on any node, including a node in
	// maintenance mode.
	OnWorkers, Always bool
}

// AllowOnWorkers returns a copy of the fault that is also allowed on workers.
func (n Fault) AllowOnWorkers() Fault { n.OnWorkers = true; return n }

// NewFault returns a Fault that is implemented by a single function. The function's first argument is true to
// inject the fault and false to undo the fault.
func NewFault(set func(on bool, args FaultArgs) error) Fault {
	return Fault{
		Inject: func(_ context.Context, args FaultArgs) error { return set(true, args) },
		Undo:   func(_ context.Context, args FaultArgs) error { return set(false, args) },
	}
}

// NewToggleFault is like NewFault, but for a function that takes no fault arguments and cannot fail.
func NewToggleFault(set func(on bool)) Fault {
	return NewFault(func(on bool, _ FaultArgs) error { set(on); return nil })
}

// FaultArgs holds a fault's arguments by name. The supervisor has already validated them.
type FaultArgs map[string]string

// Flag reports whether a boolean argument is set, either without a value or to true.
func (a FaultArgs) Flag(name string) bool {
	value, ok := a[name]
	on, err := strconv.ParseBool(value)
	return ok && (on || err != nil)
}

// Duration returns the named argument as a duration, or the given default if the argument is missing or not a
// positive duration.
func (a FaultArgs) Duration(name string, otherwise time.Duration) time.Duration {
	if d, err := time.ParseDuration(a[name]); err == nil && d > 0 {
		return d
	}
	return otherwise
}

// VIPFromArgs returns the VIP that the "vip" argument selects. The default is the first VIP.
func (c Config) VIPFromArgs(args FaultArgs) (netip.Addr, error) {
	all := c.AllVIPs
	if args["vip"] == "" && len(all) > 0 {
		return all[0], nil
	}
	vip, err := netip.ParseAddr(args["vip"])
	if err != nil || !slices.Contains(all, vip) {
		return vip, fmt.Errorf("%q is not a VIP of this cluster", args["vip"])
	}
	return vip, nil
}
