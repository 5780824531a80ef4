package runstate

import (
	"slices"

	"github.com/vipctl/vipctl/pkg/checks"
)

// Overrides records which blockers each --accept ID covered when the user first passed that ID. A roll saves the record,
// so that repeating the flag with --continue does not accept what the roll has broken since.
type Overrides struct {
	IDs   []string     `json:"ids,omitempty"`
	Scope checks.Scope `json:"scope,omitempty"`
}

// Bind extends the scope by the blockers that the IDs in accept override, except for the IDs that are already bound. It
// returns the blockers that are overridden from now on.
func (o *Overrides) Bind(blockers []checks.Blocker, accept []string) []checks.Blocker {
	unbound := slices.DeleteFunc(slices.Clone(accept), func(id string) bool { return slices.Contains(o.IDs, id) })
	added, _ := checks.Override(blockers, unbound)
	o.Scope = o.Scope.With(added...)
	o.IDs = slices.Concat(o.IDs, unbound)
	accepted, _ := checks.Override(blockers, accept)
	return slices.DeleteFunc(accepted, func(b checks.Blocker) bool { return !o.Scope.Covers(b) })
}
