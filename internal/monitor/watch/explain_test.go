package watch

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/failover"
	"github.com/vipctl/vipctl/internal/failover/watchdog"
	"github.com/vipctl/vipctl/internal/monitor"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/vip"
)

// schedule maps a second of the simulation to the change that happens then.
type schedule map[int]change

// causesOfFirstOutage runs the simulation, and returns each cause that was published for the first outage.
func (w *simulation) causesOfFirstOutage(schedules ...schedule) (causes []monitor.Cause) {
	for second := range 180 {
		for _, changes := range schedules {
			if apply := changes[second]; apply != nil {
				apply(w)
			}
		}
		w.run(time.Duration(second+1) * time.Second)
	}
	first := slices.IndexFunc(w.events, func(e monitor.Event) bool { return e.Type == monitor.Outage })
	for _, e := range w.events[first:] {
		if e.ID == w.events[first].ID && !e.IsUnexplained() {
			causes = append(causes, e.Cause)
		}
	}
	return causes
}

func crashFirstOwner(w *simulation) {
	if w.poweredOff["cp-1"] = w.now; w.owner == "cp-1" {
		w.owner = ""
	}
}

func bootFirstOwner(w *simulation) {
	w.boot("cp-1")
	w.kubeletRestarts, w.stages = map[string]time.Duration{"cp-1": w.now}, nil
}

func moveVIP(w *simulation)             { w.owner = "cp-2" }
func partitionFirstOwner(w *simulation) { w.unreachableNode = "cp-1" }
func endPartition(w *simulation)        { w.unreachableNode = "" }

func setFirstOwnerStage(stage string) change {
	return func(w *simulation) { w.stages = map[string]string{"cp-1": stage} }
}

// delayPolls makes the monitor too busy to poll until the given second.
func delayPolls(until int) change {
	return func(w *simulation) { w.pollsFrom = time.Duration(until) * time.Second }
}

// Each outage ends by second 30. The poll that explains the outage runs only after an unrelated failure.
func TestLaterFailureDoesNotExplainOutage(t *testing.T) {
	outages := []struct {
		name    string
		changes schedule
		failAt  int
		want    monitor.Cause
	}{
		{name: "partition", changes: schedule{10: partitionFirstOwner, 30: endPartition}, failAt: 35, want: monitor.CutOff},
		{name: "earlier partition", changes: schedule{10: partitionFirstOwner, 30: endPartition}, failAt: 50, want: monitor.CutOff},
		{
			name:    "kube-apiserver restart",
			changes: schedule{20: func(w *simulation) { w.unready["cp-1"] = true }, 30: func(w *simulation) { clear(w.unready) }},
			failAt:  35, want: monitor.NotServing,
		},
		{name: "release", changes: schedule{30: moveVIP}, failAt: 50, want: monitor.Released},
	}
	loseSession := func(w *simulation) {
		w.logs = map[string]vip.Log{"cp-1": {Turns: []vip.Turn{{VIP: theVIP, At: start.Add(w.now), SessionLost: true}}}}
		if w.owner != "cp-1" { // the release of the first outage
			w.logs["cp-1"] = vip.Log{Turns: slices.Insert(w.logs["cp-1"].Turns, 0, vip.Turn{VIP: theVIP, At: start.Add(30 * time.Second)})}
		}
	}
	for _, tt := range outages {
		for name, failure := range map[string]schedule{
			"crash":          {tt.failAt: crashFirstOwner, tt.failAt + 2: moveVIP, 90: bootFirstOwner},
			"crash and boot": {tt.failAt: crashFirstOwner, tt.failAt + 2: moveVIP, tt.failAt + 8: bootFirstOwner},
			"reboot":         {tt.failAt: setFirstOwnerStage(cluster.StageRebooting)},
			"lost session":   {tt.failAt: loseSession},
		} {
			t.Run(tt.name+", then "+name, func(t *testing.T) {
				w := newSimulation()
				got := w.causesOfFirstOutage(schedule{30: delayPolls(65)}, tt.changes, failure)
				if !slices.Equal(got, []monitor.Cause{tt.want}) || strings.Contains(strings.Join(w.messages, ""), "was restarted") {
					t.Errorf("causes = %v; want only %s, and no restarted service:\n%s", got, tt.want, strings.Join(w.messages, "\n"))
				}
			})
		}
	}
}

func TestCauseAfterLatePoll(t *testing.T) {
	const s = time.Second
	forAllNodes := func(apply func(*simulation, string)) change {
		return func(w *simulation) {
			for _, name := range w.nodes() {
				apply(w, name)
			}
		}
	}
	for _, tt := range []struct {
		name    string
		changes schedule
		want    []monitor.Cause
	}{
		{
			name:    "crash",
			changes: schedule{9: delayPolls(65), 10: crashFirstOwner, 12: moveVIP, 50: bootFirstOwner},
			want:    []monitor.Cause{monitor.Crashed},
		},
		{
			name:    "crash with an imprecise boot time",
			changes: schedule{9: delayPolls(65), 10: crashFirstOwner, 12: moveVIP, 50: bootFirstOwner, 51: func(w *simulation) { w.booted["cp-1"] += 5 * s }},
			want:    []monitor.Cause{monitor.Crashed},
		},
		{
			name: "crash of an owner that acquires the VIP again, and that the first poll misses",
			changes: schedule{
				10: crashFirstOwner, 20: bootFirstOwner, 25: func(w *simulation) { w.owner = "cp-1" }, 26: delayPolls(65),
				60: func(w *simulation) { w.poweredOff["cp-1"] = w.now }, 66: func(w *simulation) { clear(w.poweredOff) },
			},
			want: []monitor.Cause{monitor.CutOff, monitor.Crashed},
		},
		{
			name:    "reboot",
			changes: schedule{9: delayPolls(65), 10: moveVIP, 15: crashFirstOwner, 50: bootFirstOwner},
			want:    []monitor.Cause{monitor.Rebooted},
		},
		{
			name: "reboot whose release is reported after the acquisition",
			changes: schedule{
				9:  setFirstOwnerStage(cluster.StageRebooting),
				10: func(w *simulation) { w.owner, w.lastReport["cp-1"] = "", "without" },
				12: func(w *simulation) { moveVIP(w); w.report("cp-2"); w.lastReport["cp-1"] = "with" },
			},
			want: []monitor.Cause{monitor.Rebooted},
		},
		{
			name:    "slow shutdown",
			changes: schedule{9: setFirstOwnerStage(cluster.StageShuttingDown), 10: moveVIP, 50: crashFirstOwner, 90: bootFirstOwner},
			want:    []monitor.Cause{monitor.ShutDown, monitor.Rebooted},
		},
		{
			name: "partition that moves the VIP, then a crash",
			changes: schedule{
				9: delayPolls(65), 10: partitionFirstOwner, 20: moveVIP, 30: endPartition, 35: crashFirstOwner, 50: bootFirstOwner,
			},
			want: []monitor.Cause{monitor.Unknown},
		},
		{
			name: "kube-apiserver restart while the monitor is disconnected, then a power failure",
			changes: schedule{
				10: func(w *simulation) { w.isDisconnected = true }, 11: delayPolls(65), 20: func(w *simulation) { w.unready["cp-1"] = true },
				25: func(w *simulation) { w.isDisconnected = false }, 30: func(w *simulation) { clear(w.unready) },
				40: forAllNodes(func(w *simulation, name string) { w.poweredOff[name] = w.now }), 50: forAllNodes((*simulation).boot),
			},
			want: []monitor.Cause{monitor.NotServing},
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w := newSimulation()
			got := w.causesOfFirstOutage(tt.changes)
			if !slices.Equal(got, tt.want) {
				t.Errorf("causes = %v; want %v:\n%s", got, tt.want, strings.Join(w.messages, "\n"))
			}
		})
	}
}

func TestReasonNamesTheNodeThatDidNotServe(t *testing.T) {
	stopServing := func(name string) change { return func(w *simulation) { w.unready[name] = true } }
	moveTo := func(name string) change { return func(w *simulation) { w.owner = name } }
	revokeAndMoveTo := func(next string) change {
		return func(w *simulation) {
			w.send(watchdog.Action{Lease: "1", Host: w.owner, Fault: failover.NotServing, VIP: theVIP, At: start.Add(w.now)})
			w.owner = next
		}
	}
	for _, tt := range []struct {
		name    string
		changes schedule
		cause   monitor.Cause
		blamed  []string
	}{
		{
			name:    "fast failover moves the VIP on",
			changes: schedule{20: stopServing("cp-3"), 30: moveTo("cp-3"), 32: revokeAndMoveTo("cp-2")},
			cause:   monitor.NotServing, blamed: []string{"cp-3"},
		},
		{
			name:    "the new owner recovers",
			changes: schedule{20: stopServing("cp-3"), 30: moveTo("cp-3"), 48: func(w *simulation) { w.unready["cp-3"] = false }},
			cause:   monitor.NotServing, blamed: []string{"cp-3"},
		},
		{
			name:    "two owners do not serve",
			changes: schedule{20: stopServing("cp-3"), 30: stopServing("cp-1"), 31: revokeAndMoveTo("cp-3"), 32: revokeAndMoveTo("cp-2")},
			cause:   monitor.NotServing, blamed: []string{"cp-1", "cp-3"},
		},
		{
			name:    "after a crash",
			changes: schedule{20: stopServing("cp-3"), 30: crashFirstOwner, 31: moveTo("cp-3"), 40: revokeAndMoveTo("cp-2")},
			cause:   monitor.Silent, blamed: []string{"cp-3"},
		},
		{name: "a standby does not serve", changes: schedule{20: stopServing("cp-3"), 30: crashFirstOwner, 40: moveTo("cp-2")}, cause: monitor.Silent},
	} {
		t.Run(tt.name, func(t *testing.T) {
			w := newSimulation()
			if causes := w.causesOfFirstOutage(tt.changes); !slices.Equal(causes, []monitor.Cause{tt.cause}) {
				t.Errorf("causes = %s; want %s", causes, tt.cause)
			}
			for _, e := range w.events {
				if e.Type == monitor.Watching || e.IsUnexplained() {
					continue
				}
				for _, name := range w.nodes() {
					if strings.Contains(e.Reason, "kube-apiserver on "+name) != slices.Contains(tt.blamed, name) {
						t.Errorf("%s; want it to blame kube-apiserver on %s", e.Sentence(), tt.blamed)
					}
				}
				if e.Cause == monitor.NotServing && strings.Contains(e.Message(), "check cp-1") {
					t.Errorf("%s; want no pointer to the first owner", e.Message())
				}
			}
		})
	}
}
