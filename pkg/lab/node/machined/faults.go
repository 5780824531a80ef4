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

// faultTimeout limits how long injecting or undoing a fault can take. The supervisor waits a second longer for
// the reply.
const faultTimeout = 9 * time.Second

// faults injects and undoes the faults of one machine, one after the other.
type faults struct {
	m     *machine
	ghost ghost // the key that the fault ghost left behind
}

// table returns the faults by name.
func (f *faults) table() map[string]node.Fault {
	all := map[string]node.Fault{
		"duplicate-hostname": {Inject: f.takeHostname, Undo: f.restoreHostname, OnWorkers: true},
		"ghost":              {Inject: f.leaveGhost, Undo: f.removeGhost},
		"leftover-vip":       f.address(f.addLeftover, f.removeLeftover),
		"new-address":        {Inject: f.changeAddress, Undo: f.restoreAddress},
		"rename":             {Inject: f.rename, Undo: f.restoreHostname, OnWorkers: true},
		"split-brain":        f.address(f.addSecondOwner, f.removeSecondOwner),
		"static-vip":         f.address(f.addStatic, f.removeStatic),
		"wrong-link":         node.Either(f.misconfigureLink),
	}
	maps.Copy(all, f.m.etcd.Faults())
	maps.Copy(all, f.m.kubelet.Faults())
	api := f.m.api.faults
	for name, fault := range map[string]node.Fault{
		"api-hang":         f.connections(api.Hang),
		"api-garbage":      f.connections(api.Garbage),
		"api-drip":         f.connections(api.Slow),
		"api-refuse":       node.Either(func(on bool, _ node.FaultArgs) error { return f.m.api.refuse(on) }),
		"api-oversize":     node.Toggle(api.Oversize),
		"api-expired-cert": f.certificate(-24*time.Hour, false, f.m.Config.Name),
		"api-foreign-cert": f.certificate(time.Hour, true, f.m.Config.Name),
		"api-wrong-name":   f.certificate(time.Hour, false, ""),
		"clock-skew":       node.Either(f.setClock),
		"no-time-server":   node.Either(f.loseTimeServers),
		faultMaintenance:   node.Either(func(on bool, _ node.FaultArgs) error { return f.setMaintenance(on) }),
	} {
		fault.Always = true
		all[name] = fault
	}
	return all
}

// obey carries out an order of the supervisor.
func (f *faults) obey(o node.Order) error {
	if o.ACPI {
		f.m.Shutdown(true) // Talos treats the power button as a shutdown with force
		return nil
	}
	fault, ok := f.table()[o.Fault]
	switch {
	case !ok:
		return fmt.Errorf("unknown fault %q", o.Fault)
	case f.m.maintenance && !fault.Always:
		return errInMaintenance
	case f.m.Config.Worker && !fault.Always && !fault.OnWorkers:
		return errors.New("this fault requires a control plane node")
	}
	ctx, cancel := context.WithTimeout(context.Background(), faultTimeout)
	defer cancel()
	if o.On {
		return fault.Inject(ctx, o.Args)
	}
	return fault.Undo(ctx, o.Args)
}

// connections returns a fault of the Talos API's connections.
func (f *faults) connections(set func(talosapi.Stage, bool)) node.Fault {
	return node.Either(func(on bool, args node.FaultArgs) error {
		from := talosapi.FromAccept
		if args["after"] == "handshake" {
			from = talosapi.FromHandshake
		}
		set(from, on)
		return nil
	})
}

// certificate returns a fault that makes the Talos API present a wrong certificate: valid for ttl and for
// hostname, or for no node if hostname is "".
func (f *faults) certificate(ttl time.Duration, foreign bool, hostname string) node.Fault {
	api := f.m.api.faults
	return node.Either(func(on bool, _ node.FaultArgs) error {
		switch {
		case !on:
			api.ShowCertificate(nil)
			return nil
		case f.m.maintenance:
			return errInMaintenance
		case api.ShowsCertificate():
			return errors.New("another Talos API certificate fault is already active on the node")
		}
		cert, err := f.m.wrongCertificate(ttl, foreign, hostname)
		if err == nil {
			api.ShowCertificate(&cert)
		}
		return err
	})
}

// setClock changes the time that the node reports in the Talos API, in events and as its boot time.
// Certificates and leases still use the real clock.
func (f *faults) setClock(on bool, args node.FaultArgs) error {
	offset, err := time.ParseDuration(args["offset"])
	switch {
	case !on:
		offset = 0
	case err != nil || offset == 0:
		return fmt.Errorf("invalid offset %q: must be a duration such as 90s or -2m", args["offset"])
	}
	f.m.clock.Set(offset)
	return nil
}

// timeFile is the file on the node's disk that makes its time servers unreachable.
func timeFile(dir string) string { return filepath.Join(dir, "no-time-server") }

// loseTimeServers has no effect until the node's next boot, which waits for the time servers.
func (f *faults) loseTimeServers(on bool, _ node.FaultArgs) error {
	f.m.clock.LoseServers(on)
	return node.SetFile(timeFile(f.m.Config.Dir), on)
}
