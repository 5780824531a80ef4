package dashboard

import (
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/monitor/watch"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// plannedStages are the Talos machine stages that show that a user requested a reboot.
var plannedStages = []string{cluster.StageRebooting, cluster.StageUpgrading}

// plannedReboots tracks the requested reboots in one cluster. Once a node is off, nothing distinguishes its reboot
// from a crash.
type plannedReboots struct {
	observed  *checks.Assessment   // the last assessment that observe processed
	requested map[string]time.Time // by node name
}

// observe records the reboots that an assessment shows.
func (p *plannedReboots) observe(a *checks.Assessment) {
	if a == p.observed {
		return
	}
	p.observed = a
	for _, n := range a.Snapshot.Nodes {
		requested, isTracked := p.requested[n.Name]
		switch {
		case isTracked && a.RebootStage(n.Name, requested) == "":
			delete(p.requested, n.Name)
		case !isTracked && slices.Contains(plannedStages, n.Stage.Value.Stage):
			p.requested[n.Name] = a.Snapshot.TakenAt
		}
	}
}

// rebootStage returns the stage of a planned reboot in a cluster. It returns "" if there is none, or if the reboot takes
// so long that it needs a diagnosis.
func (m *model) rebootStage(s watch.State) string {
	if m.reboots == nil {
		m.reboots = map[string]*plannedReboots{}
	}
	if m.reboots[s.Context] == nil {
		m.reboots[s.Context] = &plannedReboots{requested: map[string]time.Time{}}
	}
	reboots, snap := m.reboots[s.Context], s.Assessment.Snapshot
	reboots.observe(s.Assessment)
	for _, n := range snap.Nodes {
		if requested := reboots.requested[n.Name]; snap.TakenAt.Sub(requested) < chaos.RebootLimit {
			return s.Assessment.RebootStage(n.Name, requested)
		}
	}
	return ""
}
