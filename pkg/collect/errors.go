package collect

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// NobodyError says that no control-plane node answered.
type NobodyError struct {
	Causes  []string // why, each naming its node or endpoint
	Reasons []cluster.Reason
}

func (e *NobodyError) Error() string {
	return "cannot query any control plane node: " + strings.Join(e.Causes, "; ")
}

// Brief is the same for a narrow column: each reason once, before the addresses.
func (e *NobodyError) Brief() string {
	var whys []string
	at := map[string][]string{}
	for _, cause := range e.Causes {
		who, why, isOne := strings.Cut(cause, ": ")
		if !isOne || len(e.Reasons) == 0 { // no node is named
			return cause
		}
		if at[why] == nil {
			whys = append(whys, why)
		}
		at[why] = append(at[why], who)
	}
	for i, why := range whys {
		whys[i] = why + " (" + strings.Join(at[why], ", ") + ")"
	}
	return strings.Join(whys, "; ")
}

// Hint names what to try.
func (e *NobodyError) Hint() string {
	for _, h := range []struct {
		reason cluster.Reason
		hint   string
	}{
		{cluster.Unauthorized, "the os:reader role is required. Ask a user with the os:admin role to create a talosconfig: talosctl -n NODE config new FILE --roles os:reader"},
		{cluster.Maintenance, "apply the node's machine configuration: talosctl apply-config --insecure -n ADDRESS -f FILE"},
		{cluster.Expired, "check that this host's clock is correct"},
		{cluster.WrongCertificate, "use --context or --talosconfig to select the credentials for this cluster. To see the current context, run: talosctl config info"},
	} {
		if slices.Contains(e.Reasons, h.reason) {
			return h.hint
		}
	}
	if os.Getenv("HTTPS_PROXY")+os.Getenv("https_proxy") != "" {
		return "to connect without the proxy, unset HTTPS_PROXY or add the node addresses to NO_PROXY"
	}
	return "check that port 50000 on the nodes is reachable (VPN, DNS), or increase --timeout. Use --endpoints to try other endpoints. To see the current endpoints, run: talosctl config info"
}

// HintCommand returns the command with which Hint ends, if any.
func (e *NobodyError) HintCommand() string {
	_, command, _ := strings.Cut(e.Hint(), ": ")
	return command
}

// IsSilence says that the nodes in the snapshot do not answer. If false, the fault is not theirs: the
// talosconfig names no control-plane node, or its credentials may read nothing.
func (e *NobodyError) IsSilence(snap *cluster.Snapshot) bool {
	isOther := func(r cluster.Reason) bool { return r == cluster.Unauthorized || r == cluster.Absent }
	return len(snap.Nodes) > 0 && !snap.Forwarded && !slices.ContainsFunc(e.Reasons, isOther)
}

// nobody returns nil if a node said who it is.
func (c *collector) nobody(snap *cluster.Snapshot) error {
	e := &NobodyError{}
	add := func(who, why string, reason cluster.Reason) {
		e.Causes, e.Reasons = append(e.Causes, who+": "+why), append(e.Reasons, reason)
	}
	for _, n := range snap.Nodes {
		mayReadNothing := n.Hostname.Reason == cluster.Unauthorized && n.Addresses.Reason == cluster.Unauthorized
		switch {
		case !n.Reachable.Known():
			add(n.At(), n.Reachable.Detail, n.Reachable.Reason)
		case mayReadNothing:
			add(n.At(), fmt.Sprintf("the Talos role of context %q does not allow read access", c.cfg.Context), cluster.Unauthorized)
		default:
			return nil
		}
	}
	for _, p := range c.endpoints {
		switch {
		case p.why() != "":
			add(p.Name, p.why(), p.best().silence().Reason)
		case p.best().answered() && p.best().node == nil:
			add(p.Name, "the Talos endpoint is a worker, not a control plane node", cluster.Absent)
		}
	}
	if len(e.Causes) == 0 {
		e.Causes = []string{"no nodes specified (when connecting through a proxy, list the control plane nodes with --nodes)"}
	}
	return e
}
