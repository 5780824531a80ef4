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
	// socket is the name of an abstract Unix socket (unix(7)). The socket belongs to the node's network
	// namespace, so it needs neither a port nor a file.
	socket = "@vipctl-agent"
	// responseTimeout is shorter than the timeout of the Kubernetes readiness probe, so that the probe can
	// report a hung agent.
	responseTimeout = 2 * time.Second
)

// state holds the agent's current readiness.
type state struct {
	current atomic.Pointer[agentlog.State]
}

func newState() *state {
	s := &state{}
	s.set(agentlog.State{At: time.Now(), Problem: "the agent is starting"})
	return s
}

func (s *state) set(now agentlog.State) { s.current.Store(&now) }

// serve writes the state to every client that connects to the socket, until ctx is canceled. The socket is closed
// when serve returns.
func (s *state) serve(ctx context.Context, socket string, log func(format string, args ...any)) {
	if runtime.GOOS != "linux" {
		return // other systems have no abstract sockets and would create a file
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
	go s.respond(ctx, l)
	<-ctx.Done()
	_ = l.Close()
}

func (s *state) respond(ctx context.Context, l net.Listener) {
	for ctx.Err() == nil {
		c, err := l.Accept()
		if err != nil {
			_ = pause.For(ctx, time.Second) // for example because this process has too many open files
			continue
		}
		_ = c.SetDeadline(time.Now().Add(responseTimeout))
		_, _ = io.WriteString(c, s.current.Load().String())
		_ = c.Close()
	}
}

// QueryLocalReadiness queries whether the agent on this node is able to move the VIPs. It also returns a message that
// describes the result.
func QueryLocalReadiness(ctx context.Context) (message string, isReady bool) {
	return queryReadiness(ctx, socket)
}

func queryReadiness(ctx context.Context, socket string) (message string, isReady bool) {
	ctx, cancel := context.WithTimeout(ctx, responseTimeout)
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
	_, message, _ = strings.Cut(string(line), " ") // strip the timestamp
	return message, ok && now.Problem == ""
}
