//go:build linux

package machined

import (
	"context"
	"errors"
	"io/fs"
	"net/netip"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/state"
	"github.com/siderolabs/talos/pkg/machinery/nethelpers"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/vipctl/vipctl/pkg/lab/background"
	"github.com/vipctl/vipctl/pkg/lab/etcd"
	"github.com/vipctl/vipctl/pkg/lab/node"
	"github.com/vipctl/vipctl/pkg/lab/node/resources"
	"github.com/vipctl/vipctl/pkg/lab/node/services"
	"github.com/vipctl/vipctl/pkg/lab/operator"
)

// operatorManager runs an operator for each VIP while the VIP's interface is up.
type operatorManager struct {
	m *machine

	mu        sync.Mutex // guards the following fields
	vips      []node.VIP
	isStarted bool
	stops     map[node.VIP]func() // each function stops an operator, and waits for it
	runs      sync.Map            // maps a VIP to the context.CancelFunc of its current campaign
}

// start starts all operators.
func (o *operatorManager) start() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.isStarted = true
	o.reconcile(o.vips)
}

// stop stops all operators.
func (o *operatorManager) stop() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.isStarted = false
	o.reconcile(nil)
}

// configure replaces the VIPs. The operators of unchanged VIPs keep running.
func (o *operatorManager) configure(vips []node.VIP) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.m.State.PublishVIPs(o.vips, vips)
	if o.vips = vips; o.isStarted {
		o.reconcile(vips)
	}
}

// reconcile stops the operators of other VIPs, and then starts the missing ones. The caller must hold mu.
func (o *operatorManager) reconcile(wanted []node.VIP) {
	var stopping sync.WaitGroup
	for vip, stop := range o.stops {
		if !slices.Contains(wanted, vip) {
			stopping.Go(stop)
			delete(o.stops, vip)
		}
	}
	stopping.Wait()
	for _, vip := range wanted {
		if o.stops[vip] == nil {
			o.stops[vip] = o.launch(vip)
		}
	}
}

// launch starts an operator. Like Talos, the returned function waits at most 10s for the operator to exit.
func (o *operatorManager) launch(vip node.VIP) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		o.runWhileLinkUp(ctx, vip)
	}()
	return func() {
		cancel()
		select {
		case <-done:
		case <-time.After(services.KillAfter):
			o.m.Log.Printf("the VIP operator for %v did not stop within %v", vip.Addr, services.KillAfter)
		}
	}
}

// restart restarts all operators, as a configuration change does on Talos.
func (o *operatorManager) restart() {
	o.runs.Range(func(_, cancel any) bool {
		cancel.(context.CancelFunc)() // the map contains only cancel functions
		return true
	})
}

// runWhileLinkUp runs the operator for one VIP whenever the VIP's interface is up. When the interface goes
// down, it stops the operator and waits for the operator to exit.
func (o *operatorManager) runWhileLinkUp(ctx context.Context, vip node.VIP) {
	link := vip.Link
	for o.waitForLinkState(ctx, link, true) {
		run, cancel := context.WithCancel(ctx)
		o.runs.Store(vip, cancel)
		o.log("starting operator", vip)
		done := make(chan struct{})
		go func() {
			defer close(done)
			defer cancel()
			if err := o.m.deps.operator(run, vip); err != nil && ctx.Err() == nil {
				o.m.Log.Printf("VIP operator for %v failed: %v", vip.Addr, err)
			}
		}()
		o.waitForLinkState(run, link, false)
		o.log("stopping operator", vip)
		cancel()
		<-done
		if !background.Sleep(ctx, 10*time.Millisecond) {
			return
		}
	}
}

// log writes a message of the OperatorSpecController about an operator.
func (o *operatorManager) log(message string, vip node.VIP) {
	id := "vip/" + vip.Link
	if o.m.Config.HasChange(node.Documents) {
		id += "/" + vip.Addr.String()
	}
	o.m.Journal.ControllerLogger(resources.OperatorSpecOwner).Debug(message, "operator", id)
}

// waitForLinkState waits until the interface is up or down, as requested. It returns false if ctx is done
// first.
func (o *operatorManager) waitForLinkState(ctx context.Context, link string, up bool) bool {
	_, err := o.m.State.WatchFor(ctx, network.NewLinkStatus(network.NamespaceName, link).Metadata(),
		state.WithCondition(func(r resource.Resource) (bool, error) { return isLinkUp(r) == up, nil }))
	return err == nil
}

// isLinkUp reports whether the interface's operational state is up or unknown, which is the RequireUp
// condition in Talos.
func isLinkUp(r resource.Resource) bool {
	link, ok := r.(*network.LinkStatus)
	if !ok {
		return false // the resource is a tombstone for a deleted link
	}
	op := link.TypedSpec().OperationalState
	return op == nethelpers.OperStateUp || op == nethelpers.OperStateUnknown
}

func (m *machine) operatorConfig(vip node.VIP) operator.Config {
	return operator.Config{
		VIP: vip.Addr, Link: vip.Link, Hostname: os.Hostname, TTL: m.Config.LeaseTTL, HCloudCall: m.Config.HCloudCall,
		Client: func(context.Context) (*clientv3.Client, error) {
			client, err := etcd.NewClient(m.secrets.Etcd, etcd.ClientURL(m.Config.EtcdLoopbackAddr()))
			if err == nil {
				m.operatorClients.set(vip, client)
				client.KV, client.Lease = stoppableKV{client.KV, m}, stoppableLease{client.Lease, m}
			}
			return client, err
		},
		Gate:        &gate{state: m.State, finalizer: "vip/" + vip.Link},
		Truth:       m.Truth,
		Kernel:      &addressController{Kernel: operator.NewKernel(vip.Link, !m.Config.HasChange(node.NoBroadcast)), m: m, link: vip.Link},
		LeavesLease: !m.Config.HasChange(node.RevokesLease),
		Log:         m.Journal.ControllerLogger(resources.OperatorSpecOwner).With("operator", "vip"),
	}
}

// addressController emulates the Talos AddressSpecController for a VIP operator. It adds, announces and
// removes the address, and maintains the address specs.
type addressController struct {
	operator.Kernel
	m    *machine
	link string
}

// AddAddress adds the address and its specs. If the address already exists, it only adds the specs.
func (c *addressController) AddAddress(prefix netip.Prefix) error {
	c.m.owned.mu.Lock()
	defer c.m.owned.mu.Unlock()
	err := c.Kernel.AddAddress(prefix)
	if err == nil {
		c.log("assigned address", prefix.String())
	}
	if err == nil || errors.Is(err, fs.ErrExist) {
		c.m.owned.addrs[c.link] = append(c.m.owned.addrs[c.link], prefix)
		c.m.State.PublishAddressSpec(c.link, prefix, network.ConfigOperator)
	}
	return err
}

// RemoveAddress removes the address and its specs.
func (c *addressController) RemoveAddress(prefix netip.Prefix) error {
	c.m.owned.mu.Lock()
	defer c.m.owned.mu.Unlock()
	err := c.Kernel.RemoveAddress(prefix)
	if err == nil {
		c.log("removed address", prefix.String())
	}
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		c.m.owned.addrs[c.link] = slices.DeleteFunc(c.m.owned.addrs[c.link], func(p netip.Prefix) bool { return p == prefix })
		c.m.State.RemoveAddressSpec(c.link, prefix, network.ConfigOperator)
	}
	return err
}

// Announce sends a gratuitous ARP.
func (c *addressController) Announce(ip netip.Addr) error {
	err := c.Kernel.Announce(ip)
	if err == nil && c.m.Config.HCloudCall == 0 {
		c.log("sent gratuitous ARP", ip.String())
	}
	return err
}

func (c *addressController) log(message, address string) {
	c.m.Journal.ControllerLogger("network.AddressSpecController").Info(message, "address", address, "link", c.link)
}

// ownedVIPs tracks the addresses that the node's VIP operators have assigned.
type ownedVIPs struct {
	mu    sync.Mutex                // guards addrs; held while an address is added or removed
	addrs map[string][]netip.Prefix // assigned addresses, by interface name
}

// has reports whether an operator has assigned the address to any interface. The caller must hold mu.
func (o *ownedVIPs) has(prefix netip.Prefix) bool {
	for _, addrs := range o.addrs {
		if slices.Contains(addrs, prefix) {
			return true
		}
	}
	return false
}
