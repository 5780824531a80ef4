package drillcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/drill/hostlock"
	"github.com/vipctl/vipctl/internal/util/child"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/runs"
)

// start runs the command for the node. It ends with ctx, but goes on if this process is killed.
func (t *turn) start(ctx context.Context, node cluster.Node) error {
	words := strings.Split(strings.ReplaceAll(strings.Join(t.Command, "\x00"), "{}", node.At()), "\x00")
	cmd, talosconfig := child.Command(ctx, words[0], words[1:]...), filepath.Join(t.dir, "talosconfig")
	config, err := t.w.Talosconfig.Only(node.At())
	log, noLog := os.OpenFile(commandLog(t.dir, node.Name), os.O_CREATE|os.O_APPEND|os.O_RDWR, 0o600)
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), "TALOSCONFIG="+talosconfig, ofRoll+"=1"), log, log
	if err = errors.Join(err, noLog, os.WriteFile(talosconfig, config, 0o600)); err == nil {
		err = errors.Join(t.w.machineLock.LendTo(cmd), cmd.Start())
	}
	if err != nil {
		return &chaos.RejectedError{Err: errors.Join(err, os.Remove(talosconfig))}
	}
	ended := make(chan error, 1)
	t.ended = ended
	go func() {
		err := cmd.Wait()
		if err != nil {
			var said child.Tail
			_, _ = log.Seek(0, io.SeekStart)
			_, _ = io.Copy(&said, log)
			err = fmt.Errorf("%w: %s", err, cmp.Or(text.Short(child.Reason(said.String()), 200), "no output"))
		}
		_, _ = log.Close(), os.Remove(talosconfig)
		ended <- err
	}()
	return nil
}

func commandLog(dir, node string) string { return filepath.Join(dir, node+".log") }

// refuseCommand refuses a drill while the command of a killed roll runs that an older release started. Those commands keep
// their log locked, and not the lock of this machine.
func refuseCommand(cluster string) error {
	for run, r := range rolls(runs.All(), cluster) {
		if r.Current == nil {
			continue
		}
		if log := commandLog(run.Path, r.Current.Name); hostlock.IsLocked(log) {
			return cli.WithHint(cli.Refusef("the command that run %s started for %s is still running", run.ID, r.Current.Name), "wait for the command to exit. Its output is in %s", log)
		}
	}
	return nil
}

// rolls yields those of the runs that are rolls of the cluster, the last one first.
func rolls(runIDs []string, cluster string) iter.Seq2[*runs.Run, rollRecord] {
	return func(yield func(*runs.Run, rollRecord) bool) {
		for _, id := range slices.Backward(runIDs) {
			var r rollRecord
			run, err := runs.Find(id)
			if err == nil && run.Roll(&r) == nil && r.Cluster == cluster && !yield(run, r) {
				return
			}
		}
	}
}
