package talos

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/internal/util/stall"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// ErrServiceMayBeStopped is wrapped by the error of a restart that may have stopped a service without starting it.
var ErrServiceMayBeStopped = errors.New("the service may be stopped")

const (
	// repairTimeout is how long a node may take to respond again after a restart request has failed.
	repairTimeout = 20 * time.Second
	// servicePollInterval also lets a delayed request reach the node before the state of its service is read.
	servicePollInterval = 500 * time.Millisecond
)

// RestartService restarts a service. Talos allows this only for the kubelet and extension services (ext-...).
//
// If the request is canceled or its connection breaks, Talos stops the service and skips the start (APIRestart in
// internal/app/machined/pkg/system/system.go). RestartService then starts the service. If that fails too, the error
// wraps ErrServiceMayBeStopped.
func (n *NodeClient) RestartService(ctx context.Context, id string) error {
	err := n.call(ctx, id+" restart", func(ctx context.Context, c *connection) error {
		_, err := c.ServiceRestart(ctx, id)
		return err
	})
	failed, ok := errors.AsType[*CallError](err)
	if !ok || !failed.Unsure {
		return err
	}
	ctx, cancel := stall.WithTimeout(ctx, repairTimeout)
	defer cancel()
	wasStopped, err := n.EnsureServiceRunning(ctx, id)
	if err == nil && !wasStopped {
		return failed // the request may not have arrived
	}
	return err
}

// EnsureServiceRunning starts a service that has stopped or is stopping, and reports whether it had to. It retries until
// ctx is done or the node rejects the request. Any error wraps ErrServiceMayBeStopped.
func (n *NodeClient) EnsureServiceRunning(ctx context.Context, id string) (wasStopped bool, err error) {
	cause := errors.New("interrupted")
	for pause.For(ctx, servicePollInterval) == nil {
		state, err := n.serviceState(ctx, id)
		if state == cluster.ServiceFinished || state == cluster.ServiceFailed {
			wasStopped = true
			err = n.call(ctx, id+" start", func(ctx context.Context, c *connection) error {
				_, err := c.ServiceStart(ctx, id)
				return err
			})
		}
		if state == cluster.ServiceStopping { // Talos would ignore a start
			wasStopped, err = true, errors.New("it is still stopping")
		}
		if err == nil {
			return wasStopped, nil
		}
		if ctx.Err() == nil {
			cause = err
		}
		if hasReason(err, cluster.Unauthorized) {
			break
		}
	}
	return wasStopped, &CallError{
		Node: n.node.Name, Call: id + " restart", Err: fmt.Errorf("%w: %w", ErrServiceMayBeStopped, cause), Unsure: true,
		advice: "to start the service, run", command: text.ShellJoin([]string{"talosctl", "-n", n.node.At(), "service", id, "start"}),
	}
}

// serviceState returns "" if the node does not list the service, as during its boot.
func (n *NodeClient) serviceState(ctx context.Context, id string) (string, error) {
	conn, ctx, err := n.client.connectToNode(ctx, n.node)
	if err != nil {
		return "", err
	}
	defer conn.close()
	ctx, cancel := stall.WithTimeout(ctx, n.client.cfg.Timeout)
	defer cancel()
	services, err := readServices(ctx, conn)
	for _, s := range services {
		if s.ID == id {
			return s.State, nil
		}
	}
	return "", conn.classifyError(err)
}
