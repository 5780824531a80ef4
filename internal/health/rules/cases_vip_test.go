package rules_test

import (
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/vip"
)

// The output must not claim more about the VIP than is known. If the node list is incomplete, other nodes may
// or may not exist.
func TestIncompleteNodeListLeavesOwnerUnknown(t *testing.T) {
	v := checks.Assess(snap.Healthy(1, snap.EtcdStopped(1), snap.ReleaseVIP(), snap.VIPUnreachable, snap.SetDiscoveredNodeCount(1))).VIPs[0]
	if want := "no node reports owning the VIP, but the list of control plane nodes may be incomplete"; v.Verdict != vip.Unknown || v.Reason != want {
		t.Errorf("the VIP of a single node is %s: %s; want unknown: %s", v.Verdict, v.Reason, want)
	}
}

// An undiscovered control plane node may own the VIP, so an unknown responder is not reported as a foreign
// host.
func TestUnknownNodeIsNotForeignHost(t *testing.T) {
	s := snap.Healthy(1, snap.EtcdStopped(1), snap.ReleaseVIP(), snap.VIPUnreachable, snap.SetDiscoveredNodeCount(1))
	s.VIPs[0].ARP = cluster.Got([]cluster.ARPReply{{HardwareAddr: "02:00:00:00:00:09"}})
	if v := checks.Assess(s).VIPs[0]; v.Verdict != vip.Unknown || len(v.Findings) > 0 {
		t.Errorf("the VIP is %s, with %+v; want unknown and no findings", v.Verdict, v.Findings)
	}
}

// Two owners that are seen only once are usually a handover, which is no reason to reboot anything.
func TestNoRebootIsAdvisedDuringHandover(t *testing.T) {
	s := snap.Healthy(3, snap.AddAddress(3, "192.0.2.50/32", "eth0"))
	s.Earlier = snap.Healthy(3)
	findings := checks.Assess(s).VIPs[0].Findings
	if len(findings) == 0 {
		t.Fatal("no findings; want one for the second owner")
	}
	for _, f := range findings {
		if strings.Contains(f.Hint, "reboot") {
			t.Errorf("%s: %s; want no reboot", f.Kind, f.Hint)
		}
	}
}

// Without etcd quorum, the owner cannot renew its lease.
func TestOwnerWithoutQuorum(t *testing.T) {
	for _, tt := range []struct {
		name     string
		snapshot *cluster.Snapshot
		want     string
	}{
		{
			name:     "two of three nodes are powered off",
			snapshot: snap.Healthy(3, snap.PoweredOff(2), snap.PoweredOff(3), snap.SetEtcdLeader(1, "")),
			want:     "cp-1 will release 192.0.2.50 within 60s",
		},
		{
			name: "two of three nodes are powered off, and the lease TTL is 5s",
			snapshot: snap.Healthy(3,
				snap.PoweredOff(2),
				snap.PoweredOff(3),
				snap.SetEtcdLeader(1, ""),
				func(s *cluster.Snapshot) { s.LeaseTTL = 5 },
			),
			want: "cp-1 will release 192.0.2.50 within 5s",
		},
		{name: "one of three nodes is powered off", snapshot: snap.Healthy(3, snap.PoweredOff(3)), want: ""},
		{
			name:     "two of three nodes are powered off, and the VIP has no owner",
			snapshot: snap.Healthy(3, snap.PoweredOff(2), snap.PoweredOff(3), snap.SetEtcdLeader(1, ""), snap.ReleaseVIP()),
			want:     "",
		},
	} {
		v := checks.Assess(tt.snapshot).VIPs[0]
		got := ""
		for _, f := range v.Findings {
			if f.Kind == vip.NoMajority {
				got, _, _ = strings.Cut(strings.TrimPrefix(f.Message, "no etcd quorum: "), ",")
			}
		}
		if got != tt.want {
			t.Errorf("%s: %q; want %q", tt.name, got, tt.want)
		}
	}
}
