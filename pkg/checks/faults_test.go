package checks

import (
	"slices"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

func TestScopeIdentifiesAProblemByItsFault(t *testing.T) {
	fails := func(message string) snap.Change {
		return snap.FailingController(2, "network.RouteSpecController", message)
	}
	awaits := func(services string) snap.Change {
		return snap.SetStage(2, cluster.Stage{Stage: cluster.StageRunning, Unmet: []string{"services: " + services}})
	}
	sinceBoot := func(s *cluster.Snapshot) {
		fails("invalid argument")(s)
		n := &s.Nodes[1]
		n.Kernel.Value.BootedAt = s.TakenAt.Add(-time.Hour)
		n.FailingControllers.Value[0].First = n.Kernel.Value.BootedAt
		n.Services.Value[1].Since = n.Kernel.Value.BootedAt.Add(time.Minute)
	}
	problems := func(change snap.Change) []Blocker {
		policy := Assess(snap.Healthy(3, change)).policy
		return append(policy.Failures(nil), policy.Risks("cp-2", nil)...)
	}
	for name, tt := range map[string]struct {
		before, after snap.Change
		wantNew       bool
	}{
		"other counters and times": {
			before: fails("OutIface:8 at 0xc000a1, 2025-01-02T03:04:05Z, took 1m2.5s"),
			after:  fails("OutIface:12 at 0xc0ffb2, 2025-01-03T13:14:15Z, took 80ms"),
		},
		"another gateway":             {before: fails("Gateway:192.0.2.1"), after: fails("Gateway:192.0.2.9"), wantNew: true},
		"another IPv6 gateway":        {before: fails("Gateway:2001:db8::1"), after: fails("Gateway:2001:db8::9"), wantNew: true},
		"a warning becomes a blocker": {before: sinceBoot, after: fails("invalid argument"), wantNew: true},
		"a blocker becomes a warning": {before: fails("invalid argument"), after: sinceBoot},
		"another service":             {before: awaits("ext-a not running"), after: awaits("ext-a not running, trustd not running"), wantNew: true},
		"fewer services":              {before: awaits("ext-a not running, trustd not running"), after: awaits("trustd not healthy")},
		"etcd is down in another way": {before: snap.EtcdStopped(2), after: snap.EtcdStarting(2)},
	} {
		known, after := Scope{}.With(problems(tt.before)...), problems(tt.after)
		if isNew := slices.ContainsFunc(after, func(b Blocker) bool { return !known.Covers(b) }); isNew != tt.wantNew || len(after) == 0 {
			t.Errorf("%s: %+v is new to %+v: %t; want %t", name, after, known, isNew, tt.wantNew)
		}
	}
}

func TestAcceptedReturnCoversNoOtherController(t *testing.T) {
	old := snap.FailingController(1, "network.AddressSpecController", "invalid argument")
	added := snap.FailingController(1, "k8s.KubeletSpecController", `unknown field "maxPod"`)
	scope := Scope{}.With(Assess(snap.Healthy(3, old)).Blockers(rebootOfOwner(Roll))...)
	later := Assess(snap.Healthy(3, old, added)).Blockers(rebootOfOwner(Roll))
	if remaining := scope.Remaining(later, []string{BlockerReturn}); len(remaining) != 1 {
		t.Errorf("%+v remain; want only the kubelet's controller", remaining)
	}
}
