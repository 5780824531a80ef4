package drillcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/vipctl/vipctl/internal/drill/clusterlock"
	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/internal/util/child"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// start runs the command for the node. It ends with ctx, but goes on if this process is killed.
func (t *turn) start(ctx context.Context, node cluster.Node) error {
	words := strings.Split(strings.ReplaceAll(strings.Join(t.Command, "\x00"), "{}", node.At()), "\x00")
	cmd, talosconfig := child.Command(ctx, words[0], words[1:]...), runstate.CommandTalosconfig(t.dir)
	config, err := t.w.Talosconfig.Only(node.At())
	log, noLog := os.OpenFile(runstate.CommandLog(t.dir, node.Name), os.O_CREATE|os.O_APPEND|os.O_RDWR, 0o600)
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), "TALOSCONFIG="+talosconfig, clusterlock.RollVariable+"=1"), log, log
	if err = errors.Join(err, noLog, os.WriteFile(talosconfig, config, 0o600)); err == nil {
		err = errors.Join(t.w.Lock.Host.LendTo(cmd), cmd.Start())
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
