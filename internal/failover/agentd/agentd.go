// Package agentd provides the agent's flags, logging, metric and readiness check. It is shared by "vipctl
// agent" and vipctl-agent.
//
// vipctl-agent is a separate program and image that contains only the packages the agent needs, because
// whoever controls the image controls the cluster.
package agentd

import (
	"context"
	"net"
	"net/http"
	"time"

	"github.com/vipctl/vipctl/internal/failover/agent"
	"github.com/vipctl/vipctl/internal/failover/agentlog"
)

// Options are the flags of the agent.
type Options struct {
	Certificates, Listen string
	Ready                bool // query the readiness of this node's running agent instead of starting an agent
	ResetConnections     bool
}

// RegisterFlags registers the flags with a flag set.
func (o *Options) RegisterFlags(flags interface {
	StringVar(p *string, name, value, usage string)
	BoolVar(p *bool, name string, value bool, usage string)
},
) {
	flags.StringVar(&o.Certificates, "certificates", "/system/secrets/etcd", "directory in which Talos stores the etcd client certificate")
	flags.StringVar(&o.Listen, "listen", "", "address to serve metrics on, such as :9634")
	flags.BoolVar(&o.ResetConnections, "reset-connections", false,
		"reset stale Kubernetes API connections after a VIP move (requires NET_RAW and writes to etcd); "+
			"with NET_ADMIN, also close this node's connections to a dead node")
	flags.BoolVar(&o.Ready, "ready", false, "check whether the agent on this node is ready to move the VIPs (exit code 1 if not ready)")
}

// ListenError is returned when the --listen address cannot be bound.
type ListenError struct{ error }

// Hint returns a suggested fix.
func (ListenError) Hint() string {
	return "pass an address with an unused port to --listen, such as :9634"
}

// Run runs this node's agent until ctx is canceled and the stop delay has passed. It calls log for each log line.
func Run(ctx context.Context, o Options, log func(format string, args ...any)) error {
	var moves histogram
	if o.Listen != "" {
		l, err := net.Listen("tcp", o.Listen)
		if err != nil {
			return ListenError{err}
		}
		server := &http.Server{Handler: &moves, ReadHeaderTimeout: 10 * time.Second}
		go func() { _ = server.Serve(l) }()
		defer func() { _ = server.Close() }()
	}
	stamped := func(format string, args ...any) {
		log(time.Now().UTC().Format("2006-01-02T15:04:05.000Z ")+format, args...)
	}
	ctx = withStopDelay(ctx, stamped)
	now := newState()
	go now.serve(ctx, socket, stamped)
	a := agent.Agent{
		Certificates:     o.Certificates,
		ResetConnections: o.ResetConnections,
		Log:              stamped,
		Moved: func(m agentlog.Move) {
			moves.observe(m.Gone)
			log("%s", m)
		},
		Changed: func(s agentlog.State) {
			now.set(s)
			log("%s", s)
		},
	}
	a.Run(ctx)
	return nil
}
