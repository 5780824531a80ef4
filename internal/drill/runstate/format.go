package runstate

import (
	"encoding/json"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// storedProgress is the content of roll.json in every release. It has a list for each field of Record.
type storedProgress struct {
	plainProgress
	Done     []string         `json:"done"`
	Left     []string         `json:"left"`
	Skipped  []storedRemark   `json:"skipped,omitempty"`
	Versions []storedVersions `json:"versions,omitempty"`
	Changes  []storedChange   `json:"changes,omitempty"`
	Attempt  *Attempt         `json:"attempt,omitempty"`
	// Current is the node of an attempt that has succeeded. The first releases saved no other part of the attempt.
	Current *cluster.Node `json:"current,omitempty"`
}

// plainProgress is Progress without its methods.
type plainProgress Progress

type storedRemark struct {
	Node   string `json:"node"`
	Reason string `json:"reason"`
}

type storedVersions struct {
	Node string `json:"node"`
	Versions
}

type storedChange struct {
	Node string `json:"node"`
	Change
}

// MarshalJSON implements json.Marshaler.
func (p Progress) MarshalJSON() ([]byte, error) {
	stored := storedProgress{plainProgress: plainProgress(p), Done: p.Done(), Left: p.Left(), Attempt: p.Attempt()}
	if stored.Attempt != nil && stored.Attempt.HasSucceeded {
		stored.Current = stored.Attempt.Node
	}
	for _, r := range p.Records {
		if r.Remark != "" {
			stored.Skipped = append(stored.Skipped, storedRemark{Node: r.Name, Reason: r.Remark})
		}
		if r.Versions != nil {
			stored.Versions = append(stored.Versions, storedVersions{Node: r.Name, Versions: *r.Versions})
		}
		if r.Change != nil {
			stored.Changes = append(stored.Changes, storedChange{Node: r.Name, Change: *r.Change})
		}
	}
	return json.Marshal(stored)
}

// UnmarshalJSON implements json.Unmarshaler.
func (p *Progress) UnmarshalJSON(data []byte) error {
	var stored storedProgress
	if err := json.Unmarshal(data, &stored); err != nil {
		return err
	}
	*p = Progress(stored.plainProgress)
	for _, name := range stored.Done {
		p.SetStatus(p.Record(name), Done)
	}
	p.SetLeft(stored.Left...)
	for _, s := range stored.Skipped {
		p.Record(s.Node).Remark = s.Reason
	}
	for _, v := range stored.Versions {
		p.Record(v.Node).Versions = &v.Versions
	}
	for _, c := range stored.Changes {
		p.Record(c.Node).Change = &c.Change
	}
	if stored.Attempt == nil {
		stored.Attempt = &Attempt{Node: stored.Current, LacksProblems: true}
	}
	if attempt := stored.Attempt; attempt.Node != nil {
		attempt.HasSucceeded = stored.Current != nil
		p.SetAttempt(attempt.Node.Name, attempt)
	}
	return nil
}
