package checks

import (
	"slices"

	"github.com/vipctl/vipctl/internal/health/rules"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/vip"
)

// Problem is something that a person should look at: a cause with its consequences.
type Problem struct {
	// ID is that of the check that found it, which is also the heading in docs/checks.md.
	ID string `json:"id"`
	// Severity: a note never changes the exit code.
	Severity string `json:"severity" jsonschema:"enum=fail,enum=warn,enum=note"`
	// Nodes are the nodes to look at; none if it is not about particular ones.
	Nodes []string `json:"nodes"`
	What  string   `json:"what"`
	// Evidence is what was observed, or "" if What has it all.
	Evidence string `json:"evidence,omitempty"`
	// Log is the line of a log that says why, with the name of the log; "" if none does, or if none was read.
	Log string `json:"log,omitempty"`
	// So is what it means.
	So string `json:"so,omitempty"`
	// Do are commands to paste, and sentences.
	Do []string `json:"do"`
	// Commands are the entries of Do that are commands.
	Commands []string `json:"commands"`
	// Explains are the checks that fail, or cannot be judged, because of it.
	Explains []string `json:"explains"`

	isLatent bool // see kind
}

// Problems are the causes behind the results, the gravest first. The consequences of a cause are reported with it, not
// as problems of their own.
func (a *Assessment) Problems(results []Result) []Problem {
	suppressed, chosen := map[string]string{}, rules.Symptoms{}
	for _, r := range results {
		suppressed[r.ID] = r.Suppressed
		if r.isUnread {
			chosen = append(chosen, rules.MissingFact(r.ID, r.Nodes, r.Message, r.Title))
		}
	}
	for _, f := range a.diagnosis.Symptoms() {
		if _, isChosen := suppressed[f.Check]; isChosen {
			chosen = append(chosen, f)
		}
	}
	problems := []Problem{}
	for _, f := range chosen.Causes(a.diagnosis.Nodes.Names()) {
		p := a.problem(f)
		if why := suppressed[f.Check]; why != "" {
			p.Severity, p.What = string(Note), p.What+" (suppressed: "+why+")"
		}
		problems = append(problems, p)
	}
	rank := func(p Problem) int {
		return slices.Index([]string{string(Fail), string(Warn), string(Note)}, p.Severity)
	}
	slices.SortStableFunc(problems, func(p, q Problem) int { return rank(p) - rank(q) })
	return problems
}

// problem puts a cause into words, with its consequences.
func (a *Assessment) problem(cause *rules.Symptom) Problem {
	check := All()[slices.IndexFunc(All(), func(c Check) bool { return c.ID == cause.Check })]
	p := Problem{ID: check.ID, Severity: string(cause.Grade), Nodes: append([]string{}, cause.Nodes()...),
		What: a.diagnosis.Summary(cause), Evidence: a.diagnosis.Evidence(cause),
		Log: a.diagnosis.Line(cause), So: a.diagnosis.Impact(cause, check.So),
		Do: []string{}, Commands: []string{}, Explains: cause.Explains(), isLatent: cause.IsLatent}
	if cause.Grade == rules.Unknown {
		p.Severity = string(Warn)
	}
	for _, step := range a.diagnosis.Steps(cause) {
		if step.IsCommand() {
			p.Commands = text.Add(p.Commands, step.Text())
		}
		p.Do = append(p.Do, step.Text())
	}
	return p
}

// AreVIPsHealthy reports whether every VIP has an undisputed owner and can move.
func (a *Assessment) AreVIPsHealthy() bool {
	ill := func(v VIP) bool { return v.Verdict != vip.Owned || len(v.Findings)+len(v.Silent) > 0 }
	canMove := len(a.Snapshot.Alarms()) == 0
	return len(a.VIPs) > 0 && canMove && !slices.ContainsFunc(a.VIPs, ill)
}

// Concerning are the problems that matter now to the VIP, or to etcd: those found by its own checks, and those that
// explain the failure of one of them. If the VIPs are well, there are none.
func (a *Assessment) Concerning(category Category) []Problem {
	if category == VIPs && a.AreVIPsHealthy() {
		return []Problem{}
	}
	ids := []string{rules.VIPSegment, rules.VIPCampaigns, rules.VIPOneOwner, rules.VIPSourcesAgree, rules.VIPAnswers, rules.VIPAnsweredByOwner, rules.EtcdAlarms}
	if category == Etcd {
		ids = nil
		for _, c := range All() {
			if c.Category == Etcd {
				ids = append(ids, c.ID)
			}
		}
	}
	concerns := func(id string) bool { return slices.Contains(ids, id) }
	return slices.DeleteFunc(a.Problems(a.Run(All())), func(p Problem) bool {
		return p.Severity == string(Note) || !concerns(p.ID) && !slices.ContainsFunc(p.Explains, concerns)
	})
}
