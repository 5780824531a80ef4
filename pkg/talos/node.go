package talos

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	talosclient "github.com/siderolabs/talos/pkg/machinery/client"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vipctl/vipctl/internal/util/stall"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// NodeClient performs actions on one node. A call is not sent if the machine at the node's address reports a different
// node ID, and is never retried.
//
// The client's timeout limits only the connection. Talos abandons some actions halfway if their request is canceled, so
// a request that has been sent gets at least 30s, and callers should cancel ctx only if the user insists.
type NodeClient struct {
	client *Client
	node   cluster.Node
}

// actionTimeout is how long a node may take to perform an action. Talos kills a service that has not stopped after 10s.
const actionTimeout = 30 * time.Second

// Node returns a client for a node in a snapshot. If the node has no known address, every call returns an
// error.
func (c *Client) Node(n cluster.Node) *NodeClient { return &NodeClient{client: c, node: n} }

// CallError is returned when a call to a node fails or is rejected.
type CallError struct {
	Node string
	Call string // the requested action, such as "reboot"
	Err  error
	// Unsure reports whether the node may have executed the call despite the error.
	Unsure bool

	advice, command string // the parts of the hint
}

func (e *CallError) Error() string { return fmt.Sprintf("%s on %s: %v", e.Call, e.Node, e.Err) }
func (e *CallError) Unwrap() error { return e.Err }

// Hint returns a suggestion for fixing the error, or "".
func (e *CallError) Hint() string { return usererr.JoinHint(e.advice, e.command) }

// HintCommand returns the command at the end of Hint, or "" if there is none.
func (e *CallError) HintCommand() string { return e.command }

var rebootModes = map[string]machineapi.RebootRequest_Mode{
	"default":    machineapi.RebootRequest_DEFAULT,
	"powercycle": machineapi.RebootRequest_POWERCYCLE,
	"force":      machineapi.RebootRequest_FORCE,
}

// Reboot requests a reboot in the mode "default", "powercycle" (graceful, but without kexec) or "force".
// Talos releases before 1.12 silently treat "force" as "default". A nil error means only that the node
// accepted the request.
func (n *NodeClient) Reboot(ctx context.Context, mode string) error {
	m, ok := rebootModes[mode]
	if !ok {
		return fmt.Errorf("unknown reboot mode %q", mode)
	}
	return n.call(ctx, "reboot", func(ctx context.Context, c *connection) error {
		return c.Reboot(ctx, talosclient.WithRebootMode(m))
	})
}

// Shutdown requests that the node stop its workloads and power off. A nil error means only that the node
// accepted the request.
func (n *NodeClient) Shutdown(ctx context.Context) error {
	return n.call(ctx, "shutdown", func(ctx context.Context, c *connection) error { return c.Shutdown(ctx) })
}

// ForfeitLeadership makes the node's etcd member transfer leadership to another member. It does nothing if
// the member is not the leader. It requires the os:admin role.
func (n *NodeClient) ForfeitLeadership(ctx context.Context) error {
	return n.call(ctx, "etcd leadership transfer", func(ctx context.Context, c *connection) error {
		_, err := c.EtcdForfeitLeadership(ctx, &machineapi.EtcdForfeitLeadershipRequest{})
		return err
	})
}

// call verifies the node's identity and then sends the request once.
func (n *NodeClient) call(ctx context.Context, action string, do func(context.Context, *connection) error) error {
	conn, ctx, err := n.client.connectToNode(ctx, n.node)
	if err != nil {
		return &CallError{Node: n.node.Name, Call: action, Err: err, advice: "check the status of the nodes", command: "vipctl owner -o wide"}
	}
	defer conn.close()
	ctx, cancel := stall.WithTimeout(ctx, max(actionTimeout, n.client.cfg.Timeout))
	defer cancel()
	err = do(ctx, conn)
	if err == nil {
		return nil
	}
	failed := &CallError{Node: n.node.Name, Call: action, Err: conn.classifyError(err)}
	failed.Unsure = isNoResponse(failed.Err)
	switch {
	case status.Code(err) == codes.PermissionDenied:
		failed.advice = "the os:operator or os:admin role is required. Ask a user with the os:admin role to create a talosconfig"
		failed.command = "talosctl -n NODE config new FILE --roles os:operator"
	case status.Code(err) == codes.FailedPrecondition && strings.Contains(err.Error(), "container mode"):
		failed.advice = "Talos nodes in containers cannot be rebooted. Run drills on physical or virtual machines, or use vipctl lab"
	}
	return failed
}

// connectToNode connects to a node in a snapshot, and verifies that the node ID has not changed.
func (c *Client) connectToNode(ctx context.Context, n cluster.Node) (*connection, context.Context, error) {
	route, err := c.routeTo(n)
	if err != nil {
		return nil, ctx, err
	}
	conn, ctx, err := c.connect(ctx, route)
	if err != nil {
		return nil, ctx, err
	}
	queryCtx, cancel := stall.WithTimeout(ctx, c.cfg.Timeout/2) // opening the connection may have used the other half of the timeout
	defer cancel()
	id, err := readID(queryCtx, conn)
	err = conn.classifyError(err)
	isOther := n.ID != "" && id != "" && id != n.ID
	if isOther {
		err = errOtherMachine
	}
	if isOther || isNoResponse(err) {
		conn.close()
		return nil, ctx, err
	}
	return conn, ctx, nil // tolerate other errors: the node responded, but did not report its ID
}

var errOtherMachine = errors.New("a different Talos machine now responds at the node's IP address")
