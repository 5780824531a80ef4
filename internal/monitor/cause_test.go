package monitor

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/golden"
	"github.com/vipctl/vipctl/pkg/outage"
)

// Each case lists the observations of the previous owner and the cause that they prove.
func TestDetermineCause(t *testing.T) {
	tests := []struct {
		name  string
		gone  Downtime
		moved bool
		owner Owner // cp-1
		want  Cause
	}{
		{"it let go, and is rebooting", Downtime{}, true, Owner{ReleasedVIP: true, Reachable: true, Stage: "rebooting"}, Rebooted},
		{"it let go, and has booted", Downtime{}, true, Owner{ReleasedVIP: true, Reachable: true, Booted: true, WasUnreachable: true}, Rebooted},
		{"it let go, and does not answer any more", Downtime{}, true, Owner{ReleasedVIP: true, WasUnreachable: true}, ShutDown},
		{"it does not answer", Downtime{}, true, Owner{WasUnreachable: true}, Silent},
		{"it has booted, and never let go", Downtime{}, true, Owner{Watched: true, Reachable: true, Booted: true, WasUnreachable: true}, Crashed},
		{"it has booted, and nobody watched it", Downtime{}, true, Owner{Reachable: true, Booted: true}, Unknown},
		{"and it was dead when its lease was revoked", Downtime{}, true, Owner{Reachable: true, Booted: true, ConfirmedDown: true}, Crashed},
		{"it was silent, and other nodes did not reach it, either", Downtime{}, true, Owner{Reachable: true, WasUnreachable: true, ConfirmedDown: true}, CutOff},
		{"it was silent, and lost its session", Downtime{}, true, Owner{Reachable: true, WasUnreachable: true, SessionLost: true}, CutOff},
		{"it was silent here", Downtime{}, true, Owner{Reachable: true, WasUnreachable: true}, CutOff},
		{"it was silent here only", Downtime{}, false, Owner{Reachable: true, WasUnreachable: true, ReachedByPeers: true}, CutOff},
		{"it answered all the time, and lost its session", Downtime{}, true, Owner{ReleasedVIP: true, Reachable: true, SessionLost: true}, SessionLost},
		{"another node won while it was running", Downtime{}, true, Owner{ReleasedVIP: true, Reachable: true, Replaced: true}, Revoked},
		{"and its kube-apiserver did not serve", Downtime{}, true, Owner{ReleasedVIP: true, Reachable: true, Replaced: true, NotServing: true}, NotServing},
		{"its kubelet was restarted", Downtime{}, true, Owner{ReleasedVIP: true, Reachable: true, Restarted: "kubelet"}, Released},
		{"and its kube-apiserver had not served before", Downtime{}, true, Owner{ReleasedVIP: true, Reachable: true, Restarted: "kubelet", NotServing: true}, NotServing},
		{"its etcd was restarted, so its kube-apiserver failed", Downtime{}, true, Owner{ReleasedVIP: true, Reachable: true, Restarted: "etcd", NotServing: true}, Released},
		{"this monitor moved it, because it did not serve", Downtime{}, true, Owner{ReleasedVIP: true, Reachable: true, Restarted: "kubelet", RevokedAsNotServing: true}, NotServing},
		{"it let go, and took it again", Downtime{}, false, Owner{ReleasedVIP: true, Reachable: true}, Released},
		{"it let go for no reason that shows", Downtime{}, true, Owner{ReleasedVIP: true, Reachable: true}, Released},
		{"its kube-apiserver was away", Downtime{Refused: true}, false, Owner{Reachable: true, NodesReachable: true, NotServing: true}, NotServing},
		{"and the node went down before it was asked", Downtime{Refused: true}, false, Owner{NotServing: true}, NotServing},
		{"its kube-apiserver served at its own address", Downtime{Refused: true}, false, Owner{Reachable: true, NodesReachable: true}, NotAnnounced},
		{"another host was found", Downtime{Refused: true}, false, Owner{Reachable: true, Found: ForeignHost, FoundReason: "it has the VIP"}, ForeignHost},
		{"it had the VIP, and nobody answered there", Downtime{}, false, Owner{Reachable: true, NodesReachable: true}, NotAnnounced},
	}
	var reasons strings.Builder
	for _, tt := range tests {
		tt.owner.Name = "cp-1"
		got, reason := DetermineCause(tt.gone, tt.moved, tt.owner)
		if got != tt.want {
			t.Errorf("%s: Why(%+v) = %s; want %s", tt.name, tt.owner, got, tt.want)
		}
		fmt.Fprintf(&reasons, "%s\n  %s\n", tt.name, reason)
	}
	golden.Compare(t, "testdata/reasons.txt", reasons.String())
	if got, _ := DetermineCause(Downtime{}, true, Owner{}); got != Unknown {
		t.Errorf("if nobody knows which node had it, the cause is %s", got)
	}
}

func TestAPIServerFailed(t *testing.T) {
	gone := Downtime{Window: outage.Window{Start: 5 * time.Second, End: 9 * time.Second}}
	for picture, want := range map[string]bool{
		"AAAAArrrrAAA": true, "AAAAAssssAAA": true, "rrrrrAAAAAArrr": false, "AAAAA----AAA": false, "AAAAA????AAA": false, "": false,
	} {
		if got := gone.APIServerFailed(parseSamples(0, Interval, picture)); got != want {
			t.Errorf("Failed(%s) = %t; want %t", picture, got, want)
		}
	}
}
