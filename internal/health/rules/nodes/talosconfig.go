package nodes

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// EndpointsID is the ID of EndpointsCheck.
const EndpointsID = "endpoint-not-vip"

// EndpointsCheck verifies that every talosconfig endpoint is a control plane node, not the VIP.
var EndpointsCheck = diagnosis.Check{
	ID:       EndpointsID,
	Category: diagnosis.CategoryNodes,
	Title:    "every talosconfig endpoint is a control plane node, not the VIP",
	Impact:   "talosctl cannot reach the cluster while the VIP is down.",
	Evidence: []diagnosis.Evidence{diagnosis.Condition(requireEndpoints)},
	Rules:    []diagnosis.Rule{checkEndpoints, checkSingleEndpoint},
	Details: []string{
		"List all control plane nodes with `talosctl config endpoint`.",
		"*Source:* the Talos documentation, [Virtual (shared) " +
			"IP](https://docs.siderolabs.com/talos/v1.13/networking/advanced/vip).",
	},
}

// TalosconfigID is the ID of TalosconfigCheck.
const TalosconfigID = "talosconfig-lasts"

// TalosconfigCheck verifies that the talosconfig does not expire within 30 days.
var TalosconfigCheck = diagnosis.Check{
	ID:       TalosconfigID,
	Category: diagnosis.CategoryNodes,
	Title:    "the talosconfig does not expire within 30 days",
	Impact:   "The nodes will reject talosctl and vipctl once the client certificate expires.",
	Evidence: []diagnosis.Evidence{diagnosis.Condition(requireClientCertificate)},
	Rules:    []diagnosis.Rule{checkTalosconfigExpiry},
	Details: []string{
		"By default, talosctl generates a talosconfig that is valid for one year. `talosctl config new` requires an " +
			"unexpired `os:admin` talosconfig. After expiry, generating a new talosconfig requires the cluster secrets.",
		"The check is skipped without a client certificate, as with Omni. It also skips certificates issued for " +
			"less than 60 days, such as a pod's, which are presumably renewed automatically.",
	},
}

var (
	talosconfigExpiring = diagnosis.Type{
		Check: TalosconfigID, Severity: diagnosis.Warn,
		Summary: "the talosconfig {expires} on {date}",
		Fix: []string{
			"Request a new talosconfig, which requires the os:admin role. Replace ROLE with the role to grant, such as os:reader:",
			"$ talosctl -n {other} config new NEW --roles ROLE",
		},
	}
	talosconfigRejected = diagnosis.Type{
		Check: ReachableID, Severity: diagnosis.Fail, Breaks: diagnosis.AllOfNode,
		Summary:  "{hosts} {rejects|reject} the talosconfig",
		Evidence: "{cause}",
		Impact:   "talosctl and vipctl cannot access the cluster. The nodes and Kubernetes keep running.",
		Fix:      regenerateTalosconfigFix,
	}
	talosconfigPartlyRejected = diagnosis.Type{
		Check: TalosconfigID, Severity: diagnosis.Warn, Blocks: diagnosis.OnlyUpgrade,
		Summary:  "{nodes} {rejects|reject} the talosconfig",
		Evidence: "{nodes} {is|are} only reachable through {via}. {cause}",
		Impact:   "If the other nodes also reject the talosconfig, for example after an upgrade, talosctl and vipctl are locked out.",
		BlockReason: "other nodes reject the talosconfig, and this node may reject it after the upgrade. " +
			"Request a new talosconfig first, as {vipctl doctor} describes",
		Fix: []string{
			"Before any upgrade, request a new talosconfig from a node that still accepts the current one:",
			"$ talosctl -n {via} -e {via} config new NEW --roles os:admin",
		},
	}
	endpointIsVIP = diagnosis.Type{
		Check: EndpointsID, Severity: diagnosis.Fail,
		Summary: "talosconfig endpoint {endpoint} is the VIP",
	}
	endpointIsNotNode = diagnosis.Type{
		Check: EndpointsID, Severity: diagnosis.Warn, Needs: diagnosis.Endpoints,
		Summary:  "talosconfig endpoint {endpoint} is not a control plane node",
		Evidence: "Querying the endpoint failed: {error}.",
		Impact:   "Every command may be delayed while it waits for this endpoint.",
	}
	singleEndpoint = diagnosis.Type{
		Check: EndpointsID, Severity: diagnosis.Note,
		Summary: "{endpoint} is the only endpoint in the talosconfig",
		Impact:  "talosctl and vipctl cannot reach the cluster while that node is down.",
	}
)

var regenerateTalosconfigFix = []string{
	"Generate a new talosconfig from the cluster secrets, and set its endpoints:",
	"$ talosctl gen config NAME https://ENDPOINT:6443 --with-secrets secrets.yaml --output-types talosconfig --output talosconfig",
	"$ talosctl config endpoint {address} --talosconfig talosconfig",
	"If secrets.yaml is lost, recreate it from the machine configuration of a control plane node with " +
		"talosctl gen secrets --from-controlplane-config FILE.",
	"Alternatively, ask someone with a valid talosconfig to run talosctl config new for you.",
}

// talosconfigRenewalMargin is how long before its expiry a talosconfig should be replaced. Only a
// valid talosconfig can request a new one.
const talosconfigRenewalMargin = 30 * 24 * time.Hour

func requireClientCertificate(d *diagnosis.Diagnosis) diagnosis.Outcome {
	if d.Snapshot.CredentialsExpire.IsZero() {
		return diagnosis.Skipped("the talosconfig has no long-lived client certificate")
	}
	return diagnosis.Met
}

func requireEndpoints(d *diagnosis.Diagnosis) diagnosis.Outcome {
	switch {
	case d.Snapshot.Forwarded:
		return diagnosis.Skipped("the talosconfig endpoint is a proxy")
	case len(d.Snapshot.Endpoints) == 0:
		return diagnosis.Missing("no talosconfig endpoints found")
	default:
		return diagnosis.Met
	}
}

func checkTalosconfigExpiry(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	expiry, now := d.Snapshot.CredentialsExpire, d.Nodes.Clocks.Now()
	if expiry.IsZero() || expiry.Sub(now) >= talosconfigRenewalMargin {
		return
	}
	s := found.Add(&talosconfigExpiring).With("expires", "expires").With("date", expiry)
	if !expiry.After(now) {
		s.With("expires", "expired")
		s.Severity, s.Needs, s.Fix = diagnosis.Fail, diagnosis.TalosAPI, regenerateTalosconfigFix
	}
}

// checkEndpoints reports talosconfig endpoints that are not control plane nodes.
func checkEndpoints(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	if d.Snapshot.Forwarded {
		return
	}
	var failed, errs []string
	for _, endpoint := range d.Snapshot.Endpoints {
		isForwardedTo := func(n *cluster.Node) bool { return n.Via != "" && slices.Contains(endpoint.Addresses, n.Addr) }
		if strings.HasSuffix(endpoint.Name, ":6443") && d.Nodes.Any(isForwardedTo) {
			endpoint.Error = "port 6443 is that of the kube-apiserver, and the Talos API listens on port 50000"
		}
		if i := slices.IndexFunc(d.VIPs, func(v analysis.VIP) bool { return slices.Contains(endpoint.Addresses, v.Addr) }); i >= 0 {
			found.Add(&endpointIsVIP).On(d.VIPs[i].Addr).With("endpoint", endpoint.Name).Steps = setEndpointsSteps(d)
		} else if endpoint.Error != "" {
			failed, errs = text.AppendUnique(failed, endpoint.Name), text.AppendUnique(errs, endpoint.Error)
		}
	}
	if len(failed) == 0 {
		return
	}
	s := found.Add(&endpointIsNotNode).With("endpoint", failed).With("error", strings.Join(errs, "; "))
	s.Steps = setEndpointsSteps(d)
	if len(failed) > 1 {
		s.Summary = "talosconfig endpoints {endpoint} are not control plane nodes"
		s.Evidence = "Querying the endpoints failed: {error}."
		s.Impact = "Every command may be delayed while it waits for these endpoints."
	}
}

// checkSingleEndpoint reports a talosconfig that depends on one node, although the other nodes are directly reachable.
func checkSingleEndpoint(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	isOverridden := len(d.Snapshot.Selection.Endpoints) > 0
	isNoAlternative := func(n *cluster.Node) bool { return n.Via != "" || !analysis.TalosAPIResponds(n) }
	if isOverridden || len(d.Snapshot.Nodes) < 2 || d.Nodes.Any(isNoAlternative) {
		return
	}
	var nodes []string
	for _, endpoint := range d.Snapshot.Endpoints {
		for _, addr := range endpoint.Addresses {
			node := d.Nodes.ClientEndpoints.SoleNodeWithAddress([]netip.Addr{addr})
			if node == "" || d.Snapshot.VIP(addr) != nil { // a load balancer, or a problem of checkEndpoints
				return
			}
			nodes = text.AppendUnique(nodes, node)
		}
	}
	if len(nodes) == 1 {
		found.Add(&singleEndpoint).With("endpoint", nodes).Steps = setEndpointsSteps(d)
	}
}

// setEndpointsSteps returns the steps that make all nodes the endpoints of the current context.
func setEndpointsSteps(d *diagnosis.Diagnosis) []remedy.Step {
	var addresses []string
	for _, n := range d.Nodes.Each() {
		addresses = append(addresses, n.At())
	}
	return []remedy.Step{remedy.Instruction("Use the control plane nodes as endpoints:"), remedy.Command("talosctl config endpoint").WithArgs(addresses)}
}

// reportRejectedTalosconfig reports a running node if no node accepts the talosconfig.
func reportRejectedTalosconfig(d *diagnosis.Diagnosis, found *diagnosis.Report, n *cluster.Node) {
	showContext := remedy.For(d.Snapshot).Command("talosctl config info")
	failure := "The Talos API request failed: " + n.Reachable.Why() + ". The talosconfig may belong to another cluster (see " + showContext + ")."
	found.Add(&talosconfigRejected, n.Name).With("cause", cmp.Or(explainRejectionByExpiry(d), failure))
}

// reportPartlyRejectedTalosconfig reports a node that rejects the talosconfig but is reachable through a node that accepts it.
func reportPartlyRejectedTalosconfig(d *diagnosis.Diagnosis, found *diagnosis.Report, n *cluster.Node) {
	cause := cmp.Or(explainRejectionByExpiry(d), "The direct connection failed: "+n.ViaReason)
	s := found.Add(&talosconfigPartlyRejected, n.Name).With("via", n.Via).With("cause", cause)
	s.BlockedNodes = d.Nodes.NamesMatching(func(n *cluster.Node) bool { return !analysis.RejectsClientCertificate(n) })
}

// explainRejectionByExpiry explains a rejected talosconfig by its expiry date, or returns "".
// Talos has issued one-year certificates since September 2023, and ten-year certificates before.
// Talos 1.12 and later reject the older certificates, which lack a key usage (siderolabs/talos#12870).
func explainRejectionByExpiry(d *diagnosis.Diagnosis) string {
	expiry, now := d.Snapshot.CredentialsExpire, d.Nodes.Clocks.Now()
	date := expiry.UTC().Format(time.DateOnly)
	if !expiry.IsZero() && !expiry.After(now) {
		return "The talosconfig expired on " + date + "."
	}
	if expiry.After(now.AddDate(1, 0, 1)) {
		return "The talosconfig is valid until " + date + ". Likely cause: its certificate was issued before September 2023, " +
			"and Talos 1.12 and later reject such certificates."
	}
	return ""
}
