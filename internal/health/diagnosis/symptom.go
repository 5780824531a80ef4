package diagnosis

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/evidence"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// Type declares a symptom. Its texts are templates (see template.go), and only Summary is required. Types are compared
// by identity, so each is a package-level variable.
type Type struct {
	// Check is the ID of the check that the symptom fails, and AlsoFails that of a second check, if any.
	Check, AlsoFails string
	// Severity is Fail, Warn or Note, or Unknown if the symptom is only suspected.
	Severity Status
	// SeverityAtStartup is set for the symptom of a node that also occurs during a normal start (see startup.go).
	SeverityAtStartup Status
	// Breaks are the components that the symptom puts out of service, and Needs are the components whose failure could
	// explain it. A symptom that needs nothing is always a root cause.
	Breaks, Needs Components
	// IsLatent means that nothing is broken yet, so the symptom does not prevent drills.
	IsLatent bool
	// IsInconclusive marks a suspected failure that would show in no other way, so the cluster must not count as healthy.
	IsInconclusive bool
	// CausesFailures marks a warning that can explain failures. It is then shown as a failure, but its check still warns.
	CausesFailures bool
	// IsExemption marks a note that the check does not apply.
	IsExemption bool
	// Blocks lists the actions that are harmful while the symptom exists, and MayBlock those that might be.
	Blocks, MayBlock []string
	// MayBePlanned is true if maintenance causes the same symptom. Such a symptom does not block a roll.
	MayBePlanned bool
	// ConcernsEtcd means that the fix may change the etcd configuration. The checks of CategoryEtcd imply it.
	ConcernsEtcd bool
	// Harm is what the symptom means if a roll has caused it.
	Harm Harm
	// Supersedes lists less specific types, which are dropped on the nodes that have this symptom.
	Supersedes []*Type
	// FaultKey identifies the fault in stopped rolls, and must never change. It defaults to Summary, so set it to the
	// released summary before rewording that.
	FaultKey string
	// Restarted names the component whose restarts the symptom describes, if any.
	Restarted string
	// Logs selects the log lines that can explain the symptom. If it is nil, no line is quoted.
	Logs *evidence.Source

	// Summary states the problem in one short clause, in lower case and without a period.
	Summary string
	// JointSummary, if set, is the summary of one note that replaces all notes with the same JointSummary.
	JointSummary string
	// Evidence is what was observed, in full sentences. If it names a single {node}, it is an example, and symptoms are
	// merged even if their evidence differs.
	Evidence string
	// Loss is what users lose now. It starts the impact of the root cause, which may be another symptom.
	Loss string
	// Impact is any other consequence. If the root cause has no loss either, it defaults to the impact of the check.
	Impact string
	// Warning tells doctor's readers what the symptom blocks. It ends the impact of the root cause.
	Warning string
	// BlockReason is the reason that can-i gives, in the form of Summary. It defaults to the summary and the evidence.
	BlockReason string
	// Wait is set if the symptom may resolve automatically. The fix then applies after the wait.
	Wait Wait
	// Fix lists what to do. A step that starts with "$ " is a command. A disruptive command that is right only under a
	// stated condition starts with "? " instead, and becomes an alternative.
	Fix []string
	// FixIfUnexplained precedes Fix, unless the failing component's own error is known.
	FixIfUnexplained []string
	// Shared names what can cause the symptom on all nodes at once.
	Shared string
}

// Harm classifies a symptom that a change has caused. A higher value is worse.
type Harm int

const (
	// Harmless is a change that is only half done, or that affects only this machine. The roll continues.
	Harmless Harm = iota - 1
	// PossiblyIntended is harm that a migration can intend, and the default. The user decides whether the roll continues.
	PossiblyIntended
	// Unintended is harm that nobody intends. The roll stops.
	Unintended
)

// The actions that a symptom can block, named as in "vipctl can-i".
var (
	AllActions  = []string{"reboot", "shutdown", "upgrade", "reset", "remove"}
	WithBoot    = []string{"reboot", "shutdown", "upgrade"} // the node must then boot with its current state
	OnlyUpgrade = []string{"upgrade"}
	OnlyReset   = []string{"reset"}
)

// Symptom is a fault that a snapshot shows, as a rule reports it. It starts as a copy of its type, which the rule can
// adjust. See AnalyzedSymptom and Problem for what the engine derives.
type Symptom struct {
	Type
	// Nodes have the symptom. The list is empty for a cluster-wide symptom.
	Nodes []string
	// Affected are other nodes that the symptom affects directly.
	Affected []string
	// BlockedNodes are the nodes on which the symptom blocks actions. They are initially its own nodes.
	BlockedNodes []string
	// FirstRelease, if set, limits the blocked upgrades to those to this Talos 1.x minor version or later.
	FirstRelease int
	// Obstacle is set if the symptom blocks actions only until that other symptom is fixed.
	Obstacle *Symptom
	// CoveredBy is set if another symptom describes this note too. The note is then shown only without that symptom's check.
	CoveredBy *Symptom
	// VIP is invalid unless the symptom concerns exactly one VIP.
	VIP netip.Addr
	// WrongVIP is an address that is configured as a VIP by mistake. The symptom explains all symptoms of that VIP.
	WrongVIP netip.Addr
	// Error is the failing component's own error, or else its service status.
	Error string
	// Cause selects a fix from errors.go. It defaults to the cause that Error or LogLine names.
	Cause analysis.FailureCause
	// Variant keeps the symptom from merging with those that read the same but have another variant.
	Variant string
	// Steps follow the fix. They can disrupt a node, so a merged symptom keeps only those of one node.
	Steps []remedy.Step
	// Fallback lists workarounds and last resorts. They end the fix of the root cause, which may be another symptom.
	Fallback []remedy.Step
	// Past holds the periods of a symptom that has ended.
	Past []Period
	// IsDeferred marks a warning that is shown as a note until other problems are fixed. Its check still warns.
	IsDeferred bool

	d      *Diagnosis
	origin *Type
	args   map[string][]string
	// isFixWithheld means that a wipe or a member removal was omitted because etcd may lack quorum.
	isFixWithheld bool

	// See recurrence.go.
	lastEvents []time.Time // the time of the last event on each node
	quoted     *evidence.Group

	// See kills.go.
	kill   *Kill
	memory string

	// See resources.go.
	impairs       Components
	impairedNodes []string
}

// Symptoms are the symptoms of one snapshot, in the order in which they were found.
type Symptoms []*Symptom

// Period is the time of an event on this machine's clock.
type Period struct {
	From, To time.Time
	// Nodes lists the nodes that the event affected. It is empty if the event affected the whole cluster.
	Nodes []string
}

// MayExplain reports whether the event was in effect when an outage began. etcd takes up to 30s to detect a lost peer, and a
// restarted component takes a moment to serve again.
func (p Period) MayExplain(at time.Time) bool {
	return at.After(p.From.Add(-30*time.Second)) && at.Before(p.To.Add(15*time.Second))
}

// Report collects the symptoms that rules find.
type Report struct {
	Symptoms Symptoms
	d        *Diagnosis
}

// NewReport returns an empty report.
func NewReport(d *Diagnosis) *Report { return &Report{d: d} }

// Add reports a symptom on the given nodes, or a cluster-wide symptom if there are none.
func (r *Report) Add(t *Type, nodes ...string) *Symptom {
	s := &Symptom{
		Type: *t, Nodes: slices.Clone(nodes), BlockedNodes: slices.Clone(nodes),
		d: r.d, origin: t, args: map[string][]string{},
	}
	r.Symptoms = append(r.Symptoms, s)
	return s
}

// With sets the value of a placeholder. The value is a string, a list of strings, a duration, a date, or anything that fmt prints.
func (s *Symptom) With(name string, value any) *Symptom {
	switch value := value.(type) {
	case []string:
		s.args[name] = value
	case time.Duration:
		s.args[name] = []string{text.ApproximateDuration(value.Round(time.Second))}
	case time.Time:
		s.args[name] = []string{value.UTC().Format(time.DateOnly)}
	default:
		s.args[name] = []string{fmt.Sprint(value)}
	}
	return s
}

// On sets the VIP of the symptom.
func (s *Symptom) On(vip netip.Addr) *Symptom {
	s.VIP = vip
	return s
}

// At marks the symptom as a past event.
func (s *Symptom) At(t time.Time) *Symptom {
	s.Past = []Period{{From: t, To: t, Nodes: slices.Clone(s.Nodes)}}
	return s
}

// SetServiceError sets the error and its cause from the last message of Talos about a service.
func (s *Symptom) SetServiceError(service cluster.Service) {
	s.Error, s.Cause = analysis.FailureMessage(service), analysis.ServiceFailureCause(service)
}

// AddFix appends step templates to the fix.
func (s *Symptom) AddFix(steps ...string) { s.Fix = slices.Concat(s.Fix, steps) }

// Is reports whether the symptom has the given type.
func (s *Symptom) Is(t *Type) bool { return s.origin == t }

// Affects reports whether the node has the symptom or is directly affected by it.
func (s *Symptom) Affects(node string) bool {
	return slices.Contains(s.Nodes, node) || slices.Contains(s.Affected, node)
}

// IsDegradation reports whether the symptom breaks a component or could lead to a failure. A talosconfig endpoint that
// does not respond is not a fault of the cluster.
func (s *Symptom) IsDegradation() bool {
	return s.Breaks != 0 || s.Needs&^Endpoints != 0 || s.Severity == Fail
}

// Prevents reports whether the symptom makes the action unsafe on its BlockedNodes.
func (s *Symptom) Prevents(action string) bool {
	return slices.Contains(s.Blocks, action) || slices.Contains(s.MayBlock, action)
}
