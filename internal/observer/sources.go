package observer

import (
	"slices"
	"time"

	"github.com/vipctl/vipctl/pkg/arp"
	"github.com/vipctl/vipctl/pkg/collect"
)

// shortLinger is how long to wait for further ARP replies. It is shorter than a Talos API query, so it does not
// delay the collection.
const shortLinger = 20 * time.Millisecond

// sources returns the systems to query in addition to the Talos nodes. Register a new source here.
func (o *Observer) sources() []collect.Source {
	if o.NodesOnly {
		return nil
	}
	var vipARP arp.Options
	if o.StopEarly {
		vipARP.Linger = shortLinger
	}
	sources := []collect.Source{arp.New(vipARP).Source, o.Kube.Source(true)}
	if o.Facts.HasDetails() {
		sources = append(sources, arp.New(arp.Options{Linger: shortLinger}).Nodes)
	}
	if o.Queue || (o.QueueIfAdmin && o.isAdmin()) {
		sources = append(sources, o.Etcd().Source)
	}
	return sources
}

// isAdmin reports whether the talosconfig is known to have the os:admin role.
func (o *Observer) isAdmin() bool { return slices.Contains(o.Talosconfig.Roles(), "os:admin") }
