// Package agentd runs the agent: its flags, log and metric, and the answer to whether it is ready. "vipctl agent" and
// vipctl-agent share it. The second is a program and an image of its own, because whoever controls the image controls the cluster:
// it has no package that the agent does not need.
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
	Ready                bool // ask the agent that runs on this node, instead of running one
}

// AddTo adds the flags to a command line.
func (o *Options) AddTo(flags interface {
	StringVar(p *string, name, value, usage string)
	BoolVar(p *bool, name string, value bool, usage string)
},
) {
	flags.StringVar(&o.Certificates, "certificates", "/system/secrets/etcd", "directory in which Talos stores the etcd client certificate")
	flags.StringVar(&o.Listen, "listen", "", "address to serve metrics on, such as :9634")
	flags.BoolVar(&o.Ready, "ready", false, "check whether the agent on this node is ready to move the VIPs (exit code 1 if not ready)")
}

// ListenError says that the address of --listen cannot be used.
type ListenError struct{ error }

// Hint says what to do.
func (ListenError) Hint() string {
	return "pass an address with an unused port to --listen, such as :9634"
}

// Run runs the agent of this node until ctx ends. It passes each line of the log to log.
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
	now := newState()
	go now.serve(ctx, socket, stamped)
	a := agent.Agent{
		Certificates: o.Certificates,
		Log:          stamped,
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
