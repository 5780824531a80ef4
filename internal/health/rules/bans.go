package rules

import (
	"cmp"
	"slices"

	"github.com/vipctl/vipctl/internal/health/analysis"
)

// ban is what must not be done to a node because of a symptom. can-i, drills and roll refuse it. Without actions, nothing is.
type ban struct {
	actions []string // as can-i calls them
	answer  Grade    // Fail if that does harm, or Unknown if it may
	why     string   // the reason that can-i gives; if "", what the symptom says
	warns   string   // how doctor warns of it, if its other words do not
}

// Actions that a ban can have.
var (
	allActions  = []string{"reboot", "shutdown", "upgrade", "reset", "remove"}
	withBoot    = []string{"reboot", "shutdown", "upgrade"} // after which the node must start again with what it has
	onlyUpgrade = []string{"upgrade"}
	onlyReset   = []string{"reset"}
)

// Blocking returns the symptoms that block an action on a node.
func (d *Diagnosis) Blocking(action, node string) Symptoms {
	var blocking Symptoms
	for _, f := range d.Symptoms() {
		if f.Blocks(action) && slices.Contains(f.protects(), node) {
			blocking = append(blocking, f)
		}
	}
	return blocking
}

// Blocks reports whether the symptom blocks the action on the nodes that it protects.
func (f *Symptom) Blocks(action string) bool {
	return slices.Contains(f.forbids.actions, action)
}

// Affects reports whether the symptom or one of its direct effects is on the node.
func (f *Symptom) Affects(node string) bool { return f.isAt(node) }

// BlockReason returns the reason why a blocking symptom makes the action unsafe.
func (d *Diagnosis) BlockReason(f *Symptom) string {
	return d.say(f, cmp.Or(f.forbids.why, f.what))
}

// BlocksCertainly reports whether a blocking symptom proves that the action is harmful. That is never the case for a
// node that may already be down.
func (d *Diagnosis) BlocksCertainly(f *Symptom, node string) bool {
	n := d.Snapshot.Node(node)
	mayBeDown := n != nil && analysis.Silent(n) && !d.Etcd.Runs(n)
	return f.forbids.answer == Fail && !mayBeDown
}

// protects are the nodes to which the symptom forbids something.
func (f *Symptom) protects() []string {
	if f.protected != nil {
		return f.protected
	}
	return f.nodes
}

// protect names the nodes to which a symptom forbids something, if those are not its own.
func (f *Symptom) protect(nodes []string) *Symptom {
	f.protected = append(append([]string{}, f.protected...), nodes...)
	return f
}
