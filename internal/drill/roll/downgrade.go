package roll

import (
	"context"
	"slices"
	"sync"

	"github.com/vipctl/vipctl/internal/drill/talosctl"
	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/safety"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// The safety policy refuses an image whose etcd cannot start. For that, it needs the machine configuration, and the release that the
// node would boot. The regular queries omit both, so a roll reads them only before a call that replaces the image.

// upcomingCalls returns the calls on which the next query decides.
func (t *turn) upcomingCalls() (calls callList) {
	if t.phase == checking {
		return t.planned
	}
	for _, held := range t.held {
		calls = append(calls, held.Call)
	}
	if installation, isPending := t.pendingInstallation(); isPending && len(calls) > 0 {
		calls = append(calls, installation)
	}
	return calls
}

// pendingInstallation returns the call that has installed an image on the target, if no call has rebooted the target since.
func (t *turn) pendingInstallation() (talosctl.Call, bool) {
	for _, call := range slices.Backward(t.observed) {
		if call.Reboots() {
			break
		}
		if call.Does(talosctl.Upgrade) {
			return call, true
		}
	}
	return talosctl.Call{}, false
}

// readPreviousReleases returns the release to which each node rolls back, as far as that is known.
func (r *Roll) readPreviousReleases(ctx context.Context, snapshot *cluster.Snapshot) map[string]string {
	releases := make([]string, len(snapshot.Nodes))
	var wg sync.WaitGroup
	for i, n := range snapshot.Each() {
		if analysis.TalosAPIResponds(n) && r.Env.ReadPreviousRelease != nil {
			wg.Go(func() { releases[i] = r.Env.ReadPreviousRelease(ctx, *n) })
		}
	}
	wg.Wait()
	byNode := map[string]string{}
	for i, n := range snapshot.Each() {
		byNode[n.Name] = releases[i]
	}
	return byNode
}

// installsDefaultRelease reports whether the calls upgrade a node to the version of talosctl.
func (l callList) installsDefaultRelease() bool {
	return l.does(talosctl.Upgrade) && len(l.images()) == 0
}

// withTarget adds the release that the node would boot to an action whose call does not name it.
func (s *state) withTarget(action checks.Action, node string) checks.Action {
	if action.Name == safety.Upgrade.Name && action.Image == "" {
		action.DefaultRelease = s.defaultRelease
	}
	if release := s.previousReleases[node]; action == safety.Rollback && release != "" {
		action.Image = "installer:" + release
	}
	return action
}

// installationWarnings returns why a node would not survive the boot of an image that the command only installs. The operator can
// still prepare the cluster before that boot.
func (t task) installationWarnings(policy *safety.Policy, node string) (warnings []string) {
	if !t.planned.does(talosctl.Upgrade) || t.bootsNewImage(t.planned) {
		return nil
	}
	boot := safety.Reboot
	boot.Image = t.image()
	for _, b := range policy.Blockers(t.request(boot, node)) {
		if safety.ConcernsImage(b) {
			warnings = append(warnings, "after its next boot, "+b.Reason)
		}
	}
	return warnings
}
