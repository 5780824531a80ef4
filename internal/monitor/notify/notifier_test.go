package notify

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/nicholas-fedor/shoutrrr/pkg/types"

	"github.com/vipctl/vipctl/internal/monitor"
)

// fakeService is a service that records messages, or rejects them while it is down.
type fakeService struct {
	types.Service
	mu   sync.Mutex
	down bool
	got  []string
}

func (p *fakeService) Send(message string, _ *types.Params) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.down {
		return errors.New("connection refused")
	}
	p.got = append(p.got, message)
	return nil
}

func (p *fakeService) setDown(down bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.down = down
}

// received returns the messages sent since the last call, without the leading VIP address.
func (p *fakeService) received() string {
	synctest.Wait()
	p.mu.Lock()
	defer p.mu.Unlock()
	var messages []string
	for _, m := range p.got {
		messages = append(messages, strings.TrimPrefix(m, "10.5.0.50 "))
	}
	p.got = nil
	return strings.Join(messages, "; ")
}

func newTestNotifier(file string, after time.Duration, targets ...*fakeService) *Notifier {
	o := Options{File: file, After: after, Warn: func(string, ...any) {}}
	for _, p := range targets {
		o.Services = append(o.Services, &Service{Name: "phone", sender: p, secrets: strings.NewReplacer()})
	}
	return New(o)
}

// newDownEvent returns the event for an outage that began the given number of seconds ago.
func newDownEvent(id string, seconds float64) monitor.Event {
	began := time.Now().Add(-time.Duration(seconds * float64(time.Second)))
	return monitor.Event{ID: id, Type: monitor.Down, VIP: "10.5.0.50", StartedAt: &began}
}

// newOutageEvent returns the event for the end of an outage that lasted the given number of seconds.
func newOutageEvent(id string, seconds float64) monitor.Event {
	e := newDownEvent(id, seconds)
	e.Type, e.Seconds, e.LowerSeconds, e.UpperSeconds, e.Cause = monitor.Outage, &seconds, &seconds, &seconds, monitor.Unknown
	return e
}

func TestWhichEventsAreNotified(t *testing.T) {
	gap := newOutageEvent("1", 60)
	gap.Type, gap.Reason = monitor.Gap, "no node could be reached"
	causeUpdate := newOutageEvent("1", 60)
	causeUpdate.Type = monitor.CauseUpdate
	fastFailover, reannounced := newOutageEvent("1", 0.6), newOutageEvent("1", 0.1)
	fastFailover.RevokedAfterSeconds = new(0.5)
	fastFailover.Cause, fastFailover.Reason = monitor.Silent, "cp-1 does not answer"
	fastFailover.OldOwner, fastFailover.NewOwner = "cp-1", "cp-2"
	reannounced.RevokedAfterSeconds, reannounced.Cause = new(0.0), monitor.Revoked
	crashed := fastFailover
	crashed.Type, crashed.Cause = monitor.CauseUpdate, monitor.Crashed
	watching := monitor.Event{Type: monitor.Watching, VIP: "10.5.0.50"}
	unexplained := newOutageEvent("1", 60)
	unexplained.Cause = ""
	splitBrain, splitBrainEnd := newDownEvent("1", 8), newOutageEvent("1", 10)
	splitBrain.Type, splitBrainEnd.Type = monitor.SplitBrain, monitor.SplitBrain
	for _, tt := range []struct {
		name         string
		threshold    time.Duration
		events       []monitor.Event
		wantNotified []bool // for each event
	}{
		{
			name:         "a split brain, which has no downtime",
			threshold:    time.Minute,
			events:       []monitor.Event{splitBrain, splitBrainEnd},
			wantNotified: []bool{true, true},
		},
		{
			name:         "short move",
			threshold:    5 * time.Second,
			events:       []monitor.Event{newOutageEvent("1", 0.3)},
			wantNotified: []bool{false},
		},
		{
			name:         "an outage",
			threshold:    5 * time.Second,
			events:       []monitor.Event{newDownEvent("1", 5), newOutageEvent("1", 60)},
			wantNotified: []bool{true, true},
		},
		{
			name:         "cause update after an outage",
			threshold:    5 * time.Second,
			events:       []monitor.Event{newOutageEvent("1", 60), causeUpdate},
			wantNotified: []bool{true, false},
		},
		{
			name:         "outage turns out to be a monitoring gap",
			threshold:    5 * time.Second,
			events:       []monitor.Event{newDownEvent("1", 5), gap},
			wantNotified: []bool{true, true},
		},
		{
			name:         "gap without an outage",
			threshold:    5 * time.Second,
			events:       []monitor.Event{gap},
			wantNotified: []bool{false},
		},
		{
			name:         "outage below the threshold",
			threshold:    90 * time.Second,
			events:       []monitor.Event{newDownEvent("1", 5), newOutageEvent("1", 60)},
			wantNotified: []bool{false, false},
		},
		{
			name:         "outage without a cause yet",
			threshold:    5 * time.Second,
			events:       []monitor.Event{newDownEvent("1", 5), unexplained, newOutageEvent("1", 60)},
			wantNotified: []bool{true, false, true},
		},
		{
			name:         "zero threshold notifies every move",
			threshold:    0,
			events:       []monitor.Event{newOutageEvent("1", 0.3)},
			wantNotified: []bool{true},
		},
		{
			name:         "outage ended by fast failover",
			threshold:    5 * time.Second,
			events:       []monitor.Event{fastFailover, crashed},
			wantNotified: []bool{true, false},
		},
		{
			name:         "the VIP is announced again",
			threshold:    5 * time.Second,
			events:       []monitor.Event{reannounced},
			wantNotified: []bool{false},
		},
		{
			name:         "ongoing outage reaches the threshold",
			threshold:    7 * time.Second,
			events:       []monitor.Event{newDownEvent("1", 5)},
			wantNotified: []bool{true},
		},
		{
			name:         "monitor starts watching",
			threshold:    5 * time.Second,
			events:       []monitor.Event{watching},
			wantNotified: []bool{false},
		},
	} {
		file := filepath.Join(t.TempDir(), "messages.json")
		synctest.Test(t, func(t *testing.T) {
			p := &fakeService{}
			n := newTestNotifier(file, tt.threshold, p)
			for i, e := range tt.events {
				e.StartedAt = new(time.Now().Add(-5 * time.Second)) // on the synctest clock
				n.Notify(e)
				time.Sleep(3 * time.Second)
				want := ""
				if tt.wantNotified[i] {
					want = strings.TrimPrefix(e.Message(), "10.5.0.50 ")
				}
				if got := p.received(); got != want {
					t.Errorf("%s: the message about event %d is %q; want %q", tt.name, i+1, got, want)
				}
			}
			n.Close()
		})
	}
}

// The alert is postponed while the VIP responds, and is sent if the VIP fails again.
func TestNoAlertWhileVIPIsRecovering(t *testing.T) {
	file := filepath.Join(t.TempDir(), "messages.json")
	synctest.Test(t, func(t *testing.T) {
		p := &fakeService{}
		n := newTestNotifier(file, 10*time.Second, p)
		defer n.Close()
		began := time.Now()
		n.IsRecovering = func(monitor.Event) bool { return time.Since(began) < 8*time.Second }
		n.Notify(newDownEvent("1", 5))
		time.Sleep(7 * time.Second)
		if got := p.received(); got != "" {
			t.Errorf("received %q while the VIP was recovering", got)
		}
		time.Sleep(2 * time.Second)
		if got := p.received(); got == "" {
			t.Error("received no alert after the VIP failed again")
		}
	})
}

// The service receives every message after it recovers, even from the next monitor. Other services are not
// delayed.
func TestDeliveryResumesWhenServiceRecovers(t *testing.T) {
	file := filepath.Join(t.TempDir(), "messages.json")
	synctest.Test(t, func(t *testing.T) {
		flaky, healthy := &fakeService{down: true}, &fakeService{}
		n := newTestNotifier(file, 5*time.Second, flaky, healthy)
		began := time.Now().Add(-5 * time.Second).Local()
		at, unreachable := began.Format(time.DateTime), monitor.Event{Type: monitor.Down, VIP: "10.5.0.50", StartedAt: &began}.Message()
		n.Notify(newDownEvent("1", 5))
		if got := healthy.received(); got != unreachable {
			t.Errorf("the other service received %q", got)
		}
		time.Sleep(5 * time.Minute)
		n.Close()
		n = newTestNotifier(file, 5*time.Second, flaky, healthy)
		time.Sleep(5 * time.Minute)
		n.Notify(newOutageEvent("1", 605))
		if got := healthy.received(); got != "was down for 605s" {
			t.Errorf("the other service received %q", got)
		}
		flaky.setDown(false)
		time.Sleep(maxBackoff)
		if got, want := flaky.received(), at+"  "+unreachable+"; was down for 605s"; got != want {
			t.Errorf("received %q; want %q", got, want)
		}
		time.Sleep(time.Hour)
		n.Close()
		n = newTestNotifier(file, 5*time.Second, flaky, healthy)
		time.Sleep(time.Hour)
		n.Close()
		if got := flaky.received() + healthy.received(); got != "" {
			t.Errorf("received duplicates %q; want each message once", got)
		}
	})
}

// A real server refuses connections for ten minutes. Only the notifier's clock is simulated.
func TestRetriesRefusedConnections(t *testing.T) {
	mail := services[0]
	mail.url = "smtp://me:" + secret + "@HOST/?from=vipctl@example.org&to=a@example.org"
	for _, tt := range append(services, mail) {
		t.Run(tt.url, func(t *testing.T) {
			s, received := startWebServer(t, http.StatusOK, "")
			address := s.Listener.Addr().String()
			s.Close()
			begin, begun := make(chan bool), make(chan bool)
			go func() { // goroutines that block on the network must run outside the synctest bubble
				defer close(begun)
				<-begin
				if tt.url == mail.url {
					_, received = startMailServer(t, address)
				} else {
					_, received = startWebServerAt(t, address, http.StatusOK, tt.response)
				}
			}()
			targets, err := ParseServices(strings.Replace(tt.url, "HOST", address, 1))
			if err != nil {
				t.Fatal(err)
			}
			file := filepath.Join(t.TempDir(), "messages.json")
			synctest.Test(t, func(t *testing.T) {
				n := New(Options{Services: targets, File: file, Warn: t.Logf})
				n.Notify(newOutageEvent("1", 60))
				n.Notify(newOutageEvent("2", 70))
				time.Sleep(10 * time.Minute)
				close(begin)
				<-begun
				time.Sleep(time.Hour)
				n.Close()
			})
			close(received)
			var got []string
			for r := range received {
				for _, length := range []string{"60", "70"} {
					if strings.Contains(strings.ReplaceAll(r.body, "+", " "), "down for "+length) {
						got = append(got, length)
					}
				}
			}
			if !slices.Equal(got, []string{"60", "70"}) {
				t.Errorf("the server received the messages %v; want both, each once", got)
			}
		})
	}
}

func TestLibraryPanicIsRecovered(t *testing.T) {
	broken := &Service{sender: struct{ types.Service }{}, secrets: strings.NewReplacer()} // Send panics on the nil embedded interface
	if err := broken.Send(t.Context(), sentence); err == nil || !strings.Contains(err.Error(), "internal error") {
		t.Errorf("Send = %v; want an internal error", err)
	}
}

func TestRejectedMessageDoesNotBlockQueue(t *testing.T) {
	file := filepath.Join(t.TempDir(), "messages.json")
	synctest.Test(t, func(t *testing.T) {
		p := &fakeService{down: true}
		n := newTestNotifier(file, 0, p)
		n.Notify(newOutageEvent("1", 60))
		time.Sleep(maxMessageAge + maxBackoff)
		n.Notify(newOutageEvent("2", 70))
		p.setDown(false)
		time.Sleep(maxBackoff)
		if got := p.received(); got != "was down for 70s" {
			t.Errorf("received %q; want the second message", got)
		}
		n.Close()
	})
}

// A service that receives a message but does not respond gets a few retries, not a day of them.
func TestUnconfirmedMessageHasLimitedRetries(t *testing.T) {
	for want, response := range map[int]failure{
		len(unconfirmedBackoffs) + 1: {reason: "no answer", unconfirmed: true},
		1:                            {reason: "no such user", permanent: true},
		25:                           {reason: "too many messages", retryAfter: time.Hour}, // in a day
	} {
		file := filepath.Join(t.TempDir(), "messages.json")
		synctest.Test(t, func(t *testing.T) {
			attempts := 0
			n := New(Options{File: file, Services: []*Service{{Name: "phone", secrets: strings.NewReplacer(), sender: staticService{response: func() error {
				attempts++
				return &response
			}}}}, Warn: func(string, ...any) {}})
			n.Notify(newOutageEvent("1", 60))
			time.Sleep(30 * time.Minute)
			n.Close()
			n.Services[0].Name = "phone"
			n = New(n.Options) // the next monitor resumes the queue
			time.Sleep(2 * maxMessageAge)
			n.Close()
			if attempts != want && attempts != want+1 { // the next monitor retries immediately
				t.Errorf("%s: %d attempts; want %d", response.reason, attempts, want)
			}
		})
	}
}

// staticService is a service that returns the same result for every message.
type staticService struct {
	types.Service
	response func() error
}

func (a staticService) Send(string, *types.Params) error { return a.response() }

// notifyOutage publishes the start and the end of a 13s outage.
func notifyOutage(n *Notifier, context, id string) {
	for _, e := range []monitor.Event{newDownEvent(id, 5), newOutageEvent(id, 13)} {
		e.Context = context
		n.Notify(e)
		time.Sleep(8 * time.Second)
	}
}

// Every start and end is delivered, both for repeated outages of one VIP and for simultaneous outages of
// many.
func TestConsecutiveOutagesAreNotified(t *testing.T) {
	for name, contextOf := range map[string]func(i int) string{
		"one cluster":   func(int) string { return "prod" },
		"many clusters": func(i int) string { return fmt.Sprint("prod-", i) },
	} {
		file := filepath.Join(t.TempDir(), "messages.json")
		synctest.Test(t, func(t *testing.T) {
			p := &fakeService{}
			n := newTestNotifier(file, 5*time.Second, p)
			for i := range 10 {
				notifyOutage(n, contextOf(i), fmt.Sprint(i))
				got := p.received()
				if !strings.Contains(got, "has been unreachable at 10.5.0.50") || !strings.Contains(got, "was down for 13s") {
					t.Errorf("%s: outage %d sends %q; want its start and its end", name, i+1, got)
				}
			}
			n.Close()
		})
	}
}

// Short repeated outages are suppressed, even by the next monitor, until the VIP has been stable for a while.
// A message announces the pause.
func TestFlappingPausesNotifications(t *testing.T) {
	file := filepath.Join(t.TempDir(), "messages.json")
	synctest.Test(t, func(t *testing.T) {
		p := &fakeService{}
		for i := range 60 {
			n := newTestNotifier(file, 5*time.Second, p)
			notifyOutage(n, "prod", fmt.Sprint(i))
			time.Sleep(time.Minute)
			n.Close()
		}
		got := p.received()
		if starts, ends := strings.Count(got, "has been unreachable"), strings.Count(got, "was down for"); starts != 10 || ends != 10 {
			t.Errorf("%d starts and %d ends; want 10 of each", starts, ends)
		}
		if strings.Count(got, "vipctl monitor report") != 1 {
			t.Errorf("received %q; want one message that announces the pause", got)
		}

		n := newTestNotifier(file, 5*time.Second, p)
		defer n.Close()
		n.Notify(newDownEvent("long", 5))
		time.Sleep(time.Minute)
		n.Notify(newOutageEvent("long", 65))
		if got := p.received(); !strings.Contains(got, "has been unreachable") || !strings.Contains(got, "was down for 65s") {
			t.Errorf("an outage of more than a minute sends %q; want its start and its end", got)
		}
		time.Sleep(11 * time.Minute)
		notifyOutage(n, "prod", "new")
		if got := p.received(); !strings.Contains(got, "has been unreachable") || !strings.Contains(got, "was down for 13s") {
			t.Errorf("a new outage sends %q; want its start and its end", got)
		}
	})
}

// The previous monitor ran with a clock that was a year ahead, which must not suppress messages.
func TestFlapCounterFromWrongClockIsReset(t *testing.T) {
	file := filepath.Join(t.TempDir(), "messages.json")
	synctest.Test(t, func(t *testing.T) {
		p := &fakeService{}
		nextYear := time.Now().AddDate(1, 0, 0).Format(time.RFC3339)
		state := fmt.Appendf(nil, `{"rows":{"prod 10.5.0.50":{"sent":10,"at":%q}}}`, nextYear)
		if err := os.WriteFile(file, state, 0o600); err != nil {
			t.Fatal(err)
		}
		n := newTestNotifier(file, 5*time.Second, p)
		defer n.Close()
		notifyOutage(n, "prod", "1")
		if got := p.received(); !strings.Contains(got, "has been unreachable") {
			t.Errorf("received %q; want the start of the outage", got)
		}
	})
}

// The name is omitted only if it is "default", as it is in every pod.
func TestMessagesIncludeClusterName(t *testing.T) {
	for _, tt := range []struct {
		context string
		several bool
		want    string
	}{
		{"prod", false, "prod  10.5.0.50 was down"},
		{"default", false, "was down"},
		{"default", true, "default  10.5.0.50 was down"},
		{"", false, "was down"},
	} {
		file := filepath.Join(t.TempDir(), "messages.json")
		synctest.Test(t, func(t *testing.T) {
			p := &fakeService{}
			n := newTestNotifier(file, 0, p)
			n.Contexts = tt.several
			e := newOutageEvent("1", 60)
			e.Context = tt.context
			n.Notify(e)
			if got := p.received(); !strings.HasPrefix(got, tt.want) {
				t.Errorf("in the context %q the message is %q; want %q", tt.context, got, tt.want)
			}
			n.Close()
		})
	}
}

func TestHeartbeat(t *testing.T) {
	const target = "/api/push/hunter2?status=up"
	var calls atomic.Int32
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.String() != target {
			t.Errorf("heartbeat requested %s; want the configured path and query", r.URL)
		}
		if calls.Add(1) == 3 {
			w.WriteHeader(http.StatusNotFound)
		}
	}))
	defer s.Close()
	s.Config.SetKeepAlivesEnabled(false) // an open connection would stop the synctest clock
	h, err := ParseHeartbeat(s.URL + target)
	if err != nil {
		t.Fatal(err)
	}
	const healthyCalls = 5
	var log strings.Builder
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
		defer cancel()
		isHealthy := func() bool { return calls.Load() < healthyCalls }
		h.Run(ctx, isHealthy, func(format string, args ...any) { fmt.Fprintf(&log, format, args...) })
	})
	if got := log.String(); strings.Contains(got, "hunter2") || !strings.Contains(got, "404 Not Found") || !strings.Contains(got, "again") {
		t.Errorf("logged %q; want the HTTP status and then the recovery, without the secret", got)
	}
	if got := calls.Load(); got != healthyCalls {
		t.Errorf("sent %d heartbeats; want %d, and none while the monitor was unhealthy", got, healthyCalls)
	}
	for _, raw := range []string{"hunter2", "ftp://hunter2", "https://", "http://hunter2%"} {
		if _, err := ParseHeartbeat(raw); err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("ParseHeartbeat(%q) = %v; want an error without the URL", raw, err)
		}
	}
}

// Uptime Kuma raises an alert if two heartbeats are more than 61s apart.
func TestHeartbeatMeetsDeadline(t *testing.T) {
	calls := atomic.Int32{}
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if n := calls.Add(1); n == 3 || n == 4 {
			w.WriteHeader(http.StatusBadGateway)
		}
	}))
	defer s.Close()
	s.Config.SetKeepAlivesEnabled(false) // an open connection would stop the synctest clock
	synctest.Test(t, func(t *testing.T) {
		h, err := ParseHeartbeat(s.URL + "/api/push/hunter2")
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
		defer cancel()
		var last, accepted time.Time
		h.Run(ctx, func() bool { // called before each heartbeat
			if n := calls.Load(); n != 3 && n != 4 {
				accepted = last
			}
			last = time.Now()
			if apart := last.Sub(accepted); !accepted.IsZero() && apart > 61*time.Second {
				t.Errorf("heartbeat %d is %v after the last accepted one; want 61s at most", calls.Load()+1, apart)
			}
			return true
		}, t.Logf)
		if n := calls.Load(); n < 10 {
			t.Errorf("%d heartbeats in 10 minutes; want at least 10", n)
		}
	})
}
