package notify

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/google/renameio/v2/maybe"

	"github.com/vipctl/vipctl/internal/monitor"
	"github.com/vipctl/vipctl/internal/util/text"
)

const (
	// flapThreshold is how many consecutive outages of a VIP are notified. After that the VIP is considered
	// to be flapping, and only outages of at least flapMinDowntime are notified.
	often  = 10
	steady = time.Minute
	// flapResetAfter is how long a VIP must be stable before its count of consecutive outages is reset.
	calm = 10 * time.Minute
	// initialBackoff is the delay before the first retry of a message. It doubles up to maxBackoff.
	firstPause   = 5 * time.Second
	longestPause = 5 * time.Minute
	// maxMessageAge is the age at which an undelivered message is dropped.
	giveUpAfter = 24 * time.Hour
	// maxMessageSize is in bytes. Pushover accepts at most 1024 characters.
	longestMessage = 1000
	// shutdownTimeout is how long Close waits for messages to be sent.
	lastWords = 15 * time.Second
)

// unconfirmedBackoffs are the retry delays for a message that was sent but got no response. The retries are
// limited, because the service may have accepted the message each time.
var unansweredPauses = []time.Duration{time.Minute, 5 * time.Minute, 15 * time.Minute, time.Hour}

// Options configures a Notifier. All fields except Contexts and IsRecovering are required.
type Options struct {
	Services []*Service
	// File is the path at which undelivered messages are persisted. The file contains no service credentials.
	File string
	// After is the minimum downtime that triggers a notification. An owner failure that fast failover handled
	// is always notified.
	After time.Duration
	// Contexts is true if several clusters are monitored. Each message then names its cluster, even if the
	// name is "default".
	Contexts bool
	Warn     func(format string, args ...any)
	// IsRecovering reports whether the VIP of an event responds again but is not yet confirmed as recovered.
	// A nil function is treated as false.
	IsBack func(monitor.Event) bool
}

// Notifier sends a message when a VIP goes down and when it recovers. It retries failed deliveries, even
// across restarts.
type Notifier struct {
	Options
	closing context.Context
	close   context.CancelFunc
	running sync.WaitGroup

	mu    sync.Mutex               // guards the fields below
	added map[string]chan struct{} // wakes the sender of each service, by service name
	held  map[string]*time.Timer   // by ID, for the outages that are still too short to notify
	kept  struct {
		// Begun holds the IDs of the outages whose start was notified. Their end is always notified too.
		Begun []string `json:"begun"`
		// Waiting holds the undelivered messages of each service, oldest first.
		Waiting map[string][]message `json:"waiting"`
		// Streaks holds the current series of consecutive outages of each VIP, keyed by context and address.
		Rows map[string]row `json:"rows,omitempty"`
	}
}

type row struct {
	// Sent counts the notified outages.
	Sent int `json:"sent"`
	// At is the time of the last outage event.
	At time.Time `json:"at"`
}

type message struct {
	Made time.Time `json:"made"`
	// At is the start of the outage. It is prepended to a message that is delivered late.
	At   time.Time `json:"at"`
	Text string    `json:"text"`
	// Unconfirmed counts the attempts that got no response and may therefore have been accepted.
	Unanswered int `json:"unanswered,omitempty"`
}

// New returns a notifier and resumes delivery of the messages in o.File.
func New(o Options) *Notifier {
	n := &Notifier{Options: o, added: map[string]chan struct{}{}, held: map[string]*time.Timer{}}
	n.kept.Rows = map[string]row{}
	n.closing, n.close = context.WithCancel(context.Background())
	file, err := os.ReadFile(o.File)
	if err == nil {
		err = json.Unmarshal(file, &n.kept)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		o.Warn("warning: dropping pending notifications that could not be loaded: %v", err)
	}
	had := n.kept.Waiting
	n.kept.Waiting = map[string][]message{}
	for _, s := range o.Services {
		for i, name := 2, s.Name; n.added[s.Name] != nil; i++ {
			s.Name = fmt.Sprintf("%s (%d)", name, i)
		}
		n.added[s.Name], n.kept.Waiting[s.Name] = make(chan struct{}, 1), had[s.Name]
	}
	for _, s := range o.Services {
		n.running.Go(func() { n.deliver(s) })
	}
	return n
}

// Notify sends a message about an event if the event warrants one. An unexplained outage only cancels the
// delayed "down" message. Its own message is sent once the cause is known.
func (n *Notifier) Notify(e monitor.Event) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if timer := n.held[e.ID]; timer != nil && e.Seconds != nil {
		timer.Stop()
		delete(n.held, e.ID)
	}
	switch {
	case e.IsUnexplained():
	case e.Type == monitor.Down && slices.Contains(n.kept.Begun, e.ID): // already notified by an earlier monitor
	case e.Type == monitor.Down:
		n.held[e.ID] = time.AfterFunc(time.Until(e.StartedAt.Add(n.noteInRow(e))), func() { n.begin(e) })
	case e.ID != "" && e.Seconds != nil && e.Type != monitor.Learned: // the outage or gap has ended
		isLong := e.Type == monitor.Outage && *e.Seconds >= n.noteInRow(e).Seconds()
		if begun := slices.Index(n.kept.Begun, e.ID); begun >= 0 {
			n.kept.Begun = slices.Delete(n.kept.Begun, begun, begun+1)
			n.add(e, e.Message())
		} else if isLong || e.OwnerFailed() {
			n.addFirst(e)
		}
	}
}

// updateStreak records an outage in the VIP's streak and returns the minimum downtime that triggers a
// notification.
func (n *Notifier) noteInRow(e monitor.Event) time.Duration {
	r := n.kept.Rows[vipOf(e)]
	if e.StartedAt.Sub(r.At).Abs() > calm { // the difference is negative if the clock has been set back
		r.Sent = 0
	}
	r.At = time.Now()
	n.kept.Rows[vipOf(e)] = r
	n.save()
	if r.Sent < often {
		return n.After
	}
	return max(n.After, steady)
}

func vipOf(e monitor.Event) string { return e.Context + " " + e.VIP }

// notifyDown sends the delayed message that a VIP is down. It postpones the message while the VIP appears to
// be recovering.
func (n *Notifier) begin(e monitor.Event) {
	n.mu.Lock()
	defer n.mu.Unlock()
	switch {
	case n.held[e.ID] == nil:
	case n.IsBack != nil && n.IsBack(e): // the VIP may fail again, so check later
		n.held[e.ID] = time.AfterFunc(time.Second, func() { n.begin(e) })
	default:
		delete(n.held, e.ID)
		n.kept.Begun = append(n.kept.Begun, e.ID)
		n.addFirst(e)
	}
}

// enqueueFirst queues the first message about an outage. When the VIP reaches flapThreshold, the message
// announces that further notifications are paused.
func (n *Notifier) addFirst(e monitor.Event) {
	r := n.kept.Rows[vipOf(e)]
	r.Sent++
	n.kept.Rows[vipOf(e)] = r
	said := e.Message()
	if r.Sent == often && n.After < steady {
		said = strings.TrimSuffix(said, ".") + fmt.Sprintf(`. The VIP is flapping (%d outages in a row). Notifications for outages shorter than %s are paused until the VIP has been stable for %s. Run "vipctl monitor report" to list all outages.`,
			often, text.Setting(steady), text.Setting(calm))
	}
	n.add(e, said)
}

// enqueue queues a message about an event for each service.
func (n *Notifier) add(e monitor.Event, said string) {
	if n.Contexts {
		said = e.Context + "  " + said
	} else {
		said = Named(e.Context, said)
	}
	said = text.Short(text.Printable(said), longestMessage)
	for name, added := range n.added {
		n.kept.Waiting[name] = append(n.kept.Waiting[name], message{Made: time.Now(), At: *e.StartedAt, Text: said})
		select {
		case added <- struct{}{}:
		default: // a wake-up is already pending
		}
	}
	n.save()
}

// WithClusterName prefixes a message with the cluster name. It omits the name "default", which every cluster
// has when the monitor runs in a pod.
func Named(cluster, message string) string {
	if cluster == "" || cluster == "default" {
		return message
	}
	return cluster + "  " + message
}

// save persists the state. It ignores errors, because the journal in the same directory already reports a
// full disk.
func (n *Notifier) save() {
	if data, err := json.Marshal(n.kept); err == nil {
		_ = maybe.WriteFile(n.File, data, 0o600)
	}
}

// deliver sends the queued messages of a service in order, retrying with backoff.
func (n *Notifier) deliver(s *Service) {
	for pause, failed := firstPause, false; ; {
		m, ok := n.first(s.Name)
		if !ok {
			if n.closing.Err() != nil {
				return
			}
			select {
			case <-n.added[s.Name]:
			case <-n.closing.Done():
			}
			continue
		}
		said := m.Text
		if time.Since(m.Made) > time.Minute {
			said = m.At.Local().Format(time.DateTime) + "  " + said
		}
		why, fails := errors.AsType[*failure](s.Send(context.Background(), said))
		if !fails {
			if failed {
				n.Warn("Notifications to %s are being delivered again", s.Name)
			}
			n.replaceFirst(s.Name)
			pause, failed = firstPause, false
			continue
		}
		wait := max(pause, why.after)
		outOfRetries := why.unanswered && m.Unanswered == len(unansweredPauses)
		isLost := why.final || time.Since(m.Made) > giveUpAfter || outOfRetries
		if why.unanswered && !isLost {
			wait = max(wait, unansweredPauses[m.Unanswered])
			m.Unanswered++
			n.replaceFirst(s.Name, m)
		}
		switch {
		case isLost:
			n.Warn("warning: gave up sending %q to %s: %s", m.Text, s.Name, why)
			n.replaceFirst(s.Name)
			pause, failed = firstPause, true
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
		pause = min(2*pause, longestPause)
	}
}

func (n *Notifier) first(name string) (m message, ok bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if waiting := n.kept.Waiting[name]; len(waiting) > 0 {
		return waiting[0], true
	}
	return m, false
}

// replaceFirst replaces the oldest queued message of a service, or removes it if no replacement is given.
func (n *Notifier) replaceFirst(name string, by ...message) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.kept.Waiting[name] = slices.Replace(n.kept.Waiting[name], 0, 1, by...)
	n.save()
}

// Close waits up to shutdownTimeout for the messages that can be delivered without a retry. The other
// messages remain in the file.
func (n *Notifier) Close() {
	n.close()
	waiting, end := context.WithTimeout(context.Background(), lastWords)
	go func() {
		n.running.Wait()
		end()
	}()
	<-waiting.Done()
}
