// Package checks judges a snapshot of a cluster once: who has each VIP, whether etcd is healthy, what is wrong, and what
// to do about it. Every command shows a part of that Assessment, and so does the guard of a drill.
//
// It does no I/O. A fact that could not be collected never counts as good.
package checks

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/health/rules"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/typo"
)

// Status is what a check found.
type Status string

// The statuses.
const (
	Pass    Status = "pass"    // its title is true
	Warn    Status = "warn"    // works, but needs fixing
	Fail    Status = "fail"    // its title is not true
	Skip    Status = "skip"    // does not apply here, or could not be asked for a reason that is not a fault of the cluster
	Unknown Status = "unknown" // a fact that it depends on could not be collected; never counts as good

	// Note is for Problems only: something to know that does not fail a check.
	Note Status = "note"
)

func gravestFirst(a, b Status) int {
	order := []Status{Fail, Warn, Unknown, Pass, Skip}
	return slices.Index(order, a) - slices.Index(order, b)
}

// Category groups checks by what they look at.
type Category string

// The categories, in the order in which they are shown.
const (
	Talos      Category = "talos"
	VIPs       Category = "vip"
	Kubernetes Category = "kubernetes"
	Etcd       Category = "etcd"

	fastFailover Category = "fastFailover" // only a line of the summary
)

// Shown is the category as people read it.
func (c Category) Shown() string {
	return map[Category]string{Talos: "nodes", VIPs: "VIP", Kubernetes: "Kubernetes", Etcd: "etcd", fastFailover: "fast failover"}[c]
}

// Check is a condition that a healthy cluster meets.
type Check struct {
	// ID is stable and in kebab-case; it is also its heading in docs/checks.md.
	ID       string
	Category Category
	// Title is a sentence that is true when the check passes.
	Title string
	// So is what it means if the title is not true.
	So string
	// After is empty.
	//
	// Deprecated: what follows from what depends on where it is; see Problem.Explains.
	After      []string
	definition *rules.Check
}

// Finding is what one check found.
//
// Deprecated: nothing returns one; see Result.
type Finding struct {
	Status  Status
	Message string
	Nodes   []string
	Do      []string
}

// Result is a check with what it found, as the doctor's document has it.
type Result struct {
	ID       string   `json:"id"`
	Category Category `json:"category"`
	// Title is a sentence that is true when the check passes.
	Title  string `json:"title"`
	Status Status `json:"status" jsonschema:"enum=pass,enum=warn,enum=fail,enum=skip,enum=unknown"`
	// Message says what was seen: lower case, no full stop, never "".
	Message string `json:"message"`
	// Nodes are the nodes at fault or, if there are none, those that could not be asked. Some results are not about particular nodes.
	Nodes []string `json:"nodes,omitempty"`
	// Hint says what to do, "" if nothing.
	Hint string `json:"hint,omitempty"`
	Doc  string `json:"doc"`
	// Suppressed is the reason given in the configuration file for ignoring the check, "" if it is not ignored.
	Suppressed string `json:"suppressed,omitempty"`

	isUnread bool // a fact that it rests on is missing, and nothing else is wrong
}

// Run judges the snapshot by each check, in their order.
func (a *Assessment) Run(list []Check) []Result {
	results := make([]Result, 0, len(list))
	for _, c := range list {
		r := Result{ID: c.ID, Category: c.Category, Title: c.Title, Message: c.Title,
			Doc: "https://github.com/vipctl/vipctl/blob/main/docs/checks.md#" + c.ID}
		applicability, why, nodes := c.definition.Applicability(a.diagnosis)
		status := Status(applicability)
		if r.Status = status; status != Pass {
			r.Message, r.Nodes = why, nodes
		}
		a.addSymptoms(&r, why)
		results = append(results, r)
	}
	return results
}

// addSymptoms changes a result to what is wrong. What is unknown is added to the message. A note can mean
// that the check does not apply.
func (a *Assessment) addSymptoms(r *Result, unknown string) {
	var messages, hints []string
	worst := r.Status
	for _, f := range a.diagnosis.Symptoms() {
		if !f.Concerns(r.ID) {
			continue
		}
		if f.Grade == rules.Note {
			if f.IsExemption && r.Status == Pass {
				r.Status, r.Message = Skip, a.diagnosis.What(f)
			}
			continue
		}
		worst = slices.MinFunc([]Status{worst, Status(f.Grade)}, gravestFirst)
		if messages == nil {
			r.Nodes = nil
		}
		messages, r.Nodes = append(messages, a.diagnosis.What(f)), text.Add(r.Nodes, f.Nodes()...)
		hints = text.Add(hints, a.diagnosis.Do(f)...)
	}
	if messages == nil {
		r.isUnread = r.Status == Unknown
		return
	}
	if r.Status == Unknown {
		messages = append(messages, unknown)
	}
	r.Status, r.Message, r.Hint = worst, strings.Join(messages, "; "), strings.Join(hints, "; ")
}

// Suppress has the check with that ID ignored.
func Suppress(results []Result, id, reason string) {
	ids := Named(id)
	for i := range results {
		if slices.Contains(ids, results[i].ID) {
			results[i].Suppressed = reason
		}
	}
}

// Verdict is that of the gravest problem: Fail, Warn, or Pass if there are only notes. Skip counts for nothing, so it
// takes at least one Pass to pass.
func Verdict(results []Result, problems []Problem) Status {
	for _, status := range []Status{Fail, Warn} {
		if slices.ContainsFunc(problems, func(p Problem) bool { return p.Severity == string(status) }) {
			return status
		}
	}
	if !slices.ContainsFunc(results, func(r Result) bool { return r.Status == Pass }) {
		return Warn
	}
	return Pass
}

// Choice selects checks. The zero value selects all.
type Choice struct {
	Only       []string // IDs; empty is every check
	Skip       []string // IDs to leave out
	Categories []string // as they are called or Shown, in any case; empty is every category
}

// UnknownNameError means that something was named that does not exist.
type UnknownNameError struct {
	What  string   // what was looked for, such as "check"
	Name  string   // as it was given
	Known []string // the names that there are
}

func (e *UnknownNameError) Error() string { return fmt.Sprintf("unknown %s %q", e.What, e.Name) }

// Hint names the one that was probably meant, or lists them all.
func (e *UnknownNameError) Hint() string { return typo.Hint(e.Name, e.Known) }

// IDs are those of all checks, in the order of All.
func IDs() (ids []string) {
	for _, c := range All() {
		ids = append(ids, c.ID)
	}
	return ids
}

// renamed has the IDs of checks in earlier releases, with the checks that replace them.
var renamed = map[string][]string{
	"etcd-no-learner-or-alarm": {rules.EtcdLearners, rules.EtcdAlarms},
}

// AllNames are the IDs of all checks, followed by those of earlier releases.
func AllNames() []string {
	return append(IDs(), slices.Sorted(maps.Keys(renamed))...)
}

// Named are the IDs of the checks that an ID stands for, which may be one of an earlier release; none if there is no
// such check.
func Named(id string) []string {
	if slices.Contains(IDs(), id) {
		return []string{id}
	}
	return renamed[id]
}

// WithRenamed adds the checks of earlier releases for scripts that look for them. Each has the worst result of those
// that replace it.
func WithRenamed(results []Result) []Result {
	all := slices.Clone(results)
	for _, id := range slices.Sorted(maps.Keys(renamed)) {
		today := slices.DeleteFunc(slices.Clone(results), func(r Result) bool { return !slices.Contains(renamed[id], r.ID) })
		if len(today) < len(renamed[id]) {
			continue
		}
		worst := slices.MinFunc(today, func(a, b Result) int { return gravestFirst(a.Status, b.Status) })
		worst.ID = id
		all = append(all, worst)
	}
	return all
}

// resolve is Named for a list. An unknown ID is an *UnknownNameError.
func resolve(ids []string) (today []string, err error) {
	for _, id := range ids {
		named := Named(id)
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

// Choose returns the checks that c selects, in the order of All. An unknown name is an
// *UnknownNameError; an empty selection is an error too.
func Choose(c Choice) ([]Check, error) {
	only, err := resolve(c.Only)
	if err != nil {
		return nil, err
	}
	skip, err := resolve(c.Skip)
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
