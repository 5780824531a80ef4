package roll

import (
	"errors"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/cluster"
)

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
			r.Attempt().HasSucceeded = tt.hasSucceeded
			c.during(0, forever, together(tt.change))
			if err := r.newResumption().resume(t.Context()); err != nil || time.Since(snap.TestTime) != tt.wantWait {
				t.Errorf("resume = %v after %s; want no error after %s", err, time.Since(snap.TestTime), tt.wantWait)
			}
			if got := r.Find("cp-2"); (got.Status == runstate.Done) != tt.wantDone || (got.Versions != nil) != tt.wantDone {
				t.Errorf("record = %+v; want a node that is done and has versions: %t", got, tt.wantDone)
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
			if err := r.newResumption().resume(t.Context()); !errors.Is(err, chaos.ErrSplitBrain) {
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
