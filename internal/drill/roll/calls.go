package roll

import (
	"slices"

	"github.com/vipctl/vipctl/internal/drill/talosctl"
	"github.com/vipctl/vipctl/internal/health/safety"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// callList holds the talosctl calls of the command for one node.
type callList []talosctl.Call

// calls returns the calls for the node in progress. The planned calls complete the observed calls unless those explain a
// reboot, because a command can bypass the shim.
func (t task) calls() callList {
	observed := t.observed
	if observed.has(talosctl.Call.Reboots) || observed.does(talosctl.Upgrade) {
		return observed
	}
	return slices.Concat(observed, t.planned)
}

func (l callList) has(matches func(talosctl.Call) bool) bool { return slices.ContainsFunc(l, matches) }

func (l callList) does(verbs ...talosctl.Verb) bool {
	return l.has(func(c talosctl.Call) bool { return c.Does(verbs...) })
}

// appliesConfigIn reports whether a call changes the configuration in one of the modes.
func (l callList) appliesConfigIn(modes ...string) bool {
	return l.has(func(c talosctl.Call) bool { return c.ChangesConfig() && slices.Contains(modes, c.Mode) })
}

// Drains returns the known drains of a node by the command. It returns none if n is nil.
func (r *Roll) Drains(n *cluster.Node) (drains []safety.Drain) {
	for _, c := range r.task().calls() {
		drain := safety.Drain{
			IsReboot: c.Does(talosctl.Reboot), IsLegacy: c.Legacy, IsStaged: c.Stage,
			IsDisabled: c.NoDrain || c.NoReboot, HasEndpoint: c.HasDrainEndpoint,
		}
		mayDrain := c.Does(talosctl.Upgrade) || (drain.IsReboot && c.Drain)
		if n != nil && mayDrain && drain.Evicts(n) {
			drains = append(drains, drain)
		}
	}
	return drains
}
