package lab

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/vipctl/vipctl/pkg/lab/bmc"
	"github.com/vipctl/vipctl/pkg/lab/l2"
	"github.com/vipctl/vipctl/pkg/lab/node"
	"github.com/vipctl/vipctl/pkg/lab/node/member"
	"github.com/vipctl/vipctl/pkg/lab/truth"
)

// faultInjector injects and undoes faults, and tracks the active faults.
type faultInjector struct {
	spec     Spec
	machines map[string]*machine
	segments []*l2.Switch // main segment first; switch ports are named after their hosts
	log      *truth.Log

	opMu    sync.Mutex // serializes inject, undo and power operations; guards foreign
	foreign *foreignHost

	mu     sync.Mutex // guards active
	active []ActiveFault
}

// faultSetter injects a fault if on is true, and undoes the fault otherwise. The list of active faults is
// updated only after the function returns.
type faultSetter func(ctx context.Context, a ActiveFault, on bool) error

// lookupFaultSetter returns the function that injects and undoes the fault. Faults with ScopeNode are forwarded to
// the node.
func (f *faultInjector) lookupFaultSetter(fault Fault) faultSetter {
	if fault.Scope == ScopeNode {
		return func(ctx context.Context, a ActiveFault, on bool) error {
			return f.machines[a.Node].sendOrder(ctx, node.Order{Fault: a.Fault, On: on, Args: a.Args})
		}
	}
	return map[string]faultSetter{
		faultPowerOff:    f.setPowerOff,
		faultFreeze:      f.setFreeze,
		faultPartition:   f.setPartition,
		faultLinkDown:    f.setLinkDown,
		faultDelay:       f.setImpairment,
		faultLoss:        f.setImpairment,
		faultLoseGARP:    f.setGARPLoss,
		faultSecurity:    f.setPortSecurity,
		faultAPIPort:     f.setAPIServerFirewall,
		faultEtcdPorts:   f.setEtcdFirewall,
		faultForeignHost: f.setForeignHost,
	}[fault.Name]
}

func (f *faultInjector) setPowerOff(_ context.Context, a ActiveFault, on bool) error {
	m := f.machines[a.Node]
	if !on {
		m.powerOn(m.bootTime)
		return nil
	}
	m.powerOff()
	offset, _ := time.ParseDuration(a.Args[flagClock]) // already validated; zero if the flag is not set
	m.setClockOffset(offset)
	if node.FaultArgs(a.Args).Flag(flagWipe) {
		return member.WipeEtcdData(m.disk)
	}
	return nil
}

// powerActions maps the actions of Lab.Power to BMC reset types.
var powerActions = map[string]bmc.ResetType{"on": bmc.On, "off": bmc.ForceOff, "cycle": bmc.PowerCycle}

// applyPowerAction implements Lab.Power. A power action is not tracked as an active fault.
func (f *faultInjector) applyPowerAction(ctx context.Context, name, action string) error {
	f.opMu.Lock()
	defer f.opMu.Unlock()
	m, err := f.findMachine(name)
	if err != nil {
		return err
	}
	return m.Reset(ctx, powerActions[action])
}

func (f *faultInjector) setFreeze(_ context.Context, a ActiveFault, on bool) error {
	if on {
		return f.machines[a.Node].freeze()
	}
	return f.machines[a.Node].thaw()
}

func (f *faultInjector) inject(ctx context.Context, req FaultRequest) error {
	f.opMu.Lock()
	defer f.opMu.Unlock()
	if err := CheckFault(req); err != nil {
		return err
	}
	a := ActiveFault{Fault: req.Fault, Args: req.Args, AsOwner: req.Node == Owner}
	if req.Node != "" {
		m, err := f.findMachine(req.Node)
		if err != nil {
			return err
		}
		a.Node = m.layout.Name
	}
	if slices.ContainsFunc(f.listActive(), a.sameFaultAndNode) {
		return withHint(fmt.Errorf("fault %s is already active on %s", a.Fault, a.location()),
			`run "%s" to undo the fault`, strings.TrimSpace("vipctl lab fault undo "+a.Fault+" "+a.Node))
	}
	if err := f.setFault(ctx, a, true); err != nil {
		return fmt.Errorf("failed to inject %s on %s: %w", a.Fault, a.location(), err)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.active = append(f.active, a)
	return nil
}

// setFault injects or undoes a fault and records an event. The timestamp is taken first, so that the event
// precedes all effects of the fault.
func (f *faultInjector) setFault(ctx context.Context, a ActiveFault, on bool) error {
	fault, err := findFault(a.Fault)
	if err != nil {
		return err
	}
	at, kind := truth.Now(), truth.FaultUndone
	if on {
		kind = truth.FaultInjected
	}
	if err := f.lookupFaultSetter(fault)(ctx, a, on); err != nil {
		return err
	}
	f.log.Record(truth.Event{At: at, Node: a.Node, Kind: kind, Detail: a.String()})
	return nil
}

// undo undoes one fault, or all faults in reverse order of injection. The order matters because a frozen node
// cannot undo earlier faults until it is thawed. Undoing a fault that is not active is an error, so that a
// mistyped node name is noticed.
func (f *faultInjector) undo(ctx context.Context, req FaultRequest) error {
	f.opMu.Lock()
	defer f.opMu.Unlock()
	if !req.All {
		if err := CheckUndo(req); err != nil {
			return err
		}
		a, err := f.findActive(req.Fault, req.Node)
		if err != nil {
			return err
		}
		return f.undoOne(ctx, a)
	}
	var errs []error
	for _, a := range slices.Backward(f.listActive()) {
		if slices.ContainsFunc(f.listActive(), a.sameFaultAndNode) { // undoing another fault may have cleared this fault
			errs = append(errs, f.undoOne(ctx, a))
		}
	}
	return errors.Join(errs...)
}

func (f *faultInjector) undoOne(ctx context.Context, a ActiveFault) error {
	if err := f.setFault(ctx, a, false); err != nil {
		return fmt.Errorf("failed to undo %s on %s: %w", a.Fault, a.location(), err)
	}
	f.removeActiveFaults(a.sameFaultAndNode)
	return nil
}

// sameFaultAndNode reports whether a and b are the same fault on the same node, ignoring their arguments.
func (a ActiveFault) sameFaultAndNode(b ActiveFault) bool {
	return a.Fault == b.Fault && a.Node == b.Node
}

// activeFaultsAfterChange returns the faults that will be active after the given fault is injected (on is true) or
// undone.
func (f *faultInjector) activeFaultsAfterChange(a ActiveFault, on bool) []ActiveFault {
	list := slices.DeleteFunc(f.listActive(), a.sameFaultAndNode)
	if on {
		list = append(list, a)
	}
	return list
}

// findMachine returns the machine with the given name. The name Owner selects the owner of the first VIP.
func (f *faultInjector) findMachine(name string) (*machine, error) {
	names := slices.Sorted(maps.Keys(f.machines))
	if name == Owner {
		held := vipOwners(f.log.Events(), f.firstVIP())
		if len(held) != 1 {
			return nil, withHint(fmt.Errorf("%s has %d owners", f.firstVIP(), len(held)), "specify one of these nodes instead: %s", strings.Join(names, ", "))
		}
		name = held[0]
	}
	if m := f.machines[name]; m != nil {
		return m, nil
	}
	return nil, withHint(usageErrorf("unknown node %q", name), "available nodes: %s", strings.Join(names, ", "))
}

// findActive returns the active fault with the given name on a node.
//
// If no node is specified, findActive returns the network-wide fault, or the fault's only instance on any
// node. The name Owner selects the current VIP owner, or the node that owned the VIP when the fault was
// injected. The power-off fault also matches a node that is off for another reason, such as a shutdown.
func (f *faultInjector) findActive(fault, name string) (ActiveFault, error) {
	a := ActiveFault{Fault: fault}
	on := slices.DeleteFunc(f.listActive(), func(b ActiveFault) bool { return b.Fault != fault })
	if name == Owner {
		if owners := f.filterFaultsOnVIPOwner(on); len(owners) > 0 {
			on, name = owners, ""
		}
	}
	if name != "" {
		m, err := f.findMachine(name)
		if err != nil {
			return a, err
		}
		a.Node = m.layout.Name
		if fault == faultPowerOff && !m.IsPoweredOn() {
			return a, nil
		}
	}
	if i := slices.IndexFunc(on, a.sameFaultAndNode); i >= 0 {
		return on[i], nil
	}
	switch {
	case name != "" || len(on) == 0:
		return a, withHint(fmt.Errorf("fault %s is not active on %s", fault, a.location()), `run "vipctl lab fault list" to see the active faults`)
	case len(on) > 1:
		return a, withHint(fmt.Errorf("fault %s is active on %d nodes", fault, len(on)), `specify the node, as in "vipctl lab fault undo %s %s"`, fault, on[0].Node)
	}
	return on[0], nil
}

// filterFaultsOnVIPOwner returns the faults that are active on the current VIP owner. If there are none, it returns
// the faults that were injected using the name Owner.
func (f *faultInjector) filterFaultsOnVIPOwner(all []ActiveFault) []ActiveFault {
	held := vipOwners(f.log.Events(), f.firstVIP())
	now := slices.DeleteFunc(slices.Clone(all), func(a ActiveFault) bool { return !slices.Contains(held, a.Node) })
	if len(now) > 0 {
		return now
	}
	return slices.DeleteFunc(slices.Clone(all), func(a ActiveFault) bool { return !a.AsOwner })
}

// listActive returns the active faults, in the order of their injection.
func (f *faultInjector) listActive() []ActiveFault {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.active)
}

// handleMachineExit removes the faults that are cleared when a node's processes exit. If the node was
// reset, it also removes the faults that are cleared by wiping the node's etcd data.
func (f *faultInjector) handleMachineExit(name string, reset bool) {
	f.removeActiveFaults(func(a ActiveFault) bool {
		fault, err := findFault(a.Fault)
		if a.Node != name || err != nil {
			return false
		}
		return !fault.survivesReboot() || (reset && fault.Reset)
	})
}

// handlePowerOn removes the power-off fault of a node that was powered on through its BMC. The call is
// asynchronous, so the power state is checked again to avoid removing a newer power-off fault. The check is
// sufficient because a power-off fault is added only after the power is off.
func (f *faultInjector) handlePowerOn(name string) {
	f.removeActiveFaults(func(a ActiveFault) bool {
		return a.Node == name && a.Fault == faultPowerOff && f.machines[name].IsPoweredOn()
	})
}

// removeActiveFaults drops the matching faults from the list of active faults without undoing them.
func (f *faultInjector) removeActiveFaults(which func(ActiveFault) bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.active = slices.DeleteFunc(f.active, which)
}

// firstVIP returns the VIP to which the node name "owner" refers.
func (f *faultInjector) firstVIP() netip.Addr {
	return append(currentVIPs(f.spec, f.log.Events()), f.spec.VIPs...)[0]
}
