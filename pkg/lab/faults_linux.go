package lab

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/vipctl/vipctl/pkg/lab/bmc"
	"github.com/vipctl/vipctl/pkg/lab/l2"
	"github.com/vipctl/vipctl/pkg/lab/node"
	"github.com/vipctl/vipctl/pkg/lab/truth"
)

// faults injects and undoes faults, and remembers those that are active.
type faults struct {
	spec     Spec
	machines map[string]*machine
	segments []*l2.Switch // the main one first; a host's ports have its name
	log      *truth.Log

	turn    sync.Mutex // one inject or undo at a time; guards foreign
	foreign *foreignHost

	mu     sync.Mutex // guards active
	active []ActiveFault
}

// setter injects or undoes a fault. The list of active faults changes only after it has returned.
type setter func(ctx context.Context, a ActiveFault, on bool) error

// setter returns the function for the fault. Nodes inject the faults of ScopeNode themselves.
func (f *faults) setter(fault Fault) setter {
	if fault.Scope == ScopeNode {
		return func(ctx context.Context, a ActiveFault, on bool) error {
			return f.machines[a.Node].order(ctx, node.Order{Fault: a.Fault, On: on, Args: a.Args})
		}
	}
	return map[string]setter{
		faultPowerOff:    f.cutPower,
		faultFreeze:      f.freeze,
		faultPartition:   f.partition,
		faultLinkDown:    f.unplug,
		faultDelay:       f.impair,
		faultLoss:        f.impair,
		faultLoseGARP:    f.loseARP,
		faultSecurity:    f.dropFromVIPs,
		faultForeignHost: f.setForeignHost,
	}[fault.Name]
}

func (f *faults) cutPower(_ context.Context, a ActiveFault, on bool) error {
	m := f.machines[a.Node]
	if on {
		m.powerOff()
		offset, _ := time.ParseDuration(a.Args[flagClock]) // it is valid, or not given
		m.setClock(offset)
	} else {
		m.powerOn(m.bootTime)
	}
	return nil
}

// powerActions are what Lab.Power can do.
var powerActions = map[string]bmc.ResetType{"on": bmc.On, "off": bmc.ForceOff, "cycle": bmc.PowerCycle}

// power implements Lab.Power. This is not a fault, so it adds none to the active ones.
func (f *faults) power(ctx context.Context, name, action string) error {
	f.turn.Lock()
	defer f.turn.Unlock()
	m, err := f.node(name)
	if err != nil {
		return err
	}
	return m.Reset(ctx, powerActions[action])
}

func (f *faults) freeze(_ context.Context, a ActiveFault, on bool) error {
	if on {
		return f.machines[a.Node].freeze()
	}
	return f.machines[a.Node].thaw()
}

func (f *faults) inject(ctx context.Context, req FaultRequest) error {
	f.turn.Lock()
	defer f.turn.Unlock()
	if err := CheckFault(req); err != nil {
		return err
	}
	a := ActiveFault{Fault: req.Fault, Args: req.Args, AsOwner: req.Node == Owner}
	if req.Node != "" {
		m, err := f.node(req.Node)
		if err != nil {
			return err
		}
		a.Node = m.place.Name
	}
	if slices.ContainsFunc(f.list(), a.same) {
		return withHint(fmt.Errorf("fault %s is already active on %s", a.Fault, a.on()),
			`run "%s" to undo the fault`, strings.TrimSpace("vipctl lab fault undo "+a.Fault+" "+a.Node))
	}
	if err := f.set(ctx, a, true); err != nil {
		return fmt.Errorf("failed to inject %s on %s: %w", a.Fault, a.on(), err)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.active = append(f.active, a)
	return nil
}

// set injects or undoes a fault and records it. The time is read first, so that everything that the fault
// causes is later.
func (f *faults) set(ctx context.Context, a ActiveFault, on bool) error {
	fault, err := findFault(a.Fault)
	if err != nil {
		return err
	}
	at, kind := truth.Now(), truth.FaultUndone
	if on {
		kind = truth.FaultInjected
	}
	if err := f.setter(fault)(ctx, a, on); err != nil {
		return err
	}
	f.log.Record(truth.Event{At: at, Node: a.Node, Kind: kind, Detail: a.String()})
	return nil
}

// undo undoes a fault, or all of them, the latest first: a fault that was injected before a freeze can be
// undone only after the thaw. It returns an error if the fault is not active, so that a mistyped node is
// noticed.
func (f *faults) undo(ctx context.Context, req FaultRequest) error {
	f.turn.Lock()
	defer f.turn.Unlock()
	if !req.All {
		if err := CheckUndo(req); err != nil {
			return err
		}
		a, err := f.find(req.Fault, req.Node)
		if err != nil {
			return err
		}
		return f.undoOne(ctx, a)
	}
	var errs []error
	for _, a := range slices.Backward(f.list()) {
		if slices.ContainsFunc(f.list(), a.same) { // it has not ended meanwhile
			errs = append(errs, f.undoOne(ctx, a))
		}
	}
	return errors.Join(errs...)
}

func (f *faults) undoOne(ctx context.Context, a ActiveFault) error {
	if err := f.set(ctx, a, false); err != nil {
		return fmt.Errorf("failed to undo %s on %s: %w", a.Fault, a.on(), err)
	}
	f.remove(a.same)
	return nil
}

// same reports whether both are the same fault on the same node.
func (a ActiveFault) same(b ActiveFault) bool { return a.Fault == b.Fault && a.Node == b.Node }

// after returns the faults that will be active once a is injected or undone.
func (f *faults) after(a ActiveFault, on bool) []ActiveFault {
	list := slices.DeleteFunc(f.list(), a.same)
	if on {
		list = append(list, a)
	}
	return list
}

// node returns the machine with that name. Owner stands for the owner of the first VIP.
func (f *faults) node(name string) (*machine, error) {
	names := slices.Sorted(maps.Keys(f.machines))
	if name == Owner {
		held := holders(f.log.Events(), f.spec.VIPs[0])
		if len(held) != 1 {
			return nil, withHint(fmt.Errorf("%s has %d owners", f.spec.VIPs[0], len(held)), "specify one of these nodes instead: %s", strings.Join(names, ", "))
		}
		name = held[0]
	}
	if m := f.machines[name]; m != nil {
		return m, nil
	}
	return nil, withHint(usagef("unknown node %q", name), "available nodes: %s", strings.Join(names, ", "))
}

// find returns the active fault on that node. Without a node it returns the one on the network, or the only one
// on any node. Owner is the node that holds the VIP, or held it when the fault was injected. A node that is off
// for another reason, such as a shutdown, counts as powered off.
func (f *faults) find(fault, name string) (ActiveFault, error) {
	a := ActiveFault{Fault: fault}
	on := slices.DeleteFunc(f.list(), func(b ActiveFault) bool { return b.Fault != fault })
	if name == Owner {
		if owners := f.onOwner(on); len(owners) > 0 {
			on, name = owners, ""
		}
	}
	if name != "" {
		m, err := f.node(name)
		if err != nil {
			return a, err
		}
		a.Node = m.place.Name
		if fault == faultPowerOff && !m.Power() {
			return a, nil
		}
	}
	if i := slices.IndexFunc(on, a.same); i >= 0 {
		return on[i], nil
	}
	switch {
	case name != "" || len(on) == 0:
		return a, withHint(fmt.Errorf("fault %s is not active on %s", fault, a.on()), `run "vipctl lab fault list" to see the active faults`)
	case len(on) > 1:
		return a, withHint(fmt.Errorf("fault %s is active on %d nodes", fault, len(on)), `specify the node, as in "vipctl lab fault undo %s %s"`, fault, on[0].Node)
	}
	return on[0], nil
}

// onOwner returns the faults that are on the owner or, if there are none, those that were injected on a former
// owner.
func (f *faults) onOwner(all []ActiveFault) []ActiveFault {
	held := holders(f.log.Events(), f.spec.VIPs[0])
	now := slices.DeleteFunc(slices.Clone(all), func(a ActiveFault) bool { return !slices.Contains(held, a.Node) })
	if len(now) > 0 {
		return now
	}
	return slices.DeleteFunc(slices.Clone(all), func(a ActiveFault) bool { return !a.AsOwner })
}

// list returns the active faults, in the order of their injection.
func (f *faults) list() []ActiveFault {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.active)
}

// ended removes the faults that ended with a node's processes or, after a reset, with its etcd's data.
func (f *faults) ended(name string, reset bool) {
	f.remove(func(a ActiveFault) bool {
		fault, err := findFault(a.Fault)
		return a.Node == name && err == nil && (!fault.outlives() || reset && fault.Reset)
	})
}

// poweredOn removes a power cut that the BMC has undone. It can be called late, so it checks the power again: a
// newer power cut is added to the list only after the power is off.
func (f *faults) poweredOn(name string) {
	f.remove(func(a ActiveFault) bool {
		return a.Node == name && a.Fault == faultPowerOff && f.machines[name].Power()
	})
}

func (f *faults) remove(which func(ActiveFault) bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.active = slices.DeleteFunc(f.active, which)
}
