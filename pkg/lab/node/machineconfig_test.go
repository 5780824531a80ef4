//go:build linux && (integration || slow)

package node

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	machinetype "github.com/siderolabs/talos/pkg/machinery/config/machine"

	"github.com/vipctl/vipctl/pkg/lab/pki"
)

var firstVIP = netip.MustParseAddr("10.5.0.50")

// onMetal makes Talos validate a configuration as for bare metal.
type onMetal struct{}

func (onMetal) String() string        { return "metal" }
func (onMetal) RequiresInstall() bool { return true }
func (onMetal) InContainer() bool     { return false }

func TestTalosAcceptsMachineConfig(t *testing.T) {
	vip2, vip3 := netip.MustParseAddr("10.5.0.51"), netip.MustParseAddr("fd00::50")
	tests := []struct {
		name, version, style string
		vips                 []VIP
		legacy               bool
	}{
		{name: "documents since v1.12", version: "v1.13.9", vips: []VIP{{firstVIP, "eth0"}}},
		{name: "legacy before", version: "v1.11.2", vips: []VIP{{firstVIP, "eth0"}}, legacy: true},
		{name: "the oldest version", version: "v1.8.0", vips: []VIP{{firstVIP, "eth0"}}, legacy: true},
		{
			name:    "legacy when asked for",
			version: "v1.13.9",
			style:   "legacy",
			vips:    []VIP{{firstVIP, "eth0"}},
			legacy:  true,
		},
		{name: "no VIP", version: "v1.13.9"},
		{
			name:    "a VIP on a link and one on its VLAN, documents",
			version: "v1.13.9",
			vips:    []VIP{{firstVIP, "eth0"}, {vip2, "eth0.100"}},
		},
		{
			name:    "two VIPs on a link, documents",
			version: "v1.13.9",
			vips:    []VIP{{firstVIP, "eth0"}, {vip2, "eth0"}, {vip3, "eth0"}},
		},
		{
			name:    "two VIPs on a link, legacy",
			version: "v1.13.9",
			style:   "legacy",
			vips:    []VIP{{firstVIP, "eth0"}, {vip2, "eth0"}},
			legacy:  true,
		},
		{name: "a VLAN, documents", version: "v1.13.9", vips: []VIP{{firstVIP, "eth0.100"}, {vip2, "eth0.100"}}},
		{name: "a VLAN, legacy", version: "v1.11.2", vips: []VIP{{firstVIP, "eth0"}, {vip2, "eth0.100"}}, legacy: true},
		{name: "a link that does not exist, documents", version: "v1.13.9", vips: []VIP{{firstVIP, "eth9"}}},
		{
			name:    "a link that does not exist, legacy",
			version: "v1.13.9",
			style:   "legacy",
			vips:    []VIP{{firstVIP, "eth9"}},
			legacy:  true,
		},
	}
	secrets, err := pki.New("v1.13.9", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			made, err := MachineConfig(Config{
				Cluster: "test", Name: "cp-1", Addr: netip.MustParsePrefix("10.5.0.2/24"), Link: "eth0", VIPs: tt.vips,
				Links: []Link{
					{Name: "eth0", Addrs: []netip.Prefix{netip.MustParsePrefix("10.5.0.2/24"), netip.MustParsePrefix("fd10:5::2/64")}},
					{Name: "eth0.100", Addrs: []netip.Prefix{netip.MustParsePrefix("10.6.0.2/24")}, VLAN: 100},
				},
				Gateways: []netip.Addr{netip.MustParseAddr("10.5.0.1")},
				AllVIPs:  []netip.Addr{firstVIP}, TalosVersion: tt.version, KubernetesVersion: "v1.36.3", ConfigStyle: tt.style,
			}, secrets.Bundle())
			if err != nil {
				t.Fatal(err)
			}
			text, err := made.Bytes()
			if err != nil {
				t.Fatal(err)
			}
			cfg, err := configloader.NewFromBytes(text)
			if err != nil {
				t.Fatalf("loading what machineConfig() made: %v\n%s", err, text)
			}
			if warnings, err := cfg.Validate(onMetal{}); err != nil {
				t.Errorf("Validate() = %v, %v; want no error", warnings, err)
			}
			var legacy, documents []VIP
			for _, d := range cfg.Machine().Network().Devices() {
				if d.VIPConfig() != nil {
					legacy = append(legacy, VIP{netip.MustParseAddr(d.VIPConfig().IP()), d.Interface()})
				}
				for _, v := range d.Vlans() {
					if v.VIPConfig() == nil {
						continue
					}
					legacy = append(legacy, VIP{netip.MustParseAddr(v.VIPConfig().IP()), "eth0.100"})
				}
			}
			for _, d := range cfg.NetworkVirtualIPConfigs() {
				documents = append(documents, VIP{d.VIP(), d.Link()})
			}
			got, other := documents, legacy
			if tt.legacy {
				got, other = legacy, documents
			}
			if !slices.Equal(got, tt.vips) || len(other) > 0 {
				t.Errorf("VIPs: legacy %v, documents %v; want %v in one of them", legacy, documents, tt.vips)
			}
			if c := cfg.Cluster(); c.Proxy().Enabled() || c.CoreDNS().Enabled() || c.Network().CNI().Name() != "none" {
				t.Errorf("the configuration has pods that the lab does not run: %s", text)
			}
			if got := cfg.Cluster().Endpoint().String(); got != "https://10.5.0.50:6443" {
				t.Errorf("the cluster's endpoint = %s; want the first VIP", got)
			}
		})
	}
}

func TestWorkerConfigHasNoCAKey(t *testing.T) {
	secrets, err := pki.New("v1.13.9", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	made, err := MachineConfig(Config{
		Cluster: "test", Name: "worker-1", Worker: true, Addr: netip.MustParsePrefix("10.5.0.8/24"), Link: "eth0", VIPs: []VIP{{firstVIP, "eth0"}},
		AllVIPs: []netip.Addr{firstVIP}, TalosVersion: "v1.13.9", KubernetesVersion: "v1.36.3",
	}, secrets.Bundle())
	if err != nil {
		t.Fatal(err)
	}
	// Talos accepts a VIP's document on a worker, although a worker never holds the VIP.
	if warnings, err := made.Validate(onMetal{}); err != nil || len(made.NetworkVirtualIPConfigs()) != 1 {
		t.Errorf("Validate() = %v, %v, with %d VIPs; want no error and one", warnings, err, len(made.NetworkVirtualIPConfigs()))
	}
	if made.Machine().Type() != machinetype.TypeWorker || len(made.Machine().Security().IssuingCA().Key) > 0 {
		t.Errorf("the configuration is that of a %v; want a worker's, without the key of Talos's CA", made.Machine().Type())
	}
}

func BenchmarkMachineConfig(b *testing.B) {
	secrets, err := pki.New("v1.13.9", time.Now())
	if err != nil {
		b.Fatal(err)
	}
	for b.Loop() {
		if _, err := MachineConfig(Config{
			Cluster: "test", Name: "cp-1", Addr: netip.MustParsePrefix("10.5.0.2/24"), Link: "eth0", VIPs: []VIP{{firstVIP, "eth0"}},
			AllVIPs: []netip.Addr{firstVIP}, TalosVersion: "v1.13.9", KubernetesVersion: "v1.36.3",
		}, secrets.Bundle()); err != nil {
			b.Fatal(err)
		}
	}
}
