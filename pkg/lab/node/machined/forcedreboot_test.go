//go:build linux && (integration || slow)

package machined

import (
	"slices"
	"testing"

	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"

	"github.com/vipctl/vipctl/pkg/lab/node"
	"github.com/vipctl/vipctl/pkg/lab/truth"
)

func TestForcedReboot(t *testing.T) {
	t.Parallel()
	config, secrets := newDisk(t, node.VIP{Addr: testVIP, Link: "eth0"})
	for _, resigns := range []bool{true, false} {
		p := switchOn(t, config, secrets)
		p.saw(truth.AddressAdded, "10.5.0.50/32", 1)
		eventually(t, "AddressStatus of the VIP", p.holdsVIP)
		if err := p.client.Reboot(t.Context(), func(r *machineapi.RebootRequest) { r.Mode = machineapi.RebootRequest_FORCE }); err != nil {
			t.Fatal(err)
		}
		if got := p.exitCode(); got != node.ExitReboot {
			t.Fatalf("exit code after Reboot FORCE = %d; want %d", got, node.ExitReboot)
		}
		p.saw(truth.AddressRemoved, "10.5.0.50/32", 1)
		if resigns {
			p.saw(truth.Resigned, "", 1)
			continue
		}
		p.mu.Lock()
		if slices.ContainsFunc(p.events, func(e truth.Event) bool { return e.Kind == truth.Resigned }) {
			t.Error("the owner resigned in its second boot; want etcd to stop first")
		}
		p.mu.Unlock()
	}
}
