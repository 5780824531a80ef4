package roll

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/adrg/xdg"
	"github.com/spf13/cobra"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/cli/factory"
	"github.com/vipctl/vipctl/internal/cli/factory/factorytest"
	"github.com/vipctl/vipctl/internal/drill/clusterlock"
	"github.com/vipctl/vipctl/internal/drill/drillenv"
	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/internal/observer"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/runs"
	"github.com/vipctl/vipctl/pkg/talos"
	"github.com/vipctl/vipctl/pkg/talos/talostest"
)

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == killedRoll {
		rollAndDie(os.Args[2:])
	}
	factorytest.Main(m)
}

// healthyCluster returns the state of a three-node cluster in which one node owns the VIP.
func healthyCluster(t *testing.T) (now chaos.State) {
	t.Helper()
	data, err := os.ReadFile("../../../pkg/checks/testdata/snapshots/healthy.json")
	if err != nil {
		t.Fatal(err)
	}
	if now.Snapshot, err = cluster.Parse(data); err != nil {
		t.Fatal(err)
	}
	now.Owner = checks.Assess(now.Snapshot).VIPs[0].Owner
	return now
}

func TestRollOrdersNodes(t *testing.T) {
	now := healthyCluster(t)
	names := []string{}
	for _, n := range now.Snapshot.Nodes {
		names = append(names, n.Name)
	}
	other := names[(slices.Index(names, now.Owner)+1)%3]
	booted := *now.Snapshot.Node(other)
	booted.BootID, booted.Kernel = cluster.Fact[string]{}, cluster.Fact[cluster.Kernel]{}
	booted.BootTime.Value = booted.BootTime.Value.Add(-time.Hour)
	for name, tt := range map[string]struct {
		opts               Roll
		wantDone, wantLeft int
	}{
		"all": {opts: Roll{All: true}, wantLeft: 3},
		"a node listed by both name and address": {
			opts: Roll{
				Progress: runstate.Progress{Left: []string{now.Owner, other, now.Snapshot.Node(other).At()}},
			},
			wantLeft: 2,
		},
		"the interrupted node has since rebooted": {
			opts:     Roll{Progress: runstate.Progress{Left: names, Current: &booted}},
			wantDone: 1,
			wantLeft: 2,
		},
		"a command that reboots no node": {
			opts: Roll{
				Progress: runstate.Progress{Left: names, Current: &booted, NoReboot: true},
			},
			wantLeft: 3,
		},
		"the interrupted node has not rebooted": {
			opts: Roll{
				Progress: runstate.Progress{Left: names, Current: now.Snapshot.Node(other)},
			},
			wantLeft: 3,
		},
		"the last node has already rebooted": {
			opts:     Roll{Progress: runstate.Progress{Left: []string{other}, Current: &booted}},
			wantDone: 1,
		},
	} {
		o := tt.opts
		if err := o.OrderNodes(checks.Assess(now.Snapshot)); err != nil {
			t.Errorf("%s: OrderNodes() = %v", name, err)
		}
		if len(o.Done) != tt.wantDone || len(o.Left) != tt.wantLeft {
			t.Errorf("%s: done %v, left %v; want %d and %d nodes", name, o.Done, o.Left, tt.wantDone, tt.wantLeft)
		}
		if len(o.Left) > 0 && o.Left[len(o.Left)-1] != now.Owner {
			t.Errorf("%s: left %v; want the owner %s last", name, o.Left, now.Owner)
		}
		if o.Done == nil {
			t.Errorf("%s: done is null in JSON; want a list", name)
		}
		if tt.wantDone > 0 && o.Current != nil {
			t.Errorf("%s: %s is still marked as in progress and would be processed twice", name, o.Current.Name)
		}
	}
	withRemovedNode := Roll{Continue: true, Progress: runstate.Progress{Left: []string{"cp-9", other}}}
	if err := withRemovedNode.OrderNodes(checks.Assess(now.Snapshot)); err != nil || !slices.Equal(withRemovedNode.Left, []string{other}) {
		t.Errorf("a node was removed since the roll began: left %v, %v; want %s", withRemovedNode.Left, err, other)
	}
	o := Roll{Progress: runstate.Progress{Left: []string{"cp-9"}}}
	if _, unknown := errors.AsType[*checks.UnknownNameError](o.OrderNodes(checks.Assess(now.Snapshot))); !unknown {
		t.Error("OrderNodes with an unknown node did not return an UnknownNameError")
	}
}

// A roll that is refused at its first node can be resumed with --continue. A dry run leaves nothing to
// resume.
func TestRollCanBeContinuedFromTheStart(t *testing.T) {
	defer func(home string) { xdg.StateHome = home }(xdg.StateHome)
	xdg.StateHome = t.TempDir()
	for _, isDry := range []bool{false, true} {
		run, err := runs.Begin()
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = run.Close() }()
		o := &Roll{Options: drillenv.Options{DryRun: isDry}, Progress: runstate.Progress{Left: []string{"cp-1", "cp-2"}}}
		refused := errors.New("the VIP has no owner")
		out := o.rollNode(t.Context(), &drillenv.Env{}, run, chaos.Drill{DryRun: isDry, Round: 1, Target: "cp-1", World: chaos.World{
			Look:    func(context.Context) (chaos.State, error) { return chaos.State{}, refused },
			Journal: func(chaos.Event) error { return nil },
		}})
		var saved runstate.Progress
		err = run.Roll(&saved)
		if out.Target != "cp-1" || out.Result != chaos.ResultRefused {
			t.Errorf("dry run %t: %q is %s; want cp-1 refused", isDry, out.Target, out.Result)
		}
		if isDry != errors.Is(err, fs.ErrNotExist) {
			t.Errorf("dry run %t: reading the progress = %v; want a missing file only after a dry run", isDry, err)
		}
		if !isDry && len(saved.Left) != 2 {
			t.Errorf("saved progress = %+v, %v; want both nodes left", saved, err)
		}
	}
}

// A split brain takes precedence over a stopped roll.
func TestRollReportsTwoOwners(t *testing.T) {
	defer func(home string) { xdg.StateHome = home }(xdg.StateHome)
	xdg.StateHome = t.TempDir()
	run, err := runs.Begin()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = run.Close() }()
	out := (&Roll{}).rollNode(t.Context(), &drillenv.Env{}, run, chaos.Drill{Round: 2, World: chaos.World{
		Look:    func(context.Context) (chaos.State, error) { return chaos.State{}, chaos.ErrSplitBrain },
		Journal: func(chaos.Event) error { return nil },
	}})
	if out.Result != chaos.ResultSplitBrain {
		t.Errorf("the result of the second step is %s; want splitBrain", out.Result)
	}
}

// A node is done only if its command succeeded and the cluster has recovered.
func TestRollStepResult(t *testing.T) {
	failed := errors.New("the command failed")
	for name, tt := range map[string]struct {
		outcome                chaos.Outcome
		incomplete, commandErr error
		want                   chaos.Result
		wantLeft               int
	}{
		"the node rebooted and recovered": {
			outcome:  chaos.Outcome{Phase: chaos.Recovered, Result: chaos.ResultInconclusive},
			want:     chaos.ResultPass,
			wantLeft: 1,
		},
		"the node has not rebooted": {
			outcome:    chaos.Outcome{Phase: chaos.Recovered},
			incomplete: errors.New("cp-1 has not rebooted"),
			want:       chaos.ResultStopped,
			wantLeft:   2,
		},
		"the node did not recover": {
			outcome:  chaos.Outcome{Phase: chaos.NotRecovered, Result: chaos.ResultNotRecovered},
			want:     chaos.ResultNotRecovered,
			wantLeft: 2,
		},
		"the node's command failed": {
			outcome:    chaos.Outcome{Phase: chaos.Recovered},
			incomplete: failed,
			commandErr: failed,
			want:       chaos.ResultStopped,
			wantLeft:   2,
		},
		"the command failed and the node did not recover": {
			outcome:    chaos.Outcome{Phase: chaos.NotRecovered, Result: chaos.ResultNotRecovered},
			incomplete: failed,
			commandErr: failed,
			want:       chaos.ResultNotRecovered,
			wantLeft:   2,
		},
		"the command failed and two nodes owned the VIP": {
			outcome:    chaos.Outcome{Phase: chaos.Recovered, Result: chaos.ResultSplitBrain, SplitBrain: true},
			incomplete: failed,
			commandErr: failed,
			want:       chaos.ResultSplitBrain,
			wantLeft:   2,
		},
		"the command cannot start": {
			outcome:  chaos.Outcome{Phase: chaos.Refused, Result: chaos.ResultRefused, FaultAt: time.Second},
			want:     chaos.ResultStopped,
			wantLeft: 2,
		},
		"another node went down": {
			outcome:  chaos.Outcome{Phase: chaos.Refused, Result: chaos.ResultRefused},
			want:     chaos.ResultStopped,
			wantLeft: 2,
		},
		"Ctrl-C just before the step": {
			outcome:  chaos.Outcome{Phase: chaos.Aborted, Result: chaos.ResultInterrupted},
			want:     chaos.ResultInterrupted,
			wantLeft: 2,
		},
	} {
		o := &Roll{Progress: runstate.Progress{Left: []string{"cp-1", "cp-2"}, Current: &cluster.Node{Name: "cp-1"}}}
		s := &step{Roll: o, incomplete: tt.incomplete, commandErr: tt.commandErr}
		out := s.finish(chaos.Drill{Round: 2, Target: "cp-1"}, tt.outcome)
		if tt.commandErr != nil && !errors.Is(out.Err, tt.commandErr) {
			t.Errorf("%s: error = %v; want it to wrap the command's error", name, out.Err)
		}
		isDone := tt.wantLeft == 1
		if out.Result != tt.want || len(o.Left) != tt.wantLeft || (o.Current == nil) != isDone {
			t.Errorf("%s: %s, left %v, in progress %v; want %s and %d left",
				name, out.Result, o.Left, o.Current, tt.want, tt.wantLeft)
		}
	}
}

// A failed upgrade can leave its node down. A later manual boot must not count as a completed upgrade.
func TestRollRecordsCommandExitDuringRecovery(t *testing.T) {
	h := factorytest.New(t, func(f *factory.Factory) *cobra.Command { return f.ConfigureRoot(&cobra.Command{Use: "vipctl"}) })
	h.F.Flags.Timeout = 5 * time.Second
	h.SetUpCluster()
	o, err := h.F.NewObserver(observer.CollectOptions{Facts: talos.Agents, QueueIfAdmin: true})
	if err != nil {
		t.Fatal(err)
	}
	w := drillenv.New(o, nil)
	if err := w.SelectVIPs(t.Context(), true); err != nil {
		t.Fatal(err)
	}
	assessment, err := w.Collect(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, exitErr := range []error{nil, errors.New("exit status 1")} {
		exited := make(chan error, 1)
		exited <- exitErr
		s := &step{Roll: &Roll{}, env: w, commandDone: exited}
		_, err := s.checkRecovered(t.Context(), chaos.State{Snapshot: assessment.Snapshot}, "cp-2", false)
		if err == nil {
			t.Errorf("command exited with %v: checkRecovered() = nil; want an error", exitErr)
		}
		hasFailed := exitErr != nil
		if (s.commandErr != nil) != hasFailed {
			t.Errorf("command exited with %v: commandErr = %v", exitErr, s.commandErr)
		}
		if (s.Current == nil) != hasFailed {
			t.Errorf("command exited with %v: Current = %v; want nil only after a failure", exitErr, s.Current)
		}
	}
}

// newCommandRoll returns a roll that runs script, with its own run directory, on a cluster that consists of cp-1.
func newCommandRoll(t *testing.T, script string) (o *Roll, run *runs.Run, snapshot *cluster.Snapshot) {
	t.Helper()
	run, err := runs.Begin()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = run.Close() })
	cp1 := cluster.Node{Name: "cp-1", Cluster: cluster.Got("cluster of " + t.Name())}
	snapshot = &cluster.Snapshot{Nodes: []cluster.Node{cp1}}
	o = &Roll{Progress: runstate.Progress{Cluster: runstate.ClusterID(snapshot), Current: &cp1, Command: []string{"sh", "-c", script}}}
	return o, run, snapshot
}

// The command's talosconfig targets only its node and is deleted when the command exits.
func TestRollCommand(t *testing.T) {
	defer func(home string) { xdg.StateHome = home }(xdg.StateHome)
	xdg.StateHome = t.TempDir()
	o, run, snapshot := newCommandRoll(t, `grep -c cp-1 "$TALOSCONFIG"; cat; echo bye {} $VIPCTL_ROLL; exit 4`)
	cfg, err := talos.Load(talos.Options{Talosconfig: talostest.New(t).WriteTalosconfig(time.Hour, "10.5.0.2", "10.5.0.3")})
	if err != nil {
		t.Fatal(err)
	}
	lock, err := clusterlock.AcquireHostLock(snapshot, netip.Addr{})
	if err != nil {
		t.Fatal(err)
	}
	defer lock.Release()
	s := &step{Roll: o, env: &drillenv.Env{Observer: &observer.Observer{Talosconfig: cfg}, Lock: &clusterlock.Lock{Host: lock}}, dir: run.Path}
	if err := s.startCommand(t.Context(), snapshot.Nodes[0]); err != nil {
		t.Fatal(err)
	}
	if err := <-s.commandDone; err == nil || err.Error() != "exit status 4: bye cp-1 1" {
		t.Errorf("command error = %v; want its exit code and last output line", err)
	}
	if output, _ := os.ReadFile(runstate.CommandLogPath(run.Path, "cp-1")); string(output) != "1\nbye cp-1 1\n" {
		t.Errorf("command output = %q; want a talosconfig that names the node, and empty stdin", output)
	}
	if _, err := os.Stat(filepath.Join(run.Path, "talosconfig")); err == nil {
		t.Error("the talosconfig still exists after the command exited")
	}
}

// killedRoll is the argument that makes the test binary start the command of a roll and then send itself SIGKILL.
const killedRoll = "killed-roll"

func rollAndDie(args []string) {
	talosconfig, record, dir := args[0], args[1], args[2]
	o := &Roll{}
	cfg, err := talos.Load(talos.Options{Talosconfig: talosconfig})
	if err := errors.Join(err, json.Unmarshal([]byte(record), &o.Progress)); err != nil {
		panic(err)
	}
	lock, err := clusterlock.AcquireHostLock(&cluster.Snapshot{Nodes: []cluster.Node{*o.Current}}, netip.Addr{})
	if err != nil {
		panic(err)
	}
	w := &drillenv.Env{Observer: &observer.Observer{Talosconfig: cfg}, Lock: &clusterlock.Lock{Host: lock}}
	if err := (&step{Roll: o, env: w, dir: dir}).startCommand(context.Background(), *o.Current); err != nil {
		panic(err)
	}
	self, _ := os.FindProcess(os.Getpid())
	_ = self.Kill()
	select {}
}

// A command keeps running if vipctl is killed. Until the command exits, no user of this host can disrupt
// another node, regardless of the state directory and of which files the command has closed.
func TestRollCommandHoldsLockAfterVipctlIsKilled(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("on Windows, a lock is released when its process exits")
	}
	defer func(home string) { xdg.StateHome = home }(xdg.StateHome)
	config := talostest.New(t).WriteTalosconfig(time.Hour, "10.5.0.2", "10.5.0.3")
	for name, closing := range map[string]string{"nothing": "", "its output": "exec >/dev/null 2>&1", "descriptor 3, as ssh does,": "exec 3>&-"} {
		own := t.TempDir()
		xdg.StateHome = own
		exitFile := filepath.Join(own, "go on")
		o, run, snapshot := newCommandRoll(t, closing+"\nwhile ! test -e '"+exitFile+"'; do sleep 0.05; done # {}")
		record, err := json.Marshal(o.Progress)
		if err := errors.Join(err, run.KeepRoll(o.Progress)); err != nil {
			t.Fatal(err)
		}
		killed := exec.CommandContext(t.Context(), os.Args[0], killedRoll, config, string(record), run.Path)
		if out, err := killed.CombinedOutput(); killed.ProcessState.Exited() {
			t.Fatalf("%v, %s", err, out)
		}
		for _, xdg.StateHome = range []string{own, t.TempDir()} {
			if lock, err := clusterlock.AcquireHostLock(snapshot, netip.Addr{}); err == nil {
				lock.Release()
				t.Errorf("the command closed %s and is still running, but the host lock was released", name)
			} else if cli.CodeOf(err) != cli.ExitRefused {
				t.Errorf("AcquireHostLock = %v; want a refusal", err)
			}
		}
		xdg.StateHome = own
		if err := os.WriteFile(exitFile, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		await(t, func() error {
			lock, err := clusterlock.AcquireHostLock(snapshot, netip.Addr{})
			if err != nil {
				return err
			}
			if lock.Release(); !strings.Contains(lock.DeadHolder, fmt.Sprintf("(PID %d,", killed.ProcessState.Pid())) {
				t.Errorf("DeadHolder = %q; want the killed roll, which identifies its Lease", lock.DeadHolder)
			}
			return nil
		})
		if _, err := os.Stat(filepath.Join(run.Path, "talosconfig")); err == nil {
			t.Error("the talosconfig of the exited command still exists after the lock was reacquired")
		}
	}
}

// await waits until ok returns nil.
func await(t *testing.T, ok func() error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	for err := ok(); err != nil; err = ok() {
		select {
		case <-ctx.Done():
			t.Fatal(errors.Join(ctx.Err(), err))
		case <-time.After(100 * time.Millisecond):
		}
	}
}
