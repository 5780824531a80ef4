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

// Bind extends the scope by the blockers that the IDs in accept override, except for the IDs that are already bound.
func (o *Overrides) Bind(blockers []checks.Blocker, accept []string) {
	unbound := slices.DeleteFunc(slices.Clone(accept), func(id string) bool { return slices.Contains(o.IDs, id) })
	accepted, _ := checks.Override(blockers, unbound)
	o.Scope = o.Scope.With(accepted...)
	o.IDs = append(o.IDs, unbound...)
}
