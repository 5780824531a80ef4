package drillcmd

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"iter"
	"net/netip"
	"reflect"
	"time"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/config"
	"github.com/vipctl/vipctl/pkg/runs"
)

// undo is what it takes to undo the fault of a drill. The guardian uses it, and vipctl recover, on this machine or another.
// It is in the run's directory until nothing is left to undo.
type undo struct {
	Start time.Time `json:"start"` // of the run
	// Holder is the holder of the drill's Lease.
	Holder string     `json:"holder"`
	Mode   string     `json:"mode"`
	VIP    netip.Addr `json:"vip"`
	// Cluster is its ID, "" if that is unknown.
	Cluster string `json:"cluster,omitempty"`
	// Target is the node that the drill disturbs; its address is in Before.
	Target string `json:"target"`
	// Accept are the guards that were overridden.
	Accept []string `json:"accept,omitempty"`
	// Talosconfig and Config are the files that the drill read.
	Talosconfig string `json:"talosconfig"`
	Config      string `json:"config,omitempty"`
	// Power is the target's power switch, nil if it is not needed to undo the fault.
	Power *config.Power `json:"power,omitempty"`
	// CutAsked is when the switch was asked to cut the power, or is about to be; missing if it is not.
	CutAsked time.Time `json:"cutAsked,omitzero"`
	// Recovered says that the drill saw the cluster recover, so that only a late power cut can still come.
	Recovered bool `json:"whole,omitempty"`
	// LeaveOff says that a person has switched the node off since, with vipctl power off.
	LeaveOff bool `json:"leaveOff,omitempty"`
	// Before is the cluster as it was, with its context, nodes, boot times and members.
	Before *cluster.Snapshot `json:"before"`
}

// standBy writes down how to undo the fault of a drill, and has a guardian do so if this process dies or hangs. Last of all
// before the fault, it makes sure that the cluster is still locked. Call release once the cluster has recovered.
func (d *disturbance) standBy(ctx context.Context, drill chaos.Drill, before chaos.State, target cluster.Node) (release func(), err error) {
	u := undo{
		Start: d.clock.Start, Holder: holder(), Mode: drill.Mode.Name, VIP: d.vip, Cluster: clusterID(before.Snapshot), Target: target.Name,
		Talosconfig: d.Talosconfig.Path, Config: d.Settings.Path, Accept: d.Accept, Before: before.Snapshot,
	}
	if drill.Mode.NeedsPower {
		u.Power = d.Settings.Nodes[target.Name].Power
	}
	if drill.Mode.CutsPower {
		u.CutAsked = time.Now()
	}
	end, err := u.protect(ctx, d.run, d.outlets[target.Name], secrets(d.Settings))
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { end(false) }) // does nothing after release
	return func() { end(true) }, d.stillLocked(ctx)
}

// protect writes u down, and has a guardian undo the fault if this process dies or hangs. end says that this process is
// done. If it has seen the cluster recover, the guardian only waits for a late power cut.
func (u undo) protect(ctx context.Context, run *runs.Run, outlet *chaos.Outlet, secrets []string) (end func(whole bool), err error) {
	ended := u // what is kept if all ends well, or nothing begins
	ended.Recovered = true
	endGuardian := func(string) {}
	if err = run.KeepUndo(u); err != nil {
		err = stateError(err)
	} else if u.Power != nil {
		endGuardian, err = startGuardian(ctx, u, run, outlet, secrets)
	}
	if err != nil {
		_ = ended.markUndone(run)
		return nil, err
	}
	return func(whole bool) {
		switch {
		case !whole:
			endGuardian("")
		case u.Power == nil || outlet.MayCutUntil().IsZero():
			endGuardian(chaos.SaysDone)
			_ = ended.markUndone(run) // if that fails, vipctl recover finds nothing to undo
		default:
			_ = run.KeepUndo(ended)
			endGuardian(chaos.SaysLate)
		}
	}, nil
}

// markUndone notes that the fault is undone. After a power cycle, nothing is kept. After a drill, vipctl recover must still
// look at the cluster, unless that was seen to recover.
func (u undo) markUndone(run *runs.Run) error {
	switch {
	case u.Mode == cycleMode:
		return run.Remove()
	case u.Recovered:
		return run.DropUndo()
	case errors.Is(run.Undo(&undo{}), fs.ErrNotExist): // vipctl recover has already finished
		return nil
	default:
		u.CutAsked = time.Time{} // so that the next drill need not wait for it
		return run.KeepUndo(u)
	}
}

// openOutlet opens the target's power switch, nil if it is not needed to undo the fault.
func (u undo) openOutlet() (*chaos.Outlet, error) {
	if u.Power == nil {
		return nil, nil
	}
	sw, err := openPower(u.Target, u.Power)
	return chaos.NewOutlet(drillSwitch{sw}, u.CutAsked), err
}

// mayCutUntil returns until when the target can still lose its power, the zero time if it cannot.
func (u undo) mayCutUntil() time.Time { return chaos.NewOutlet(nil, u.CutAsked).MayCutUntil() }

// unfinished yields the runs whose fault may not be undone, with how to undo it: the zero value if that cannot be read.
func unfinished() iter.Seq2[*runs.Run, undo] {
	return func(yield func(*runs.Run, undo) bool) {
		for _, id := range runs.Unfinished() {
			var u undo
			run, err := runs.Find(id)
			if err == nil && run.Undo(&u) != nil {
				u = undo{}
			}
			if err == nil && !yield(run, u) {
				return
			}
		}
	}
}

// awaitLateCuts waits until no earlier drill or vipctl power cycle can still cut a node's power: with two nodes off at
// once, etcd would lose its majority. If a cut comes, it switches the node back on, in case the guardian has ended, and
// refuses the new drill: the node is booting, and the VIP may have moved to one that no person has confirmed. Then it waits
// for the guardians of other users.
func (w *drillWorld) awaitLateCuts(ctx context.Context, snapshot *cluster.Snapshot) error {
	for run, u := range unfinished() {
		of, this := cmp.Or(u.Cluster, clusterID(u.Before)), clusterID(snapshot)
		isOther := of != "" && this != "" && of != this
		until := u.mayCutUntil()
		if isOther || u.LeaveOff || until.IsZero() {
			continue
		}
		outlet, err := u.openOutlet()
		if err != nil {
			return err
		}
		w.streams.Errorf("%s", awaitingLateCut(u.Target, until))
		waiting, cancel := context.WithCancel(ctx)
		go func() {
			for waiting.Err() == nil {
				if errors.Is(run.Undo(&undo{}), fs.ErrNotExist) { // its guardian has undone it
					cancel()
				}
				time.Sleep(time.Second)
			}
		}()
		err = outlet.Settle(waiting, func() { w.streams.Errorf("Powering on %s", u.Target) })
		cancel()
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err == nil {
			_ = u.markUndone(run)
		}
		if time.Now().Before(until) {
			return cli.WithHint(cli.Refusef("%s was just powered back on after a delayed power cut from an earlier run", u.Target), "retry when \"vipctl doctor\" reports no problems")
		}
	}
	for _, n := range snapshot.Nodes {
		for tries := 0; isGuarded(clusterID(snapshot), n.Name); tries++ {
			if tries == 1 { // one that was about to finish is gone by now
				w.streams.Errorf("Waiting for another process to restore power to %s", n.Name)
			}
			if err := pause.For(ctx, time.Second); err != nil {
				return err
			}
		}
	}
	return nil
}

// setLeaveOff tells the guardians of a node whether a person wants it off, in case its power is still cut late.
func setLeaveOff(sw *powerSwitch, off bool) {
	for run, u := range unfinished() {
		isThisNode := u.Target == sw.node && reflect.DeepEqual(u.Power, sw.config) // another cluster can have one of that name
		if isThisNode && u.LeaveOff != off {
			u.LeaveOff = off
			_ = run.KeepUndo(u)
		}
	}
}
