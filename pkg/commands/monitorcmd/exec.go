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
	maxQueuedEvents = 1000             // per subscriber
	shutdownTimeout = 15 * time.Second // for delivering the queued events when the monitor stops
)

// subscriber handles the monitor's events one at a time in its own goroutine, so that a blocked handler does
// not block the monitor.
type subscriber struct {
	name    string
	streams *cli.Streams
	queue   chan report.MonitorEvent
	done    chan struct{}
	// abort makes the handler return immediately. It is nil if the handler cannot be canceled.
	abort context.CancelFunc
}

func newSubscriber(name string, streams *cli.Streams, handle func(report.MonitorEvent)) *subscriber {
	l := &subscriber{name: name, streams: streams, queue: make(chan report.MonitorEvent, maxQueuedEvents), done: make(chan struct{})}
	go func() {
		defer close(l.done)
		for e := range l.queue {
			handle(e)
		}
	}()
	return l
}

func (l *subscriber) send(e report.MonitorEvent) {
	select {
	case l.queue <- e:
	default:
		l.streams.Errorf("warning: dropped an event because the queue for %s is full (%d events)", l.name, maxQueuedEvents)
	}
}

// close waits up to shutdownTimeout for the queued events to be delivered.
func (l *subscriber) close() {
	close(l.queue)
	select {
	case <-l.done:
	case <-time.After(shutdownTimeout):
		l.streams.Errorf("warning: some events were not delivered to %s before shutdown", l.name)
		if l.abort != nil {
			l.abort()
			<-l.done
		}
	}
}

// hookBackoffs are the delays after each failure of the --exec command, where 0 means giving up. The network
// may be down for as long as the VIP is, and a failover can take a minute.
var hookBackoffs = []time.Duration{5 * time.Second, 30 * time.Second, 2 * time.Minute, 0}

// newHook returns a subscriber that runs the --exec command for each event and retries on failure.
func newHook(command string, streams *cli.Streams) *subscriber {
	ctx, cancel := context.WithCancel(context.Background())
	l := newSubscriber("--exec", streams, func(e report.MonitorEvent) {
		for _, wait := range hookBackoffs {
			err := runHook(ctx, command, time.Minute, e)
			switch {
			case err == nil || ctx.Err() != nil:
				return
			case wait == 0:
				streams.Errorf("warning: --exec command failed, dropping the event: %v", err)
			default:
				streams.Errorf("warning: --exec command failed, retrying in %s: %v", text.ExactDuration(wait), err)
			}
			_ = pause.For(ctx, wait)
		}
	})
	l.abort = cancel
	return l
}

// runHook runs a shell command with the event on its stdin. The command is killed after timeout.
func runHook(ctx context.Context, command string, timeout time.Duration, e report.MonitorEvent) error {
	input, err := json.Marshal(e)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var output child.Tail
	cmd := child.Command(ctx, "sh", "-c", command)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = bytes.NewReader(append(input, '\n')), &output, &output
	cmd.WaitDelay = time.Second
	if err := cmd.Start(); err != nil {
		return err
	}
	err = cmd.Wait()
	if err == nil || errors.Is(err, exec.ErrWaitDelay) { // the command has exited, and its background processes may keep running
		return nil
	}
	_ = child.Kill(cmd) // kill leftover processes, which would otherwise overlap with the retry
	if ctx.Err() != nil {
		err = fmt.Errorf("timed out after %s", text.ExactDuration(timeout))
	}
	return errors.New(strings.TrimSuffix(err.Error()+": "+text.Truncate(child.FailureReason(output.String()), 200), ": "))
}
