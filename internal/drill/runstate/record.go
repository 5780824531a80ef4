package runstate

import (
	"cmp"
	"slices"

	"github.com/vipctl/vipctl/internal/drill/settings"
	"github.com/vipctl/vipctl/internal/drill/talosctl"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// Record is everything that a roll knows about its work on one node.
type Record struct {
	Name   string
	Status Status
	// Remark states in full sentences why a node may lack the change, although it does not remain. The result names such a node.
	Remark string
	// IsOutdated is true if the node is known to have an earlier version of the change. Each run determines that anew.
	IsOutdated bool
	// Attempt is set on at most one node: the node in progress, or the node at which the roll has stopped.
	Attempt *Attempt
	// Change is nil until the command has run, and if an earlier release saved the roll.
	Change *Change
	// Versions is nil until the cluster has recovered from an action on the node.
	Versions *Versions
}

// Status is the place of a node in a roll.
type Status int

// The statuses, in reverse order of Progress.Records.
const (
	Omitted Status = iota
	Remaining
	Done
)

// Attempt describes a node before the roll first acted on it.
type Attempt struct {
	Node *cluster.Node `json:"node"`
	// Problems are those that the cluster already had. A repeated attempt must not tolerate what the first attempt broke.
	Problems checks.Scope `json:"problems,omitempty"`
	// Calls are the calls of talosctl that the roll observed in the latest attempt. Calls is empty if the command bypassed the
	// shim, or an earlier release saved the roll.
	Calls []talosctl.Call `json:"calls,omitempty"`
	// HasSucceeded is true once the reboot was requested, or the command has succeeded.
	HasSucceeded bool `json:"-"`
	// LacksProblems is true if an earlier release saved the roll without Problems.
	LacksProblems bool `json:"-"`
}

// Change records the latest run of a roll's command for a node.
type Change struct {
	// HasSucceeded is true if the command has exited without an error, and all its talosctl calls have finished.
	HasSucceeded bool `json:"hasSucceeded,omitempty"`
	// Inputs maps each patch and configuration file of the command to its digest. It is nil if anything else can determine the
	// command's effect.
	Inputs map[string]string `json:"inputs,omitzero"`
	Calls  []talosctl.Call   `json:"calls,omitempty"`
	// Config covers every attempt. Earlier releases saved Settings instead, which only settings.CompareReleased can use.
	Config   settings.Change `json:"config,omitzero"`
	Settings settings.Change `json:"settings,omitzero"`
	// IsStaged is true if Config.After was only the configuration for the next boot.
	IsStaged bool `json:"isStaged,omitempty"`
	// IsSuspect is true if the latest run has offered to undo the change.
	IsSuspect bool `json:"isSuspect,omitempty"`
	// IsCorrected is true if an earlier attempt may have had other inputs.
	IsCorrected bool `json:"isCorrected,omitempty"`
	// HasUnknownLeftovers is true if the change of such an attempt was in effect, and an earlier release had recorded that change.
	HasUnknownLeftovers bool `json:"hasUnknownLeftovers,omitempty"`
}

// MayHaveChangedConfig is false if the command is known to have left the configuration as it was, or has not tried to change it.
func (c *Change) MayHaveChangedConfig() bool {
	return c.Config.HasEffect() || c.Settings.HasEffect() || (!c.Config.IsKnown() && slices.ContainsFunc(c.Calls, talosctl.Call.ChangesConfig))
}

// Versions are the Talos versions of a node before and after a roll.
type Versions struct {
	Before string `json:"before"`
	After  string `json:"after"`
}

// IsTouched reports whether the roll has acted on the node. r may be nil.
func (r *Record) IsTouched() bool {
	return r != nil && (r.Status == Done || r.Attempt != nil || r.Change != nil)
}

// IsListed reports whether the result accounts for the node. r may be nil.
func (r *Record) IsListed() bool { return r != nil && (r.Status != Omitted || r.Remark != "") }

// Done returns the names of the nodes that are done, in the order of their completion. The result is not nil.
func (p *Progress) Done() []string { return p.namesWith(Done) }

// Left returns the names of the remaining nodes, the next node first. The result is not nil.
func (p *Progress) Left() []string { return p.namesWith(Remaining) }

func (p *Progress) namesWith(status Status) []string {
	names := []string{}
	for _, r := range p.Records {
		if r.Status == status {
			names = append(names, r.Name)
		}
	}
	return names
}

// Attempt returns the attempt of the node in progress, or nil between nodes.
func (p *Progress) Attempt() *Attempt {
	for _, r := range p.Records {
		if r.Attempt != nil {
			return r.Attempt
		}
	}
	return nil
}

// NodeBefore returns a node as it was before the roll acted on it. At least its name is known.
func (p *Progress) NodeBefore(r *Record) *cluster.Node {
	if p.Baseline != nil && p.Baseline.Node(r.Name) != nil {
		return p.Baseline.Node(r.Name)
	}
	if r.Attempt != nil {
		return r.Attempt.Node
	}
	return &cluster.Node{Name: r.Name}
}

// SetAttempt makes a node the only node in progress.
func (p *Progress) SetAttempt(name string, attempt *Attempt) {
	for _, r := range p.Records {
		r.Attempt = nil
	}
	p.Record(name).Attempt = attempt
}

// Find returns the first record that has one of the names, or nil.
func (p *Progress) Find(names ...string) *Record {
	for _, r := range p.Records {
		if slices.Contains(names, r.Name) {
			return r
		}
	}
	return nil
}

// Record returns the record of a node, and creates that record if necessary.
func (p *Progress) Record(name string) *Record {
	if p.Find(name) == nil {
		p.Records = append(p.Records, &Record{Name: name})
	}
	return p.Find(name)
}

// Merge combines the records that have the names of one node. Earlier releases used several names for a renamed node.
func (p *Progress) Merge(names ...string) {
	first := p.Find(names...)
	p.Records = slices.DeleteFunc(p.Records, func(r *Record) bool {
		if r == first || !slices.Contains(names, r.Name) {
			return false
		}
		first.Remark, first.Attempt = cmp.Or(first.Remark, r.Remark), cmp.Or(first.Attempt, r.Attempt)
		first.Change, first.Versions = cmp.Or(first.Change, r.Change), cmp.Or(first.Versions, r.Versions)
		return true
	})
}

// SetStatus makes a node the last one with a new status, and removes its remark.
func (p *Progress) SetStatus(r *Record, status Status) {
	if r.Remark, r.IsOutdated = "", false; r.Status == status {
		return
	}
	r.Status = status
	p.Records = append(slices.DeleteFunc(p.Records, func(other *Record) bool { return other == r }), r)
	slices.SortStableFunc(p.Records, func(a, b *Record) int { return cmp.Compare(b.Status, a.Status) })
}

// SetLeft replaces the remaining nodes.
func (p *Progress) SetLeft(names ...string) {
	for _, name := range p.Left() {
		p.SetStatus(p.Find(name), Omitted)
	}
	for _, name := range names {
		p.SetStatus(p.Record(name), Remaining)
	}
}

// Reopen makes a node the next of the remaining nodes.
func (p *Progress) Reopen(r *Record) { p.SetLeft(slices.Insert(p.Left(), 0, r.Name)...) }
