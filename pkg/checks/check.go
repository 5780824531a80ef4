// Package checks evaluates a cluster snapshot: which node owns each VIP, whether etcd is healthy, what is
// wrong, and how to fix it. Assess is the entry point. The commands and the safety checks of a drill all use
// the resulting Assessment.
//
// The package does no I/O. A fact that could not be collected never counts as healthy.
package checks

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/rules/etcd"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/typo"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// Status is the outcome of a check.
type Status string

// These are the possible values of [Status].
const (
	Pass    Status = "pass"    // the check's title is true
	Warn    Status = "warn"    // the cluster works, but needs fixing
	Fail    Status = "fail"    // the check's title is false
	Skip    Status = "skip"    // the check does not apply, or cannot run for a reason other than a cluster fault
	Unknown Status = "unknown" // a required fact could not be collected; never counts as a pass

	// Note is the severity of an informational Problem. It is never the status of a check.
	Note Status = "note"
)

func compareSeverity(a, b Status) int {
	order := []Status{Fail, Warn, Unknown, Pass, Skip}
	return slices.Index(order, a) - slices.Index(order, b)
}

// Category groups checks by subject.
type Category string

// The categories, in display order.
const (
	Talos      Category = "talos"
	VIPs       Category = "vip"
	Kubernetes Category = "kubernetes"
	Etcd       Category = "etcd"

	fastFailover Category = "fastFailover" // used only in the summary
)

// Shown returns the display name of the category.
func (c Category) Shown() string {
	return map[Category]string{Talos: "nodes", VIPs: "VIP", Kubernetes: "Kubernetes", Etcd: "etcd", fastFailover: "fast failover"}[c]
}

// Check is a condition that a healthy cluster meets.
type Check struct {
	// ID is a stable kebab-case identifier, and the check's heading in docs/checks.md.
	ID       string
	Category Category
	// Title is a sentence that is true when the check passes.
	Title string
	// So describes the impact of a failure.
	So string
	// After is always empty.
	//
	// Deprecated: dependencies between checks vary by node. Use Problem.Explains.
	After []string
}

// Finding is the outcome of one check.
//
// Deprecated: no function returns a Finding. Use Result.
type Finding struct {
	Status  Status
	Message string
	Nodes   []string
	Do      []string
}

// Result is the outcome of a check, as it appears in the JSON output of vipctl doctor.
type Result struct {
	ID       string   `json:"id"`
	Category Category `json:"category"`
	// Title is a sentence that is true when the check passes.
	Title  string `json:"title"`
	Status Status `json:"status" jsonschema:"enum=pass,enum=warn,enum=fail,enum=skip,enum=unknown"`
	// Message describes the observation, in lower case and without a final period. It is never empty.
	Message string `json:"message"`
	// Nodes lists the nodes at fault or, if there are none, the nodes that could not be queried. It is empty
	// for a cluster-wide result.
	Nodes []string `json:"nodes,omitempty"`
	// Hint is the suggested fix, if any.
	Hint string `json:"hint,omitempty"`
	Doc  string `json:"doc"`
	// Suppressed is the reason that the configuration file gives for ignoring the check, or "" if the check
	// is not ignored.
	Suppressed string `json:"suppressed,omitempty"`

	isMissingFact bool // a required fact is missing, and nothing else is wrong
	isUnreadable  bool // the check applies, but was skipped because a fact could not be read
	isPartial     bool // the check was skipped for lack of a fact, but found nothing wrong with the other facts
}

// Run evaluates the checks against the snapshot and returns their results in the same order.
//
// A check ID of an earlier release yields the results of its replacements, and then their worst result under that ID. An
// unknown ID yields the status Unknown.
func (a *Assessment) Run(list []Check) []Result {
	results := make([]Result, 0, len(list))
	for _, c := range list {
		if current, isRenamed := renamed[c.ID]; isRenamed {
			replacements := slices.DeleteFunc(All(), func(other Check) bool { return !slices.Contains(current, other.ID) })
			results = append(results, WithRenamed(a.Run(replacements))...)
			continue
		}
		r := Result{ID: c.ID, Category: c.Category, Title: c.Title,
			Doc: "https://github.com/vipctl/vipctl/blob/main/docs/checks.md#" + c.ID}
		outcome := a.diagnosis.Run(c.ID)
		r.Status, r.Message, r.Nodes = Status(outcome.Status), cmp.Or(outcome.Message, c.Title), outcome.Nodes
		r.Hint, r.isMissingFact = strings.Join(outcome.Fix, "; "), outcome.IsMissingFact
		r.isPartial = outcome.IsPartial
		if outcome.Status == diagnosis.Unreadable {
			r.Status, r.isUnreadable = Skip, true
		}
		results = append(results, r)
	}
	return results
}

// Suppress marks the results of the check with the given ID as ignored.
func Suppress(results []Result, id, reason string) {
	ids := ResolveID(id)
	for i := range results {
		if slices.Contains(ids, results[i].ID) {
			results[i].Suppressed = reason
		}
	}
}

// Verdict returns the overall status: Fail or Warn according to the most severe problem, and otherwise Pass.
// If no check could be evaluated at least in part, the verdict is Warn.
func Verdict(results []Result, problems []Problem) Status {
	for _, status := range []Status{Fail, Warn} {
		if slices.ContainsFunc(problems, func(p Problem) bool { return p.Severity == string(status) }) {
			return status
		}
	}
	if !slices.ContainsFunc(results, func(r Result) bool { return r.Status == Pass || r.isPartial }) {
		return Warn
	}
	return Pass
}

// Choice selects checks. The zero value selects all.
type Choice struct {
	Only       []string // check IDs; empty selects every check
	Skip       []string // IDs to leave out
	Categories []string // category IDs or display names, case-insensitive; empty selects every category
}

// UnknownNameError reports a name that does not exist.
type UnknownNameError struct {
	What  string   // the kind of name, such as "check"
	Name  string   // the name as given
	Known []string // the valid names
}

func (e *UnknownNameError) Error() string { return fmt.Sprintf("unknown %s %q", e.What, e.Name) }

// Hint suggests the closest valid name, or lists all valid names.
func (e *UnknownNameError) Hint() string { return typo.Hint(e.Name, e.Known) }

// NameWorker returns err, the error for an unknown node. If cluster discovery lists the node as a worker, the result wraps
// err and states that.
func NameWorker(snapshot *cluster.Snapshot, err *UnknownNameError) error {
	isWorker := func(p cluster.PeerAddress) bool {
		hasAddress := slices.ContainsFunc(p.Addresses, func(a netip.Addr) bool { return a.String() == err.Name })
		return !p.ControlPlane && (p.Hostname == err.Name || hasAddress)
	}
	for _, n := range snapshot.Each() {
		if slices.ContainsFunc(n.Discovery.Value, isWorker) {
			return workerError{err}
		}
	}
	return err
}

type workerError struct{ unknown *UnknownNameError }

func (e workerError) Error() string {
	return e.unknown.Name + " is a worker, and vipctl handles only control plane nodes"
}

func (e workerError) Hint() string {
	return "the control plane nodes are " + text.List(e.unknown.Known)
}
func (e workerError) Unwrap() error { return e.unknown }

// IDs returns the IDs of all checks, in the order of All.
func IDs() (ids []string) {
	for _, c := range All() {
		ids = append(ids, c.ID)
	}
	return ids
}

// renamed maps the check IDs of earlier releases to the checks that replace them.
var renamed = map[string][]string{
	"etcd-no-learner-or-alarm": {etcd.LearnersID, etcd.AlarmsID},
}

// AllNames returns the IDs of all checks, followed by the check IDs of earlier releases.
func AllNames() []string {
	return append(IDs(), slices.Sorted(maps.Keys(renamed))...)
}

// ResolveID resolves a check ID, which may be from an earlier release, to the IDs of the current checks. It
// returns nil for an unknown ID.
func ResolveID(id string) []string {
	if slices.Contains(IDs(), id) {
		return []string{id}
	}
	return renamed[id]
}

// Named calls ResolveID.
//
// Deprecated: use ResolveID.
func Named(id string) []string { return ResolveID(id) }

// WithRenamed appends results under the check IDs of earlier releases, for scripts that depend on those IDs.
// Each gets the worst result of the checks that replace it.
func WithRenamed(results []Result) []Result {
	all := slices.Clone(results)
	for _, id := range slices.Sorted(maps.Keys(renamed)) {
		today := slices.DeleteFunc(slices.Clone(results), func(r Result) bool { return !slices.Contains(renamed[id], r.ID) })
		if len(today) < len(renamed[id]) {
			continue
		}
		worst := slices.MinFunc(today, func(a, b Result) int { return compareSeverity(a.Status, b.Status) })
		worst.ID, worst.isMissingFact = id, false // the replacement reports a missing fact
		all = append(all, worst)
	}
	return all
}

// resolveIDs applies Named to each ID. It returns an *UnknownNameError for an unknown ID.
func resolveIDs(ids []string) (today []string, err error) {
	for _, id := range ids {
		named := ResolveID(id)
		if named == nil {
			return nil, &UnknownNameError{"check", id, IDs()}
		}
		today = append(today, named...)
	}
	return today, nil
}

func resolveCategories(names []string) (chosen []Category, err error) {
	all := []Category{Talos, VIPs, Kubernetes, Etcd}
	for _, name := range names {
		i := slices.IndexFunc(all, func(c Category) bool { return strings.EqualFold(name, string(c)) || strings.EqualFold(name, c.Shown()) })
		if i < 0 {
			var shown []string
			for _, c := range all {
				shown = append(shown, c.Shown())
			}
			return nil, &UnknownNameError{"category", name, shown}
		}
		chosen = append(chosen, all[i])
	}
	return chosen, nil
}

// Choose returns the checks that c selects, in the order of All. It returns an *UnknownNameError for an
// unknown name, and an error if no check is selected.
func Choose(c Choice) ([]Check, error) {
	only, err := resolveIDs(c.Only)
	if err != nil {
		return nil, err
	}
	skip, err := resolveIDs(c.Skip)
	if err != nil {
		return nil, err
	}
	categories, err := resolveCategories(c.Categories)
	if err != nil {
		return nil, err
	}
	chosen := slices.DeleteFunc(All(), func(check Check) bool {
		wanted := (len(only) == 0 || slices.Contains(only, check.ID)) && (len(categories) == 0 || slices.Contains(categories, check.Category))
		return !wanted || slices.Contains(skip, check.ID)
	})
	if len(chosen) == 0 {
		return nil, fmt.Errorf("the selection excludes all %d checks", len(All()))
	}
	return chosen, nil
}
