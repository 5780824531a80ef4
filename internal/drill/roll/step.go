package roll

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/vipctl/vipctl/internal/drill/drillenv"
	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/runs"
)

// step holds the state of a roll while it processes one node.
type step struct {
	*Roll
	env         *drillenv.Env
	dir         string     // the run directory
	commandDone chan error // receives the command's exit error; nil unless the command is running
	commandErr  error      // the error to report if the command failed
	incomplete  error      // why the node is not done although the cluster has recovered
	waitStart   time.Time  // when the wait for recovery began
}

// rollNode reboots one node, or runs the command for it, and waits for recovery. The node is done if the
// result is a pass.
func (r *Roll) rollNode(ctx context.Context, w *drillenv.Env, run *runs.Run, d chaos.Drill) (out chaos.Outcome) {
	t := &step{Roll: r, env: w, dir: run.Path}
	running, end := context.WithCancel(context.WithoutCancel(ctx)) // Ctrl-C does not terminate the command
	if len(r.Command) > 0 {
		d.Mode.New = func(target chaos.Target) (chaos.Fault, error) {
			return chaos.Fault{Inject: func(context.Context) error { return t.startCommand(running, target.Node) }}, nil
		}
	}
	standBy := d.World.StandBy
	d.World.StandBy = func(ctx context.Context, d chaos.Drill, before chaos.State, target cluster.Node) (func(), error) {
		r.Current = before.Snapshot.Node(target.Name)
		if len(r.Command) > 0 { // a reboot proves nothing until the command has succeeded
			r.Current = nil
		}
		if err := run.KeepRoll(r.Progress); err != nil {
			return nil, runstate.WrapSaveError(err)
		}
		return standBy(ctx, d, before, target)
	}
	d.World.Whole = t.checkRecovered
	for range 5 { // retry the baseline, because one lost probe must not end a roll
		out = d.Run(ctx)
		if refused, ok := errors.AsType[*chaos.RefusedError](out.Err); !ok || refused.Guard != chaos.GuardBaseline {
			break
		}
	}
	end()
	if t.commandDone != nil {
		<-t.commandDone //nolint:errcheck // the command's log has the details
	}
	out = t.finish(d, out)
	r.saveProgress(run)
	return out
}

// checkRecovered queries the cluster and returns an error that explains why the roll cannot proceed to the
// next node yet. If further waiting cannot help, it returns nil and stores the reason in t.incomplete.
func (t *step) checkRecovered(ctx context.Context, before chaos.State, target string, _ bool) (now chaos.State, err error) {
	if t.waitStart.IsZero() {
		t.waitStart = time.Now()
	}
	select {
	case err := <-t.commandDone:
		if t.commandDone = nil; err == nil {
			t.Current = before.Snapshot.Node(target)
		} else {
			t.commandErr = usererr.WithHint(fmt.Errorf("the command failed: %w", err), "the command's output is in %s", runstate.CommandLogPath(t.dir, target))
		}
	default:
	}
	if now, err = t.env.CheckRecovered(ctx, before, target, false); err != nil {
		return now, err
	}
	node := now.Snapshot.Node(target)
	if node == nil {
		return now, errors.New(target + " is no longer in the node list")
	}
	t.recordVersions(before.Snapshot.Node(target), node)
	mustStop := t.commandErr != nil || time.Since(t.waitStart) > t.NodeTimeout
	switch {
	case t.commandDone != nil:
		t.incomplete = errors.New("the command is still running")
	case t.commandErr != nil:
		t.incomplete = t.commandErr
	case !t.NoReboot && !chaos.HasBooted(before.Snapshot, now.Snapshot, target):
		t.incomplete = errors.New(target + " has not rebooted (add --no-reboot if the command is not meant to reboot the node)")
	default:
		t.incomplete = t.checkVersion(node)
		mustStop = mustStop || node.Version.Known()
	}
	if t.incomplete == nil || !mustStop {
		return now, t.incomplete
	}
	if name := before.Snapshot.Node(target).InKubernetes(); t.env.Kube.Cordoned(ctx, runstate.NodeAddresses(now.Snapshot), name) {
		t.incomplete = fmt.Errorf("%w. %s is still cordoned, possibly because draining the node timed out. To uncordon the node, run: kubectl uncordon %s", t.incomplete, target, text.ShellQuote(name))
	}
	return now, nil
}

// finish adjusts the drill's outcome so that the result is a pass if the node is done, and updates the
// progress of the roll.
func (t *step) finish(d chaos.Drill, out chaos.Outcome) chaos.Outcome {
	hasRecovered := out.Phase == chaos.Recovered && !out.SplitBrain
	switch {
	case hasRecovered && t.incomplete == nil:
		out.Result, out.Err = chaos.ResultPass, nil
		t.Done, t.Left, t.Current = append(t.Done, d.Target), t.Left[1:], nil
	case hasRecovered:
		out.Result, out.Err = chaos.ResultStopped, t.incomplete
	case out.Result == chaos.ResultRefused && d.Round > 1:
		out.Result = chaos.ResultStopped
	}
	if !hasRecovered {
		out.Err = errors.Join(out.Err, t.commandErr)
	}
	out.Target = d.Target // even if the drill ended before selecting a target
	return out
}
