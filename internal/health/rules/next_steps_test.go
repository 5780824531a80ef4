package rules_test

import (
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// expectText compares doctor's output with a text that it must have, and with one that it must not have. Either can be "".
func expectText(t *testing.T, name string, s *cluster.Snapshot, want, unwanted string) {
	t.Helper()
	output, _ := doctorOutput(s)
	if !strings.Contains(output, want) || (unwanted != "" && strings.Contains(output, unwanted)) {
		t.Errorf("%s: want %q and no %q:\n%s", name, want, unwanted, output)
	}
}

func TestNoServerIsSuggestedWithTwoClusters(t *testing.T) {
	for i := 1; i <= 3; i++ {
		expectText(t, snap.NodeName(i), snap.Healthy(3, snap.SeparateCluster(i), snap.VIPUnreachable), "vipctl etcd backup", "--server")
	}
	expectText(t, "one cluster", snap.Healthy(3, snap.VIPUnreachable), "--server", "")
}

// replacedBy gives the address of cp-3 to a node without etcd data, which booted the given time ago.
func replacedBy(hostname string, ago time.Duration) snap.Change {
	return func(s *cluster.Snapshot) {
		snap.EtcdStopped(3)(s)
		n := &s.Nodes[2]
		n.Name, n.Hostname, n.BootTime, n.EtcdDatabase = hostname, cluster.Got(hostname), cluster.Got(snap.TestTime.Add(-ago)), cluster.Got(false)
		n.Services.Value[0] = cluster.Service{ID: "etcd", State: cluster.ServicePreparing, Since: snap.TestTime.Add(-ago)}
		n.Stage.Value.Stage = cluster.StageBooting
	}
}

func TestOldMemberOfAReplacedNodeIsRemoved(t *testing.T) {
	const removal = "etcd remove-member a3"
	oldAddress := snap.WrongPeerAddress("192.0.2.33", 3)
	for name, tt := range map[string]struct {
		changes     []snap.Change
		wantRemoval bool
	}{
		"same address":                         {[]snap.Change{replacedBy("cp-5", 5*time.Minute)}, true},
		"same address, during the boot":        {[]snap.Change{replacedBy("cp-5", time.Minute)}, true},
		"same name and address":                {[]snap.Change{replacedBy("cp-3", 5*time.Minute)}, true},
		"same name":                            {[]snap.Change{replacedBy("cp-3", 5*time.Minute), oldAddress}, true},
		"another name and address":             {[]snap.Change{replacedBy("cp-5", 5*time.Minute), oldAddress}, true},
		"same name, while Talos removes it":    {[]snap.Change{replacedBy("cp-3", time.Minute)}, false},
		"same address, without quorum":         {[]snap.Change{replacedBy("cp-5", 5*time.Minute), snap.PoweredOff(2)}, false},
		"same address, with a second cluster":  {[]snap.Change{replacedBy("cp-5", 5*time.Minute), snap.SeparateCluster(2)}, false},
		"a renamed node that has its own data": {[]snap.Change{replacedBy("cp-5", 5*time.Minute), snap.EditNode(3, func(n *cluster.Node) { n.EtcdDatabase.Value = true })}, false},
	} {
		s := snap.Healthy(3, tt.changes...)
		if !tt.wantRemoval {
			expectText(t, name, s, "", removal)
			continue
		}
		expectText(t, name, s, removal, "")
		if results := checks.Assess(s).Run(checks.All()); slices.ContainsFunc(results, func(r checks.Result) bool { return r.ID == "etcd-old-members" && r.Status == checks.Pass }) {
			t.Errorf("%s: etcd-old-members passes", name)
		}
	}
}

func TestNewAddressComesFromKubernetes(t *testing.T) {
	listedAt := func(addr string) snap.Change {
		return snap.EditNode(2, func(n *cluster.Node) { n.KubernetesAddresses = []netip.Addr{netip.MustParseAddr(addr)} })
	}
	expectText(t, "new address", snap.Healthy(3, snap.PoweredOff(2), listedAt("192.0.2.12")), "talosctl -n 192.0.2.12 version", "")
	expectText(t, "same address", snap.Healthy(3, snap.PoweredOff(2), listedAt("192.0.2.2")), "", " version")
}

// "vipctl owner" may name itself, because it advises a second machine.
func TestEtcdIsNotItsOwnNextStep(t *testing.T) {
	files, err := filepath.Glob("../../../pkg/checks/testdata/*/*.json")
	if err != nil || len(files) == 0 {
		t.Fatalf("snapshots: %d, %v; want some", len(files), err)
	}
	for _, file := range files {
		for _, p := range checks.Assess(snap.Load(t, file)).Concerning(checks.Etcd) {
			if slices.Contains(p.Commands, "vipctl etcd") {
				t.Errorf("%s: %s: %q", file, p.What, p.Do)
			}
		}
	}
}

func TestKubePrismMattersForTheVIPOnlyIfKubeletsUseIt(t *testing.T) {
	const impact = "during a VIP failover"
	for name, change := range map[string]func(*cluster.Node){
		"disabled": func(n *cluster.Node) { n.KubePrism = cluster.Got(false) },
		"without peers": func(n *cluster.Node) {
			n.KubePrism, n.PrismServers = cluster.Got(true), cluster.Got([]string{"localhost"})
		},
	} {
		onAll := snap.ForEachNode(func(i int) snap.Change { return snap.EditNode(i, change) })
		expectText(t, name, snap.Healthy(3, onAll), impact, "")
		expectText(t, name, snap.Healthy(3, onAll, snap.SetClusterEndpoint("https://192.0.2.1:6443")), "", impact)
	}
}

func TestOwnerWithoutFinalizerHasOnePrediction(t *testing.T) {
	s := snap.Healthy(3, snap.SetCampaigningLinks(1), snap.AddAddressSpec(1, "192.0.2.50/32", "eth0", "operator"))
	expectText(t, "doctor", s, "as long as after a crash", "")
	permission, err := checks.Assess(s).CanI(checks.Reboot, "cp-1")
	if err != nil || len(permission.VIPs) != 1 || permission.VIPs[0].Seconds == nil || *permission.VIPs[0].Seconds < 60 {
		t.Errorf("can-i = %+v, %v; want a move that can take a minute", permission, err)
	}
}

func TestExcludedVIPIsQuotedForYAML(t *testing.T) {
	s := snap.Healthy(3, snap.EditNode(2, func(n *cluster.Node) { n.Advertise.Value = []netip.Addr{snap.TestVIP} }))
	expectText(t, "etcd on the VIP", s, `"!192.0.2.50/32"`, "")
}

func TestEditOfAnOlderNodeWarnsOfTalosctl(t *testing.T) {
	const warning = "Do not use talosctl 1.12.0 to 1.12.4"
	needsEdit := func(release string, layout cluster.Fact[cluster.ConfigLayout]) *cluster.Snapshot {
		return snap.Healthy(3, snap.SetTalosRelease(2, release), snap.EtcdStopped(2), snap.EtcdError(2, "flag provided but not defined: -x"),
			snap.EditNode(2, func(n *cluster.Node) { n.ConfigLayout = layout }))
	}
	withDocuments := cluster.Got(cluster.ConfigLayout{Kinds: []string{"NetworkRuleConfig"}})
	expectText(t, "other documents", needsEdit("v1.11.5", withDocuments), warning, "")
	expectText(t, "unknown documents", needsEdit("v1.11.5", snap.Missing[cluster.ConfigLayout](cluster.Unauthorized)), warning, "")
	expectText(t, "one document", needsEdit("v1.11.5", cluster.Got(cluster.ConfigLayout{})), "edit machineconfig", warning)
	expectText(t, "a newer release", needsEdit("v1.12.0", withDocuments), "edit machineconfig", warning)
}

// The versions in the snapshot need not confirm the error.
func TestOutdatedEtcdAlwaysHasAFix(t *testing.T) {
	s := snap.Healthy(3, etcdStoppedAgo(time.Hour), snap.EtcdError(2, "invalid downgrade; server version is lower than determined cluster version"))
	expectText(t, "equal Talos releases", s, "same Talos release and etcd image", "")
}
