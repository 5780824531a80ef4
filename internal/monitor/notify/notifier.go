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
	// often is how many outages of a VIP in a row send messages. The next ones are repetitions, unless they last for steady.
	often  = 10
	steady = time.Minute
	// calm is how long a VIP must have answered for its next outage to be the first in a row again.
	calm = 10 * time.Minute
	// firstPause is the time between the first two tries to send a message. It doubles up to longestPause.
	firstPause   = 5 * time.Second
	longestPause = 5 * time.Minute
	// giveUpAfter is the age at which a message that no try could send is dropped.
	giveUpAfter = 24 * time.Hour
	// longestMessage is in bytes. Pushover takes 1024 characters.
	longestMessage = 1000
	// lastWords is the time for messages to be sent when the monitor ends.
	lastWords = 15 * time.Second
)

// unansweredPauses are those before the next tries to send a message that the service got and did not answer: it may have
// accepted it, so there are no more.
var unansweredPauses = []time.Duration{time.Minute, 5 * time.Minute, 15 * time.Minute, time.Hour}

// Options are those of a Notifier. All are required, but Contexts and IsBack.
type Options struct {
	Services []*Service
	// File keeps messages until they are accepted. It contains no secrets of the services.
	File string
	// After is how long a VIP must be gone to be worth a message. A node that fast failover had to replace always is.
	After time.Duration
	// Contexts says that several clusters are watched, so that each message names its own, even if that is "default".
	Contexts bool
	Warn     func(format string, args ...any)
	// IsBack reports whether the VIP of an event answers again, though not for long enough to be sure. nil reports no.
	IsBack func(monitor.Event) bool
}

// Notifier sends a message when a VIP is gone and when it is back. It tries again until the message is accepted, also
// after a restart.
type Notifier struct {
	Options
	closing context.Context
	close   context.CancelFunc
	running sync.WaitGroup

	mu    sync.Mutex               // guards what follows
	added map[string]chan struct{} // wakes the sender of a service, by its name
	held  map[string]*time.Timer   // by the ID of an outage that is still too short for a message
	kept  struct {
		// Begun are the IDs of the outages whose beginning was worth a message. Their end is, too.
		Begun []string `json:"begun"`
		// Waiting are the messages for each service, the oldest first.
		Waiting map[string][]message `json:"waiting"`
		// Rows are the latest outages in a row of each VIP, by its context and address.
		Rows map[string]row `json:"rows,omitempty"`
	}
}

type row struct {
	// Sent counts the outages that were worth a message.
	Sent int `json:"sent"`
	// At is that of the last event about an outage.
	At time.Time `json:"at"`
}

type message struct {
	Made time.Time `json:"made"`
	// At is the time that the screen shows before the text.
	At   time.Time `json:"at"`
	Text string    `json:"text"`
	// Unanswered counts the tries after which the service may have it.
	Unanswered int `json:"unanswered,omitempty"`
}

// New returns a notifier that goes on with the messages in the file.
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

// Notify sends a message about an event if it is worth one. An outage that is not explained yet only shows that the VIP is
// back: the message follows with the cause.
func (n *Notifier) Notify(e monitor.Event) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if timer := n.held[e.ID]; timer != nil && e.Seconds != nil {
		timer.Stop()
		delete(n.held, e.ID)
	}
	switch {
	case e.IsUnexplained():
	case e.Type == monitor.Down && slices.Contains(n.kept.Begun, e.ID): // an earlier monitor has sent it
	case e.Type == monitor.Down:
		n.held[e.ID] = time.AfterFunc(time.Until(e.StartedAt.Add(n.noteInRow(e))), func() { n.begin(e) })
	case e.ID != "" && e.Seconds != nil && e.Type != monitor.Learned: // it is over
		isLong := e.Type == monitor.Outage && *e.Seconds >= n.noteInRow(e).Seconds()
		if begun := slices.Index(n.kept.Begun, e.ID); begun >= 0 {
			n.kept.Begun = slices.Delete(n.kept.Begun, begun, begun+1)
			n.add(e, e.Message())
		} else if isLong || e.OwnerFailed() {
			n.addFirst(e)
		}
	}
}

// noteInRow notes when a VIP was gone, and returns how long an outage of it must last to be worth a message.
func (n *Notifier) noteInRow(e monitor.Event) time.Duration {
	r := n.kept.Rows[vipOf(e)]
	if e.StartedAt.Sub(r.At).Abs() > calm { // it is far behind if the machine's clock has been set back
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

// begin sends the message that a VIP is gone, unless it is back.
func (n *Notifier) begin(e monitor.Event) {
	n.mu.Lock()
	defer n.mu.Unlock()
	switch {
	case n.held[e.ID] == nil:
	case n.IsBack != nil && n.IsBack(e): // it can be gone again in a moment
		n.held[e.ID] = time.AfterFunc(time.Second, func() { n.begin(e) })
	default:
		delete(n.held, e.ID)
		n.kept.Begun = append(n.kept.Begun, e.ID)
		n.addFirst(e)
	}
}

// addFirst queues the first message about an outage. It says when the next ones will send none.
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

// add queues a message about an event for each service.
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
		default: // the service has not noticed the one before yet
		}
	}
	n.save()
}

// Named puts the name of the only cluster that is watched before a message. In a pod, every cluster is called "default".
func Named(cluster, message string) string {
	if cluster == "" || cluster == "default" {
		return message
	}
	return cluster + "  " + message
}

// save writes the file. If the disk is full, the journal beside it says so.
func (n *Notifier) save() {
	if data, err := json.Marshal(n.kept); err == nil {
		_ = maybe.WriteFile(n.File, data, 0o600)
	}
}

// deliver sends the messages for a service one after the other.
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
		isLost := why.final || time.Since(m.Made) > giveUpAfter || why.unanswered && m.Unanswered == len(unansweredPauses)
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
		case <-n.closing.Done(): // the next monitor goes on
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

// replaceFirst replaces the first message for a service by what is known of it by now, or drops it if that is nothing.
func (n *Notifier) replaceFirst(name string, by ...message) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.kept.Waiting[name] = slices.Replace(n.kept.Waiting[name], 0, 1, by...)
	n.save()
}

// Close sends what services accept at once. The rest is kept in the file.
func (n *Notifier) Close() {
	n.close()
	waiting, end := context.WithTimeout(context.Background(), lastWords)
	go func() {
		n.running.Wait()
		end()
	}()
	<-waiting.Done()
}
