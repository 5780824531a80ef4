package watch

import (
	"slices"

	"github.com/vipctl/vipctl/internal/monitor"
)

// resumeUnfinishedOutage continues the outage that was in progress when the previous monitor stopped. The
// probes show whether the VIP has recovered since.
func (vr *vipRegistry) resumeUnfinishedOutage(v *watchedVIP) {
	i := slices.IndexFunc(vr.unfinished, func(e monitor.Event) bool { return e.VIP == v.addr.String() })
	if i < 0 {
		return
	}
	unfinished := vr.unfinished[i]
	vr.unfinished = slices.Delete(vr.unfinished, i, i+1)
	if v.untestable != "" {
		vr.record(unfinished)
		return
	}
	since := vr.toProbeTime(*unfinished.StartedAt)
	vr.detector.openSuspectedOutage(v, since)
	v.suspect.id, v.suspect.owner, v.suspect.before, v.suspect.noticed = unfinished.ID, unfinished.OldOwner, nil, vr.now
	if v.isProbed && unfinished.Type == monitor.Outage {
		v.samples = monitor.SyntheticFailures(since, since+unfinished.EndedAt().Sub(*unfinished.StartedAt))
		return
	}
	v.suspect.changes = []monitor.OwnershipChange{{Node: unfinished.OldOwner, At: since}} // bounds the downtime if another node acquires the VIP
	if v.isProbed {
		vr.planner.path.Connectivity = monitor.NewConnectivity(since)
		vr.planner.path.AssumeLost()
	} else if v.owner != "" {
		v.suspect.changes = append(v.suspect.changes, monitor.OwnershipChange{Node: v.owner, Acquired: true, At: vr.now})
	}
}

// beganBeforeStartup reports whether the suspected outage began before this monitor started.
func (d *suspectedOutage) beganBeforeStartup() bool { return d.noticed > d.since }
