package roll

import (
	"net/netip"
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/drill/talosctl"
	"github.com/vipctl/vipctl/internal/health/quorum"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/checks"
)

// task is what a roll does to a node, with the user's settings.
type task struct {
	command      []string // empty for a plain reboot
	runDirectory string
	noReboot     bool
	timeout      time.Duration
	accept       []string
	accepted     checks.Scope // the blockers that accept covers
	roles        []string
	vips         []netip.Addr
	restarts     []checks.Restart // the turns of the finished nodes
	planned      callList         // the calls that are written in the command
	observed     callList         // the calls that have run for the node in progress

	// See repair.go.
	hasShim            bool
	baseline           *state // nil until the roll has acted
	reconfiguredBefore string // the interrupted node, if the command changes its configuration
}

func (r *Roll) task() task {
	t := task{
		command: r.Command, noReboot: r.NoReboot, timeout: r.NodeTimeout, accept: r.Accept, accepted: r.Overrides.Scope,
		runDirectory: r.Env.RunDirectory,
		roles:        r.Env.Roles, vips: r.Env.VIPs, restarts: r.Restarts, planned: talosctl.Find(r.Command),
		hasShim: r.Env.Calls != nil && !r.Env.IsShimMissing, baseline: r.baseline, reconfiguredBefore: r.reconfiguredBefore,
	}
	if r.Attempt() != nil {
		t.observed = r.Attempt().Calls
	}
	return t
}

// maxWait returns how long the action or one of its calls may wait for the cluster. The rest of the node timeout remains
// for the action itself.
func (t task) maxWait() time.Duration { return min(repairLimit, t.timeout/2) }

// request returns the request for the safety policy.
func (t task) request(action checks.Action, node string) checks.Request {
	return checks.Request{Action: action, Procedure: checks.Roll, Node: node, VIPs: t.vips, Restarts: t.restarts}
}

// plannedBlockers returns the blockers of the planned action on a node, once the given nodes are repaired.
func (t task) plannedBlockers(now *state, node string, repairs ...string) []checks.Blocker {
	action := now.withTarget(t.action(), node)
	if !t.runsOnlyTalosctl() { // a script can run another talosctl
		action.DefaultRelease = ""
	}
	request := t.request(action, node)
	request.Repairs = repairs
	return slices.DeleteFunc(now.policy.Blockers(request), func(b checks.Blocker) bool { return t.mayStartDespite(b, now, node) })
}

// RunsOnlyTalosctl reports whether the command is a single call of talosctl.
func (r *Roll) RunsOnlyTalosctl() bool { return r.task().runsOnlyTalosctl() }

func (t task) runsOnlyTalosctl() bool { return len(t.command) > 0 && talosctl.IsProgram(t.command[0]) }

// ExpectsQuorumLoss reports whether each reboot costs etcd its quorum, and the user has accepted the downtime.
func (r *Roll) ExpectsQuorumLoss(now chaos.State) bool {
	return r.task().expectsQuorumLoss(newState(now))
}

func (t task) expectsQuorumLoss(now *state) bool {
	return !t.noReboot && now.nodeCount() < quorum.MinVoters && slices.Contains(t.accept, checks.BlockerQuorum)
}
