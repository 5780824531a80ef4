package notify

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/cli"
)

// Heartbeat is a URL to call regularly while all is well. The service behind it raises the alarm when the calls stop.
type Heartbeat struct {
	url     *url.URL
	every   time.Duration
	secrets *strings.Replacer
}

const (
	// callEvery leaves time for a call that fails, or that waits until the cluster is seen again: Uptime Kuma, set to a
	// minute, raises the alarm 61 s after the last one.
	callEvery = 30 * time.Second
	callLimit = 10 * time.Second
)

// ParseHeartbeat checks the URL. Errors do not quote it.
func ParseHeartbeat(raw string) (*Heartbeat, error) {
	u, err := url.Parse(raw)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" {
		return nil, cli.WithHint(errors.New("invalid HTTP or HTTPS URL"), "use a URL such as https://hc-ping.com/UUID")
	}
	return &Heartbeat{u, callEvery, secretsOf(u, true)}, nil
}

// Run calls the URL while well returns true, until ctx ends.
func (h *Heartbeat) Run(ctx context.Context, well func() bool, warn func(format string, args ...any)) {
	ticker := time.NewTicker(h.every / 30) // so that the first call does not wait for long
	defer ticker.Stop()
	for next, failed := time.Now(), false; ; {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		if time.Now().Before(next) || !well() {
			continue
		}
		within, cancel := context.WithTimeout(ctx, callLimit)
		began := time.Now()
		failure := post(within, request{method: http.MethodGet, url: h.url.String()})
		cancel()
		next = began.Add(h.every)
		if failure != nil {
			next = began.Add(max(h.every/3, failure.after))
		}
		switch {
		case ctx.Err() != nil:
			return
		case failure != nil && !failed:
			warn("warning: heartbeat to %s failed: %s", h.url.Host, h.secrets.Replace(failure.reason))
		case failure == nil && failed:
			warn("Heartbeats to %s are succeeding again", h.url.Host)
		}
		failed = failure != nil
	}
}
