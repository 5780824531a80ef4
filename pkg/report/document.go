package report

import (
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// APIVersion is the version of every document. It changes only with an incompatible change, not when fields
// are added.
const APIVersion = "vipctl.dev/v1alpha1"

// Document kinds. The kind of a list is the kind of its items followed by "List".
const (
	KindOwnership  = "Ownership"
	KindEvent      = "OwnershipEvent"
	KindEtcd       = "EtcdReport"
	KindEtcdBackup = "EtcdBackup"
	KindDoctor     = "DoctorReport"
	KindDrill      = "DrillReport"
	KindPermission = "Permission"
	KindVersion    = "VersionReport"
	KindError      = "Error"
	KindHistory    = "OwnershipHistory"
	KindLint       = "LintReport"
	KindPower      = "PowerState"
	KindPowerTest  = "PowerTest"
	KindRun        = "Run"
	KindComparison = "Comparison"
	KindAnalysis   = "Analysis"
	KindSelftest   = "Selftest"
	KindFailover   = "FailoverReport"
	KindStatus     = "StatusReport"

	KindEtcdVerification = "EtcdVerification"

	KindMonitorEvent  = "MonitorEvent"
	KindMonitorReport = "MonitorReport"
)

// Meta holds the fields that begin every document.
type Meta struct {
	APIVersion string `json:"apiVersion"`
	Kind       string `json:"kind"`
}

func newMeta(kind string) Meta { return Meta{APIVersion: APIVersion, Kind: kind} }

// Look is the header of a document that is derived from one cluster snapshot.
type Look struct {
	Meta
	TakenAt time.Time `json:"takenAt"`
	// Context is the talosconfig context, or "" if it has no name.
	Context string `json:"context,omitempty"`
}

func newSnapshotHeader(kind string, a *checks.Assessment) Look {
	return Look{newMeta(kind), a.Snapshot.TakenAt, a.Snapshot.Context}
}

// Ownership reports the owner of each VIP.
type Ownership struct {
	Look
	VIPs  []checks.VIP `json:"vips"`
	Nodes []Node       `json:"nodes"`
	// Problems lists the problems that affect VIP ownership, reachability or failover.
	Problems []checks.Problem `json:"problems"`
}

// Names returns the address of the owner for -o name. It returns nil unless one node owns all VIPs.
func (o *Ownership) Names() []string {
	for _, n := range o.Nodes {
		ownsAll := !slices.ContainsFunc(o.VIPs, func(v checks.VIP) bool { return v.Owner != n.Node })
		if ownsAll && len(o.VIPs) > 0 {
			return []string{n.Address}
		}
	}
	return nil
}

// Node is a control plane node. Error is set if the node could not be queried.
type Node struct {
	Node    string `json:"node"`
	Address string `json:"address"`
	// Via is the Talos endpoint that proxied the queries. ViaReason explains why the node was not queried
	// directly.
	Via       string `json:"via,omitempty"`
	ViaReason string `json:"viaReason,omitempty"`
	Hostname  string `json:"hostname"`
	Version   string `json:"version,omitempty"`
	Stage     string `json:"stage,omitempty"`
	// Holds lists the VIPs that the node owns. Configured lists the VIPs in its configuration.
	Holds      []string `json:"holds"`
	Configured []string `json:"configured"`
	// LogSince is the time from which the node's log is complete. It is set only in an OwnershipHistory.
	LogSince *time.Time `json:"logSince,omitempty"`
	Error    string     `json:"error,omitempty"`

	unreachable bool
}

// NewOwnership returns an Ownership document with all VIPs and nodes.
func NewOwnership(a *checks.Assessment) *Ownership {
	doc := &Ownership{Look: newSnapshotHeader(KindOwnership, a), VIPs: a.VIPs, Nodes: []Node{}, Problems: a.Concerning(checks.VIPs)}
	for i := range a.Snapshot.Nodes {
		doc.Nodes = append(doc.Nodes, newNode(a.Snapshot, &a.Snapshot.Nodes[i]))
	}
	return doc
}

func newNode(s *cluster.Snapshot, n *cluster.Node) Node {
	row := Node{
		Node: n.Name, Address: n.At(), Via: n.Via, ViaReason: n.ViaReason, Hostname: n.Hostname.Value,
		Version: n.Version.Value.Tag, Stage: n.Stage.Value.Stage, Holds: []string{}, Configured: []string{}, Error: n.Reachable.Why(),
		unreachable: isUnreachable(n),
	}
	if n.Reachable.Known() && !n.Addresses.Known() {
		row.Error = "cannot list addresses: " + n.Addresses.Why()
	}
	for _, v := range s.VIPs {
		if _, holds := n.Holds(v.Addr); holds {
			row.Holds = append(row.Holds, v.Addr.String())
		}
	}
	for _, a := range n.VIPs.Value {
		row.Configured = append(row.Configured, a.String())
	}
	return row
}

// isUnreachable distinguishes a network failure from other errors, such as a rejected certificate.
func isUnreachable(n *cluster.Node) bool {
	reason := n.Reachable.Reason
	return reason == cluster.NoConnection || reason == cluster.Silent || reason == cluster.Refused
}

// EtcdReport reports the health of the etcd cluster and of each member.
type EtcdReport struct {
	Look
	*checks.EtcdState
	// Problems lists the problems that affect etcd.
	Problems []checks.Problem `json:"problems"`

	unreachable []string // node names
}

// NewEtcd returns the EtcdReport for an assessment.
func NewEtcd(a *checks.Assessment) *EtcdReport {
	doc := &EtcdReport{Look: newSnapshotHeader(KindEtcd, a), EtcdState: a.Etcd(), Problems: a.Concerning(checks.Etcd)}
	for _, n := range a.Snapshot.Each() {
		if isUnreachable(n) {
			doc.unreachable = append(doc.unreachable, n.Name)
		}
	}
	return doc
}

// DoctorReport holds the problems found in a cluster and the result of every check.
type DoctorReport struct {
	Look
	// Verdict is the most severe check status. Unknown counts as warn, and skipped checks are ignored.
	Verdict checks.Status `json:"verdict" jsonschema:"enum=pass,enum=warn,enum=fail"`
	// Problems lists root causes first.
	Problems []checks.Problem `json:"problems"`
	// Checks lists the results under the current check IDs, followed by those under the IDs of earlier
	// releases.
	Checks []checks.Result `json:"checks"`
	// Recent lists the notable errors and restarts of the last 24 hours. It does not affect the verdict.
	Recent *checks.Recent `json:"recent,omitempty"`
	// Unchecked lists the checks and logs whose data could not be read. It does not affect the verdict.
	Unchecked []checks.Unchecked `json:"unchecked,omitempty"`
	// Timeline lists the past events and log messages. It is present only with --since.
	Timeline *checks.Timeline `json:"timeline,omitempty"`
	// Hint holds the lines that follow the table output. It is not encoded.
	Hint []string `json:"-"`

	results  []checks.Result // current check IDs only
	summary  []checks.Line   // the summary rows of the table output
	all      bool
	renderer remedy.Renderer
}

// NewDoctor returns the DoctorReport for the check results. If all is set, the table output lists every
// check.
func NewDoctor(a *checks.Assessment, results []checks.Result, all bool) *DoctorReport {
	problems := a.Problems(results)
	return &DoctorReport{
		Look:      newSnapshotHeader(KindDoctor, a),
		Verdict:   checks.Verdict(results, problems),
		Problems:  problems,
		Checks:    checks.WithRenamed(results),
		Recent:    a.Recent(),
		Unchecked: a.Unchecked(results),
		results:   results,
		summary:   a.Summary(results),
		all:       all,
		renderer:  remedy.For(a.Snapshot),
	}
}

// ErrorReport is written to stdout when a command with JSON or YAML output fails.
type ErrorReport struct {
	Meta
	// Error is the error message. Hint suggests a command or flag to try.
	Error string `json:"error"`
	Hint  string `json:"hint,omitempty"`
	// ExitCode is the exit code of the process. In a list, it is the exit code of a query of this context
	// alone.
	ExitCode int `json:"exitCode"`
	// Context is the context that could not be queried. It is set only in a list.
	Context string `json:"context,omitempty"`
}

// NewError returns the ErrorReport of a failed command. The message and the optional hint match those on
// stderr.
func NewError(message, hint string, exitCode int) *ErrorReport {
	return &ErrorReport{Meta: newMeta(KindError), Error: message, Hint: hint, ExitCode: exitCode}
}

// VersionReport describes the vipctl build.
type VersionReport struct {
	Meta
	Version string `json:"version"`
	Commit  string `json:"commit,omitempty"`
	// Date is the build date in RFC 3339 format.
	Date string `json:"date,omitempty"`
	// Go is the compiler version. Platform is the build target, such as linux/amd64.
	Go       string `json:"go"`
	Platform string `json:"platform"`
}

// NewVersion returns a VersionReport.
func NewVersion(version, commit, date, goVersion, platform string) *VersionReport {
	return &VersionReport{Meta: newMeta(KindVersion), Version: version, Commit: commit, Date: date, Go: goVersion, Platform: platform}
}

// Grids renders the version as name-value pairs.
func (v *VersionReport) Grids(bool) []Grid {
	return []Grid{{Rows: [][]string{{"version", v.Version}, {"commit", v.Commit}, {"date", v.Date}, {"go", v.Go}, {"platform", v.Platform}}}}
}

// List holds the documents of several contexts, in the requested order. A context that could not be queried
// is represented by an ErrorReport.
type List[D any] struct {
	Meta
	Items []Item[D] `json:"items"`
}

// Item is the result for one context in a List. Exactly one field is set.
type Item[D any] struct {
	Document *D
	Failure  *ErrorReport // includes the context name
}

// NewList returns a List whose items are of the given kind.
func NewList[D any](kind string, items []Item[D]) *List[D] {
	return &List[D]{newMeta(kind + "List"), append([]Item[D]{}, items...)}
}

// MarshalJSON encodes the failure if there is one, and the document otherwise.
func (i Item[D]) MarshalJSON() ([]byte, error) {
	if i.Failure != nil {
		return marshal(i.Failure, "")
	}
	return marshal(i.Document, "")
}

// Grids renders the result of each context under the context name.
func (l *List[D]) Grids(wide bool) []Grid {
	var all []Grid
	for _, i := range l.Items {
		if i.Failure != nil {
			g := Grid{Title: i.Failure.Context + ": error: " + i.Failure.Error}
			if i.Failure.Hint != "" {
				g.Footer = []string{"  hint: " + i.Failure.Hint}
			}
			all = append(all, g)
			continue
		}
		shown, ok := any(i.Document).(interface {
			Tabular
			context() string
		})
		if !ok {
			continue
		}
		all = append(all, Grid{Title: shown.context() + ":"})
		all = append(all, shown.Grids(wide)...)
	}
	return all
}

func (l Look) context() string { return l.Context }
