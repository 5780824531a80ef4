package monitor

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/golden"
	"github.com/vipctl/vipctl/pkg/outage"
)

// TestWhy lists what each kind of evidence proves of the node that had the VIP.
func TestWhy(t *testing.T) {
	tests := []struct {
		name  string
		gone  Gone
		moved bool
		owner Owner // cp-1
		want  Cause
	}{
		{"it let go, and is rebooting", Gone{}, true, Owner{LetGo: true, Answers: true, Stage: "rebooting"}, Rebooted},
		{"it let go, and has booted", Gone{}, true, Owner{LetGo: true, Answers: true, Booted: true, Silenced: true}, Rebooted},
		{"it let go, and does not answer any more", Gone{}, true, Owner{LetGo: true, Silenced: true}, ShutDown},
		{"it does not answer", Gone{}, true, Owner{Silenced: true}, Silent},
		{"it has booted, and never let go", Gone{}, true, Owner{Watched: true, Answers: true, Booted: true, Silenced: true}, Crashed},
		{"it has booted, and nobody watched it", Gone{}, true, Owner{Answers: true, Booted: true}, Unknown},
		{"and it was dead when its lease was revoked", Gone{}, true, Owner{Answers: true, Booted: true, Dead: true}, Crashed},
		{"it was silent, and other nodes did not reach it, either", Gone{}, true, Owner{Answers: true, Silenced: true, Dead: true}, CutOff},
		{"it was silent, and lost its session", Gone{}, true, Owner{Answers: true, Silenced: true, SessionLost: true}, CutOff},
		{"it was silent here", Gone{}, true, Owner{Answers: true, Silenced: true}, CutOff},
		{"it was silent here only", Gone{}, false, Owner{Answers: true, Silenced: true, Elsewhere: true}, CutOff},
		{"it answered all the time, and lost its session", Gone{}, true, Owner{LetGo: true, Answers: true, SessionLost: true}, SessionLost},
		{"another node won while it was running", Gone{}, true, Owner{LetGo: true, Answers: true, Replaced: true}, Revoked},
		{"and its kube-apiserver did not serve", Gone{}, true, Owner{LetGo: true, Answers: true, Replaced: true, NotServing: true}, NotServing},
		{"its kubelet was restarted", Gone{}, true, Owner{LetGo: true, Answers: true, Restarted: "kubelet"}, Released},
		{"and its kube-apiserver had not served before", Gone{}, true, Owner{LetGo: true, Answers: true, Restarted: "kubelet", NotServing: true}, NotServing},
		{"its etcd was restarted, so its kube-apiserver failed", Gone{}, true, Owner{LetGo: true, Answers: true, Restarted: "etcd", NotServing: true}, Released},
		{"this monitor moved it, because it did not serve", Gone{}, true, Owner{LetGo: true, Answers: true, Restarted: "kubelet", Unfit: true}, NotServing},
		{"it let go, and took it again", Gone{}, false, Owner{LetGo: true, Answers: true}, Released},
		{"it let go for no reason that shows", Gone{}, true, Owner{LetGo: true, Answers: true}, Released},
		{"its kube-apiserver was away", Gone{Refused: true}, false, Owner{Answers: true, Reached: true, NotServing: true}, NotServing},
		{"and the node went down before it was asked", Gone{Refused: true}, false, Owner{NotServing: true}, NotServing},
		{"its kube-apiserver served at its own address", Gone{Refused: true}, false, Owner{Answers: true, Reached: true}, NotAnnounced},
		{"another host was found", Gone{Refused: true}, false, Owner{Answers: true, Found: ForeignHost, FoundReason: "it has the VIP"}, ForeignHost},
		{"it had the VIP, and nobody answered there", Gone{}, false, Owner{Answers: true, Reached: true}, NotAnnounced},
	}
	var reasons strings.Builder
	for _, tt := range tests {
		tt.owner.Name = "cp-1"
		got, reason := Why(tt.gone, tt.moved, tt.owner)
		if got != tt.want {
			t.Errorf("%s: Why(%+v) = %s; want %s", tt.name, tt.owner, got, tt.want)
		}
		fmt.Fprintf(&reasons, "%s\n  %s\n", tt.name, reason)
	}
	golden.Compare(t, "testdata/reasons.txt", reasons.String())
	if got, _ := Why(Gone{}, true, Owner{}); got != Unknown {
		t.Errorf("if nobody knows which node had it, the cause is %s", got)
	}
}

func TestFailed(t *testing.T) {
	gone := Gone{Window: outage.Window{Start: 5 * time.Second, End: 9 * time.Second}}
	for picture, want := range map[string]bool{
		"AAAAArrrrAAA": true, "AAAAAssssAAA": true, "rrrrrAAAAAArrr": false, "AAAAA----AAA": false, "AAAAA????AAA": false, "": false,
	} {
		if got := gone.Failed(answers(0, Interval, picture)); got != want {
			t.Errorf("Failed(%s) = %t; want %t", picture, got, want)
		}
	}
}
