//go:build linux && (integration || slow)

package member

import (
	"net/netip"
	"testing"

	"github.com/vipctl/vipctl/pkg/lab/node"
	"github.com/vipctl/vipctl/pkg/lab/node/services"
)

func TestSlowDiskLeavesEtcdTimeToRun(t *testing.T) {
	if err := (&Member{}).Faults()["slow-disk"].Inject(t.Context(), node.FaultArgs{"pause": "1s"}); err == nil {
		t.Error("slow-disk with a pause as long as the interval = nil; want an error")
	}
}

func TestLearnerHasUnusedAddress(t *testing.T) {
	vips := []netip.Addr{netip.MustParseAddr("10.5.0.254"), netip.MustParseAddr("fd00::fffe")}
	for addr, want := range map[string]string{
		"10.5.0.2/24": "https://10.5.0.253:2380",
		"10.5.0.2/23": "https://10.5.1.254:2380",
		"fd00::2/112": "https://[fd00::fffd]:2380",
	} {
		f := &Member{Runtime: &services.Runtime{Config: node.Config{Addr: netip.MustParsePrefix(addr), AllVIPs: vips}}}
		if got := f.learnerURL(); got != want {
			t.Errorf("learnerURL() of %s = %s; want %s", addr, got, want)
		}
	}
}
