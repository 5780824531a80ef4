package rules

import (
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

func TestWhatBecomesOfTheVIP(t *testing.T) {
	const again = "192.0.2.50 is down until etcd has a majority again"
	dead := cluster.APIServer{Reason: cluster.Refused, Error: "connection refused"}
	unasked := snap.OnVIP(func(v *cluster.VIP) { *v = cluster.VIP{Addr: v.Addr} })
	for _, tt := range []struct {
		name string
		s    *cluster.Snapshot
		want string
	}{
		{"its owner is off", snap.Healthy(3, snap.Off(1), snap.Nobody), "192.0.2.50 is down: another node takes it over within 65s"},
		{"and the next owner may not serve", snap.Healthy(3, snap.Off(1), snap.Nobody, snap.ServerOf(2, dead)), "192.0.2.50 is down; 192.0.2.50 may go to cp-2, but the kube-apiserver of cp-2 does not respond: connection refused"},
		{"and no node waits for it", snap.Healthy(3, snap.Off(1), snap.Nobody, snap.Campaigns(2), snap.Campaigns(3)), "192.0.2.50 is down, and no node campaigns for it"},
		{"all nodes have just booted, as after a power cut", snap.Healthy(3, snap.Lets(), snap.Nobody, snap.Campaigns(1), snap.Campaigns(2), snap.Campaigns(3), snap.BootedAll(90*time.Second)),
			"192.0.2.50 is down: all nodes have just booted, and it returns by itself, at most a minute after etcd"},
		{"and two days later", snap.Healthy(3, snap.Lets(), snap.Nobody, snap.Campaigns(1), snap.Campaigns(2), snap.Campaigns(3), snap.BootedAll(48*time.Hour)), "192.0.2.50 is down, and no node campaigns for it"},
		{"and so is another node", snap.Healthy(3, snap.Off(1), snap.Off(2), snap.Nobody, snap.Follows(3, "")), again},
		{"its owner is silent, and runs", snap.Healthy(3, snap.Down(1, cluster.Silent), snap.Nobody, snap.TalksTo(1)), "192.0.2.50 does not respond from here, and may be on cp-1"},
		{"its owner is silent, and the VIP answers", snap.Healthy(3, snap.Down(1, cluster.Silent)), ""},
		{"its owner is silent, and the VIP was not asked", snap.Healthy(3, snap.Off(1), unasked), ""},
		{"no node has it, and the VIP was not asked", snap.Healthy(3, snap.Lets(), unasked), "192.0.2.50 is down: if its owner crashed, another node takes it over within 65s"},
	} {
		d := Diagnose(tt.s)
		if got := whatIsDown(d, &d.VIPs[0]); got != tt.want {
			t.Errorf("%s: %q; want %q", tt.name, got, tt.want)
		}
	}
}

func TestRecentBootDoesNotExplainOutageWhileEtcdCrashes(t *testing.T) {
	booted := []snap.Change{snap.Lets(), snap.Nobody, snap.BootedAll(90 * time.Second)}
	if !Diagnose(snap.Healthy(3, booted...)).vipsReturnByThemselves() {
		t.Fatal("the VIP is not expected to return after all nodes booted")
	}
	crashing := snap.Node(1, func(n *cluster.Node) {
		for i := range n.Services.Value {
			if service := &n.Services.Value[i]; service.ID == "etcd" {
				service.State = "Waiting"
				service.Why = `Error running Containerd(etcd), going to restart forever: task "etcd" failed: exit code 1`
			}
		}
	})
	if Diagnose(snap.Healthy(3, append(booted, crashing)...)).vipsReturnByThemselves() {
		t.Error("the outage is attributed to the boot, although etcd keeps exiting")
	}
}
