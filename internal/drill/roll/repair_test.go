package roll

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/cluster"
)

const (
	patchThenReboot = "sh -c talosctl -n {} patch mc -p @patch && talosctl -n {} reboot"
	stageThenReboot = "sh -c talosctl -n {} patch mc -m staged -p @patch && talosctl -n {} reboot"
)

// runScript runs a roll of cp-2 whose command makes its calls through the gate. It returns the calls that ran.
func (c *simulation) runScript(t *testing.T, r *Roll, run func(*script)) (ran string, result chaos.Result, err error) {
	s := &script{simulation: c, calls: make(chan *PendingCall, maxQueuedCalls)}
	r.All, r.Env.Calls = false, s.calls
	r.SetLeft("cp-2")
	r.Env.StartCommand = func(ctx context.Context, _ cluster.Node) (<-chan error, error) {
		s.ctx = ctx
		exited := make(chan error, 1)
		go func() {
			run(s)
			exited <- ctx.Err()
		}()
		return exited, nil
	}
	result, err = c.run(t.Context(), r)
	return strings.Join(s.ran, " "), result, err
}

// patchesThenReboots returns a script whose patch has the given effect. A staged patch has that effect from the reboot.
func patchesThenReboots(command string, effect snap.Change) func(*script) {
	return func(s *script) {
		if command == stageThenReboot {
			s.talosctl("-n cp-2 patch mc -m staged")
		} else {
			s.talosctl("-n cp-2 patch mc", s.cause(forever, effect))
		}
		s.talosctl("-n cp-2 reboot", func() { s.reboot(2, effect) })
	}
}

func TestResumeChecksTheNodeAgainAfterACorrectedPatch(t *testing.T) {
	etcdExits := together(badEtcdFlag, snap.EtcdStopped(2))
	for name, tt := range map[string]struct {
		command       string
		first, second snap.Change // the effects of the patch in the two runs
		wantRan       string
		wantPass      bool
	}{
		"the node keeps both spellings":  {command: patchThenReboot, first: badEtcdFlag, second: badEtcdFlag, wantRan: "patch"},
		"the patch deletes the typo":     {command: patchThenReboot, first: badEtcdFlag, second: goodEtcdFlags, wantRan: "patch reboot", wantPass: true},
		"staged, and etcd still runs":    {command: stageThenReboot, first: badEtcdFlag, second: badEtcdFlag},
		"staged, and etcd is down":       {command: stageThenReboot, first: etcdExits, second: goodEtcdFlags, wantRan: "patch reboot", wantPass: true},
		"staged, and only a pod is down": {command: stageThenReboot, first: together(badEtcdFlag, podCrashLooping(2, apiServerPod)), second: badEtcdFlag},
	} {
		simulate(t, name, func(t *testing.T, c *simulation) {
			dir := t.TempDir()
			writePatch := func(content string) {
				if err := os.WriteFile(filepath.Join(dir, "patch"), []byte(content), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			writePatch("typo")
			r := c.newRoll(tt.command)
			r.NoReboot, r.Directory = false, dir
			effect := tt.first
			current := func(s *cluster.Snapshot) { effect(s) }
			if _, result, _ := c.runScript(t, r, patchesThenReboots(tt.command, current)); result == chaos.ResultPass {
				t.Fatal("the typo passed")
			}

			writePatch("corrected")
			ran, result, err := c.runScript(t, c.continuedRoll(t), func(s *script) {
				patchesThenReboots(tt.command, tt.second)(s)
				s.mu.Lock()
				defer s.mu.Unlock()
				effect = tt.second
			})
			if ran != tt.wantRan || (result == chaos.ResultPass) != tt.wantPass {
				t.Errorf("ran %q with the result %s, %v; want %q, and a pass: %t", ran, result, err, tt.wantRan, tt.wantPass)
			}
		})
	}
}

func TestScriptMayRepairANodeBeforeItsReboot(t *testing.T) {
	for name, tt := range map[string]struct {
		command          string
		noReboot         bool
		effect           snap.Change
		wantRan, wantErr string
	}{
		"repair":                          {command: patchThenReboot, effect: goodEtcdFlags, wantRan: "patch reboot"},
		"repair with --no-reboot":         {command: patchThenReboot, noReboot: true, effect: goodEtcdFlags, wantRan: "patch reboot"},
		"other patch":                     {command: patchThenReboot, wantRan: "patch", wantErr: "election-timeuot"},
		"other patch with --no-reboot":    {command: patchThenReboot, noReboot: true, wantRan: "patch", wantErr: "election-timeuot"},
		"staged patch":                    {command: stageThenReboot, wantErr: "election-timeuot"},
		"reboot that bypasses the shim":   {command: "sh -c talosctl patch mc && bin/talosctl reboot", wantErr: "election-timeuot"},
		"wrapper that may replace PATH":   {command: "mise exec -- " + patchThenReboot, wantErr: "election-timeuot"},
		"script that replaces PATH":       {command: "sh -c PATH=bin; talosctl patch mc && talosctl reboot", wantErr: "election-timeuot"},
		"reboot through the power supply": {command: "sh -c talosctl patch mc && ipmitool power cycle", wantErr: "election-timeuot"},
	} {
		simulate(t, name, func(t *testing.T, c *simulation) {
			c.during(0, forever, badEtcdFlag)
			r := c.newRoll(tt.command)
			r.NoReboot = tt.noReboot
			ran, result, err := c.runScript(t, r, patchesThenReboots(tt.command, together(tt.effect)))
			if ran != tt.wantRan || (result == chaos.ResultPass) != (tt.wantErr == "") || !strings.Contains(fmt.Sprint(err), tt.wantErr) {
				t.Errorf("ran %q with the result %s, %v; want %q, and the error %q", ran, result, err, tt.wantRan, tt.wantErr)
			}
		})
	}
}

func TestRollStopsAtTheFirstNodeWhoseFirewallBlocksEtcd(t *testing.T) {
	runCases(t, map[string]rollCase{
		"blocked": {command: patch, effect: causes(snap.FirewallBlocksPeers), want: chaos.ResultStopped, wantActed: "cp-2", wantErr: "blocks etcd's port"},
		"allowed": {
			command: patch, effect: causes(func(i int) snap.Change { return snap.FirewallAllowsPeers(i, "192.0.2.0/24") }),
			want: chaos.ResultPass, wantActed: allNodes, wantCaveat: "no control plane component restarted",
		},
	})
}

func TestScriptMayOpenTheFirewallOfOneNodeAtATime(t *testing.T) {
	for wantRan, effect := range map[string]snap.Change{"patch reboot": snap.FirewallAllowsPeers(2, "192.0.2.0/24"), "patch": together()} {
		simulate(t, wantRan, func(t *testing.T, c *simulation) {
			c.during(0, forever, snap.ForEachNode(snap.FirewallBlocksPeers))
			r := c.newRoll(patchThenReboot)
			r.NoReboot = false
			if ran, result, err := c.runScript(t, r, patchesThenReboots(patchThenReboot, effect)); ran != wantRan || (err == nil) != (ran != "patch") {
				t.Errorf("ran %q with the result %s, %v; want %q", ran, result, err, wantRan)
			}
		})
	}
}

func TestAnyChangeMayOpenAFirewallThatEtcdSurvives(t *testing.T) {
	opened := snap.FirewallAllowsPeers(2, "192.0.2.0/24")
	for name, tt := range map[string]struct {
		command string
		run     func(*script)
		wantRan string
	}{
		"staged":      {stageThenReboot, patchesThenReboots(stageThenReboot, opened), "patch reboot"},
		"script file": {"./script {}", patchesThenReboots("", opened), "patch reboot"},
		"mode reboot": {patch + " -m reboot", func(s *script) { s.talosctl("-n cp-2 patch mc -m reboot", func() { s.reboot(2, opened) }) }, "patch"},
		"no change":   {"./script {}", calling("-n cp-2 reboot"), ""},
	} {
		simulate(t, name, func(t *testing.T, c *simulation) {
			c.during(0, forever, snap.FirewallBlocksPeers(2))
			c.applyProfile = func(s *cluster.Snapshot) {
				if len(s.Nodes[1].PeerFirewall.Value) == 2 { // no rule accepts the peers
					snap.BlocksInboundPeers(2)(s)
				}
			}
			r := c.newRoll(tt.command)
			r.NoReboot = false
			if ran, result, err := c.runScript(t, r, tt.run); ran != tt.wantRan || (err == nil) != (ran != "") {
				t.Errorf("ran %q with the result %s, %v; want %q", ran, result, err, tt.wantRan)
			}
		})
	}
}
