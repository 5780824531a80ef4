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
	mostWaiting = 1000             // events, for each listener
	lastWords   = 15 * time.Second // to deliver the events that are left when the monitor ends
)

// listener receives the events of a monitor, one at a time. If it hangs, the monitor goes on.
type listener struct {
	name    string
	streams *cli.Streams
	waiting chan report.MonitorEvent
	done    chan struct{}
	// giveUp makes handle return at once, nil if that is impossible.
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

// close waits until the remaining events are delivered, for at most lastWords.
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

// hookPauses are the times to wait after each failure of the --exec command; 0 gives up. The network can be down for as long
// as the VIP is, and a failover takes a minute.
var hookPauses = []time.Duration{5 * time.Second, 30 * time.Second, 2 * time.Minute, 0}

// newHook returns the listener that runs the --exec command for each event, and again if it fails.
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

// runHook runs a shell command with the event on its stdin, for at most the limit.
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
	if err == nil || errors.Is(err, exec.ErrWaitDelay) { // the command has ended; processes that it started can go on
		return nil
	}
	_ = child.End(cmd) // otherwise they would run beside the next try
	if ctx.Err() != nil {
		err = fmt.Errorf("timed out after %s", text.Setting(limit))
	}
	return errors.New(strings.TrimSuffix(err.Error()+": "+text.Short(child.Reason(said.String()), 200), ": "))
}
