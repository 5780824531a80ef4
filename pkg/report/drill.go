package report

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/outage"
	"github.com/vipctl/vipctl/pkg/vip"
)

// DrillReport is the report of a run of drills on one VIP.
type DrillReport struct {
	Meta
	// DryRun is true if the run was a dry run, which injects no faults.
	DryRun bool `json:"dryRun"`
	// NotStarted is true if the run failed before it could query the cluster.
	NotStarted bool `json:"notStarted,omitempty"`
	// Result is the most severe result of the drills.
	Result     chaos.Result `json:"result" jsonschema:"enum=pass,enum=objectiveMissed,enum=notWhole,enum=splitBrain,enum=inconclusive,enum=interrupted,enum=refused,enum=stopped"`
	VIP        string       `json:"vip"` // "" for a roll of a cluster without a VIP
	StartedAt  time.Time    `json:"startedAt"`
	FinishedAt time.Time    `json:"finishedAt"`
	// RunID identifies the run. Directory contains its journal and samples.
	RunID     string `json:"runID"`
	Directory string `json:"directory,omitempty"`
	Anchor    Anchor `json:"anchor"`
	// Context is the talosconfig context, or "" if it has no name.
	Context string `json:"context,omitempty"`
	// Version is the vipctl version that wrote the report. Older reports omit it.
	Version string `json:"version,omitempty"`
	// Changes is the length of chaos.Changes in the vipctl version that wrote the report.
	Changes int `json:"changes,omitempty"`
	// Probing holds the probe settings. Reports without Version omit it.
	Probing *Probing `json:"probing,omitempty"`
	// Locked is the scope of the lock against concurrent drills: the whole cluster, or only this machine. It
	// is empty if no lock was acquired.
	Locked string `json:"locked,omitempty" jsonschema:"enum=cluster,enum=machine"`
	// Accepted lists the safety checks that were overridden, with their reasons.
	Accepted []checks.Objection `json:"accepted,omitempty"`
	Drills   []Drill            `json:"drills"`
	// Roll is set only for a run of vipctl roll. In that case, Drills has one entry per node.
	Roll *Roll `json:"roll,omitempty"`
	// Error explains why the run ended early.
	Error string `json:"error,omitempty"`
	// Hint suggests the next step.
	Hint string `json:"hint,omitempty"`
}

// The values of DrillReport.Locked.
const (
	LockedCluster = "cluster"
	LockedMachine = "machine"
)

// NewDrillReport returns a report for a VIP, without drills or a result.
func NewDrillReport(vip, runID, directory string, dryRun bool, anchor Anchor) *DrillReport {
	return &DrillReport{
		Meta: newMeta(KindDrill), DryRun: dryRun, VIP: vip, RunID: runID, Directory: directory,
		StartedAt: anchor.Wall, Anchor: anchor, Drills: []Drill{}, Changes: len(chaos.Changes),
	}
}

// Probing holds the probe settings. SettleSeconds is how long a service must respond to count as recovered.
type Probing struct {
	IntervalSeconds float64 `json:"intervalSeconds"`
	TimeoutSeconds  float64 `json:"timeoutSeconds"`
	SettleSeconds   float64 `json:"settleSeconds"`
}

// Add appends the outcome of a drill to the report.
func (r *DrillReport) Add(o chaos.Outcome) {
	d := Drill{
		Mode: o.Mode.Name, Round: o.Round, Target: o.Target, OldOwner: o.Owner, NewOwner: o.NewOwner,
		OwnerWasEtcdLeader: o.OwnerLeads == vip.OwnerLeads, EtcdLeader: o.Leader, KubePrism: o.KubePrism,
		Result: o.Result, Doubt: o.Doubt(), Hint: o.Hint(), Cause: o.Cause(), Length: o.Length(),
		ResolutionSeconds: o.Resolution.Seconds(), ObjectiveSeconds: o.Objective.Seconds(),
		Predicted: checks.NewPrediction(o.Predicted), Phases: []Phase{}, Probes: []Probe{},
		CertificateErrors: findCertificateErrors(o),
	}
	d.HasRejectedCertificate = len(d.CertificateErrors) > 0
	if o.Err != nil {
		d.Error = o.Err.Error()
	}
	if o.Agent != nil {
		d.MovedByAgent = &AgentMove{o.Agent.Node, o.Agent.Gone.Seconds(), o.Agent.Reason}
	}
	if o.Objective > 0 && o.AckAt > 0 {
		d.Objective = map[chaos.Result]string{chaos.ResultPass: "met", chaos.ResultObjectiveMissed: "missed"}[o.Judged()]
		d.Objective = cmp.Or(d.Objective, "unknown")
	}
	if o.FaultAt > 0 {
		d.FaultAt = new(r.Anchor.At(o.FaultAt))
		for _, m := range o.Moments {
			d.Phases = append(d.Phases, Phase{m.What, m.Node, (m.At - o.FaultAt).Seconds()})
		}
		for _, phase := range slices.Sorted(maps.Keys(o.Unwatched)) {
			d.Unwatched = append(d.Unwatched, Unwatched{Name: phase, Why: o.Unwatched[phase]})
		}
		for _, p := range o.Probes {
			d.Probes = append(d.Probes, Probe{
				Name: p.Name, Target: p.Target, Node: p.Node, Outage: NewOutage(p.Measurement, o.FaultAt),
				Samples: p.Measurement.Samples, Late: p.Late, Suspect: p.Suspect,
			})
		}
		if len(d.Probes) > 0 && d.Probes[0].Outage != nil {
			d.Outage, d.Downtime = d.Probes[0].Outage, newDowntime(o)
		}
		d.IdleWatch = newWatchStall(o)
	}
	r.Drills = append(r.Drills, d)
}

// Anchor is the start of a run on the wall clock and the monotonic clock. All times in the run are relative
// to the anchor.
type Anchor struct {
	Wall time.Time `json:"wall"`
	// MonotonicNanoseconds is the value of CLOCK_MONOTONIC, or 0 if the platform has no such clock.
	MonotonicNanoseconds int64 `json:"monotonicNanoseconds"`
}

// At returns the instant at the given offset from the anchor. The offset may be negative.
func (a Anchor) At(sinceStart time.Duration) Instant {
	i := Instant{Wall: a.Wall.Add(sinceStart), RunSeconds: sinceStart.Seconds()}
	if a.MonotonicNanoseconds != 0 {
		i.MonotonicNanoseconds = a.MonotonicNanoseconds + sinceStart.Nanoseconds()
	}
	return i
}

// Instant is a point in time during a run. Wall is derived from the anchor, so clock jumps during the run do
// not affect it.
type Instant struct {
	Wall                 time.Time `json:"wall"`
	RunSeconds           float64   `json:"runSeconds"`
	MonotonicNanoseconds int64     `json:"monotonicNanoseconds"`
}

// Drill describes one injected fault and its effects. All AtSeconds fields are relative to the fault.
type Drill struct {
	Mode     string `json:"mode"`
	Round    int    `json:"round"` // numbered from 1
	Target   string `json:"target"`
	OldOwner string `json:"oldOwner"`
	// NewOwner is the VIP owner at the end of the drill, or "" if unknown.
	NewOwner           string `json:"newOwner"`
	OwnerWasEtcdLeader bool   `json:"ownerWasEtcdLeader"`
	// EtcdLeader is the etcd leader before the fault. It is omitted if unknown.
	EtcdLeader string `json:"etcdLeader,omitempty"`
	// KubePrism is "on" if every control plane node reaches the Kubernetes API through KubePrism. Open
	// connections through KubePrism can still stall in a failover. It is omitted if unknown.
	KubePrism chaos.KubePrism `json:"kubePrism,omitempty" jsonschema:"enum=on,enum=off"`
	Result    chaos.Result    `json:"result" jsonschema:"enum=pass,enum=objectiveMissed,enum=notWhole,enum=splitBrain,enum=inconclusive,enum=interrupted,enum=refused,enum=stopped"`
	Error     string          `json:"error,omitempty"`
	// Doubt explains why a drill is inconclusive, unless Error does. It is omitted otherwise.
	Doubt string `json:"doubt,omitempty"`
	Hint  string `json:"hint,omitempty"`
	// Caveats state what was not measured. For a roll, they also state what it did not verify or repair, and its side
	// effects on the node.
	Caveats []string `json:"caveats,omitempty"`
	// HasNewProblems is true if the cluster had a problem after this node of a roll that it did not have before the roll.
	HasNewProblems bool `json:"hasNewProblems,omitempty"`
	// IsVIPRemoved is true if no node had the VIP after this node of a roll, because the user removed the VIP on purpose.
	IsVIPRemoved bool `json:"isVIPRemoved,omitempty"`
	// FaultAt is the instant just before the request that injected the fault was sent, or before a roll moved the VIP away.
	// It is null if no fault was injected.
	FaultAt *Instant `json:"faultAt" jsonschema:"nullable"`
	// Downtime is the result of the drill. It is omitted if Outage is null, and in reports of earlier releases.
	Downtime *Downtime `json:"downtime,omitempty"`
	// Outage is the outage of new TCP connections during which the VIP moved, or else the first outage after
	// the fault. It is null if no fault was injected, or if a roll found the VIP unreachable beforehand.
	Outage *Outage `json:"outage" jsonschema:"nullable"`
	// IdleWatch is the stall of a watch on an otherwise idle connection. It is omitted if no fault was injected, and
	// in reports of releases that did not measure it. The probe named "reused" measures a busy connection.
	IdleWatch *WatchStall `json:"idleWatch,omitempty"`
	// ResolutionSeconds is the shortest outage that the probes are guaranteed to detect.
	ResolutionSeconds float64 `json:"resolutionSeconds"`
	// ObjectiveSeconds is the maximum acceptable downtime. Zero means no limit.
	ObjectiveSeconds float64 `json:"objectiveSeconds,omitempty"`
	// Objective reports whether the longest outage stayed within ObjectiveSeconds, regardless of Result. Outages of the
	// Kubernetes API, which the probe named "https" measures, count too.
	Objective string            `json:"objective,omitempty" jsonschema:"enum=met,enum=missed,enum=unknown"`
	Predicted checks.Prediction `json:"predicted"`
	// Length compares the downtime with the prediction. It is omitted if unknown.
	Length chaos.Length `json:"length,omitempty" jsonschema:"enum=asExpected,enum=shorter,enum=longer"`
	// Cause explains why the failover took longer than the election alone, or finished before the lease
	// expired. It is empty otherwise.
	Cause string `json:"cause,omitempty"`
	// HasRejectedCertificate is true if part of the downtime is due to a certificate that kubectl would reject.
	HasRejectedCertificate bool `json:"hasRejectedCertificate,omitempty"`
	// CertificateErrors lists why: "untimelyCertificate" if it had expired or was not valid yet, and "badCertificate" for any
	// other error. Earlier releases omit it.
	CertificateErrors []outage.Result `json:"certificateErrors,omitempty"`
	// MovedByAgent is the log entry of the vipctl agent that moved the VIP. It is omitted if no such entry
	// was found.
	MovedByAgent *AgentMove  `json:"movedByAgent,omitempty"`
	Phases       []Phase     `json:"phases"`
	Unwatched    []Unwatched `json:"unwatched,omitempty"`
	Probes       []Probe     `json:"probes"`
}

// AgentMove describes a failover performed by a vipctl agent.
type AgentMove struct {
	Node string `json:"node"` // the node that runs the agent
	// GoneSeconds is the downtime of the VIP as measured by the agent.
	GoneSeconds float64 `json:"goneSeconds"`
	Reason      string  `json:"reason"`
}

// Outage is the measured downtime of a service.
type Outage struct {
	// State is "none" if no sample failed, "closed" if the service recovered and stayed up, "open" if it did
	// not recover, and "inconclusive" otherwise.
	State string `json:"state" jsonschema:"enum=none,enum=closed,enum=open,enum=inconclusive"`
	// Seconds is the measured duration. It is 0 if State is none, and null if State is open or inconclusive.
	// The true duration is between LowerSeconds and UpperSeconds. UpperSeconds is null if there is no upper
	// bound.
	Seconds      *float64 `json:"seconds" jsonschema:"nullable"`
	LowerSeconds float64  `json:"lowerSeconds"`
	UpperSeconds *float64 `json:"upperSeconds" jsonschema:"nullable"`
	// Lost counts the failed samples.
	Lost int `json:"lost"`
	// Flapping is true if some samples succeeded during the outage. Partial is true if the lost samples do
	// not account for the whole duration.
	Flapping bool     `json:"flapping"`
	Partial  bool     `json:"partial,omitempty"`
	Windows  []Window `json:"windows"` // the failure periods of this outage, followed by Interruptions
	// Interruptions lists the other outages after the fault. Outages are separated by at least one second of
	// successful samples.
	Interruptions []Window `json:"interruptions,omitempty"`
}

// Window is a continuous period of failed samples.
type Window struct {
	FromAtSeconds float64  `json:"fromAtSeconds"`
	ToAtSeconds   *float64 `json:"toAtSeconds" jsonschema:"nullable"` // null while open
	LowerSeconds  float64  `json:"lowerSeconds"`
	UpperSeconds  *float64 `json:"upperSeconds" jsonschema:"nullable"`
	Lost          int      `json:"lost"`
}

// Phase is an event observed during a drill.
type Phase struct {
	Name      string  `json:"name" jsonschema:"example=address added,example=TCP connects"`
	Node      string  `json:"node,omitempty"` // the affected node
	AtSeconds float64 `json:"atSeconds"`
}

// Unwatched is a phase that could not be observed.
type Unwatched struct {
	Name string `json:"name"`
	Why  string `json:"why"`
}

// Probe holds the results of one type of probe against one address.
type Probe struct {
	Name    string  `json:"name" jsonschema:"example=tcp,example=https"`
	Target  string  `json:"target"`                       // host:port
	Node    string  `json:"node,omitempty"`               // the node that was probed, or "" for a VIP
	Outage  *Outage `json:"outage" jsonschema:"nullable"` // null if there are no samples
	Samples int     `json:"samples"`
	// Late counts the responses that arrived after the timeout, which are treated as failures. Suspect counts
	// the samples that are ignored, such as those that this host was too busy to send.
	Late    int `json:"late"`
	Suspect int `json:"suspect"`
}

// NewOutage converts a measurement to an Outage whose times are relative to fault. The fault time must be on
// the same clock as m. NewOutage returns nil if there are no samples.
func NewOutage(m outage.Measurement, fault time.Duration) *Outage {
	if m.Samples == 0 {
		return nil
	}
	o := &Outage{
		State: string(m.State), Lost: m.Outage.Lost,
		LowerSeconds: m.Outage.Lower.Seconds(), UpperSeconds: secondsOrNilIfUnbounded(m.Outage.Upper),
		Flapping: m.Flapping, Partial: m.Partial, Windows: []Window{},
	}
	switch m.State {
	case outage.Closed:
		o.Seconds = new(m.Outage.Value.Seconds())
	case outage.None:
		o.Seconds = new(0.0)
	case outage.Open:
		o.UpperSeconds = nil
	default:
		o.LowerSeconds, o.UpperSeconds = 0, nil
	}
	for _, w := range m.Windows {
		o.Windows = append(o.Windows, newWindow(w, fault))
	}
	for _, w := range m.Later {
		o.Windows = append(o.Windows, newWindow(w, fault))
		o.Interruptions = append(o.Interruptions, newWindow(w, fault))
	}
	return o
}

func newWindow(w outage.Window, fault time.Duration) Window {
	out := Window{
		FromAtSeconds: (w.Start - fault).Seconds(), ToAtSeconds: new((w.End - fault).Seconds()),
		LowerSeconds: w.Lower.Seconds(), UpperSeconds: secondsOrNilIfUnbounded(w.Upper), Lost: w.Lost,
	}
	if w.Open {
		out.ToAtSeconds, out.UpperSeconds = nil, nil
	}
	return out
}

func secondsOrNilIfUnbounded(d time.Duration) *float64 {
	if d == outage.Unbounded {
		return nil
	}
	return new(d.Seconds())
}
