//go:build integration || slow || race

package roll

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/internal/testutil/testenv"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/cluster"
)

func TestRollVerifiesTheImage(t *testing.T) {
	testenv.RaceOnlyNightly(t)
	const pass, stopped = chaos.ResultPass, chaos.ResultStopped
	installSchematic := func(i int) snap.Change {
		return snap.EditNode(i, func(n *cluster.Node) { n.Schematic = cluster.Got(newSchematic) })
	}
	unreadableSchematic := func(reason cluster.Reason) func(int) snap.Change {
		return func(i int) snap.Change {
			return snap.EditNode(i, func(n *cluster.Node) { n.Schematic = snap.Missing[string](reason) })
		}
	}
	operator := func(c *simulation) { c.roles = []string{"os:operator"} }
	noReboot := func(c *simulation) { c.noReboot = true }
	toNewSchematic := upgrade + "/" + newSchematic + ":v1.13.9"
	removedFlag := from(0, snap.SetEtcdArgumentOnAll("experimental-memory-mlock", "true"))
	runCases(t, map[string]rollCase{
		"reboot":         {want: pass, wantActed: allNodes},
		"reboot command": {command: reboot, effect: rebootsInto(noChange), want: pass, wantActed: allNodes},
		"upgrade":        {command: upgrade + ":v1.14.1", effect: rebootsInto(release("v1.14.1")), want: pass, wantActed: allNodes},
		"new schematic":  {command: toNewSchematic, effect: rebootsInto(installSchematic), want: pass, wantActed: allNodes},
		"downgrade": {
			setUp:   removedFlag,
			command: upgrade + ":v1.13.8", effect: rebootsInto(release("v1.13.8")),
			want: pass, wantActed: allNodes, wantCaveat: "downgraded",
		},
		"version rolled back": {
			command: upgrade + ":v1.14.1", effect: rebootsInto(noChange),
			want: stopped, wantActed: "cp-2", wantErr: "instead of v1.14.1",
		},
		"schematic rolled back": {
			command: toNewSchematic, effect: rebootsInto(noChange),
			want: stopped, wantActed: "cp-2", wantErr: "instead of bbbb",
		},
		"schematic unsupported": {
			command: toNewSchematic, effect: rebootsInto(unreadableSchematic(cluster.Unsupported)),
			want: pass, wantActed: allNodes, wantCaveat: "Image not verified",
		},
		"schematic query fails": {
			command: toNewSchematic, effect: rebootsInto(unreadableSchematic(cluster.Silent)),
			want: stopped, wantActed: "cp-2", wantErr: "cannot read the image", wantCaveat: reinstallWarning,
		},
		"default image rolled back": {
			command: "talosctl -n {} upgrade", effect: rebootsInto(noChange),
			want: pass, wantActed: allNodes, wantCaveat: "image did not change",
		},
		"script rolled back": {
			command: "./talosctl-upgrade.sh {}", effect: rebootsInto(noChange),
			want: pass, wantActed: allNodes, wantCaveat: "image did not change",
		},
		"script upgrades": {
			command: "./script {}", effect: rebootsInto(release("v1.14.1")),
			want: pass, wantActed: allNodes, wantCaveat: "Image not verified",
		},
		"etcd flag removed in the next release": {
			setUp: removedFlag, command: upgrade + ":v1.14.1",
			want: chaos.ResultRefused, wantErr: "etcd would not start on Talos 1.14",
		},
		"patch release with that flag": {
			setUp:   removedFlag,
			command: upgrade + ":v1.13.10", effect: rebootsInto(release("v1.13.10")),
			want: pass, wantActed: allNodes,
		},
		"patch release from a variable registry with that flag": {
			setUp:   removedFlag,
			command: "sh -c talosctl -n {} upgrade --image $REGISTRY/installer:v1.13.10", effect: rebootsInto(release("v1.13.10")),
			want: pass, wantActed: allNodes,
		},
		"unknown release with that flag": {
			setUp: removedFlag, command: "sh -c talosctl -n {} upgrade --image $IMAGE",
			want: chaos.ResultRefused, wantErr: "etcd would not start on Talos 1.14",
		},
		"unsupported step": {command: upgrade + ":v1.9.0", want: chaos.ResultRefused, wantErr: "too new to downgrade"},
		"unsupported Kubernetes version on the last node": {
			setUp:   from(0, editPod(1, schedulerPod, func(p *cluster.StaticPod) { p.Version = "v1.30.0" })),
			command: upgrade + ":v1.13.10", want: chaos.ResultRefused, wantErr: "Kubernetes 1.30.0 is too old",
		},
		"version instead of an image": {command: "talosctl -n {} upgrade --image v1.14.1", want: chaos.ResultRefused, wantErr: "not a valid installer image"},
		"literal SCHEMATIC":           {command: upgrade + "/SCHEMATIC:v1.14.1", want: chaos.ResultRefused, wantErr: "not a valid installer image"},
		"operator role": {
			setUp: operator, command: "talosctl -n {} upgrade",
			want: chaos.ResultRefused, wantErr: "requires the os:admin role",
		},
		"operator role, but the command has its own talosconfig": {
			setUp: operator, command: upgrade + ":v1.14.1 --talosconfig admin", effect: rebootsInto(release("v1.14.1")),
			want: pass, wantActed: allNodes,
		},
		"rolled back with --no-reboot": {
			setUp: noReboot, command: upgrade + ":v1.14.1", effect: rebootsInto(noChange),
			want: stopped, wantActed: "cp-2", wantErr: "instead of v1.14.1",
		},
		"upgrade with --no-reboot": {
			setUp: noReboot, command: upgrade + ":v1.14.1", effect: rebootsInto(release("v1.14.1")),
			want: pass, wantActed: allNodes,
		},
		"script skips current nodes with --no-reboot": {
			setUp: noReboot, command: "sh -c ./is-current {} || " + upgrade + ":v1.13.9", effect: causes(noChange),
			want: pass, wantActed: allNodes, wantCaveat: "Change not verified",
		},
		"talosctl only installs": {
			setUp: noReboot, command: upgrade + ":v1.14.1 --no-reboot", effect: causes(noChange),
			want: pass, wantActed: allNodes, wantCaveat: "Change not verified",
		},
		"drain fails": {
			command: upgrade + ":v1.14.1",
			effect: func(c *simulation, i int) error {
				c.during(0, forever, snap.EditNode(i, func(n *cluster.Node) { n.Cordoned = cluster.Got(true) }))
				return errors.New("drain timed out")
			},
			want: stopped, wantActed: "cp-2", wantErr: "drain timed out",
			wantCaveat: "kubectl uncordon cp-2 --context KUBE_CONTEXT " + reinstallWarning + " To avoid that, reboot the node",
		},
		"no reboot": {
			command: reboot, effect: causes(noChange),
			want: stopped, wantActed: "cp-2", wantErr: "has not rebooted", wantTimeout: true,
		},
		"command hangs": {
			setUp: func(c *simulation) { c.commandTime = forever }, command: reboot,
			want: stopped, wantErr: "did not exit", wantTimeout: true,
		},
	})
}

func TestRollStopsAtTheFirstBrokenNode(t *testing.T) {
	testenv.RaceOnlyNightly(t)
	const down, stopped = chaos.ResultNotRecovered, chaos.ResultStopped
	stuckExtension := from(0, snap.ForEachNode(func(i int) snap.Change {
		return snap.SetStage(i, cluster.Stage{Stage: "running", Unmet: []string{"services: ext-nut not running"}})
	}))
	runCases(t, map[string]rollCase{
		"no time server": {
			command: patch, effect: causes(snap.NoTimeServer("ntp.example")),
			want: stopped, wantActed: "cp-2", wantErr: "time server",
		},
		"misspelled etcd flag": {
			command: patch, effect: causes(misspelledEtcdFlag),
			want: stopped, wantActed: "cp-2", wantErr: "electoin-timeout",
		},
		"misspelled etcd flag from an earlier roll": {
			setUp: from(0, misspelledEtcdFlag(2)), command: patch, effect: causes(misspelledEtcdFlag),
			want: stopped, wantActed: "cp-2", wantErr: "electoin-timeout",
		},
		"misspelled etcd flag accepted": {
			setUp: from(0, misspelledEtcdFlag(2)), accept: []string{"return"}, command: patch, effect: causes(noChange),
			want: chaos.ResultPass, wantActed: allNodes, wantCaveat: "electoin-timeout",
		},
		"node leaves the election": {
			command: reboot, effect: rebootsInto(func(i int) snap.Change { return snap.SetCampaigningLinks(i) }),
			want: stopped, wantActed: "cp-2", wantErr: "election",
		},
		"bad kube-apiserver flag": {
			command: patch,
			effect: func(c *simulation, i int) error {
				c.patchAPIServer(i, 20*time.Second)
				c.during(50*time.Second, forever, podCrashLooping(i, apiServerPod))
				return nil
			},
			want: down, wantActed: "cp-2", wantErr: "kube-apiserver",
		},
		"bad kubelet flag": {
			command: patch,
			effect: func(c *simulation, i int) error {
				c.during(3*time.Second, forever, kubeletCrashLooping(i))
				return nil
			},
			want: down, wantActed: "cp-2", wantErr: "kubelet",
		},
		"kubelet killed on an accepted node": {
			setUp: stuckExtension, accept: []string{"nodes-ready"},
			command: patch, effect: causes(func(i int) snap.Change { return snap.SetKubeletState(i, "Finished") }),
			want: down, wantActed: "cp-2", wantErr: "kubelet",
		},
		"bad kube-scheduler flag on an accepted node": {
			setUp: stuckExtension, accept: []string{"nodes-ready"},
			command: patch, effect: causes(func(i int) snap.Change { return podCrashLooping(i, schedulerPod) }),
			want: down, wantActed: "cp-2", wantErr: "kube-scheduler",
		},
		"kube-scheduler is only in its backoff": {
			command: patch,
			effect: func(c *simulation, i int) error {
				c.patchAPIServer(i, 0)
				ended := cluster.ContainerEnd{Reason: "Error", ExitCode: 1, StartedAt: time.Now().Add(20 * time.Second)}
				c.during(25*time.Second, 3*time.Minute, editPod(i, schedulerPod, func(p *cluster.StaticPod) {
					p.Status = cluster.APIServerPod{Phase: "Running", Restarts: 5, Ended: ended}
				}))
				return nil
			},
			want: chaos.ResultPass, wantActed: allNodes,
		},
		"accepted node is unchanged": {
			setUp: stuckExtension, accept: []string{"nodes-ready"},
			want: chaos.ResultPass, wantActed: allNodes, wantCaveat: "ext-nut",
		},
		"Talos rejects the setting afterward": {
			command: patch,
			effect: func(c *simulation, i int) error {
				c.during(2*time.Second, forever, rejectedSetting(i))
				return nil
			},
			want: stopped, wantActed: "cp-2", wantErr: "unknown field",
		},
		"Talos never creates the static pods": {
			command: reboot,
			effect: rebootsInto(func(i int) snap.Change {
				return together(rejectedSetting(i), portClosed(i), snap.EditNode(i, func(n *cluster.Node) {
					n.StaticPod, n.StaticPods = snap.Missing[cluster.APIServerPod](cluster.Absent), cluster.Got([]cluster.StaticPod{})
				}))
			}),
			want: down, wantActed: "cp-2", wantErr: "unknown field",
		},
		"node stays off": {
			command: reboot, effect: causes(snap.PoweredOff),
			want: down, wantActed: "cp-2", wantErr: "cp-2", wantTimeout: true,
		},
		"another node gets a new etcd member": {
			command: reboot, effect: rebootsInto(func(int) snap.Change { return newMemberID(3) }),
			want: down, wantActed: "cp-2", wantErr: "membership changed",
		},
	})
}

func TestRollWatchesTheOtherNodes(t *testing.T) {
	whileCommandRuns := func(duration time.Duration, change snap.Change) func(*simulation) {
		return func(c *simulation) {
			c.commandTime = 30 * time.Second
			c.during(4*time.Second, 4*time.Second+duration, change)
		}
	}
	apiServerExitsAfter := func(delay time.Duration) func(*simulation, int) error {
		return func(c *simulation, i int) error {
			c.reboot(i)
			ended := cluster.ContainerEnd{Reason: "Error", ExitCode: 1, At: time.Now().Add(delay)}
			c.during(delay, forever, editPod(i, apiServerPod, func(p *cluster.StaticPod) { p.Status.Restarts, p.Status.Ended = 4, ended }))
			return nil
		}
	}
	secondOwner := snap.AddAddress(3, "192.0.2.50/32", "eth0")
	runCases(t, map[string]rollCase{
		"power loss": {
			setUp: whileCommandRuns(forever, snap.PoweredOff(3)), command: reboot, effect: rebootsInto(noChange),
			want: chaos.ResultNotRecovered, wantErr: "cp-3", wantCaveat: "cp-3 went down",
		},
		"power loss 4s before the reboot": {
			setUp: func(c *simulation) {
				c.commandTime, c.queryTimeout = 30*time.Second, 5*time.Second
				c.during(27*time.Second, forever, snap.PoweredOff(3))
			},
			command: reboot, effect: rebootsInto(noChange),
			want: chaos.ResultNotRecovered, wantErr: "cp-3", wantCaveat: "cp-3 went down",
		},
		"power loss during the reboot": {
			setUp: func(c *simulation) {
				c.during(10*time.Second, forever, together(snap.PoweredOff(3), snap.Leaderless(1)))
			},
			want: chaos.ResultNotRecovered, wantActed: "cp-2", wantErr: "cp-3", wantCaveat: "etcd lost quorum",
		},
		"quorum is lost briefly": {
			setUp: func(c *simulation) {
				c.during(20*time.Second, 21*time.Second, together(snap.EtcdStopped(3), snap.Leaderless(1)))
			},
			want: chaos.ResultStopped, wantActed: "cp-2", wantErr: "etcd lost quorum", wantCaveat: "cp-3 went down",
		},
		"leader election": {
			setUp: func(c *simulation) {
				c.during(20*time.Second, 23*time.Second, together(snap.Leaderless(1), snap.Leaderless(3)))
			},
			want: chaos.ResultPass, wantActed: allNodes,
		},
		"no leader for longer than an election": {
			setUp: func(c *simulation) {
				c.during(20*time.Second, 30*time.Second, together(snap.Leaderless(1), snap.Leaderless(3)))
			},
			want: chaos.ResultStopped, wantActed: "cp-2", wantErr: "etcd lost quorum",
		},
		"command reboots every node": {
			command: reboot, effect: func(c *simulation, i int) error { c.reboot(i, newBoot(1), newBoot(3)); return nil },
			want: chaos.ResultStopped, wantActed: "cp-2", wantErr: "cp-1 and cp-3 rebooted", wantCaveat: "cp-1 and cp-3 went down",
		},
		"etcd restarts": {
			setUp: whileCommandRuns(10*time.Second, snap.EtcdStopped(3)), command: reboot, effect: rebootsInto(noChange),
			want: chaos.ResultStopped, wantErr: "cp-3", wantCaveat: "cp-3 went down",
		},
		"slow disk": {
			setUp: whileCommandRuns(10*time.Second, snap.SetEtcdResponseTime(3, 2)), command: reboot, effect: rebootsInto(noChange),
			want: chaos.ResultPass, wantActed: allNodes,
		},
		"one failed query": {
			setUp: whileCommandRuns(time.Second, snap.PoweredOff(3)), command: reboot, effect: rebootsInto(noChange),
			want: chaos.ResultPass, wantActed: allNodes,
		},
		"reboot while the target is down": {
			setUp: from(20*time.Second, snap.EditNode(3, func(n *cluster.Node) { n.BootID = cluster.Got("second") })),
			want:  chaos.ResultStopped, wantActed: "cp-2", wantErr: "cp-3 rebooted", wantCaveat: "cp-3 went down",
		},
		"failure after the plan": {
			setUp: from(time.Second, snap.EtcdStopped(3)),
			want:  chaos.ResultRefused, wantErr: "cp-3",
		},
		"two owners after the plan": {
			setUp: from(time.Second, secondOwner),
			want:  chaos.ResultSplitBrain, wantErr: "two nodes",
		},
		"two owners during the reboot": {
			setUp: whileCommandRuns(10*time.Second, secondOwner),
			want:  chaos.ResultSplitBrain, wantActed: "cp-2", wantErr: "two nodes own",
		},
		"restart before the roll": {
			setUp: func(c *simulation) { c.patchAPIServer(3, 0) },
			want:  chaos.ResultPass, wantActed: allNodes,
		},
		"node becomes unstable": {
			setUp: from(time.Minute, snap.EtcdExits(1, 2*time.Minute, time.Minute)),
			want:  chaos.ResultStopped, wantActed: "cp-2", wantErr: "cp-1",
		},
		"two nodes were rebooted in quick succession": {
			setUp: from(0, together(snap.BootedAfterShutdown(1), snap.BootedAfterShutdown(2), snap.EditNode(2, func(n *cluster.Node) {
				n.StaticPod.Value.Ended.At = n.StaticPod.Value.Ended.At.Add(30 * time.Second)
			}))),
			want: chaos.ResultPass, wantActed: allNodes,
		},
		"etcd of a finished node keeps exiting": {
			setUp: from(100*time.Second, snap.EtcdExits(2, 2*time.Minute, time.Minute)),
			want:  chaos.ResultStopped, wantActed: "cp-2 cp-3", wantErr: "cp-2 keeps exiting",
		},
		"kube-apiserver exits while it starts": {
			command: reboot, effect: apiServerExitsAfter(50 * time.Second),
			want: chaos.ResultPass, wantActed: allNodes,
		},
		"kube-apiserver exits that the roll did not cause": {
			command: reboot, effect: apiServerExitsAfter(-time.Minute),
			want: chaos.ResultStopped, wantActed: "cp-2 cp-3", wantErr: "crash-looping",
		},
		"unstable node": {
			setUp: from(0, snap.EtcdExits(3, 2*time.Minute, time.Minute)),
			want:  chaos.ResultRefused, wantErr: "--accept stability",
		},
	})
}

func TestRollSurvivesTheWorkstationsNetwork(t *testing.T) {
	testenv.RaceOnlyNightly(t)
	const secondNode = 66 * time.Second // when the first node is done
	cases := map[string]rollCase{
		"Lease is unreachable briefly": {
			setUp: func(c *simulation) { c.unrenewable = [2]time.Duration{secondNode, secondNode + 20*time.Second} },
			want:  chaos.ResultPass, wantActed: allNodes,
		},
		"Lease stays unreachable": {
			setUp: func(c *simulation) { c.unrenewable = [2]time.Duration{secondNode, forever} },
			want:  chaos.ResultStopped, wantActed: "cp-2", wantErr: "cannot renew",
		},
		"network stays down": {
			setUp: func(c *simulation) { c.offline = [2]time.Duration{secondNode + time.Second/2, forever} },
			want:  chaos.ResultStopped, wantActed: "cp-2", wantErr: "network is unreachable",
		},
	}
	for start := secondNode - 2*time.Second; start <= secondNode+2*time.Second; start += time.Second {
		cases["network is down at "+start.String()] = rollCase{
			setUp: func(c *simulation) { c.offline = [2]time.Duration{start, start + time.Minute} },
			want:  chaos.ResultPass, wantActed: allNodes,
		}
	}
	runCases(t, cases)
}

func TestRollRepairsACluster(t *testing.T) {
	testenv.RaceOnlyNightly(t)
	const pass = chaos.ResultPass
	broken := func(change func(int) snap.Change, nodes ...int) func(*simulation) {
		return func(c *simulation) {
			for _, i := range nodes {
				c.failUntilRepaired(i, change(i))
			}
		}
	}
	serverDown := func(i int) snap.Change { return podCrashLooping(i, apiServerPod) }
	patchServer := func(c *simulation, i int) error {
		c.patchAPIServer(i, 5*time.Second)
		return nil
	}
	runCases(t, map[string]rollCase{
		"etcd is down": {setUp: broken(snap.EtcdStopped, 3), want: pass, wantActed: "cp-3 cp-2 cp-1"},
		"etcd stays down": {
			setUp: from(0, snap.EtcdStopped(3)), accept: []string{"etcd-voters-healthy"}, command: patch, effect: causes(noChange),
			want: chaos.ResultStopped, wantActed: "cp-3", wantErr: "etcd is still down on cp-3",
		},
		"kube-apiserver of the owner is down": {
			setUp: broken(serverDown, 1), command: patch, effect: patchServer,
			want: pass, wantActed: "cp-1 cp-2 cp-3",
		},
		"every kube-apiserver is down": {
			setUp: broken(serverDown, 1, 2, 3), accept: []string{"apiserver-ready"}, command: patch, effect: patchServer,
			want: pass, wantActed: allNodes,
		},
		"no time server": {
			setUp: broken(snap.NoTimeServer("ntp.example"), 1, 2, 3), command: patch, effect: causes(noChange),
			want: pass, wantActed: allNodes, wantCaveat: "Change not verified",
		},
		"Talos retries a corrected setting late": {
			setUp: func(c *simulation) { c.during(0, 90*time.Second, rejectedSetting(2)) }, command: patch, effect: causes(noChange),
			want: pass, wantActed: allNodes, wantCaveat: "Change not verified",
		},
		"VIP unreachable from this machine": {
			setUp: from(0, snap.VIPUnreachable), command: patch, effect: causes(noChange),
			want: pass, wantActed: allNodes, wantCaveat: "unreachable from this machine",
		},
		"one of five nodes is off": {
			setUp: func(c *simulation) {
				c.size = 5
				c.during(0, forever, snap.PoweredOff(3))
			},
			accept: []string{"nodes-answer"},
			want:   chaos.ResultStopped, wantActed: "cp-2 cp-4 cp-5 cp-1", wantErr: "cp-3",
		},
		"one of three nodes is off": {
			setUp: from(0, snap.PoweredOff(3)), accept: []string{"nodes-answer", "quorum"},
			want: chaos.ResultRefused, wantErr: "quorum",
		},
		"rename": {
			command: reboot,
			effect: rebootsInto(func(i int) snap.Change {
				return snap.EditNode(i, func(n *cluster.Node) { n.Name, n.Hostname.Value = "new-"+n.Name, "new-"+n.Name })
			}),
			want: pass, wantActed: allNodes, wantCaveat: "renamed to new-cp-2",
		},
		"reset": {
			command: "talosctl -n {} reset --reboot",
			effect: rebootsInto(func(i int) snap.Change {
				if i == 3 {
					return newMemberID(i)
				}
				return noChange(i)
			}),
			want: pass, wantActed: allNodes, wantCaveat: "new member",
		},
	})
}

func TestRollChecksEachCall(t *testing.T) {
	for name, tt := range gateTests {
		simulate(t, name, func(t *testing.T, c *simulation) {
			if tt.fault != nil {
				c.during(0, forever, tt.fault)
			}
			s := &script{simulation: c, calls: make(chan *PendingCall, maxQueuedCalls)}
			r := c.newRoll("./script {}", tt.accept...)
			r.All, r.NoReboot, r.Env.Calls = false, tt.noReboot, s.calls
			r.SetLeft("cp-2")
			r.Env.StartCommand = func(ctx context.Context, _ cluster.Node) (<-chan error, error) {
				s.ctx = ctx
				exited := make(chan error, 1)
				go func() {
					tt.run(s)
					exited <- ctx.Err()
				}()
				return exited, nil
			}
			result, err := c.run(t.Context(), r)

			if got := strings.Join(s.ran, " "); got != tt.wantRan {
				t.Errorf("calls that ran = %q; want %q", got, tt.wantRan)
			}
			if tt.wantError == "" && result != chaos.ResultPass {
				t.Errorf("result = %s, %v; want a pass", result, err)
			}
			failure := cmp.Or(tt.wantFailure, chaos.ResultStopped)
			if tt.wantError != "" && (result != failure || !strings.Contains(err.Error(), tt.wantError) || (r.Attempt() != nil && r.Attempt().HasSucceeded)) {
				t.Errorf("result = %s, %v; want a stop with %q, and an incomplete action", result, err, tt.wantError)
			}
			caveats := strings.Join(c.caveats, "\n")
			if !strings.Contains(caveats, tt.wantCaveat) || (tt.wantCaveat == "" && strings.Contains(caveats, "in advance")) {
				t.Errorf("caveats = %q; want %q", caveats, tt.wantCaveat)
			}
			isWarning := func(line string) bool { return strings.HasPrefix(line, "warning: the command also changes") }
			if slices.ContainsFunc(c.progress, isWarning) != strings.Contains(tt.wantCaveat, "also changed") {
				t.Errorf("progress = %q; want a warning only for a change of other nodes", c.progress)
			}
			if saved := c.continuedRoll(t).Attempt(); saved != nil && tt.wantRan == "patch" && len(saved.Calls) != 1 {
				t.Errorf("saved calls = %+v; want only the call that ran", saved.Calls)
			}
		})
	}
}

func TestTimeoutsPauseARoll(t *testing.T) {
	for name, timeouts := range timeoutPatterns {
		for when, start := range timeoutStarts {
			simulate(t, name+" during the "+when, func(t *testing.T, c *simulation) {
				end := start + time.Minute
				c.during(start, end, timeouts)
				c.commandTime, c.command = 10*time.Second, func(*simulation, int) error {
					if isNow([2]time.Duration{start, end}) {
						t.Error("the command ran while the nodes could not be observed")
					}
					return nil
				}
				r := c.newRoll(patch)
				r.All = false
				r.SetLeft("cp-2")
				if result, err := c.run(t.Context(), r); result != chaos.ResultPass {
					t.Errorf("result = %s, %v; want a pass", result, err)
				}
				c.expectNoAccusation(t)
			})
		}
	}
}

func TestLastingTimeoutsStopARoll(t *testing.T) {
	for when, start := range map[string]time.Duration{"check": pollInterval / 2, "command": 3 * time.Second} {
		simulate(t, when, func(t *testing.T, c *simulation) {
			c.during(start, forever, timeoutPatterns["every node"])
			c.commandTime, c.command = 10*time.Second, rebootsInto(noChange)
			result, err := c.run(t.Context(), c.newRoll(reboot))
			if result == chaos.ResultPass || len(c.acted) > 0 || !strings.Contains(fmt.Sprint(err), "could not observe") {
				t.Errorf("result = %s, %v after %q; want no action, because the nodes could not be observed", result, err, c.acted)
			}
			c.expectNoAccusation(t)
		})
	}
}
