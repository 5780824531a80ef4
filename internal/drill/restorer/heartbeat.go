package restorer

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/power"
	"github.com/vipctl/vipctl/pkg/runs"
)

// heartbeat is the parent's connection to a child process.
type heartbeat struct {
	restorer   PowerRestorer
	secrets    []string
	child      io.WriteCloser       // the child's stdin
	controller *chaos.TrackedSwitch // the power controller as the parent uses it

	finalLine chan string
	stopped   chan struct{}
}

// startHeartbeat starts a child process, and returns once the child has queried the power controller. It then sends
// heartbeats in the background until stop is called.
func startHeartbeat(ctx context.Context, u runstate.Undo, run *runs.Run, controller *chaos.TrackedSwitch, secrets []string) (*heartbeat, error) {
	password, err := u.Power.Password()
	if err != nil {
		return nil, err
	}
	h := &heartbeat{
		restorer:   PowerRestorer{Undo: u, Password: password, RunDir: run.Path},
		secrets:    secrets,
		controller: controller,
		finalLine:  make(chan string, 1),
		stopped:    make(chan struct{}),
	}
	if h.child, err = spawn(ctx, h.restorer, secrets); err != nil {
		return nil, err
	}
	go h.run()
	return h, nil
}

func (h *heartbeat) run() {
	defer close(h.stopped)
	for tick := time.Tick(chaos.SignOfLife); ; {
		select {
		case line := <-h.finalLine:
			h.send(line)
			_ = h.child.Close()
			return
		case <-tick:
			if h.controller.HasCut() {
				h.send(chaos.MessageCutComplete)
			} else {
				h.send("")
			}
		}
	}
}

// send writes a line to the child. If the child was killed, send starts a replacement and writes the line again.
func (h *heartbeat) send(line string) {
	if _, err := fmt.Fprintln(h.child, line); err == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), power.Timeout)
	defer cancel()
	if replacement, err := spawn(ctx, h.restorer, h.secrets); err == nil {
		_ = h.child.Close()
		h.child = replacement
		_, _ = fmt.Fprintln(h.child, line)
	}
}

// stop sends a final line and closes the child's stdin. Later calls have no effect. h is nil if there is no child.
func (h *heartbeat) stop(finalLine string) {
	if h == nil {
		return
	}
	select {
	case h.finalLine <- finalLine:
	default:
	}
	<-h.stopped
}
