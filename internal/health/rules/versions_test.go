package rules_test

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

func TestAdviceFitsTalosVersion(t *testing.T) {
	rebootHangs := snap.EditNode(3, func(n *cluster.Node) {
		snap.SetService("kubelet", "Stopping", false)(n)
		n.Services.Value[1].Since, n.Stage = snap.TestTime.Add(-time.Hour), cluster.Got(cluster.Stage{Stage: "rebooting"})
	})
	removed := func(s *cluster.Snapshot) {
		snap.NonMember(3, "Waiting")(s)
		snap.EtcdError(3, snap.WasRemoved)(s)
	}
	usageUnknown := snap.EditNode(3, func(n *cluster.Node) {
		n.DiskUsage, n.Volumes = snap.Missing[cluster.DiskUsage](cluster.Silent), snap.Missing[[]cluster.Volume](cluster.Silent)
	})
	endpointOnOneNode := func(s *cluster.Snapshot) {
		endpoint := []string{"https://192.0.2.2:6443"}
		snap.SetClusterEndpoint(endpoint[0])(s)
		for _, n := range s.Each() {
			n.Tokens = cluster.Got(cluster.TokenSettings{Issuers: endpoint, Audiences: endpoint})
		}
	}
	lacksVIP := func(layer string) snap.Change {
		return snap.EditNode(3, func(n *cluster.Node) {
			n.VIPs.Value = nil
			n.Layers = cluster.Got([]cluster.Layered{{Link: "eth0", Layer: layer, Prefix: netip.PrefixFrom(n.Addr, 24)}})
		})
	}
	const (
		forcedReboot  = "talosctl -n 192.0.2.3 reboot --mode force"
		powerCycle    = "Power-cycle cp-3"
		wipeEphemeral = "talosctl -n 192.0.2.3 -e 192.0.2.3 reset --system-labels-to-wipe EPHEMERAL "
		wipeEtcd      = "talosctl -n 192.0.2.3 -e 192.0.2.3 reset --system-labels-to-wipe ETCD "
	)
	for _, tt := range []struct {
		name, release string
		changes       []snap.Change
		want, reject  string
	}{
		{
			name:    "subnet overlap",
			release: "v1.13.9",
			changes: []snap.Change{snap.AddressOverlap(2)},
			want:    "cluster.network",
			reject:  "KubeNetworkConfig",
		},
		{
			name:    "subnet overlap",
			release: "v1.14.1",
			changes: []snap.Change{snap.AddressOverlap(2)},
			want:    "KubeNetworkConfig",
			reject:  "cluster.network.podSubnets",
		},
		{
			name:    "endpoint on one node",
			release: "v1.13.9",
			changes: []snap.Change{endpointOnOneNode},
			want:    `"service-account-issuer":"https://192.0.2.2:6443"`,
			reject:  "KubeClusterConfig",
		},
		{
			name: "endpoint on one node, during an upgrade", release: "v1.13.9",
			changes: []snap.Change{endpointOnOneNode, snap.SetTalosReleaseOnMetal(2, "v1.14.1")},
			want:    "KubeClusterConfig",
		},
		{name: "missing VIP with DHCP", release: "v1.11.6", changes: []snap.Change{lacksVIP("operator")}, want: `"eth0","dhcp":true,"vip"`},
		{name: "missing VIP without DHCP", release: "v1.11.6", changes: []snap.Change{lacksVIP("configuration")}, want: `"eth0","vip"`},
		{name: "missing VIP", release: "v1.12.0", changes: []snap.Change{lacksVIP("operator")}, want: "Layer2VIPConfig", reject: "dhcp"},
		{name: "hung reboot", release: "v1.8.4", changes: []snap.Change{rebootHangs}, want: powerCycle, reject: forcedReboot},
		{name: "hung reboot", release: "v1.11.6", changes: []snap.Change{rebootHangs}, want: powerCycle, reject: forcedReboot},
		{name: "hung reboot", release: "v1.12.0", changes: []snap.Change{rebootHangs}, want: forcedReboot, reject: powerCycle},
		{
			name:    "hung reboot of the last node to upgrade",
			release: "v1.12.11",
			changes: []snap.Change{rebootHangs, snap.SetTalosReleaseOnMetal(3, "v1.11.6")},
			want:    powerCycle,
			reject:  forcedReboot,
		},
		{name: "removed member", release: "v1.13.9", changes: []snap.Change{removed, usageUnknown}, want: wipeEphemeral, reject: "ETCD"},
		{
			name:    "removed member without an ETCD partition",
			release: "v1.14.1",
			changes: []snap.Change{removed},
			want:    wipeEphemeral,
			reject:  "ETCD",
		},
		{
			name:    "removed member with an ETCD partition",
			release: "v1.14.1",
			changes: []snap.Change{removed, snap.AddEtcdPartition(3, 8000, 7000)},
			want:    wipeEtcd,
			reject:  "EPHEMERAL",
		},
		{
			name:    "removed member with unknown partitions",
			release: "v1.14.1",
			changes: []snap.Change{removed, usageUnknown},
			want:    "wipe ETCD instead",
			reject:  wipeEtcd,
		},
	} {
		t.Run(tt.name+" on "+tt.release, func(t *testing.T) {
			release := snap.ForEachNode(func(i int) snap.Change { return snap.SetTalosReleaseOnMetal(i, tt.release) })
			output, _ := doctorOutput(snap.Healthy(3, append([]snap.Change{release}, tt.changes...)...))
			if !strings.Contains(output, tt.want) || (tt.reject != "" && strings.Contains(output, tt.reject)) {
				t.Errorf("want %q and no %q:\n%s", tt.want, tt.reject, output)
			}
		})
	}
}

func TestUnknownReleaseIsOneNote(t *testing.T) {
	for release, wantNotes := range map[string]int{talos115: 0, "v1.15.12": 0, "v1.16.0-alpha.0": 1, "v2.0.0": 1} {
		a := checks.Assess(snap.Healthy(3, onRelease(release)))
		results := a.Run(checks.All())
		problems := a.Problems(results)
		if verdict := checks.Verdict(results, problems); len(problems) != wantNotes || verdict != checks.Pass {
			t.Errorf("%s: verdict = %s, problems = %+v; want a pass with %d notes", release, verdict, problems, wantNotes)
		}
	}
}
