package nodes

import (
	"cmp"
	"strings"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// DiagnosticsID is the ID of DiagnosticsCheck.
const DiagnosticsID = "talos-diagnostics"

// DiagnosticsCheck verifies that Talos reports no diagnostics.
var DiagnosticsCheck = diagnosis.Check{
	ID:       DiagnosticsID,
	Category: diagnosis.CategoryNodes,
	Title:    "Talos reports no diagnostics",
	Impact:   "The node may not work as configured.",
	Evidence: []diagnosis.Evidence{
		diagnosis.FromEachNode("diagnostics", func(n *cluster.Node) cluster.Fact[[]cluster.Diagnostic] { return n.Diagnostics }).RequiredIfReadable(),
	},
	Rules: []diagnosis.Rule{checkDiagnostics},
	Details: []string{
		"Talos 1.8 and later detect some misconfigurations, and report each one after it has lasted 30s. vipctl " +
			"quotes every diagnostic, including those of future Talos releases. The check is skipped before Talos " +
			"1.8.",
		"A diagnostic is a warning. However, `address-overlap` fails the check on a node whose etcd or kubelet " +
			"is not running, because the overlap leaves both services without an address.",
	},
}

var diagnosticReported = diagnosis.Type{
	Check: DiagnosticsID, Severity: diagnosis.Warn, IsLatent: true,
	Summary:  "Talos on {nodes} reports: {message}",
	Evidence: "Details from {node}: {details}",
	Fix:      []string{"See https://talos.dev/diagnostic/{id} for the fix."},
}

// SubnetOverlapFix holds the steps for a node whose address is in the pod or service subnet.
var SubnetOverlapFix = []string{
	"On all nodes, set podSubnets and serviceSubnets in {subnetsSetting} to subnets that do not overlap the node network. " +
		"In a running cluster, that requires recreating the pods and Services. Alternatively, change the nodes' addresses:",
	diagnosis.EditConfig,
}

func checkDiagnostics(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	for _, n := range d.Nodes.Each() {
		for _, diagnostic := range n.Diagnostics.Value {
			s := found.Add(&diagnosticReported, n.Name).With("id", diagnostic.ID).With("message", diagnostic.Message).
				With("details", cmp.Or(strings.Join(diagnostic.Details, "; "), "none"))
			if diagnostic.ID != "address-overlap" {
				continue
			}
			s.IsLatent, s.Fix = false, SubnetOverlapFix
			s.Impact = "etcd and the kubelet cannot start without an address outside the pod and service subnets."
			if analysis.IsServiceStopped(n, "etcd") || analysis.IsServiceStopped(n, "kubelet") {
				s.Severity, s.Breaks = diagnosis.Fail, diagnosis.AllOfNode&^diagnosis.Network
			} else {
				s.MayBlock = diagnosis.WithBoot
				s.BlockReason = "the node's addresses overlap the pod or service subnets, so etcd and the kubelet may not start again"
			}
		}
	}
}
