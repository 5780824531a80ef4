package rules_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/rules"
	"github.com/vipctl/vipctl/internal/health/rules/etcd"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// Talos 1.15 reports whether a node has etcd data, and lists the etcd service only if it does.
func TestBootstrapFollowsEtcdMembership(t *testing.T) {
	phase := func(phase, memberID string) cluster.Fact[cluster.EtcdMembership] {
		return cluster.Got(cluster.EtcdMembership{Phase: phase, MemberID: memberID, ManagedSince: snap.TestTime.Add(-5 * time.Second)})
	}
	pullingImage := []cluster.Service{{ID: "etcd", State: cluster.ServicePreparing, Since: snap.TestTime.Add(-time.Hour)}}
	for _, tt := range []struct {
		name       string
		membership cluster.Fact[cluster.EtcdMembership]
		service    []cluster.Service
		want       diagnosis.Status
	}{
		{name: "no node has data", membership: phase("joining", ""), want: diagnosis.Fail},
		{name: "the volume is not mounted", membership: phase("preparing", ""), want: diagnosis.Unreadable},
		{name: "interrupted learners may have data", membership: phase("joining", "a1"), want: diagnosis.Unreadable},
		{name: "the request failed", membership: snap.Missing[cluster.EtcdMembership](cluster.Silent), want: diagnosis.Unreadable},
		{name: "members are pulling a new image", membership: phase("member", ""), service: pullingImage, want: diagnosis.Pass},
	} {
		s := snap.Healthy(3)
		for _, n := range s.Each() {
			others := slices.DeleteFunc(slices.Clone(n.Services.Value), func(s cluster.Service) bool { return s.ID == "etcd" })
			n.Services.Value, n.EtcdMembership = slices.Concat(others, tt.service), tt.membership
			n.Members, n.Etcd = snap.Missing[[]cluster.Member](cluster.Absent), snap.Missing[cluster.EtcdStatus](cluster.Absent)
			n.EtcdLater = n.Etcd
		}
		got := rules.Diagnose(s).Run(etcd.BootstrappedID)
		advisesBootstrap := strings.Contains(strings.Join(got.Fix, " "), " bootstrap")
		if got.Status != tt.want || advisesBootstrap != (tt.want == diagnosis.Fail) {
			t.Errorf("%s: outcome = %+v; want %s, and the advice to bootstrap only on failure", tt.name, got, tt.want)
		}
	}
}

func TestEveryStateOfARestoreHasItsNextStep(t *testing.T) {
	load := func(name string) *cluster.Snapshot { return snapshot(t, "../causes/"+name) }
	hasDatabase := snap.EditNode(3, func(n *cluster.Node) { n.EtcdDatabase = cluster.Got(true) })
	joinTimedOut := withService(3, cluster.Service{ID: "etcd", State: "Failed", Why: "failed to build initial etcd cluster: timeout"})
	for name, tt := range map[string]struct {
		snapshot     *cluster.Snapshot
		want, reject string
	}{
		"corrupt and full":  {load("two-corrupt-one-full"), `vipctl etcd backup`, ` cp `},
		"failed pull":       {load("image-pull-fails"), `failed to pull image`, `no etcd data|still has the`},
		"init node":         {load("init-node-rejoins"), `type: controlplane`, `bootstrap`},
		"two clusters":      {snap.Healthy(3, snap.SeparateCluster(1)), `vipctl etcd backup`, `bootstrap`},
		"two nodes are off": {snap.Healthy(3, snap.PoweredOff(2), snap.PoweredOff(3), snap.SimulateReactionToFault), `power.*etcd backup`, ` cp `},
		"only a learner":    {load("only-a-learner-survives"), `power.*etcd backup`, `not running|back up on|Wait\.`},
		"just restored": {
			load("talos-main-just-restored"), `booting.*API is down.*reinstall.*original secrets.*restart the clients`, `Fix +If .* retired`,
		},
		"wiped":                  {load("wiped-for-a-restore"), `original secrets.*--recover-from=FILE.*restart the clients`, `dmesg`},
		"the alarm was restored": {snap.Healthy(1, snap.RaiseAlarm("", cluster.AlarmCorrupt)), `alarm disarm`, `Restore all nodes`},
		"resetting":              {load("kubelet-1.34-resetting-for-restore"), `Wait up to 10m`, `configuration again|any 2 of`},
		"wiped long ago":         {load("wiped-40-minutes-ago"), `--recover-from=FILE`, `dmesg`},
		"never bootstrapped":     {load("bootstrap-forgotten"), `waiting to be bootstrapped.*10.5.0.2 bootstrap`, `dmesg`},
		"failed restore":         {load("restore-failed-on-1.15"), `missing hash.*--recover-from=FILE`, `empty etcd`},
		"restore left data":      {edited(load("restore-failed-on-1.15"), hasDatabase), `missing hash.*etcd backup`, `--recover-from`},
		"early replacement":      {edited(load("wiped-40-minutes-ago"), snap.Down(1, cluster.Maintenance)), `--recover-from=FILE`, `dmesg`},
		"late replacements":      {load("kubelet-1.34-replacements-in-maintenance"), `apply-config --insecure -n 10.5.0.4`, `reinstall`},
		"the join timed out":     {snap.Healthy(3, snap.NonMember(3, "Failed"), joinTimedOut), `192.0.2.3 reboot`, `etcd backup`},
		"CNI addresses":          {load("etcd-on-cni-addresses"), `ovn0.*advertisedSubnets`, `etcd backup`},
		"addresses were lost":    {load("cni-addresses-do-not-return"), `cannot return.*advertisedSubnets.*etcd backup`, `bootstrap`},
	} {
		output, _ := doctorOutput(tt.snapshot)
		if !regexp.MustCompile("(?s)"+tt.want).MatchString(output) || regexp.MustCompile(tt.reject+"|labels-to-wipe").MatchString(output) {
			t.Errorf("%s: want %q, and neither %q nor a wipe:\n%s", name, tt.want, tt.reject, output)
		}
	}
}
