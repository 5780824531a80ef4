package watch

import (
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/vipctl/vipctl/internal/monitor"
)

// losses are connections to a VIP that were lost one by one, while others were answered.
type losses struct {
	id          string
	since, last time.Duration // when the first doubt with a lost connection began, and the last one ended
	lost, of    int
	told        int // how many have been recorded
	reason      string
	owner       string
}

const (
	// enoughLosses is how many are worth an event: every network loses a packet now and then.
	enoughLosses = 3
	// apart is how long no connection must be lost before the next loss gets an event of its own, and lossesFor is the
	// longest that one event lasts.
	apart     = time.Minute
	lossesFor = time.Hour
	// onlyLosses is how long a doubt lasts that does not prove an outage.
	onlyLosses = 10 * time.Second
)

// addLosses counts the connections that were lost in a doubt that did not prove an outage.
func (t *tracker) addLosses(v *watchedVIP, d *doubt, e monitor.Evidence) {
	lost, of := e.Losses(d.since)
	if lost == 0 {
		return
	}
	v.lost += lost
	if v.losses == nil {
		v.losses = &losses{id: ulid.Make().String(), since: d.since, owner: d.owner, reason: "part of the network path, such as a bond member or a firewall, may be faulty or overloaded"}
	}
	l := v.losses
	l.last, l.lost, l.of = t.now, l.lost+lost, l.of+of
	if len(d.found) > 0 {
		l.reason = d.found[0].reason
	}
	if l.told == 0 && l.lost >= enoughLosses {
		t.recordLosses(v)
	}
}

// endLosses records the final numbers once no connection is lost any more, or after an hour.
func (t *tracker) endLosses(v *watchedVIP) {
	now := t.now
	if l := v.losses; l == nil || v.doubt != nil || now-l.last < apart && now-l.since < lossesFor {
		return
	} else if l.told > 0 && l.told < l.lost {
		t.recordLosses(v)
	}
	v.losses = nil
}

func (t *tracker) recordLosses(v *watchedVIP) {
	l := v.losses
	l.told = l.lost
	t.record(monitor.Event{
		ID: l.id, Type: monitor.Losses, VIP: v.addr.String(), StartedAt: new(t.timeOf(l.since)), Seconds: new((l.last - l.since).Seconds()), Lost: l.lost, Connections: l.of,
		OldOwner: l.owner, NewOwner: l.owner, Reason: l.reason,
	})
}
