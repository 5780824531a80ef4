//go:build linux && (integration || slow)

package machined

import (
	"io"
	"io/fs"
	"log"
	"net/netip"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/resources/network"

	"github.com/vipctl/vipctl/pkg/lab/node"
	"github.com/vipctl/vipctl/pkg/lab/node/resources"
	"github.com/vipctl/vipctl/pkg/lab/truth"
)

// fakeKernel returns the errors that it is given.
type fakeKernel struct{ add, remove error }

func (k fakeKernel) AddAddress(netip.Prefix) error    { return k.add }
func (k fakeKernel) RemoveAddress(netip.Prefix) error { return k.remove }
func (k fakeKernel) Announce(netip.Addr) error        { return nil }

func TestAddressSpecOfOwner(t *testing.T) {
	prefix := netip.MustParsePrefix("10.5.0.50/32")
	for name, row := range map[string]struct {
		kernel      fakeKernel
		owned, left bool // after it was added, after it was removed
	}{
		"the address is added and removed": {kernel: fakeKernel{}, owned: true},
		"the address was there already":    {kernel: fakeKernel{add: fs.ErrExist}, owned: true},
		"the address was gone already":     {kernel: fakeKernel{remove: fs.ErrNotExist}, owned: true},
		"the kernel refuses to add it":     {kernel: fakeKernel{add: fs.ErrPermission}},
		"the kernel refuses to remove it":  {kernel: fakeKernel{remove: fs.ErrPermission}, owned: true, left: true},
	} {
		t.Run(name, func(t *testing.T) {
			m, err := newMachine(node.Config{Link: "eth0", Dir: t.TempDir()}, &truth.Log{}, log.New(io.Discard, "", 0), bootInfo{})
			if err != nil {
				t.Fatal(err)
			}
			merged := network.NewAddressSpec(network.NamespaceName, network.AddressID("eth0", prefix))
			c := &addressController{Kernel: row.kernel, m: m, link: "eth0"}
			_ = c.AddAddress(prefix) // it returns the kernel's error
			if got := resources.Exists(m.State, merged.Metadata()); got != row.owned {
				t.Errorf("AddressSpec after AddAddress: %v; want %v", got, row.owned)
			}
			_ = c.RemoveAddress(prefix)
			if got := resources.Exists(m.State, merged.Metadata()); got != row.left {
				t.Errorf("AddressSpec after RemoveAddress: %v; want %v", got, row.left)
			}
		})
	}
}
