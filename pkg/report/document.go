package report

import (
	"time"

	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// APIVersion is the version of every document. It changes only if something more than an addition does.
const APIVersion = "vipctl.dev/v1alpha1"

// Kinds of documents. For several contexts, it is the kind of the items and "List".
const (
	KindOwnership  = "Ownership"
	KindEvent      = "OwnershipEvent"
	KindEtcd       = "EtcdReport"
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

	KindMonitorEvent  = "MonitorEvent"
	KindMonitorReport = "MonitorReport"
)

// Meta is the head of every document.
type Meta struct {
	APIVersion string `json:"apiVersion"`
	Kind       string `json:"kind"`
}

func meta(kind string) Meta { return Meta{APIVersion: APIVersion, Kind: kind} }

// Look is the head of a document on one look at a cluster.
type Look struct {
	Meta
	TakenAt time.Time `json:"takenAt"`
	// Context is the talosconfig context, "" if none was named.
	Context string `json:"context,omitempty"`
}

func look(kind string, a *checks.Assessment) Look {
	return Look{meta(kind), a.Snapshot.TakenAt, a.Snapshot.Context}
}

// Ownership says which node has each VIP.
type Ownership struct {
	Look
	VIPs  []checks.VIP `json:"vips"`
	Nodes []Node       `json:"nodes"`
	// Problems are those that affect which node has the VIP, whether it answers, and which node takes it over.
	Problems []checks.Problem `json:"problems"`
}

// Node is one control-plane node. One that did not answer has an error.
type Node struct {
	Node    string `json:"node"`
	Address string `json:"address"`
	// Via is the endpoint through which it was read, and ViaReason why it was not read
	// directly.
	Via       string `json:"via,omitempty"`
	ViaReason string `json:"viaReason,omitempty"`
	Hostname  string `json:"hostname"`
	Version   string `json:"version,omitempty"`
	Stage     string `json:"stage,omitempty"`
	// Holds are the VIPs that it has, Configured those it campaigns for.
	Holds      []string `json:"holds"`
	Configured []string `json:"configured"`
	// LogSince is since when its log is complete, in an OwnershipHistory only.
	LogSince *time.Time `json:"logSince,omitempty"`
	Error    string     `json:"error,omitempty"`

	unreachable bool
}

// NewOwnership returns the document on every VIP and node.
func NewOwnership(a *checks.Assessment) *Ownership {
	doc := &Ownership{Look: look(KindOwnership, a), VIPs: a.VIPs, Nodes: []Node{}, Problems: a.Concerning(checks.VIPs)}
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

// EtcdReport is the health of etcd and of each member.
type EtcdReport struct {
	Look
	*checks.EtcdState
	// Problems are those that affect etcd.
	Problems []checks.Problem `json:"problems"`

	unreachable []string // node names
}

// NewEtcd returns the document on etcd.
func NewEtcd(a *checks.Assessment) *EtcdReport {
	doc := &EtcdReport{Look: look(KindEtcd, a), EtcdState: a.Etcd(), Problems: a.Concerning(checks.Etcd)}
	for _, n := range a.Snapshot.Each() {
		if isUnreachable(n) {
			doc.unreachable = append(doc.unreachable, n.Name)
		}
	}
	return doc
}

// DoctorReport is what is wrong with the set-up, and every check.
type DoctorReport struct {
	Look
	// Verdict is the worst of the checks. Unknown counts as warn, and skip does not count.
	Verdict checks.Status `json:"verdict" jsonschema:"enum=pass,enum=warn,enum=fail"`
	// Problems have the causes first.
	Problems []checks.Problem `json:"problems"`
	// Checks are those of this release, and after them those that only earlier releases had.
	Checks []checks.Result `json:"checks"`

	results []checks.Result // those of this release
	summary []checks.Line   // for people
	all     bool
}

// NewDoctor returns the document on what the checks found. all shows every check to people,
// too.
func NewDoctor(a *checks.Assessment, results []checks.Result, all bool) *DoctorReport {
	problems := a.Problems(results)
	return &DoctorReport{Look: look(KindDoctor, a), Verdict: checks.Verdict(results, problems), Problems: problems, Checks: checks.WithRenamed(results), results: results, summary: a.Summary(results), all: all}
}

// ErrorReport is what stdout gets if a command fails that was asked for JSON or YAML.
type ErrorReport struct {
	Meta
	// Error names the thing that failed; Hint the command or flag to try.
	Error string `json:"error"`
	Hint  string `json:"hint,omitempty"`
	// ExitCode is that of the process; in a list, that of a process which asked this
	// context alone.
	ExitCode int `json:"exitCode"`
	// Context that could not be asked, in a list.
	Context string `json:"context,omitempty"`
}

// NewError returns the document of a failed command, with its error and hint as people see them; hint is "" if there is
// none.
func NewError(message, hint string, exitCode int) *ErrorReport {
	return &ErrorReport{Meta: meta(KindError), Error: message, Hint: hint, ExitCode: exitCode}
}

// VersionReport is vipctl's own version.
type VersionReport struct {
	Meta
	Version string `json:"version"`
	Commit  string `json:"commit,omitempty"`
	// Date of the build, RFC 3339.
	Date string `json:"date,omitempty"`
	// Go is the version of the compiler, Platform the system built for, as linux/amd64.
	Go       string `json:"go"`
	Platform string `json:"platform"`
}

// NewVersion returns the document of a version.
func NewVersion(version, commit, date, goVersion, platform string) *VersionReport {
	return &VersionReport{Meta: meta(KindVersion), Version: version, Commit: commit, Date: date, Go: goVersion, Platform: platform}
}

// Grids shows the version as names and values.
func (v *VersionReport) Grids(bool) []Grid {
	return []Grid{{Rows: [][]string{{"version", v.Version}, {"commit", v.Commit}, {"date", v.Date}, {"go", v.Go}, {"platform", v.Platform}}}}
}

// List has the documents of several contexts, in the order asked. A context that could not be asked has an Error with its
// name.
type List[D any] struct {
	Meta
	Items []Item[D] `json:"items"`
}

// Item is the document of one of several contexts, or why there is none. The other field is nil.
type Item[D any] struct {
	Document *D
	Failure  *ErrorReport // names the context
}

// NewList returns the document of several contexts; kind is that of the items.
func NewList[D any](kind string, items []Item[D]) *List[D] {
	return &List[D]{meta(kind + "List"), append([]Item[D]{}, items...)}
}

// MarshalJSON writes whichever there is.
func (i Item[D]) MarshalJSON() ([]byte, error) {
	if i.Failure != nil {
		return marshal(i.Failure, "")
	}
	return marshal(i.Document, "")
}

// Grids shows what each context has to show, below its name.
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
