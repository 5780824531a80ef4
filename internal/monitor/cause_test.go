package monitor

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/golden"
)

// Each case lists the observations of the previous owner and the cause that they prove.
func TestDetermineCause(t *testing.T) {
	tests := []struct {
		name     string
		downtime Downtime
		moved    bool
		owner    Owner // cp-1
		want     Cause
	}{
		{
			name:  "owner released the VIP and is rebooting",
			moved: true,
			owner: Owner{ReleasedVIP: true, Reachable: true, Stage: "rebooting"},
			want:  Rebooted,
		},
		{
			name:  "owner released the VIP and has rebooted",
			moved: true,
			owner: Owner{ReleasedVIP: true, Reachable: true, Booted: true, WasUnreachable: true},
			want:  Rebooted,
		},
		{
			name:  "owner released the VIP and is unreachable",
			moved: true,
			owner: Owner{ReleasedVIP: true, WasUnreachable: true},
			want:  ShutDown,
		},
		{name: "owner is unreachable", moved: true, owner: Owner{WasUnreachable: true}, want: Silent},
		{
			name:  "owner rebooted without releasing the VIP",
			moved: true,
			owner: Owner{Watched: true, Reachable: true, Booted: true, WasUnreachable: true},
			want:  Crashed,
		},
		{
			name:  "owner rebooted while it was not watched",
			moved: true,
			owner: Owner{Reachable: true, Booted: true},
			want:  Unknown,
		},
		{
			name:  "unwatched owner rebooted and was confirmed down at the revocation",
			moved: true,
			owner: Owner{Reachable: true, Booted: true, ConfirmedDown: true},
			want:  Crashed,
		},
		{
			name:  "owner was temporarily unreachable and rebooted after it had reconnected",
			moved: true,
			owner: Owner{Reachable: true, WasUnreachable: true, BootedLater: true},
			want:  Unknown,
		},
		{
			name:  "owner was temporarily unreachable from the monitor and from other nodes",
			moved: true,
			owner: Owner{Reachable: true, WasUnreachable: true, ConfirmedDown: true},
			want:  CutOff,
		},
		{
			name:  "owner was temporarily unreachable and lost its etcd session",
			moved: true,
			owner: Owner{Reachable: true, WasUnreachable: true, SessionLost: true},
			want:  CutOff,
		},
		{
			name:  "owner was temporarily unreachable from the monitor",
			moved: true,
			owner: Owner{Reachable: true, WasUnreachable: true},
			want:  CutOff,
		},
		{
			name:  "owner was unreachable from the monitor but reachable from other nodes",
			owner: Owner{Reachable: true, WasUnreachable: true, ReachedByPeers: true},
			want:  CutOff,
		},
		{
			name:  "owner stayed reachable and lost its etcd session",
			moved: true,
			owner: Owner{ReleasedVIP: true, Reachable: true, SessionLost: true},
			want:  SessionLost,
		},
		{
			name:  "another node won the election while the owner was running",
			moved: true,
			owner: Owner{ReleasedVIP: true, Reachable: true, Replaced: true},
			want:  Revoked,
		},
		{
			name:  "another node won the election while kube-apiserver was not serving",
			moved: true,
			owner: Owner{ReleasedVIP: true, Reachable: true, Replaced: true, NotServing: true},
			want:  NotServing,
		},
		{
			name:  "kubelet was restarted",
			moved: true,
			owner: Owner{ReleasedVIP: true, Reachable: true, Restarted: "kubelet"},
			want:  Released,
		},
		{
			name:  "kubelet was restarted after kube-apiserver stopped serving",
			moved: true,
			owner: Owner{ReleasedVIP: true, Reachable: true, Restarted: "kubelet", NotServing: true},
			want:  NotServing,
		},
		{
			name:  "etcd was restarted, so kube-apiserver failed",
			moved: true,
			owner: Owner{ReleasedVIP: true, Reachable: true, Restarted: "etcd", NotServing: true},
			want:  Released,
		},
		{
			name:  "this monitor moved the VIP because the owner was not serving",
			moved: true,
			owner: Owner{ReleasedVIP: true, Reachable: true, Restarted: "kubelet", RevokedAsNotServing: true},
			want:  NotServing,
		},
		{
			name:  "owner released and reacquired the VIP",
			owner: Owner{ReleasedVIP: true, Reachable: true},
			want:  Released,
		},
		{
			name:  "owner released the VIP for no observable reason",
			moved: true,
			owner: Owner{ReleasedVIP: true, Reachable: true},
			want:  Released,
		},
		{
			name:     "kube-apiserver refused connections",
			downtime: Downtime{Refused: true},
			owner:    Owner{Reachable: true, NodesReachable: true, NotServing: true},
			want:     NotServing,
		},
		{
			name:     "kube-apiserver refused connections and the owner failed before the next poll",
			downtime: Downtime{Refused: true},
			owner:    Owner{NotServing: true},
			want:     NotServing,
		},
		{
			name:     "VIP refused connections while kube-apiserver served on the node address",
			downtime: Downtime{Refused: true},
			owner:    Owner{Reachable: true, NodesReachable: true},
			want:     NotAnnounced,
		},
		{
			name:     "foreign host was detected",
			downtime: Downtime{Refused: true},
			owner:    Owner{Reachable: true, Found: ForeignHost, FoundReason: "it has the VIP"},
			want:     ForeignHost,
		},
		{
			name:  "VIP was assigned to the owner but unreachable",
			owner: Owner{Reachable: true, NodesReachable: true},
			want:  NotAnnounced,
		},
	}
	var reasons strings.Builder
	for _, tt := range tests {
		tt.owner.Name = "cp-1"
		got, reason := DetermineCause(tt.downtime, tt.moved, tt.owner)
		if got != tt.want {
			t.Errorf("%s: DetermineCause(%+v) = %s; want %s", tt.name, tt.owner, got, tt.want)
		}
		fmt.Fprintf(&reasons, "%s\n  %s\n", tt.name, reason)
	}
	golden.Compare(t, "testdata/reasons.txt", reasons.String())
	if got, _ := DetermineCause(Downtime{}, true, Owner{}); got != Unknown {
		t.Errorf("cause without a known owner = %s; want Unknown", got)
	}
}

func TestAPIServerFailed(t *testing.T) {
	downtime := Downtime{Start: 5 * time.Second, End: 9 * time.Second}
	for pattern, want := range map[string]bool{
		"AAAAArrrrAAA": true, "AAAAAssssAAA": true, "rrrrrAAAAAArrr": false, "AAAAA----AAA": false, "AAAAA????AAA": false, "": false,
		"        rA": true, // a short outage with one probe during the failure and one just after it
	} {
		if got := downtime.APIServerFailed(parseSamples(0, Interval, pattern)); got != want {
			t.Errorf("APIServerFailed(%s) = %t; want %t", pattern, got, want)
		}
	}
}
