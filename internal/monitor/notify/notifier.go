package notify

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/google/renameio/v2/maybe"

	"github.com/vipctl/vipctl/internal/monitor"
	"github.com/vipctl/vipctl/internal/util/statefile"
	"github.com/vipctl/vipctl/internal/util/text"
)

const (
	// flapThreshold is how many consecutive outages of a VIP are notified. After that the VIP is considered
	// to be flapping, and only outages of at least flapMinDowntime are notified.
	flapThreshold   = 10
	flapMinDowntime = time.Minute
	// flapResetAfter is how long a VIP must be stable before its count of consecutive outages is reset.
	flapResetAfter = 10 * time.Minute
	// initialBackoff is the delay before the first retry of a message. It doubles up to maxBackoff.
	initialBackoff = 5 * time.Second
	maxBackoff     = 5 * time.Minute
	// maxMessageAge is the age at which an undelivered message is dropped.
	maxMessageAge = 24 * time.Hour
	// maxMessageSize is in bytes. Pushover accepts at most 1024 characters.
	maxMessageSize = 1000
	// shutdownTimeout is how long Close waits for messages to be sent.
	shutdownTimeout = 15 * time.Second
)

// unconfirmedBackoffs are the retry delays for a message that was sent but got no response. The retries are
// limited, because the service may have accepted the message each time.
var unconfirmedBackoffs = []time.Duration{time.Minute, 5 * time.Minute, 15 * time.Minute, time.Hour}

// Options configures a Notifier. All fields except Contexts and IsRecovering are required.
type Options struct {
	Services []*Service
	// File is the path at which undelivered messages are persisted. The file contains no service credentials.
	File string
	// After is the minimum downtime that triggers a notification. An owner failure that fast failover handled
	// and a split brain are always notified.
	After time.Duration
	// Contexts is true if several clusters are monitored. Each message then names its cluster, even if the
	// name is "default".
	Contexts bool
	Warn     func(format string, args ...any)
	// IsRecovering reports whether the VIP of an event responds again but is not yet confirmed as recovered.
	// A nil function is treated as false.
	IsRecovering func(monitor.Event) bool
}

// Notifier sends a message when a VIP goes down and when it recovers. It retries failed deliveries, even
// across restarts.
type Notifier struct {
	Options
	closing context.Context
	close   context.CancelFunc
	running sync.WaitGroup

	mu      sync.Mutex               // guards the fields below
	wakeups map[string]chan struct{} // wakes the sender of each service, by service name
	delayed map[string]*time.Timer   // by ID, for the outages that are still too short to notify
	state   struct {
		// Begun holds the IDs of the outages whose start was notified. Their end is always notified too.
		Begun []string `json:"begun"`
		// Waiting holds the undelivered messages of each service, oldest first.
		Waiting map[string][]message `json:"waiting"`
		// FlapCounters holds the flap counter of each VIP, keyed by context and address.
		FlapCounters map[string]flapCounter `json:"rows,omitempty"`
	}
}

// flapCounter counts the consecutive outages of a VIP.
type flapCounter struct {
	// Sent counts the notified outages.
	Sent int `json:"sent"`
	// At is the time of the last outage event.
	At time.Time `json:"at"`
}

type message struct {
	Created time.Time `json:"made"`
	// At is the start of the outage. It is prepended to a message that is delivered late.
	At   time.Time `json:"at"`
	Text string    `json:"text"`
	// Unconfirmed counts the attempts that got no response and may therefore have been accepted.
	Unconfirmed int `json:"unanswered,omitempty"`
}

// New returns a notifier and resumes delivery of the messages in o.File.
func New(o Options) *Notifier {
	n := &Notifier{Options: o, wakeups: map[string]chan struct{}{}, delayed: map[string]*time.Timer{}}
	n.state.FlapCounters = map[string]flapCounter{}
	n.closing, n.close = context.WithCancel(context.Background())
	file, err := statefile.ReadJSON(o.File)
	if err == nil {
		err = json.Unmarshal(file, &n.state)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		o.Warn("warning: dropping pending notifications that could not be loaded: %v", err)
	}
	saved := n.state.Waiting
	n.state.Waiting = map[string][]message{}
	for _, s := range o.Services {
		for i, name := 2, s.Name; n.wakeups[s.Name] != nil; i++ {
			s.Name = fmt.Sprintf("%s (%d)", name, i)
		}
		n.wakeups[s.Name], n.state.Waiting[s.Name] = make(chan struct{}, 1), saved[s.Name]
	}
	for _, s := range o.Services {
		n.running.Go(func() { n.runDeliveryLoop(s) })
	}
	return n
}

// Notify sends a message about an event if the event warrants one. An unexplained outage only cancels the
// delayed "down" message. Its own message is sent once the cause is known.
func (n *Notifier) Notify(e monitor.Event) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if timer := n.delayed[e.ID]; timer != nil && e.Seconds != nil {
		timer.Stop()
		delete(n.delayed, e.ID)
	}
	switch {
	case e.IsUnexplained():
	case e.Type == monitor.SplitBrain:
		n.enqueue(e, e.Message())
	case e.Type == monitor.Down && slices.Contains(n.state.Begun, e.ID): // already notified by an earlier monitor
	case e.Type == monitor.Down:
		n.delayed[e.ID] = time.AfterFunc(time.Until(e.StartedAt.Add(n.trackFlapping(e))), func() { n.notifyDown(e) })
	case e.ID != "" && e.Seconds != nil && e.Type != monitor.CauseUpdate: // the outage or gap has ended
		isLong := e.Type == monitor.Outage && *e.Seconds >= n.trackFlapping(e).Seconds()
		if begun := slices.Index(n.state.Begun, e.ID); begun >= 0 {
			n.state.Begun = slices.Delete(n.state.Begun, begun, begun+1)
			n.enqueue(e, e.Message())
		} else if isLong || e.OwnerFailed() {
			n.enqueueInitialMessage(e)
		}
	}
}

// trackFlapping records the time of an outage event and resets the VIP's flap counter if the VIP had been stable
// for flapResetAfter. It returns the minimum downtime that triggers a notification, which is at least
// flapMinDowntime while the VIP is flapping.
func (n *Notifier) trackFlapping(e monitor.Event) time.Duration {
	r := n.state.FlapCounters[contextAndVIPKey(e)]
	if e.StartedAt.Sub(r.At).Abs() > flapResetAfter { // the difference is negative if the clock has been set back
		r.Sent = 0
	}
	r.At = time.Now()
	n.state.FlapCounters[contextAndVIPKey(e)] = r
	n.saveState()
	if r.Sent < flapThreshold {
		return n.After
	}
	return max(n.After, flapMinDowntime)
}

// contextAndVIPKey returns the map key that identifies the VIP of an event across clusters.
func contextAndVIPKey(e monitor.Event) string { return e.Context + " " + e.VIP }

// notifyDown sends the delayed message that a VIP is down. It postpones the message while the VIP appears to
// be recovering.
func (n *Notifier) notifyDown(e monitor.Event) {
	n.mu.Lock()
	defer n.mu.Unlock()
	switch {
	case n.delayed[e.ID] == nil:
	case n.IsRecovering != nil && n.IsRecovering(e): // the VIP may fail again, so check later
		n.delayed[e.ID] = time.AfterFunc(time.Second, func() { n.notifyDown(e) })
	default:
		delete(n.delayed, e.ID)
		n.state.Begun = append(n.state.Begun, e.ID)
		n.enqueueInitialMessage(e)
	}
}

// enqueueInitialMessage queues the first message about an outage. When the VIP reaches flapThreshold, the message
// announces that further notifications are paused.
func (n *Notifier) enqueueInitialMessage(e monitor.Event) {
	r := n.state.FlapCounters[contextAndVIPKey(e)]
	r.Sent++
	n.state.FlapCounters[contextAndVIPKey(e)] = r
	body := e.Message()
	if r.Sent == flapThreshold && n.After < flapMinDowntime {
		body = strings.TrimSuffix(body, ".") + fmt.Sprintf(
			`. The VIP is flapping (%d outages in a row). Notifications for outages shorter than %s are paused until the VIP has been stable for %s. Run "vipctl monitor report" to list all outages.`,
			flapThreshold, text.ExactDuration(flapMinDowntime), text.ExactDuration(flapResetAfter))
	}
	n.enqueue(e, body)
}

// enqueue queues a message about an event for each service.
func (n *Notifier) enqueue(e monitor.Event, body string) {
	if n.Contexts {
		body = e.Context + "  " + body
	} else {
		body = WithClusterName(e.Context, body)
	}
	body = text.Truncate(text.Printable(body), maxMessageSize)
	for name, added := range n.wakeups {
		n.state.Waiting[name] = append(n.state.Waiting[name], message{Created: time.Now(), At: *e.StartedAt, Text: body})
		select {
		case added <- struct{}{}:
		default: // a wake-up is already pending
		}
	}
	n.saveState()
}

// WithClusterName prefixes a message with the cluster name. It omits the name "default", which every cluster
// has when the monitor runs in a pod.
func WithClusterName(cluster, message string) string {
	if cluster == "" || cluster == "default" {
		return message
	}
	return cluster + "  " + message
}

// saveState persists the state. It ignores errors, because the journal in the same directory already reports a
// full disk.
func (n *Notifier) saveState() {
	if data, err := json.Marshal(n.state); err == nil {
		_ = maybe.WriteFile(n.File, data, 0o600)
	}
}

// runDeliveryLoop sends the queued messages of a service in order, retrying with backoff.
func (n *Notifier) runDeliveryLoop(s *Service) {
	for pause, failed := initialBackoff, false; ; {
		m, ok := n.oldestQueuedMessage(s.Name)
		if !ok {
			if n.closing.Err() != nil {
				return
			}
			select {
			case <-n.wakeups[s.Name]:
			case <-n.closing.Done():
			}
			continue
		}
		body := m.Text
		if time.Since(m.Created) > time.Minute {
			body = m.At.Local().Format(time.DateTime) + "  " + body
		}
		why, fails := errors.AsType[*failure](s.Send(context.Background(), body))
		if !fails {
			if failed {
				n.Warn("Notifications to %s are being delivered again", s.Name)
			}
			n.replaceOldestMessage(s.Name)
			pause, failed = initialBackoff, false
			continue
		}
		wait := max(pause, why.retryAfter)
		outOfRetries := why.unconfirmed && m.Unconfirmed == len(unconfirmedBackoffs)
		giveUp := why.permanent || time.Since(m.Created) > maxMessageAge || outOfRetries
		if why.unconfirmed && !giveUp {
			wait = max(wait, unconfirmedBackoffs[m.Unconfirmed])
			m.Unconfirmed++
			n.replaceOldestMessage(s.Name, m)
		}
		switch {
		case giveUp:
			n.Warn("warning: gave up sending %q to %s: %s", m.Text, s.Name, why)
			n.replaceOldestMessage(s.Name)
			pause, failed = initialBackoff, true
			continue
		case !failed:
			n.Warn("warning: notification to %s failed and will be retried: %s", s.Name, why)
		}
		failed = true
		select {
		case <-time.After(wait):
		case <-n.closing.Done(): // the next monitor resumes delivery
			return
		}
		pause = min(2*pause, maxBackoff)
	}
}

func (n *Notifier) oldestQueuedMessage(name string) (m message, ok bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if waiting := n.state.Waiting[name]; len(waiting) > 0 {
		return waiting[0], true
	}
	return m, false
}

// replaceOldestMessage replaces the oldest queued message of a service, or removes it if no replacement is given.
func (n *Notifier) replaceOldestMessage(name string, by ...message) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.state.Waiting[name] = slices.Replace(n.state.Waiting[name], 0, 1, by...)
	n.saveState()
}

// Close waits up to shutdownTimeout for the messages that can be delivered without a retry. The other
// messages remain in the file.
func (n *Notifier) Close() {
	n.close()
	waiting, end := context.WithTimeout(context.Background(), shutdownTimeout)
	go func() {
		n.running.Wait()
		end()
	}()
	<-waiting.Done()
}
