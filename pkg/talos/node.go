package talos

import (
	"context"
	"errors"
	"fmt"
	"strings"

	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	talosclient "github.com/siderolabs/talos/pkg/machinery/client"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// NodeClient acts on one node. Each call has the client's timeout, and one that changes anything is sent
// only once. If the machine at the node's address reports the ID of another one, the call is not sent.
type NodeClient struct {
	client *Client
	node   cluster.Node
}

// Node returns a client for a node of a snapshot. If the node has no known address of its own, every call
// returns an error that says so.
func (c *Client) Node(n cluster.Node) *NodeClient { return &NodeClient{client: c, node: n} }

// CallError is a refused or failed call to a node.
type CallError struct {
	Node string
	Call string // what was asked for, such as "reboot"
	Err  error
	// Unsure says that the node may have received the call and acted on it.
	Unsure bool
	hint   string
}

func (e *CallError) Error() string { return fmt.Sprintf("%s on %s: %v", e.Call, e.Node, e.Err) }
func (e *CallError) Unwrap() error { return e.Err }

// Hint says what to try, or is "".
func (e *CallError) Hint() string { return e.hint }

// HintCommand returns the command with which Hint ends, if any.
func (e *CallError) HintCommand() string {
	_, command, _ := strings.Cut(e.hint, ": ")
	return command
}

var rebootModes = map[string]machineapi.RebootRequest_Mode{
	"default":    machineapi.RebootRequest_DEFAULT,
	"powercycle": machineapi.RebootRequest_POWERCYCLE,
	"force":      machineapi.RebootRequest_FORCE,
}

// Reboot asks for a reboot: "default", "powercycle" (without kexec, but just as graceful) or "force".
// Talos before 1.12 silently treats force as default. A nil error means only that the node has accepted.
func (n *NodeClient) Reboot(ctx context.Context, mode string) error {
	m, ok := rebootModes[mode]
	if !ok {
		return fmt.Errorf("unknown reboot mode %q", mode)
	}
	return n.call(ctx, "reboot", func(ctx context.Context, c *connection) error {
		return c.Reboot(ctx, talosclient.WithRebootMode(m))
	})
}

// Shutdown asks the node to stop its workloads and power off. A nil error means only that the node has
// accepted.
func (n *NodeClient) Shutdown(ctx context.Context) error {
	return n.call(ctx, "shutdown", func(ctx context.Context, c *connection) error { return c.Shutdown(ctx) })
}

// ForfeitLeadership has the node's etcd pass the leadership to another member. If it does not lead,
// nothing happens. It requires the role os:admin.
func (n *NodeClient) ForfeitLeadership(ctx context.Context) error {
	return n.call(ctx, "etcd leadership transfer", func(ctx context.Context, c *connection) error {
		_, err := c.EtcdForfeitLeadership(ctx, &machineapi.EtcdForfeitLeadershipRequest{})
		return err
	})
}

// RestartService restarts a service. Talos allows this only for the kubelet and extension services
// (ext-...).
func (n *NodeClient) RestartService(ctx context.Context, id string) error {
	return n.call(ctx, id+" restart", func(ctx context.Context, c *connection) error {
		_, err := c.ServiceRestart(ctx, id)
		return err
	})
}

// call checks that it speaks to the right machine, and then sends the call once.
func (n *NodeClient) call(ctx context.Context, what string, do func(context.Context, *connection) error) error {
	ctx, cancel := context.WithTimeout(ctx, n.client.cfg.Timeout)
	defer cancel()
	conn, ctx, err := n.client.reach(ctx, n.node)
	if err != nil {
		return &CallError{Node: n.node.Name, Call: what, Err: err, hint: "check the status of the nodes: vipctl owner -o wide"}
	}
	defer func() { _ = conn.Close() }()
	err = do(ctx, conn)
	if err == nil {
		return nil
	}
	failed := &CallError{Node: n.node.Name, Call: what, Err: conn.explain(err)}
	failed.Unsure = silent(failed.Err)
	switch {
	case status.Code(err) == codes.PermissionDenied:
		failed.hint = "the os:operator or os:admin role is required. Create a talosconfig with the role and pass it with --talosconfig: talosctl -n NODE config new FILE --roles os:operator"
	case status.Code(err) == codes.FailedPrecondition && strings.Contains(err.Error(), "container mode"):
		failed.hint = "Talos nodes in containers cannot be rebooted. Run drills on physical or virtual machines, or use vipctl lab"
	}
	return failed
}

// reach connects to a node of a snapshot, and checks that it is still the same machine.
func (c *Client) reach(ctx context.Context, n cluster.Node) (*connection, context.Context, error) {
	way, err := c.to(n)
	if err != nil {
		return nil, ctx, err
	}
	conn, ctx, err := c.open(ctx, way)
	if err != nil {
		return nil, ctx, err
	}
	asked, cancel := context.WithTimeout(ctx, c.cfg.Timeout/2) // connecting had the other half
	defer cancel()
	id, err := readID(asked, conn)
	err = conn.explain(err)
	isOther := n.ID != "" && id != "" && id != n.ID
	if isOther {
		err = errOtherMachine
	}
	if isOther || silent(err) {
		_ = conn.Close()
		return nil, ctx, err
	}
	return conn, ctx, nil // any other error is an answer too, such as that it does not report its ID
}

var errOtherMachine = errors.New("a different Talos machine now responds at the node's IP address")
