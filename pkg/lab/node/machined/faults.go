//go:build linux

package machined

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"time"

	"github.com/vipctl/vipctl/pkg/lab/node"
	"github.com/vipctl/vipctl/pkg/lab/talosapi"
)

// faultInjector injects and undoes a machine's faults, one at a time.
type faultInjector struct {
	m        *machine
	staleKey staleKey // created by the "ghost" fault
}

// faultsByName returns the implementation of every node fault.
func (f *faultInjector) faultsByName() map[string]node.Fault {
	all := map[string]node.Fault{
		"duplicate-hostname": {Inject: f.duplicateHostname, Undo: f.undoDuplicateHostname, OnWorkers: true},
		"ghost":              {Inject: f.addStaleKey, Undo: f.removeStaleKey},
		"leftover-vip":       f.newVIPAddressFault(f.addLeftoverVIP, f.removeLeftoverVIP),
		"new-address":        {Inject: f.changeAddress, Undo: f.restoreAddress},
		"rename":             {Inject: f.changeHostname, Undo: f.restoreHostname, OnWorkers: true},
		"split-brain":        f.newVIPAddressFault(f.addSecondOwner, f.removeSecondOwner),
		"static-vip":         {Inject: f.newStaticVIPAction(true), Undo: f.newStaticVIPAction(false), OnWorkers: true},
		"wrong-link":         node.NewFault(f.setWrongLinkFault),
	}
	maps.Copy(all, f.m.etcd.Faults())
	maps.Copy(all, f.m.kubelet.Faults())
	api := f.m.api.faults
	for name, fault := range map[string]node.Fault{
		"api-hang":         f.newConnectionFault(api.SetHanging),
		"api-garbage":      f.newConnectionFault(api.SetGarbageResponses),
		"api-drip":         f.newConnectionFault(api.SetThrottled),
		"api-refuse":       node.NewFault(func(on bool, _ node.FaultArgs) error { return f.m.api.setRefuseConnections(on) }),
		"api-oversize":     node.NewToggleFault(api.SetOversizeResponses),
		"api-expired-cert": f.newCertificateFault(-24*time.Hour, false, f.m.Config.Name),
		"api-foreign-cert": f.newCertificateFault(time.Hour, true, f.m.Config.Name),
		"api-wrong-name":   f.newCertificateFault(time.Hour, false, ""),
		"clock-skew":       node.NewFault(f.setClockSkew),
		"no-time-server":   node.NewFault(f.setTimeServersUnreachable),
		"upgrade-rollback": node.NewFault(f.setUpgradeRollback),
		faultMaintenance:   node.NewFault(func(on bool, _ node.FaultArgs) error { return f.setMaintenance(on) }),
	} {
		fault.Always = true
		all[name] = fault
	}
	return all
}

// handleOrder executes an order from the supervisor.
func (f *faultInjector) handleOrder(o node.Order) error {
	if o.ACPI {
		f.m.Shutdown(true) // Talos treats the power button as a forced shutdown
		return nil
	}
	fault, ok := f.faultsByName()[o.Fault]
	switch {
	case !ok:
		return fmt.Errorf("unknown fault %q", o.Fault)
	case f.m.maintenance && !fault.Always:
		return errInMaintenance
	case f.m.Config.Worker && !fault.Always && !fault.OnWorkers:
		return errors.New("this fault requires a control plane node")
	}
	ctx, cancel := context.WithTimeout(context.Background(), node.FaultTimeout)
	defer cancel()
	if o.On {
		return fault.Inject(ctx, o.Args)
	}
	return fault.Undo(ctx, o.Args)
}

// newConnectionFault returns a fault that affects Talos API connections, starting at the stage that the "after"
// argument selects.
func (f *faultInjector) newConnectionFault(set func(talosapi.Stage, bool)) node.Fault {
	return node.NewFault(func(on bool, args node.FaultArgs) error {
		from := talosapi.FromAccept
		if args["after"] == "handshake" {
			from = talosapi.FromHandshake
		}
		set(from, on)
		return nil
	})
}

// newCertificateFault returns a fault that makes the Talos API present an invalid certificate. See
// issueInvalidCertificate for the parameters.
func (f *faultInjector) newCertificateFault(ttl time.Duration, foreign bool, hostname string) node.Fault {
	api := f.m.api.faults
	return node.NewFault(func(on bool, _ node.FaultArgs) error {
		switch {
		case !on:
			api.OverrideCertificate(nil)
			return nil
		case f.m.maintenance:
			return errInMaintenance
		case api.HasCertificateOverride():
			return errors.New("another Talos API certificate fault is already active on the node")
		}
		cert, err := f.m.issueInvalidCertificate(ttl, foreign, hostname)
		if err == nil {
			api.OverrideCertificate(&cert)
		}
		return err
	})
}

// setClockSkew offsets the time that the node reports in the Talos API, in events and as its boot time.
// Certificates and leases still use the real clock.
func (f *faultInjector) setClockSkew(on bool, args node.FaultArgs) error {
	offset, err := time.ParseDuration(args["offset"])
	switch {
	case !on:
		offset = 0
	case err != nil || offset == 0:
		return fmt.Errorf("invalid offset %q: must be a duration such as 90s or -2m", args["offset"])
	}
	f.m.clock.SetOffset(offset)
	return nil
}

// noTimeServerMarkerPath returns the path of the marker file that makes the node's time servers unreachable.
func noTimeServerMarkerPath(dir string) string { return filepath.Join(dir, "no-time-server") }

// setTimeServersUnreachable makes the node's time servers unreachable, or reachable again. Services are not
// affected until the next boot, which waits for time synchronization.
func (f *faultInjector) setTimeServersUnreachable(on bool, _ node.FaultArgs) error {
	f.m.clock.SetTimeServersUnreachable(on)
	return node.SetMarkerFile(noTimeServerMarkerPath(f.m.Config.Dir), on)
}
