package roll

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/cluster"
)

func TestForgottenNoRebootFlag(t *testing.T) {
	simulate(t, "one interrupt ends the wait", func(t *testing.T, c *simulation) {
		ctx, interrupt := context.WithCancel(t.Context())
		time.AfterFunc(15*time.Second, interrupt)
		c.command = causes(noChange)
		result, err := c.run(ctx, c.newRoll("./configure {}"))
		if took := time.Since(snap.TestTime); result != chaos.ResultStopped || took > 20*time.Second {
			t.Errorf("result = %s, %v after %s; want a prompt stop", result, err, took)
		}
		if !strings.Contains(strings.Join(c.progress, "\n"), "--no-reboot") {
			t.Errorf("progress = %q; want the flag", c.progress)
		}
	})
}

func TestRefusalAfterThePlanNamesItsBlocker(t *testing.T) {
	simulate(t, "etcd stops", func(t *testing.T, c *simulation) {
		c.during(pollInterval/2, forever, snap.EtcdStopped(3))
		if _, err := c.run(t.Context(), c.newRoll("")); !strings.Contains(fmt.Sprint(err), "etcd-voters-healthy") {
			t.Errorf("error = %v; want the blocker ID", err)
		}
		if !strings.Contains(strings.Join(c.progress, "\n"), "cp-3") {
			t.Errorf("progress = %q; want the reason for the wait", c.progress)
		}
	})
}

func TestLongDrainDoesNotUseUpTheWaitAfterTheReboot(t *testing.T) {
	simulate(t, "the kube-apiserver is stopped during the drain", func(t *testing.T, c *simulation) {
		c.commandTime = chaos.RebootLimit + time.Minute
		c.during(5*time.Second, c.commandTime, portClosed(2))
		c.command = func(c *simulation, i int) error {
			c.reboot(i)
			c.during(time.Minute, 70*time.Second, snap.SetStage(i, cluster.Stage{Stage: "booting"}))
			return nil
		}
		r := c.newRoll("./drain-and-reboot {}")
		r.All, r.NodeTimeout = false, time.Hour
		r.SetLeft("cp-2")
		if result, err := c.run(t.Context(), r); result != chaos.ResultPass {
			t.Errorf("result = %s, %v; want a pass", result, err)
		}
	})
}

func TestConditionsWithOneMessageHaveTheirOwnLimits(t *testing.T) {
	simulate(t, "a split brain follows failed queries", func(t *testing.T, c *simulation) {
		s := c.turnAfter(reboot, nil, nil)
		s.advanceClock(time.Now())
		s.waitingFor = s.evaluate(errInjected)
		s.advanceClock(time.Now().Add(repairLimit))
		if unmet := s.evaluate(chaos.ErrSplitBrain); s.hasExpired(unmet) {
			t.Errorf("the failed queries have used up the wait for %v", unmet.err)
		}
	})
}
