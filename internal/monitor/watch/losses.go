package watch

import (
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/vipctl/vipctl/internal/monitor"
)

// losses counts sporadic probe failures of a VIP that is otherwise responding.
type losses struct {
	id          string
	since, last time.Duration // start of the first and end of the last suspected outage with losses
	lost, total int
	reported    int // the value of lost in the last recorded event
	reason      string
	owner       string
}

const (
	// minLosses is the threshold for an event, because every network drops an occasional packet.
	minLosses = 3
	// lossQuietPeriod is the time without losses after which the next loss starts a new event. maxLossDuration is the
	// longest that one event lasts.
	lossQuietPeriod = time.Minute
	maxLossDuration = time.Hour
	// inconclusiveAfter is how long a suspected outage can stay unconfirmed.
	inconclusiveAfter = 10 * time.Second
)

// countLostProbes counts the failed probes of a suspected outage that was dismissed.
func (od *outageDetector) countLostProbes(v *watchedVIP, d *suspectedOutage, e monitor.Evidence) {
	lost, total := e.CountLostProbes(d.since)
	if lost == 0 || lost == total { // without any response, this host may have been offline
		return
	}
	v.lost += lost
	if v.losses == nil {
		v.losses = &losses{
			id:     ulid.Make().String(),
			since:  d.since,
			owner:  d.owner,
			reason: "part of the network path, such as a bond member or a firewall, may be faulty or overloaded",
		}
	}
	l := v.losses
	l.last, l.lost, l.total = od.now, l.lost+lost, l.total+total
	if len(d.findings) > 0 {
		l.reason = d.findings[0].reason
	}
	if l.reported == 0 && l.lost >= minLosses {
		od.recordPacketLossEvent(v)
	}
}

// endPacketLossPeriodIfDue records the final counts once the losses have stopped, or after maxLossDuration.
func (od *outageDetector) endPacketLossPeriodIfDue(v *watchedVIP) {
	l := v.losses
	if l == nil || v.suspect != nil {
		return
	}
	if now := od.now; now-l.last < lossQuietPeriod && now-l.since < maxLossDuration {
		return
	}
	if l.reported > 0 && l.reported < l.lost {
		od.recordPacketLossEvent(v)
	}
	v.losses = nil
}

func (od *outageDetector) recordPacketLossEvent(v *watchedVIP) {
	l := v.losses
	l.reported = l.lost
	od.record(monitor.Event{
		ID:          l.id,
		Type:        monitor.Losses,
		VIP:         v.addr.String(),
		StartedAt:   new(od.toWallTime(l.since)),
		Seconds:     new((l.last - l.since).Seconds()),
		Lost:        l.lost,
		Connections: l.total,
		OldOwner:    l.owner,
		NewOwner:    l.owner,
		Reason:      l.reason,
	})
}
