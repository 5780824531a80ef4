package checks

import (
	"fmt"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/health/rules"
	"github.com/vipctl/vipctl/internal/util/text"
)

// Blocker is one reason why an action on a node is unsafe now.
type Blocker struct {
	// ID is the value that --accept takes. Several blockers can share an ID.
	ID     string `json:"id"`
	Reason string `json:"reason"`
	// Certain is false if the facts are incomplete.
	Certain bool `json:"certain"`
	// Overridable is true if --accept can override the blocker.
	Overridable bool `json:"overridable"`

	fix       string // the first step to try, if any
	permanent bool   // the cluster is too small, so waiting does not help
}

// Blocker IDs. The doctor checks that a drill requires are blocker IDs too. docs/safety.md lists all of them.
const (
	BlockerQuorum    = "quorum"    // etcd could lose quorum
	BlockerOwner     = "owner"     // the VIP has no undisputed owner, or the owner cannot release the VIP
	BlockerSuccessor = "successor" // no other node would acquire the VIP and serve the Kubernetes API
	BlockerReturn    = "return"    // etcd or kube-apiserver would not start again after a boot
	BlockerStability = "stability" // other nodes failed recently
	BlockerElection  = "election"  // a stale election key would delay the next owner
	BlockerReachable = "reachable" // a node is reachable only through another node
	BlockerUptime    = "uptime"    // the boot time is unknown, so a reboot cannot be detected
	BlockerTarget    = "target"    // the node does not exist
	BlockerDrill     = "drill"     // a drill or roll is running; reported by the commands, which hold the locks
)

// Acceptable returns the IDs of the blockers that a drill can override. A roll of one or two control plane nodes can
// also override BlockerQuorum.
func Acceptable() []string {
	return slices.Concat(requiredChecks, []string{rules.Endpoints, BlockerSuccessor, BlockerReturn, BlockerElection, BlockerReachable})
}

// Override splits blockers into the overridable blockers whose ID is in accept, and the remaining blockers.
//
// BlockerSuccessor was the ID of BlockerReturn in earlier releases. It keeps that meaning only if no blocker has the ID
// BlockerSuccessor, so that accepting one blocker never removes another.
func Override(blockers []Blocker, accept []string) (accepted, remaining []Blocker) {
	hasSuccessor := slices.ContainsFunc(blockers, func(b Blocker) bool { return b.ID == BlockerSuccessor })
	if !hasSuccessor && slices.Contains(accept, BlockerSuccessor) {
		accept = append(slices.Clone(accept), BlockerReturn)
	}
	for _, b := range blockers {
		if b.Overridable && slices.Contains(accept, b.ID) {
			accepted = append(accepted, b)
		} else {
			remaining = append(remaining, b)
		}
	}
	return accepted, remaining
}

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
	var ids []string
	allOverridable := true
	for _, b := range e.Blockers {
		label := "overridable"
		if !b.Overridable {
			label, allOverridable = "not overridable", false
		}
		lines = append(lines, fmt.Sprintf("  %s (%s): %s", b.ID, label, text.OneLine(b.Reason)))
		ids = text.Add(ids, b.ID)
	}
	if allOverridable {
		lines = append(lines, "To proceed anyway, add --accept "+strings.Join(ids, ","))
	}
	return lines
}

// Hint returns the first step to try, or "" if no blocker has a fix.
func (e *BlockedError) Hint() string {
	for _, b := range e.Blockers {
		if b.fix != "" {
			return b.fix
		}
	}
	return ""
}

// certain returns a blocker that the facts prove.
func certain(id, format string, args ...any) Blocker {
	return Blocker{ID: id, Reason: fmt.Sprintf(format, args...), Certain: true}
}

// uncertain returns a blocker that the facts cannot rule out.
func uncertain(id, format string, args ...any) Blocker {
	return Blocker{ID: id, Reason: fmt.Sprintf(format, args...)}
}

// withFix returns the blocker with the first step of a fix. A line that ends with a colon continues on the next line.
func (b Blocker) withFix(lines ...string) Blocker {
	for i, line := range lines {
		if !strings.HasSuffix(line, ":") {
			b.fix = strings.Join(lines[:i+1], " ")
			break
		}
	}
	return b
}
