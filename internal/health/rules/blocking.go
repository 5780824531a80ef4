package rules

import (
	"cmp"
	"slices"

	"github.com/vipctl/vipctl/internal/health/analysis"
)

// ban is what must not be done to a node because of a symptom. can-i, drills and roll refuse it. Without actions, nothing is.
type blockRule struct {
	actions   []string // as can-i calls them
	certainty Grade    // Fail if that does harm, or Unknown if it may
	why       string   // the reason that can-i gives; if "", what the symptom says
	warns     string   // how doctor warns of it, if its other words do not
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
		if f.Blocks(action) && slices.Contains(f.blockedOn(), node) {
			blocking = append(blocking, f)
		}
	}
	return blocking
}

// Blocks reports whether the symptom blocks the action on the nodes that it protects.
func (f *Symptom) Blocks(action string) bool {
	return slices.Contains(f.blocks.actions, action)
}

// Affects reports whether the symptom or one of its direct effects is on the node.
func (f *Symptom) Affects(node string) bool { return f.isAt(node) }

// BlockReason returns the reason why a blocking symptom makes the action unsafe.
func (d *Diagnosis) BlockReason(f *Symptom) string {
	m := d.messageOf(f)
	return cmp.Or(m.BlockReason, m.oneLine())
}

// BlocksCertainly reports whether a blocking symptom proves that the action is harmful. That is never the case for a
// node that may already be down.
func (d *Diagnosis) BlocksCertainly(f *Symptom, node string) bool {
	n := d.Snapshot.Node(node)
	mayBeDown := n != nil && analysis.Silent(n) && !d.Etcd.Liveness.RunsUnreachable(n)
	return f.blocks.certainty == Fail && !mayBeDown
}

// protects are the nodes to which the symptom forbids something.
func (f *Symptom) blockedOn() []string {
	if f.blockedNodes != nil {
		return f.blockedNodes
	}
	return f.nodes
}

// protect names the nodes to which a symptom forbids something, if those are not its own.
func (f *Symptom) blockOn(nodes []string) *Symptom {
	f.blockedNodes = append(append([]string{}, f.blockedNodes...), nodes...)
	return f
}
