package monitorcmd

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/util/child"
	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/report"
)

const (
	mostWaiting = 1000             // per subscriber
	lastWords   = 15 * time.Second // for delivering the queued events when the monitor stops
)

// subscriber handles the monitor's events one at a time in its own goroutine, so that a blocked handler does
// not block the monitor.
type listener struct {
	name    string
	streams *cli.Streams
	waiting chan report.MonitorEvent
	done    chan struct{}
	// abort makes the handler return immediately. It is nil if the handler cannot be canceled.
	giveUp context.CancelFunc
}

func newListener(name string, streams *cli.Streams, handle func(report.MonitorEvent)) *listener {
	l := &listener{name: name, streams: streams, waiting: make(chan report.MonitorEvent, mostWaiting), done: make(chan struct{})}
	go func() {
		defer close(l.done)
		for e := range l.waiting {
			handle(e)
		}
	}()
	return l
}

func (l *listener) send(e report.MonitorEvent) {
	select {
	case l.waiting <- e:
	default:
		l.streams.Errorf("warning: dropped an event because the queue for %s is full (%d events)", l.name, mostWaiting)
	}
}

// close waits up to shutdownTimeout for the queued events to be delivered.
func (l *listener) close() {
	close(l.waiting)
	select {
	case <-l.done:
	case <-time.After(lastWords):
		l.streams.Errorf("warning: some events were not delivered to %s before shutdown", l.name)
		if l.giveUp != nil {
			l.giveUp()
			<-l.done
		}
	}
}

// hookBackoffs are the delays after each failure of the --exec command, where 0 means giving up. The network
// may be down for as long as the VIP is, and a failover can take a minute.
var hookPauses = []time.Duration{5 * time.Second, 30 * time.Second, 2 * time.Minute, 0}

// newHook returns a subscriber that runs the --exec command for each event and retries on failure.
func newHook(command string, streams *cli.Streams) *listener {
	ctx, cancel := context.WithCancel(context.Background())
	l := newListener("--exec", streams, func(e report.MonitorEvent) {
		for _, wait := range hookPauses {
			err := runHook(ctx, command, time.Minute, e)
			switch {
			case err == nil || ctx.Err() != nil:
				return
			case wait == 0:
				streams.Errorf("warning: --exec command failed, dropping the event: %v", err)
			default:
				streams.Errorf("warning: --exec command failed, retrying in %s: %v", text.Setting(wait), err)
			}
			_ = pause.For(ctx, wait)
		}
	})
	l.giveUp = cancel
	return l
}

// runHook runs a shell command with the event on its stdin. The command is killed after timeout.
func runHook(ctx context.Context, command string, limit time.Duration, e report.MonitorEvent) error {
	input, err := json.Marshal(e)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	var said child.Tail
	cmd := child.Command(ctx, "sh", "-c", command)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = bytes.NewReader(append(input, '\n')), &said, &said
	cmd.WaitDelay = time.Second
	if err := cmd.Start(); err != nil {
		return err
	}
	err = cmd.Wait()
	if err == nil || errors.Is(err, exec.ErrWaitDelay) { // the command has exited, and its background processes may keep running
		return nil
	}
	_ = child.End(cmd) // kill leftover processes, which would otherwise overlap with the retry
	if ctx.Err() != nil {
		err = fmt.Errorf("timed out after %s", text.Setting(limit))
	}
	return errors.New(strings.TrimSuffix(err.Error()+": "+text.Short(child.Reason(said.String()), 200), ": "))
}
