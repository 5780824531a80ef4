package lab

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/vipctl/vipctl/pkg/lab/l2"
)

// oneWay is one direction between two hosts.
type oneWay struct{ from, to string }

// partition drops the frames between a node and other hosts. When it is undone, frames pass again unless
// another partition drops them.
//
// If all nodes of a VIP were cut off from each other for longer than a lease, the VIP can then take another
// lease to come back: etcd's new leader gives the old candidates' leases their full time again (lessor.Promote
// in etcd v3.6.12).
func (f *faults) partition(_ context.Context, a ActiveFault, on bool) error {
	hosts := append(slices.Sorted(maps.Keys(f.machines)), workstationName)
	ways, err := partitioned(a, hosts)
	if err != nil {
		return err
	}
	drop := make(map[oneWay]bool)
	for _, b := range f.after(a, on) {
		if b.Fault == faultPartition {
			ways, _ := partitioned(b, hosts) // its arguments were valid when it was injected
			for _, w := range ways {
				drop[w] = true
			}
		}
	}
	for _, sw := range f.segments {
		for _, w := range ways {
			if drop[w] {
				sw.Partition(w.from, w.to)
			} else {
				sw.Heal(w.from, w.to)
			}
		}
	}
	return nil
}

// partitioned returns the directions that a partition cuts. A partition from all hosts also applies to a
// foreign host that is added later.
func partitioned(a ActiveFault, hosts []string) (ways []oneWay, err error) {
	others := slices.DeleteFunc(slices.Clone(hosts), func(h string) bool { return h == a.Node })
	chosen := append(slices.Clone(others), foreignName)
	if list := a.Args[FlagFrom]; list != "" {
		chosen = strings.Split(list, ",")
	}
	for _, h := range chosen {
		if h != foreignName && !slices.Contains(others, h) {
			return nil, withHint(usagef("%q is not another host in this lab", h), "hosts are %s", strings.Join(others, ", "))
		}
		for _, way := range a.ways() {
			if way == l2.In {
				ways = append(ways, oneWay{h, a.Node})
			} else {
				ways = append(ways, oneWay{a.Node, h})
			}
		}
	}
	return ways, nil
}

// ways returns the directions of the node's frames that the fault affects.
func (a ActiveFault) ways() []l2.Way {
	switch a.Args[flagDirection] {
	case "in":
		return []l2.Way{l2.In}
	case "out":
		return []l2.Way{l2.Out}
	default:
		return []l2.Way{l2.In, l2.Out}
	}
}

// unplug pulls out all cables of the node, or puts them in again.
func (f *faults) unplug(_ context.Context, a ActiveFault, on bool) error {
	var errs []error
	for _, segment := range f.machines[a.Node].place.segments() {
		sw := f.segments[segment]
		if on {
			errs = append(errs, sw.Unplug(a.Node))
			sw.Forget(a.Node)
		} else {
			errs = append(errs, sw.Plug(a.Node))
		}
	}
	return errors.Join(errs...)
}

// impair sets the delay and loss of the node's frames according to its active faults.
func (f *faults) impair(_ context.Context, a ActiveFault, on bool) error {
	after := f.after(a, on)
	for _, way := range []l2.Way{l2.In, l2.Out} {
		i, err := impairment(after, a.Node, way)
		if err != nil {
			return err
		}
		i.Seed = uint64(f.spec.Seed)
		for _, sw := range f.segments {
			sw.Impair(a.Node, way, i)
		}
	}
	return nil
}

// impairment combines the node's faults in one direction.
func impairment(active []ActiveFault, node string, way l2.Way) (i l2.Impairment, err error) {
	for _, a := range active {
		if a.Node != node || !slices.Contains(a.ways(), way) {
			continue
		}
		switch a.Fault {
		case faultDelay:
			var jitterErr error
			i.Delay, err = time.ParseDuration(cmp.Or(a.Args[flagDelay], defaultDelay))
			i.Jitter, jitterErr = time.ParseDuration(cmp.Or(a.Args[flagJitter], "0s"))
			err = errors.Join(err, jitterErr)
		case faultLoss:
			i.Loss, err = strconv.ParseFloat(cmp.Or(a.Args[flagPercent], defaultPercent), 64)
			i.Loss /= 100
		}
		if err != nil {
			return i, err
		}
	}
	return i, nil
}

// loseARP drops the gratuitous ARPs of a node. Without a node it drops those of all nodes, as a separate fault.
func (f *faults) loseARP(_ context.Context, a ActiveFault, on bool) error {
	return f.onVIPs(a, on, (*l2.Switch).LoseARP)
}

// dropFromVIPs drops the frames that the node sends from VIPs.
func (f *faults) dropFromVIPs(_ context.Context, a ActiveFault, on bool) error {
	return f.onVIPs(a, on, (*l2.Switch).Refuse)
}

// onVIPs sets a fault of a port for the named VIP or, if none is named, for all. To undo the fault, it passes
// no VIPs.
func (f *faults) onVIPs(a ActiveFault, on bool, set func(*l2.Switch, string, ...netip.Addr)) error {
	var vips []netip.Addr
	if on {
		vips = f.spec.VIPs
		if name := a.Args[flagVIP]; name != "" {
			vip, err := f.vip(name)
			if err != nil {
				return err
			}
			vips = []netip.Addr{vip}
		}
	}
	for _, sw := range f.segments {
		set(sw, a.Node, vips...)
	}
	return nil
}

// vip returns the VIP with that name, or the first if name is empty.
func (f *faults) vip(name string) (netip.Addr, error) {
	if name == "" {
		return f.spec.VIPs[0], nil
	}
	vip, err := netip.ParseAddr(name)
	if err != nil || !slices.Contains(f.spec.VIPs, vip) {
		return vip, withHint(usagef("%s is not a VIP of this lab", name), "VIPs are %s", fmt.Sprint(f.spec.VIPs))
	}
	return vip, nil
}
