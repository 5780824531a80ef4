//go:build linux && (integration || slow)

package lab

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func TestSpecValidate(t *testing.T) {
	vip := func(s ...string) func(*Spec) {
		return func(spec *Spec) {
			spec.VIPs = nil
			for _, a := range s {
				spec.VIPs = append(spec.VIPs, netip.MustParseAddr(a))
			}
		}
	}
	combine := func(changes ...func(*Spec)) func(*Spec) {
		return func(s *Spec) {
			for _, change := range changes {
				change(s)
			}
		}
	}
	for name, row := range map[string]struct {
		change func(*Spec)
		want   string // "" means valid
	}{
		"the default":         {change: func(*Spec) {}, want: ""},
		"one control plane":   {change: func(s *Spec) { s.ControlPlanes = 1 }, want: ""},
		"two control planes":  {change: func(s *Spec) { s.ControlPlanes = 2 }, want: ""},
		"four control planes": {change: func(s *Spec) { s.ControlPlanes = 4 }, want: ""},
		"six control planes": {
			change: func(s *Spec) { s.ControlPlanes = 6 },
			want:   "control-planes: must be between",
		},
		"no control plane": {
			change: func(s *Spec) { s.ControlPlanes = -1 },
			want:   "control-planes: must be between",
		},
		"five workers": {change: func(s *Spec) { s.Workers = 5 }, want: ""},
		"six workers": {
			change: func(s *Spec) { s.Workers = 6 },
			want:   "workers: must be between",
		},
		"a VIP on a worker": {
			change: combine(vip("10.5.0.5"), func(s *Spec) { s.Workers = 1 }),
			want:   "vip: 10.5.0.5",
		},
		"a VLAN":                      {change: func(s *Spec) { s.VLAN = 100 }, want: ""},
		"a VLAN ID above the maximum": {change: func(s *Spec) { s.VLAN = 4095 }, want: "vlan: must be between"},
		"a VIP on a node's VLAN address": {
			change: combine(vip("10.6.0.2"), func(s *Spec) { s.VLAN = 100 }),
			want:   "vip: 10.6.0.2",
		},
		"two subnets":   {change: func(s *Spec) { s.Subnets = 2 }, want: ""},
		"three subnets": {change: func(s *Spec) { s.Subnets = 3 }, want: "subnets: "},
		"one node on two subnets": {
			change: func(s *Spec) { s.ControlPlanes, s.Subnets = 1, 2 },
			want:   "subnets: ",
		},
		"a VIP on a node behind the router": {
			change: combine(vip("10.5.1.4"), func(s *Spec) { s.Subnets = 2 }),
			want:   "vip: 10.5.1.4",
		},
		"two NICs":   {change: func(s *Spec) { s.NetworkCards = 2 }, want: ""},
		"three NICs": {change: func(s *Spec) { s.NetworkCards = 3 }, want: "network-cards: "},
		"two VIPs with two NICs": {
			change: combine(vip("10.5.0.50", "10.5.0.51"), func(s *Spec) { s.NetworkCards = 2 }),
			want:   "NIC on cp-1",
		},
		"a VIP interface for all nodes": {
			change: func(s *Spec) { s.VIPLinks = map[string]string{"": "bond0"} },
			want:   "",
		},
		"a VIP interface for an unknown node": {
			change: func(s *Spec) { s.VIPLinks = map[string]string{"cp-9": "bond0"} },
			want:   `"cp-9"`,
		},
		"an endpoint by address": {change: func(s *Spec) { s.Endpoint = "fd10:5::2" }, want: ""},
		"an endpoint by name":    {change: func(s *Spec) { s.Endpoint = "api.example.org" }, want: ""},
		"an endpoint that is a URL": {
			change: func(s *Spec) { s.Endpoint = "https://10.5.0.50:6443" },
			want:   "endpoint: ",
		},
		"an interface name with a space": {
			change: func(s *Spec) { s.VIPLinks = map[string]string{"cp-1": "eth 0"} },
			want:   "vip-link",
		},
		"an election-timeout": {
			change: func(s *Spec) { s.EtcdArgs = map[string]string{"election-timeout": "2500"} },
			want:   "",
		},
		"too short an election-timeout": {
			change: func(s *Spec) { s.EtcdArgs = map[string]string{"heartbeat-interval": "300"} },
			want:   "etcd-arg: election-timeout (1000ms)",
		},
		"an invalid election-timeout": {
			change: func(s *Spec) { s.EtcdArgs = map[string]string{"election-timeout": "1s"} },
			want:   `etcd-arg: election-timeout: "1s"`,
		},
		"an unsupported etcd argument": {
			change: func(s *Spec) { s.EtcdArgs = map[string]string{"name": "x"} },
			want:   "argument name",
		},
		"a custom kube-apiserver port": {change: func(s *Spec) { s.APIServerPort = 443 }, want: ""},
		"kube-apiserver on the etcd port": {
			change: func(s *Spec) { s.APIServerPort = 2379 },
			want:   "apiserver-port: port 2379",
		},
		"an empty interface name": {
			change: func(s *Spec) { s.VIPLinks = map[string]string{"cp-1": ""} },
			want:   "vip-link",
		},
		"the oldest version": {change: func(s *Spec) { s.TalosVersion = "v1.8.0" }, want: ""},
		"a version below the minimum": {
			change: func(s *Spec) { s.TalosVersion = "v1.7.6" },
			want:   "talos-version: v1.7.6",
		},
		"an unknown config style": {change: func(s *Spec) { s.ConfigStyle = "new" }, want: "config-style"},
		"documents style before v1.12": {
			change: func(s *Spec) { s.TalosVersion, s.ConfigStyle = "v1.11.6", "documents" },
			want:   "config-style: Talos v1.11.6",
		},
		"legacy style after v1.12": {change: func(s *Spec) { s.ConfigStyle = "legacy" }, want: ""},
		"two VIPs on one NIC, legacy": {
			change: combine(vip("10.5.0.50", "fd10:5::50"), func(s *Spec) { s.TalosVersion = "v1.11.6" }),
			want:   "vip: eth0 on cp-1",
		},
		"VIPs on a NIC and a VLAN, legacy": {
			change: combine(vip("10.5.0.50", "10.6.0.50"), func(s *Spec) { s.ConfigStyle, s.VLAN = "legacy", 7 }),
			want:   "",
		},
		"a worker with the VIP": {
			change: func(s *Spec) { s.Workers, s.VIPNodes = 1, []string{"cp-1", "worker-1"} },
			want:   "",
		},
		"a worker with the VIP, legacy": {
			change: func(s *Spec) { s.Workers, s.VIPNodes, s.ConfigStyle = 1, []string{"worker-1"}, "legacy" },
			want:   "vip-nodes: worker-1: virtual (shared) IP is not allowed on non-controlplane nodes",
		},
		"a 1s lease": {change: func(s *Spec) { s.LeaseTTL = time.Second }, want: "got 1s"},
		"a 2.5s lease": {
			change: func(s *Spec) { s.LeaseTTL = 2500 * time.Millisecond },
			want:   "got 2.5s",
		},
		"a 2s lease":                     {change: func(s *Spec) { s.LeaseTTL = 2 * time.Second }, want: ""},
		"a negative boot time":           {change: func(s *Spec) { s.BootTime = -1 }, want: "boot-time"},
		"no boot time":                   {change: func(s *Spec) { s.BootTime = 0 }, want: ""},
		"a name with a slash":            {change: func(s *Spec) { s.Name = "a/b" }, want: "name"},
		"a VIP on the last node":         {change: vip("10.5.0.4"), want: "vip: 10.5.0.4"},
		"a VIP after the last node":      {change: vip("10.5.0.5"), want: ""},
		"a VIP on a BMC":                 {change: vip("10.5.0.102"), want: "vip: 10.5.0.102"},
		"a VIP on the workstation":       {change: vip("10.5.0.1"), want: "workstation"},
		"a VIP outside the lab subnets":  {change: vip("192.0.2.1"), want: ""},
		"a loopback VIP":                 {change: vip("127.0.0.1"), want: "unicast"},
		"a link-local VIP":               {change: vip("fe80::50"), want: "unicast"},
		"an IPv6 VIP":                    {change: vip("fd10:5::50"), want: ""},
		"an IPv6 VIP on a node":          {change: vip("fd10:5::2"), want: "vip: fd10:5::2"},
		"two VIPs":                       {change: vip("10.5.0.50", "10.5.0.51"), want: ""},
		"a duplicate VIP":                {change: vip("10.5.0.50", "10.5.0.50"), want: "vip: 10.5.0.50"},
		"a VIP on the broadcast address": {change: vip("10.5.0.255"), want: "broadcast"},
		"the VIP on an unknown node": {
			change: func(s *Spec) { s.VIPNodes = []string{"cp-4"} },
			want:   `"cp-4" (available nodes: cp-1, cp-2, cp-3)`,
		},
		"a version without the v prefix": {
			change: func(s *Spec) { s.TalosVersion = "1.13.9" },
			want:   "talos-version",
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := Spec{}.Default()
			row.change(&s)
			err := s.Validate()
			if (err == nil) != (row.want == "") || err != nil && !strings.Contains(err.Error(), row.want) {
				t.Errorf("Validate() = %v; want %q", err, row.want)
			}
		})
	}
}

func TestMACAddressesAreLocalAndUnique(t *testing.T) {
	seen := make(map[string]bool)
	for _, seed := range []uint32{0, 1, 0xffffffff} {
		for _, p := range (Spec{ControlPlanes: 5, Workers: 5, NetworkCards: 2, Seed: seed}).nodeLayouts() {
			for _, l := range p.Links {
				if l.MAC[0]&3 != 2 {
					t.Errorf("MAC of %s, %s = %x; want locally administered unicast", p.Name, l.Name, l.MAC)
				}
				if seen[l.MAC.String()] {
					t.Errorf("duplicate MAC %x", l.MAC)
				}
				seen[l.MAC.String()] = true
			}
		}
	}
}

func TestNodeLayouts(t *testing.T) {
	dual := []netip.Addr{DefaultVIP, netip.MustParseAddr("fd10:5::50")}
	for name, row := range map[string]struct {
		spec Spec
		want map[int]layoutSummary // by node index
	}{
		"the default": {
			spec: Spec{},
			want: map[int]layoutSummary{
				0: {Name: "cp-1", BMC: "10.5.0.102", Links: []linkSummary{
					{Name: "eth0", Addrs: []string{"10.5.0.2/24"}},
				}},
				1: {Name: "cp-2", BMC: "10.5.0.103", Links: []linkSummary{
					{Name: "eth0", Addrs: []string{"10.5.0.3/24"}},
				}},
				2: {Name: "cp-3", BMC: "10.5.0.104", Links: []linkSummary{
					{Name: "eth0", Addrs: []string{"10.5.0.4/24"}},
				}},
			},
		},
		"two NICs": {
			spec: Spec{ControlPlanes: 1, NetworkCards: 2},
			want: map[int]layoutSummary{
				0: {Name: "cp-1", BMC: "10.5.0.102", Links: []linkSummary{
					{Name: "eth0", Addrs: []string{"10.5.0.2/24"}},
					{Name: "eth1", Addrs: []string{"10.5.0.202/24"}},
				}},
			},
		},
		"workers are numbered after control plane nodes": {
			spec: Spec{ControlPlanes: 1, Workers: 2},
			want: map[int]layoutSummary{
				0: {Name: "cp-1", BMC: "10.5.0.102", Links: []linkSummary{
					{Name: "eth0", Addrs: []string{"10.5.0.2/24"}},
				}},
				1: {Name: "worker-1", BMC: "10.5.0.103", Links: []linkSummary{
					{Name: "eth0", Addrs: []string{"10.5.0.3/24"}},
				}},
				2: {Name: "worker-2", BMC: "10.5.0.104", Links: []linkSummary{
					{Name: "eth0", Addrs: []string{"10.5.0.4/24"}},
				}},
			},
		},
		"the IPv6 host part has the same digits as IPv4": {
			spec: Spec{ControlPlanes: 5, Workers: 4, VIPs: dual},
			want: map[int]layoutSummary{
				8: {Name: "worker-4", BMC: "10.5.0.110", Links: []linkSummary{
					{Name: "eth0", Addrs: []string{"10.5.0.10/24", "fd10:5::10/64"}},
				}},
			},
		},
		"a VLAN adds an interface": {
			spec: Spec{ControlPlanes: 1, VLAN: 100, VIPs: dual},
			want: map[int]layoutSummary{
				0: {Name: "cp-1", BMC: "10.5.0.102", Links: []linkSummary{
					{Name: "eth0", Addrs: []string{"10.5.0.2/24", "fd10:5::2/64"}},
					{Name: "eth0.100", Addrs: []string{"10.6.0.2/24", "fd10:6::2/64"}},
				}},
			},
		},
		"the smaller half is in the second subnet": {
			spec: Spec{ControlPlanes: 3, Workers: 1, Subnets: 2},
			want: map[int]layoutSummary{
				2: {Name: "cp-3", BMC: "10.5.0.104", Links: []linkSummary{
					{Name: "eth0", Addrs: []string{"10.5.1.4/24"}},
				}},
				3: {Name: "worker-1", BMC: "10.5.0.105", Links: []linkSummary{
					{Name: "eth0", Addrs: []string{"10.5.0.5/24"}},
				}},
			},
		},
		"four nodes split evenly across two subnets": {
			spec: Spec{ControlPlanes: 4, Subnets: 2},
			want: map[int]layoutSummary{
				1: {Name: "cp-2", BMC: "10.5.0.103", Links: []linkSummary{
					{Name: "eth0", Addrs: []string{"10.5.0.3/24"}},
				}},
				2: {Name: "cp-3", BMC: "10.5.0.104", Links: []linkSummary{
					{Name: "eth0", Addrs: []string{"10.5.1.4/24"}},
				}},
				3: {Name: "cp-4", BMC: "10.5.0.105", Links: []linkSummary{
					{Name: "eth0", Addrs: []string{"10.5.1.5/24"}},
				}},
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			got := row.spec.Default().nodeLayouts()
			for i, want := range row.want {
				if diff := cmp.Diff(want, summarizeLayout(got[i])); diff != "" {
					t.Errorf("nodeLayouts()[%d] (-want +got):\n%s", i, diff)
				}
			}
		})
	}
}

// layoutSummary holds the names and addresses of a nodeLayout.
type layoutSummary struct {
	Name, BMC string
	Links     []linkSummary
}

type linkSummary struct {
	Name  string
	Addrs []string
}

func summarizeLayout(p nodeLayout) layoutSummary {
	summary := layoutSummary{Name: p.Name, BMC: p.BMC.String()}
	for _, l := range p.Links {
		var addrs []string
		for _, a := range l.Addrs {
			addrs = append(addrs, a.String())
		}
		summary.Links = append(summary.Links, linkSummary{Name: l.Name, Addrs: addrs})
	}
	return summary
}

func TestEligibleNodes(t *testing.T) {
	elsewhere := netip.MustParseAddr("192.0.2.1")
	onVLAN := netip.MustParseAddr("10.6.0.50")
	for name, row := range map[string]struct {
		spec      Spec
		vip       netip.Addr
		wantNodes []string
		wantNote  string // substring of the note
	}{
		"all control plane nodes by default": {
			spec:      Spec{},
			vip:       DefaultVIP,
			wantNodes: []string{"cp-1", "cp-2", "cp-3"},
		},
		"never on a worker": {
			spec:      Spec{ControlPlanes: 1, Workers: 1, VIPNodes: []string{"cp-1", "worker-1"}},
			vip:       DefaultVIP,
			wantNodes: []string{"cp-1"},
		},
		"on chosen nodes": {
			spec:      Spec{VIPNodes: []string{"cp-2"}},
			vip:       DefaultVIP,
			wantNodes: []string{"cp-2"},
		},
		"on the VLAN of its subnet": {
			spec:      Spec{VLAN: 5},
			vip:       onVLAN,
			wantNodes: []string{"cp-1", "cp-2", "cp-3"},
		},
		"interface missing on one node": {
			spec:      Spec{VIPLinks: map[string]string{"cp-1": "bond0"}},
			vip:       DefaultVIP,
			wantNodes: []string{"cp-2", "cp-3"},
		},
		"interface missing on all nodes": {
			spec:     Spec{VIPLinks: map[string]string{"": "bond0"}},
			vip:      DefaultVIP,
			wantNote: "existing interface",
		},
		"per-node interface takes precedence": {
			spec:      Spec{VIPLinks: map[string]string{"": "bond0", "cp-3": "eth0"}},
			vip:       DefaultVIP,
			wantNodes: []string{"cp-3"},
		},
		"alternative interface name": {
			spec:      Spec{VIPLinks: map[string]string{"cp-1": "enx020000000002", "cp-2": "enx020000000002"}},
			vip:       DefaultVIP,
			wantNodes: []string{"cp-1", "cp-3"},
		},
		"alternative name before Talos v1.10": {
			spec:      Spec{TalosVersion: "v1.9.5", VIPLinks: map[string]string{"cp-1": "enx020000000002"}},
			vip:       DefaultVIP,
			wantNodes: []string{"cp-2", "cp-3"},
		},
		"outside all segments": {
			spec:      Spec{},
			vip:       elsewhere,
			wantNodes: []string{"cp-1", "cp-2", "cp-3"},
			wantNote:  "outside",
		},
		"not on the segment of one node": {
			spec:      Spec{Subnets: 2},
			vip:       DefaultVIP,
			wantNodes: []string{"cp-1", "cp-2", "cp-3"},
			wantNote:  "cp-3",
		},
		"VLAN interface missing": {
			spec:     Spec{VIPLinks: map[string]string{"": "eth0.5"}},
			vip:      onVLAN,
			wantNote: "existing interface",
		},
	} {
		t.Run(name, func(t *testing.T) {
			row.spec.VIPs = []netip.Addr{row.vip}
			spec := row.spec.Default()
			if err := spec.Validate(); err != nil {
				t.Fatal(err)
			}
			if nodes := spec.eligibleNodes(row.vip); !slices.Equal(nodes, row.wantNodes) {
				t.Errorf("eligibleNodes(%v) = %q; want %q", row.vip, nodes, row.wantNodes)
			}
			note := spec.describeVIPProblem(row.vip)
			if !strings.Contains(note, row.wantNote) || (note == "") != (row.wantNote == "") {
				t.Errorf("describeVIPProblem(%v) = %q; want %q", row.vip, note, row.wantNote)
			}
		})
	}
}
