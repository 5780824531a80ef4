//go:build linux && (integration || slow)

package node

import (
	"bytes"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/lab/pki"
)

func TestNetworkSettingsCanBeEditedAndRestored(t *testing.T) {
	secrets, err := pki.New("v1.13.9", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	address := StaticAddress{Link: "eth0", Prefix: netip.MustParsePrefix("10.5.0.50/24")}
	for _, version := range []string{"v1.11.6", "v1.13.9", "v1.15.0"} {
		t.Run(version, func(t *testing.T) {
			original, err := MachineConfig(Config{
				Cluster: "test", Name: "cp-1", Addr: netip.MustParsePrefix("10.5.0.2/24"), Link: "eth0",
				TalosVersion: version, KubernetesVersion: "v1.36.3",
			}, secrets.Bundle())
			if err != nil {
				t.Fatal(err)
			}
			edited, err := WithHostname(original, "cp-2.example.org")
			if err == nil {
				edited, err = WithStaticAddress(edited, address, true)
			}
			if err != nil {
				t.Fatal(err)
			}
			if HostnameOf(edited) != "cp-2" || !slices.Contains(StaticAddressesOf(edited), address) {
				t.Errorf("edited: hostname %q, addresses %v; want cp-2 and %v", HostnameOf(edited), StaticAddressesOf(edited), address)
			}
			restored, err := WithHostname(edited, HostnameOf(original))
			if err == nil {
				restored, err = WithStaticAddress(restored, address, false)
			}
			if err != nil {
				t.Fatal(err)
			}
			want, _ := original.Bytes()
			if got, _ := restored.Bytes(); !bytes.Equal(got, want) {
				t.Error("the restored configuration differs from the original")
			}
		})
	}
}
