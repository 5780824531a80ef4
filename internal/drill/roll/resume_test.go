package roll

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/internal/testutil/testenv"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/cluster"
)

func TestContinuedRoll(t *testing.T) {
	testenv.OnlyIntegration(t)
	testenv.RaceOnlyNightly(t)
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
			edit:         func(r *Roll) { r.Attempt, r.Left = nil, append(r.Left, "cp-9") },
			want:         chaos.ResultPass, wantActed: allNodes,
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
			if isComplete := strings.Join(r.Done, " ") == allNodes; isComplete != (tt.want == chaos.ResultPass) {
				t.Errorf("done = %q, left = %q", r.Done, r.Left)
			}
			if errors.Is(err, ErrNotRecovered) != (tt.want == chaos.ResultRefused) {
				t.Errorf("error = %v; want ErrNotRecovered only for a node that is still down", err)
			}
		})
	}
}

func TestResumeWaitsOnlyWhileWaitingCanHelp(t *testing.T) {
	upgraded, broken := together(newBoot(2), release("v1.14.1")(2)), together(newBoot(2), snap.EtcdStopped(2))
	booting := together(broken, snap.SetUptimeOnAll(time.Second), snap.SetStage(2, cluster.Stage{Stage: "booting"}))
	crashesInShutdown := together(shuttingDown(2), podCrashLooping(2, apiServerPod))
	const timeout = 40 * time.Second
	for name, tt := range map[string]struct {
		command                string
		change                 snap.Change
		hasSucceeded, isDryRun bool
		wantWait               time.Duration
		wantDone               bool
	}{
		"not rebooted":                {command: reboot},
		"removed":                     {command: reboot, change: unlisted(2)},
		"dry run":                     {command: reboot, change: snap.PoweredOff(2), isDryRun: true},
		"broken since an old boot":    {command: reboot, change: broken, wantWait: statusDelay},
		"broken by a patch":           {command: patch, change: broken},
		"still booting":               {command: reboot, change: booting, wantWait: timeout + pollInterval},
		"shutdown hangs":              {command: reboot, change: shuttingDown(2), wantWait: timeout + pollInterval},
		"crashes during a shutdown":   {command: patch, change: crashesInShutdown, wantWait: timeout + pollInterval},
		"upgraded by talosctl":        {command: upgrade, change: upgraded, wantDone: true},
		"upgraded by a script":        {command: "sh -c " + upgrade, change: upgraded},
		"upgraded by someone else":    {command: reboot, change: upgraded},
		"same image after an upgrade": {command: upgrade, change: newBoot(2)},
		"rebooted after a patch":      {command: patch, change: newBoot(2), hasSucceeded: true},
	} {
		simulate(t, name, func(t *testing.T, c *simulation) {
			r := c.stepAfter(tt.command, nil, nil).Roll
			r.DryRun, r.NodeTimeout = tt.isDryRun, timeout
			if tt.hasSucceeded {
				r.Current = r.Attempt.Node
			}
			c.during(0, forever, together(tt.change))
			if err := r.resume(t.Context()); err != nil || time.Since(snap.TestTime) != tt.wantWait {
				t.Errorf("resume = %v after %s; want no error after %s", err, time.Since(snap.TestTime), tt.wantWait)
			}
			if (len(r.Done) > 0) != tt.wantDone || len(r.Versions) != len(r.Done) {
				t.Errorf("done = %q, versions = %+v; want cp-2 in both: %t", r.Done, r.Versions, tt.wantDone)
			}
		})
	}
}

func TestResumeReportsAFailedQuery(t *testing.T) {
	for name, delay := range map[string]time.Duration{"first query": 0, "later query": pollInterval} {
		simulate(t, name, func(t *testing.T, c *simulation) {
			r := c.stepAfter(reboot, nil, nil).Roll
			c.during(0, forever, shuttingDown(2))
			c.during(delay, forever, snap.AddAddress(3, "192.0.2.50/32", "eth0"))
			if err := r.resume(t.Context()); !errors.Is(err, chaos.ErrSplitBrain) {
				t.Errorf("resume = %v; want %v", err, chaos.ErrSplitBrain)
			}
		})
	}
}

func TestRepeatedNodeMustResolveOnlyTheProblemsOfItsAttempt(t *testing.T) {
	for name, tt := range map[string]struct {
		existing, change snap.Change
		wantKnown        bool
	}{
		"caused by the attempt":  {change: snap.SetCampaigningLinks(2)},
		"older than the attempt": {existing: snap.SetCampaigningLinks(2), wantKnown: true},
		"older and cluster-wide": {existing: snap.VIPUnreachable, wantKnown: true},
		"on another node":        {change: portClosed(3), wantKnown: true},
		"older than a rename": {
			existing:  snap.SetCampaigningLinks(2),
			change:    snap.EditNode(2, func(n *cluster.Node) { n.Name = "renamed" }),
			wantKnown: true,
		},
	} {
		simulate(t, name, func(t *testing.T, c *simulation) {
			s := c.turnAfter(patch, tt.existing, tt.change)
			if known := s.knownProblems(s.latest.find(s.node)); (len(known) > 0) != tt.wantKnown {
				t.Errorf("known problems = %+v; want some: %t", known, tt.wantKnown)
			}
		})
	}
}
