package lab

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/vipctl/vipctl/pkg/lab/truth"
)

// Options describe how a lab is started. Spec describes the lab itself.
type Options struct {
	// Progress, if not nil, is called with a message for each startup step.
	Progress func(line string)
	// Timeout limits how long Up waits for the lab to become ready. Zero means one minute.
	Timeout time.Duration
	// Bound stops the lab when the calling process exits for any reason.
	Bound bool
}

// File descriptors that the supervisor inherits.
const (
	listenerFD = 3
	lifelineFD = 4
)

// supervisorArgs are the supervisor's arguments.
type supervisorArgs struct {
	Spec Spec `json:"spec"`
	// Visible lists the paths that the mount for the lab's files must not hide.
	Visible []string `json:"visible"`
}

// encodeSupervisorArgs returns the supervisor's arguments as JSON. They keep the caller's working directory,
// home directory and binaries visible in the lab.
func encodeSupervisorArgs(spec Spec) (string, error) {
	args := supervisorArgs{Spec: spec}
	for _, find := range []func() (string, error){os.Getwd, os.UserHomeDir, os.Executable} {
		if path, err := find(); err == nil {
			args.Visible = append(args.Visible, path)
		}
	}
	args.Visible = append(args.Visible, spec.KubeAPIServer, spec.Agent)
	data, err := json.Marshal(args)
	return string(data), err
}

// supervisorEnv returns the environment for the supervisor and the nodes. Only Go runtime settings are
// inherited, because other variables, such as proxy settings, could change the lab's behavior.
func supervisorEnv() []string {
	env := []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin"}
	for _, key := range []string{"GODEBUG", "GOGC", "GOMEMLIMIT", "GOTRACEBACK", "GORACE", "GOCOVERDIR"} {
		if v, ok := os.LookupEnv(key); ok {
			env = append(env, key+"="+v)
		}
	}
	return env
}

// Up starts a lab and waits until every node has booted and every VIP with an eligible node has an owner. If
// Up fails, it leaves nothing behind.
func Up(ctx context.Context, spec Spec, opts Options) (*Lab, error) {
	if err := spec.Validate(); err != nil {
		return nil, err
	}
	if opts.Progress != nil {
		for _, vip := range spec.initialVIPs() {
			if note := spec.describeVIPProblem(vip); note != "" {
				opts.Progress(fmt.Sprintf("VIP %s: %s", vip, note))
			}
		}
	}
	since := truth.Now()
	sup, err := launch(spec)
	if err != nil {
		return nil, err
	}
	l := &Lab{Name: spec.Name}
	if err := l.awaitReady(ctx, spec, opts, since); err != nil {
		err = l.explainCrash(ctx, err)
		sup.kill()
		if errors.Is(err, errLabStopped) {
			err = sup.exitError()
		}
		return nil, err
	}
	if !opts.Bound && sup.detach() != nil {
		sup.kill()
		return nil, sup.exitError()
	}
	return l, nil
}

// awaitReady follows the lab's events until it is ready.
func (l *Lab) awaitReady(ctx context.Context, spec Spec, opts Options, since time.Duration) error {
	timeout := opts.Timeout
	if timeout == 0 {
		timeout = time.Minute
	}
	waiting, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	ready := newReadiness(spec)
	err := l.Events(waiting, true, func(e truth.Event) error {
		line, err := ready.handleEvent(e, since)
		if err != nil {
			return err
		}
		if line != "" && opts.Progress != nil {
			opts.Progress(line)
		}
		if ready.isReady() {
			return errReady
		}
		return nil
	})
	switch {
	case errors.Is(err, errReady):
		return nil
	case ctx.Err() != nil:
		return fmt.Errorf("failed to start the lab: %w", ctx.Err())
	case waiting.Err() != nil:
		return withHint(fmt.Errorf("the lab did not become ready within %gs: %s", timeout.Seconds(), ready.describePending()),
			"increase --timeout if this host is under heavy load")
	default:
		return err
	}
}

// explainCrash appends the last lines of a crashed node's log to the error. The lab must still be running.
func (l *Lab) explainCrash(ctx context.Context, err error) error {
	crash, ok := errors.AsType[*crashError](err)
	if !ok {
		return err
	}
	var log strings.Builder
	if l.Logs(ctx, crash.node, &log) != nil || log.Len() == 0 {
		return err
	}
	return fmt.Errorf("%w: %s", err, lastLines(log.String(), 5))
}

var errReady = errors.New("ready")
