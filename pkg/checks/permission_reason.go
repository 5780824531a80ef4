package checks

import (
	"fmt"
	"maps"
	"slices"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// whyYes explains why an action without blockers is safe.
func (a *Assessment) whyYes(name string, action Action) (why string) {
	n, voters, rest := a.Snapshot.Node(name), a.diagnosis.Etcd.Voters, a.diagnosis.Etcd.Removed(name)
	certain, _ := a.diagnosis.Etcd.Left(name)
	switch {
	case n != nil && analysis.Silent(n):
		why = name + " is unreachable, but etcd has quorum without it"
	case action.Leaves:
		why = fmt.Sprintf("etcd will have %s left (quorum %d)", text.Count(len(rest.Votes), "member", "members"), rest.Majority())
	default:
		why = fmt.Sprintf("etcd keeps %d of %s (quorum %d)", certain, text.Count(len(voters.Votes), "member", "members"), voters.Majority())
	}
	if n != nil && !analysis.Silent(n) {
		why += a.whatElse(n, action, certain == voters.Majority())
	}
	if names := a.diagnosis.Nodes.JustBooted(name); len(names) > 0 {
		why += "; " + text.List(names) + " booted recently"
	}
	for i := range a.diagnosis.VIPs {
		if v := &a.diagnosis.VIPs[i]; v.Holder() == name && analysis.IsInCloud(n) {
			why += "; moving " + v.Addr.String() + " requires a valid cloud API token, which vipctl cannot verify"
		}
	}
	if action.Name == "upgrade" && n != nil {
		why += beforeUpgrade(n)
	}
	return why
}

// whatElse is worth knowing of an action that is allowed. isLast says that etcd needs all other members then.
func (a *Assessment) whatElse(n *cluster.Node, action Action, isLast bool) (words string) {
	silent := a.diagnosis.Nodes.NamesOf(analysis.Silent)
	if len(silent) > 0 && !action.Leaves && isLast {
		words = "; " + text.List(silent) + text.Verb(silent, " is", " are") + " unreachable, so no other node can be taken down"
	}
	if action.Name == "reset" && analysis.StoppedEtcd(n) {
		words += "; etcd is not running on " + n.Name + ", so talosctl reset requires --graceful=false"
	}
	return words
}

// beforeUpgrade is what to do before the node gets a newer release of Talos, "" if nothing.
func beforeUpgrade(n *cluster.Node) (do string) {
	gone := analysis.GoneArguments(n)
	for _, release := range slices.Sorted(maps.Keys(gone)) {
		if !analysis.HasRelease(n, release) {
			do += fmt.Sprintf("; before upgrading to Talos 1.%d, remove %s from cluster.etcd.extraArgs, or etcd will not start", release, text.List(gone[release]))
		}
	}
	return do
}
