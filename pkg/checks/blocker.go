package checks

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/vipctl/vipctl/internal/health/safety"
	"github.com/vipctl/vipctl/internal/util/text"
)

// Blocker is one reason why an action on a node is unsafe now. Its fields and methods are:
//
//   - ID string: the value that --accept takes. Several blockers can share an ID.
//   - Reason string: the description for users.
//   - Certain bool: false if the facts are incomplete.
//   - Overridable bool: whether [Override] can accept the blocker.
//   - Fix() string: the first step to try, or "".
//   - IsPermanent() bool: whether the cluster is too small, so that waiting does not help.
//   - Nodes() []string: the nodes that cause the blocker, or nil if the cause is cluster-wide.
//   - Restates() string: the ID of the blocker that causes this blocker on the same nodes, or "".
//   - Restating(id string) Blocker: a copy whose Restates returns id.
//   - WithFix(lines ...string) Blocker: a copy whose Fix returns the first step in lines.
type Blocker = safety.Blocker

// Blocker IDs, such as "quorum" for BlockerQuorum. The doctor checks that a drill requires are blocker IDs too.
// docs/safety.md lists all of them.
const (
	BlockerQuorum    = safety.BlockerQuorum    // etcd could lose quorum
	BlockerOwner     = safety.BlockerOwner     // the VIP has no undisputed owner, or the owner cannot release the VIP
	BlockerSuccessor = safety.BlockerSuccessor // no other node would acquire the VIP and serve the Kubernetes API
	BlockerReturn    = safety.BlockerReturn    // etcd or kube-apiserver would not start again after a boot
	BlockerStability = safety.BlockerStability // other nodes failed recently
	BlockerElection  = safety.BlockerElection  // a stale election key would delay the next owner
	BlockerReachable = safety.BlockerReachable // a node is reachable only through another node
	BlockerUptime    = safety.BlockerUptime    // the boot time is unknown, so a reboot cannot be detected
	BlockerTarget    = safety.BlockerTarget    // the node does not exist
	BlockerDrill     = safety.BlockerDrill     // a drill or roll is running; reported by the commands, which hold the locks
)

// BlockedError is the refusal of an action.
type BlockedError struct {
	Blockers []Blocker
}

// Error returns Lines as a single line.
func (e *BlockedError) Error() string {
	lines := e.Lines()
	for i := range lines {
		lines[i] = strings.TrimSpace(lines[i])
	}
	return lines[0] + " " + strings.Join(lines[1:], "; ")
}

// Lines returns a heading and a line for each blocker. If all blockers are overridable, a last line has the flag that
// overrides them.
func (e *BlockedError) Lines() []string {
	lines := []string{text.Count(len(e.Blockers), "blocker", "blockers") + " found:"}
	for _, b := range e.Blockers {
		label := "overridable"
		if !b.Overridable {
			label = "not overridable"
		}
		lines = append(lines, fmt.Sprintf("  %s (%s): %s", b.ID, label, text.OneLine(b.Reason)))
	}
	if override := e.Override(); override != "" {
		lines = append(lines, override)
	}
	return lines
}

// Override returns a sentence with the flag that overrides all blockers, or "" if one of them is not overridable.
func (e *BlockedError) Override() string {
	var ids []string
	for _, b := range e.Blockers {
		if !b.Overridable {
			return ""
		}
		ids = text.AppendUnique(ids, cmp.Or(b.Restates(), b.ID))
	}
	return "To proceed anyway, add --accept " + strings.Join(ids, ",")
}

// HintCommand returns the vipctl command with which the hint ends, or "".
func (e *BlockedError) HintCommand() string {
	if _, args, hasCommand := strings.Cut(e.Hint(), ", run: vipctl "); hasCommand {
		return "vipctl " + args
	}
	return ""
}

// Hint returns the first step to try, or "" if no blocker has a fix.
func (e *BlockedError) Hint() string {
	for _, b := range e.Blockers {
		if b.Fix() != "" {
			return b.Fix()
		}
	}
	return ""
}
