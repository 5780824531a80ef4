package collect

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// NoNodeAvailableError is returned when no control plane node could be queried.
type NoNodeAvailableError struct {
	Causes  []string // one message for each node or endpoint
	Reasons []cluster.Reason
	// Failures has the parts of each cause that names a node or endpoint.
	Failures []Failure

	possibleVIP string // see collector.possibleVIP
}

// Failure is the reason why one node or endpoint could not be queried.
type Failure struct{ Target, Detail string }

func (e *NoNodeAvailableError) Error() string {
	return "cannot query any control plane node: " + strings.Join(e.Causes, "; ")
}

// Brief returns a short form of the error for a table column. It groups the addresses by reason.
func (e *NoNodeAvailableError) Brief() string {
	if len(e.Failures) == 0 {
		return strings.Join(e.Causes, "; ")
	}
	var details []string
	targets := map[string][]string{}
	for _, f := range e.Failures {
		details = text.AppendUnique(details, f.Detail)
		targets[f.Detail] = append(targets[f.Detail], f.Target)
	}
	for i, detail := range details {
		details[i] = detail + " (" + strings.Join(targets[detail], ", ") + ")"
	}
	return strings.Join(details, "; ")
}

// Hint returns a suggestion for fixing the error.
func (e *NoNodeAvailableError) Hint() string { return usererr.JoinHint(e.hint()) }

// HintCommand returns the command at the end of Hint, or "" if there is none.
func (e *NoNodeAvailableError) HintCommand() string {
	_, command := e.hint()
	return command
}

func (e *NoNodeAvailableError) hint() (advice, command string) {
	switch {
	case slices.Contains(e.Reasons, cluster.Unauthorized):
		return "the os:reader role is required. Ask a user with the os:admin role to create a talosconfig",
			"talosctl -n NODE config new FILE --roles os:reader"
	case slices.Contains(e.Reasons, cluster.Maintenance):
		return "apply the node's machine configuration", "talosctl apply-config --insecure -n ADDRESS -f FILE"
	case slices.Contains(e.Reasons, cluster.Expired):
		return "check that this host's clock is correct", ""
	case slices.Contains(e.Reasons, cluster.WrongCertificate):
		return "use --context or --talosconfig to select the credentials for this cluster. To see the current context, run", "talosctl config info"
	}
	advice = "check that port 50000 on the nodes is reachable (VPN, DNS), or increase --timeout"
	hasProxy := os.Getenv("HTTPS_PROXY")+os.Getenv("https_proxy") != ""
	if hasProxy {
		advice = "to connect without the proxy, unset HTTPS_PROXY or add the node addresses to NO_PROXY"
	}
	switch {
	case e.possibleVIP != "":
		return fmt.Sprintf("if %s is the VIP, it is down whenever etcd is. Pass the address of a control plane node with --endpoints. Otherwise, %s",
			e.possibleVIP, advice), ""
	case hasProxy:
		return advice, ""
	default:
		return advice + ". Use --endpoints to try other endpoints. To see the current endpoints, run", "talosctl config info"
	}
}

// IsSilence reports whether the error is caused by unreachable nodes. It returns false if the cause may be on
// the client side: the talosconfig names no control plane node, its credentials have no read access, or the
// requests go through a proxy.
func (e *NoNodeAvailableError) IsSilence(snap *cluster.Snapshot) bool {
	isClientSide := func(r cluster.Reason) bool { return r == cluster.Unauthorized || r == cluster.Absent }
	return len(snap.Nodes) > 0 && !snap.Forwarded && !slices.ContainsFunc(e.Reasons, isClientSide)
}

// unreachableError returns a *NoNodeAvailableError, or nil if at least one control plane node could be queried.
func (c *collector) unreachableError(snap *cluster.Snapshot) error {
	e := &NoNodeAvailableError{possibleVIP: c.possibleVIP()}
	add := func(target, detail string, reason cluster.Reason) {
		e.Causes, e.Reasons = append(e.Causes, target+": "+detail), append(e.Reasons, reason)
		e.Failures = append(e.Failures, Failure{Target: target, Detail: detail})
	}
	for _, n := range snap.Nodes {
		isDenied := n.Hostname.Reason == cluster.Unauthorized && n.Addresses.Reason == cluster.Unauthorized
		switch {
		case !n.Reachable.Known():
			add(n.At(), n.Reachable.Detail, n.Reachable.Reason)
		case isDenied:
			add(n.At(), fmt.Sprintf("the Talos role of context %q does not allow read access", c.cfg.Context), cluster.Unauthorized)
		default:
			return nil
		}
	}
	for _, p := range c.endpoints {
		switch {
		case p.failureDetail() != "":
			add(p.Name, p.failureDetail(), p.mostAdvancedCall().unreachableFact().Reason)
		case p.mostAdvancedCall().responded() && p.mostAdvancedCall().node == nil:
			add(p.Name, "the Talos endpoint is a worker, not a control plane node", cluster.Absent)
		}
	}
	if len(e.Causes) == 0 {
		e.Causes = []string{"no nodes specified (when connecting through a proxy, list the control plane nodes with --nodes)"}
	}
	return e
}

// possibleVIP returns the name of the first endpoint if all endpoints lead to the same address, and no host has that
// address. Only a node can tell a VIP from the address of a node that is down.
func (c *collector) possibleVIP() string {
	if c.cfg.Forwarded || len(c.endpoints) == 0 || len(c.endpoints[0].Addresses) == 0 {
		return ""
	}
	first := c.endpoints[0]
	for _, e := range c.endpoints {
		if !slices.Contains(e.Addresses, first.Addresses[0]) || e.mostAdvancedCall().unreachableFact().Reason != cluster.NoConnection {
			return ""
		}
	}
	if first.Addresses[0].IsLoopback() {
		return ""
	}
	return first.Name
}
