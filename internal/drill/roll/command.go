package roll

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
	"github.com/vipctl/vipctl/internal/util/statefile"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// startCommand starts the roll's command for the node. The command is terminated when ctx is done, but keeps
// running if this process is killed.
func (t *step) startCommand(ctx context.Context, node cluster.Node) error {
	argv := strings.Split(strings.ReplaceAll(strings.Join(t.Command, "\x00"), "{}", node.At()), "\x00")
	cmd, talosconfig := child.Command(ctx, argv[0], argv[1:]...), runstate.CommandTalosconfigPath(t.dir)
	config, err := t.env.Talosconfig.Only(node.At())
	log, logErr := statefile.OpenFile(runstate.CommandLogPath(t.dir, node.Name), os.O_CREATE|os.O_APPEND|os.O_RDWR, 0o600)
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), "TALOSCONFIG="+talosconfig, clusterlock.RollVariable+"=1"), log, log
	if err = errors.Join(err, logErr, statefile.Write(talosconfig, config, 0o600)); err == nil {
		err = errors.Join(t.env.Lock.Host.LendTo(cmd), cmd.Start())
	}
	if err != nil {
		return &chaos.RejectedError{Err: errors.Join(err, os.Remove(talosconfig))}
	}
	ended := make(chan error, 1)
	t.commandDone = ended
	go func() {
		err := cmd.Wait()
		if err != nil {
			var output child.Tail
			_, _ = log.Seek(0, io.SeekStart)
			_, _ = io.Copy(&output, log)
			err = fmt.Errorf("%w: %s", err, cmp.Or(text.Truncate(child.FailureReason(output.String()), 200), "no output"))
		}
		_, _ = log.Close(), os.Remove(talosconfig)
		ended <- err
	}()
	return nil
}
