//go:build integration || slow

package roll

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/internal/testutil/testenv"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/chaos"
)

func TestPlanRefusesOnlyWhatIsCertain(t *testing.T) {
	t.Setenv("NODES", "cp-1,cp-2,cp-3")
	cases := map[string]rollCase{}
	for name, command := range map[string]string{
		"verb in a file name":    "sh -c " + reboot + " && talosctl -n $NODES etcd status >> reboot.log",
		"verb in a comment":      "sh -c " + reboot + "; talosctl -n cp-1,cp-3 version # after the reboot",
		"verb before the node":   "sh -c talosctl -n cp-1,cp-3 version > upgrade-{}.txt; " + reboot,
		"variable that env sets": "env NODES={} sh -c talosctl -n $NODES reboot",
		"script selects a call":  "sh -c if [ {} = 192.0.2.3 ]; then talosctl -n cp-3 reboot; else " + reboot + "; fi",
		"another cluster":        "sh -c talosctl --context test -n cp-1,cp-3 reboot; " + reboot,
		"dry run":                "sh -c talosctl -n cp-1,cp-3 apply -m reboot --dry-run; " + reboot,
	} {
		cases[name] = rollCase{command: command, effect: rebootsInto(noChange), want: chaos.ResultPass, wantActed: allNodes}
	}
	cases["private image with its own tags"] = rollCase{
		command: upgrade + ":1.0.3", effect: rebootsInto(release("v1.14.1")), want: chaos.ResultPass, wantActed: allNodes, wantCaveat: "Image not verified",
	}
	cases["official image of Talos 1.0"] = rollCase{
		command: "talosctl -n {} upgrade -i ghcr.io/siderolabs/installer:v1.0.3", want: chaos.ResultRefused, wantErr: "too new to downgrade",
	}
	runCases(t, cases)
}

func TestRollNoticesWhatANodeLost(t *testing.T) {
	const pass, stopped = chaos.ResultPass, chaos.ResultStopped
	downgrade := rebootsInto(release("v1.12.6"))
	runCases(t, map[string]rollCase{
		"older talosctl": {
			command: upgradeWithoutImage, effect: downgrade, want: stopped, wantActed: "cp-2", wantErr: "downgraded", wantCaveat: reinstallWarning,
		},
		"plain installer": {
			command: upgradeWithoutImage, effect: rebootsInto(noSchematic),
			want: stopped, wantActed: "cp-2", wantErr: "extensions", wantCaveat: reinstallWarning,
		},
		"script": {command: "./upgrade {}", effect: downgrade, want: stopped, wantActed: "cp-2", wantErr: "downgraded"},
		"script that only mentions a rollback": {
			command: "./upgrade-with-rollback.sh {}", effect: downgrade, want: stopped, wantActed: "cp-2", wantErr: "downgraded",
		},
		"rollback task": {command: "task talos:rollback-node {}", effect: downgrade, want: pass, wantActed: allNodes, wantCaveat: "downgraded"},
		"rollback task that fails": {
			command: "./rollback.sh {}", effect: func(c *simulation, i int) error { return errors.Join(downgrade(c, i), errInjected) },
			want: stopped, wantActed: "cp-2", wantErr: "injected", wantCaveat: "downgraded",
		},
		"script with a later version": {
			command: "./upgrade {} v1.12.60", effect: downgrade, want: stopped, wantActed: "cp-2", wantErr: "downgraded",
		},
		"rollback":              {command: "talosctl -n {} rollback", effect: downgrade, want: pass, wantActed: allNodes, wantCaveat: "downgraded"},
		"named image":           {command: upgrade + ":v1.12.6", effect: downgrade, want: pass, wantActed: allNodes, wantCaveat: "downgraded"},
		"script with a version": {command: "./upgrade {} v1.12.6", effect: downgrade, want: pass, wantActed: allNodes, wantCaveat: "downgraded"},
	})
	simulate(t, "continued", func(t *testing.T, c *simulation) {
		c.command = rebootsInto(noSchematic)
		c.run(t.Context(), c.newRoll(upgradeWithoutImage))
		if _, _, err := c.continuedRoll(t).Plan(t.Context()); err == nil {
			t.Error("the roll continued without --accept")
		}
		accepted := c.continuedRoll(t)
		accepted.Accept = []string{"upgrade"}
		if result, err := c.run(t.Context(), accepted); result != pass || strings.Join(c.acted, " ") != allNodes {
			t.Errorf("with --accept: %s, %v, acted on %q; want a pass that acts on each node once", result, err, c.acted)
		}
	})
}

func TestObedientOperator(t *testing.T) {
	seen := map[string]int{}
	for seed := range uint64(testenv.Count(100, 1000)) {
		simulate(t, fmt.Sprint("seed ", seed), func(t *testing.T, c *simulation) {
			o, w := newOperator(t, c), &walk{random: rand.New(rand.NewPCG(seed, 0))}
			name := pick(w, slices.Sorted(maps.Keys(mistakes))...)
			m, command := mistakes[name], pick(w, patchFile, patchFile, stageFile, patchScript, patchAndReboot)
			pickStop := func() stop {
				o.delay = time.Duration(pick(w, 1050, 1500, 4000, 9000, 15000, 30000, 80000)) * time.Millisecond
				return pick(w, atPrompt, atPrompt, byCtrlC, byTwoCtrlC, byKill, byUntilFlag)
			}
			how, isRepaired, rest := pickStop(), w.oneIn(2), pick(w, 0, 10*time.Minute)
			t.Logf("mistake: %s, command: %s, stop: %s after %s, repair: %t, rest: %s", name, command, how, o.delay, isRepaired, rest)

			if o.writePatch(m.wrong); o.start(command, how) {
				return // the roll has finished before the operator stopped it
			}
			if isRepaired {
				o.pasteUndo()
			}
			o.writePatch(m.corrected)
			time.Sleep(rest)
			again := pick(w, noStop, noStop, atPrompt, byCtrlC, byUntilFlag)
			isFinished := o.pasteResume(again)
			if rest > 0 && o.planTime > 0 {
				t.Errorf("the roll waited for %s, although nothing was restarting", o.planTime)
			}
			isFinished = isFinished || (again != noStop && o.pasteResume(noStop))
			if !isFinished && (!isRepaired || len(o.skipped()) > 0) { // the corrected patch has merged with the mistake
				o.pasteUndo()
				isFinished = o.pasteResume(noStop)
			}
			if !isFinished {
				t.Fatalf("the corrected roll failed: %+v\n%s", o.outcomes, strings.Join(o.progress, "\n"))
			}

			if unnamed := text.Without(o.lacking(m.corrected), o.skipped()...); len(unnamed) > 0 {
				t.Errorf("%q lack the corrected change, but the result does not name them", unnamed)
			}
			isRepeatable := isRepaired && !strings.Contains(m.corrected, "obsolete")
			isVerifiable := (command == patchFile || command == stageFile) && isRepeatable && how != byKill && how != byTwoCtrlC
			if isVerifiable && len(o.roll.Problems()) > 0 {
				t.Errorf("the roll has left a problem that it could have repaired: %s", describeProblems(o.roll))
			}
			seen[name]++
			seen[string(how)]++
		})
	}
	if len(seen) != len(mistakes)+5 {
		t.Errorf("the operator has resumed after %v; want every mistake and every stop", seen)
	}
}

func TestContinuedRoll(t *testing.T) {
	const repeated = "cp-2 " + allNodes
	for name, tt := range map[string]struct {
		command       string
		first, second func(*simulation, int) error
		abandonAfter  time.Duration
		edit          func(*Roll)
		want          chaos.Result
		wantActed     string
	}{
		"abandoned during the reboot": {abandonAfter: 10 * time.Second, want: chaos.ResultPass, wantActed: allNodes},
		"saved by an earlier release, with a removed node": {
			abandonAfter: 10 * time.Second,
			edit: func(r *Roll) {
				r.Attempt().Problems, r.Attempt().LacksProblems = nil, true
				r.SetLeft(append(r.Left(), "cp-9")...)
			},
			want: chaos.ResultPass, wantActed: allNodes,
		},
		"abandoned after the command": {
			command: reboot, first: rebootsInto(noChange), second: rebootsInto(noChange), abandonAfter: 10 * time.Second,
			want: chaos.ResultPass, wantActed: allNodes,
		},
		"not rebooted": {
			command: reboot, first: causes(noChange), second: rebootsInto(noChange), abandonAfter: 10 * time.Second,
			want: chaos.ResultPass, wantActed: repeated,
		},
		"rebooted after a failed command": {
			command: reboot, second: rebootsInto(noChange),
			first: func(c *simulation, i int) error {
				c.reboot(i)
				return errors.New("exit status 1")
			},
			want: chaos.ResultPass, wantActed: repeated,
		},
		"upgraded by a command that failed": {
			command: upgrade + ":v1.14.1", second: rebootsInto(release("v1.14.1")),
			first: func(c *simulation, i int) error {
				c.reboot(i, release("v1.14.1")(i))
				return errors.New("exit status 1")
			},
			want: chaos.ResultPass, wantActed: allNodes,
		},
		"VIP still unreachable": {
			command: patch, first: causes(func(int) snap.Change { return snap.VIPUnreachable }), second: causes(noChange),
			want: chaos.ResultNotRecovered, wantActed: "cp-2 cp-2",
		},
		"rolled back": {
			command: upgrade + ":v1.14.1", first: rebootsInto(noChange), second: rebootsInto(release("v1.14.1")),
			want: chaos.ResultPass, wantActed: repeated,
		},
		"still off": {command: reboot, first: causes(snap.PoweredOff), want: chaos.ResultRefused, wantActed: "cp-2"},
		"patch not corrected": {
			command: patch, first: causes(misspelledEtcdFlag), second: causes(misspelledEtcdFlag),
			want: chaos.ResultStopped, wantActed: "cp-2 cp-2",
		},
		"patch corrected": {
			command: patch, first: causes(func(i int) snap.Change { return podCrashLooping(i, apiServerPod) }),
			second: func(c *simulation, i int) error {
				c.effects[0].until = time.Now()
				c.patchAPIServer(i, 0)
				return nil
			},
			want: chaos.ResultPass, wantActed: repeated,
		},
	} {
		simulate(t, name, func(t *testing.T, c *simulation) {
			abandon, cancel := context.WithTimeout(t.Context(), cmp.Or(tt.abandonAfter, forever))
			defer cancel()
			r := c.newRoll(tt.command)
			c.command, r.Env.Abandon = tt.first, abandon.Done()
			if result, _ := c.run(t.Context(), r); result == chaos.ResultPass {
				t.Fatal("the first run passed")
			}

			c.command, r = tt.second, c.continuedRoll(t)
			if tt.edit != nil {
				tt.edit(r)
			}
			result, err := c.run(t.Context(), r)
			if acted := strings.Join(c.acted, " "); result != tt.want || acted != tt.wantActed {
				t.Errorf("result = %s, %v, acted on %q; want %s and %q", result, err, acted, tt.want, tt.wantActed)
			}
			if isComplete := strings.Join(r.Done(), " ") == allNodes; isComplete != (tt.want == chaos.ResultPass) {
				t.Errorf("done = %q, left = %q", r.Done(), r.Left())
			}
			if errors.Is(err, ErrNotRecovered) != (tt.want == chaos.ResultRefused) {
				t.Errorf("error = %v; want ErrNotRecovered only for a node that is still down", err)
			}
		})
	}
}
