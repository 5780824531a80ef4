package agentd

import (
	"context"
	"fmt"
	"io"
	"net"
	"runtime"
	"strings"
	"sync/atomic"
	"time"

	"github.com/vipctl/vipctl/internal/failover/agentlog"
	"github.com/vipctl/vipctl/internal/util/pause"
)

const (
	// socket is an abstract one (unix(7)). It belongs to the network namespace, which is that of the node, so it needs neither a
	// port nor a file.
	socket = "@vipctl-agent"
	// answerLimit is less than the limit of the readiness probe, so that the probe reports an agent that hangs.
	answerLimit = 2 * time.Second
)

// state is whether the agent is able to move the VIPs.
type state struct {
	now atomic.Pointer[agentlog.State]
}

func newState() *state {
	s := &state{}
	s.set(agentlog.State{At: time.Now(), Trouble: "the agent is starting"})
	return s
}

func (s *state) set(now agentlog.State) { s.now.Store(&now) }

// serve sends the state to everyone who connects to the socket, until ctx ends.
func (s *state) serve(ctx context.Context, socket string, log func(format string, args ...any)) {
	if runtime.GOOS != "linux" {
		return // it would be a file
	}
	l, err := net.Listen("unix", socket)
	if err != nil {
		log("failed to open the readiness socket (another agent may be running on this node): %v", err)
	}
	for err != nil {
		if pause.For(ctx, time.Second) != nil {
			return
		}
		l, err = net.Listen("unix", socket)
	}
	context.AfterFunc(ctx, func() { _ = l.Close() })
	for ctx.Err() == nil {
		c, err := l.Accept()
		if err != nil {
			_ = pause.For(ctx, time.Second) // for example because this process has too many open files
			continue
		}
		_ = c.SetDeadline(time.Now().Add(answerLimit))
		_, _ = io.WriteString(c, s.now.Load().String())
		_ = c.Close()
	}
}

// Ready asks the agent on this node whether it is able to move the VIPs. It returns the answer also as a sentence.
func Ready(ctx context.Context) (sentence string, isReady bool) { return ask(ctx, socket) }

func ask(ctx context.Context, socket string) (sentence string, isReady bool) {
	ctx, cancel := context.WithTimeout(ctx, answerLimit)
	defer cancel()
	c, err := new(net.Dialer).DialContext(ctx, "unix", socket)
	if err != nil {
		return fmt.Sprintf("no agent is running on this node: %v", err), false
	}
	defer func() { _ = c.Close() }()
	deadline, _ := ctx.Deadline()
	_ = c.SetDeadline(deadline)
	line, err := io.ReadAll(c)
	if err != nil {
		return fmt.Sprintf("the agent is not responding: %v", err), false
	}
	now, ok := agentlog.ParseState(string(line))
	_, sentence, _ = strings.Cut(string(line), " ") // without the time
	return sentence, ok && now.Trouble == ""
}
