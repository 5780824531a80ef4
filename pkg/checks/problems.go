package checks

import (
	"cmp"
	"slices"

	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/evidence"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/health/rules/etcd"
	"github.com/vipctl/vipctl/internal/health/rules/vips"
	"github.com/vipctl/vipctl/pkg/vip"
)

// Problem is a root cause that needs attention, together with its consequences.
type Problem struct {
	// ID is the ID of the check that found the problem, which is also its heading in docs/checks.md.
	ID string `json:"id"`
	// Severity is fail, warn or note. A note never changes the exit code.
	Severity string `json:"severity" jsonschema:"enum=fail,enum=warn,enum=note"`
	// Nodes lists the affected nodes. It is empty for a cluster-wide problem.
	Nodes []string `json:"nodes"`
	What  string   `json:"what"`
	// Evidence is the supporting observation, or "" if the summary in What is sufficient.
	Evidence string `json:"evidence,omitempty"`
	// Log is the log line that explains the problem, with the name of the log. It is "" if no such line was
	// found.
	Log string `json:"log,omitempty"`
	// LogLines holds the same message with its source and times, followed by the errors of the components that the
	// problem made fail. A message is not necessarily the cause.
	LogLines []LogLine `json:"logLines,omitempty"`
	// So describes the impact.
	So string `json:"so,omitempty"`
	// Do lists the steps of the fix, as commands and sentences.
	Do []string `json:"do"`
	// Commands are the entries of Do that are commands, except the Alternatives.
	Commands []string `json:"commands"`
	// Alternatives are the commands in Do that need the user's decision, such as a restore and a new bootstrap.
	Alternatives []string `json:"alternatives,omitempty"`
	// Explains lists the checks that fail or cannot be evaluated because of this problem.
	Explains []string `json:"explains"`

	isInconclusive bool
}

// IsInconclusive reports whether the problem is a warning only because the evidence that could show a failure is missing.
func (p Problem) IsInconclusive() bool { return p.isInconclusive && p.Severity == string(Warn) }

// Problems returns the root causes behind the results, most severe first. Consequences are reported with
// their cause, not as separate problems.
func (a *Assessment) Problems(results []Result) []Problem {
	var outcomes []diagnosis.Outcome
	suppressed := map[string]string{}
	for _, r := range results {
		suppressed[r.ID] = r.Suppressed
		outcomes = append(outcomes, diagnosis.Outcome{Check: r.ID, Message: r.Message, Nodes: r.Nodes, IsMissingFact: r.isMissingFact})
	}
	problems, suppressedProblems, screen := []Problem{}, []Problem{}, ""
	for _, cause := range a.diagnosis.Problems(outcomes) {
		p := a.newProblem(cause)
		if why := suppressed[cause.Check]; why != "" {
			p.Severity, p.What = string(Note), p.What+" (suppressed: "+why+")"
			suppressedProblems = append(suppressedProblems, p)
			continue
		}
		lines := slices.DeleteFunc(cause.QuotedLines(), func(line evidence.Group) bool { return line.IsQuotedIn(screen) })
		p.LogLines = a.newLogLines(lines)
		screen += p.Evidence
		for _, line := range lines {
			p.Log = cmp.Or(p.Log, line.Line+" ("+line.Log+")")
			screen += line.Line
		}
		problems = append(problems, p)
	}
	return append(problems, suppressedProblems...)
}

// newProblem builds the Problem for a root cause.
func (a *Assessment) newProblem(cause diagnosis.Problem) Problem {
	p := Problem{
		ID: cause.Check, Severity: string(cause.Severity), Nodes: append([]string{}, cause.Nodes...),
		What: cause.SummaryText(), Evidence: cause.EvidenceText(), So: cause.ImpactText(),
		Explains: cause.OtherAffectedChecks(), isInconclusive: cause.IsInconclusive,
	}
	if cause.Severity == diagnosis.Unknown {
		p.Severity = string(Warn)
	}
	renderer, steps := remedy.For(a.Snapshot), cause.FixSteps()
	p.Do, p.Commands = renderer.Steps(steps...)
	p.Alternatives = renderer.Alternatives(steps...)
	p.Commands = slices.DeleteFunc(p.Commands, func(command string) bool { return slices.Contains(p.Alternatives, command) })
	return p
}

// AreVIPsHealthy reports whether every VIP has an undisputed owner, shows no sign of a failing API, and is able to move.
func (a *Assessment) AreVIPsHealthy() bool {
	isUnhealthy := func(v VIP) bool { return v.Verdict != vip.Owned || v.IsDown() || len(v.Findings)+len(v.Silent) > 0 }
	canMove := len(a.Snapshot.Alarms()) == 0
	return len(a.VIPs) > 0 && canMove && !slices.ContainsFunc(a.VIPs, isUnhealthy) && !isInconclusive(a, VIPs)
}

// Concerning returns the problems that currently affect the category VIPs or Etcd: the problems that its
// checks found, and the root causes of their failures. Notes are omitted. For VIPs, the result is empty if
// AreVIPsHealthy is true.
func (a *Assessment) Concerning(category Category) []Problem {
	if category == VIPs && a.AreVIPsHealthy() {
		return []Problem{}
	}
	ids := []string{vips.SegmentID, vips.ElectionID, vips.OwnerID, vips.SourcesID, vips.ResponseID, vips.ResponderID, etcd.AlarmsID}
	if category == Etcd {
		ids = nil
		for _, c := range All() {
			if c.Category == Etcd {
				ids = append(ids, c.ID)
			}
		}
	}
	concerns := func(id string) bool { return slices.Contains(ids, id) }
	problems := slices.DeleteFunc(a.Problems(a.Run(All())), func(p Problem) bool {
		isRelevant := concerns(p.ID) || slices.ContainsFunc(p.Explains, concerns)
		return p.Severity == string(Note) || !isRelevant
	})
	if category == Etcd { // "vipctl etcd" prints these problems, so it cannot be their next step
		renderer := remedy.For(a.Snapshot)
		for _, p := range problems {
			p.replaceCommand(renderer.Command("vipctl etcd"), renderer.Command("vipctl doctor"))
		}
	}
	return problems
}

func (p Problem) replaceCommand(old, replacement string) {
	for _, lines := range [][]string{p.Do, p.Commands} {
		for i, line := range lines {
			if line == old {
				lines[i] = replacement
			}
		}
	}
}
