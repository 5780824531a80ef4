package notify

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/util/usererr"
)

// Heartbeat is a URL that is requested periodically while the monitor is healthy. The receiving service
// raises an alert when the requests stop.
type Heartbeat struct {
	url     *url.URL
	secrets *strings.Replacer
}

const (
	// heartbeatInterval leaves time for a request that fails or is delayed by a failed poll. With an interval
	// of one minute, Uptime Kuma alerts 61s after the last request.
	heartbeatInterval = 30 * time.Second
	heartbeatTimeout  = 10 * time.Second
)

// ParseHeartbeat parses and validates a heartbeat URL. Errors do not quote the URL, which may contain
// secrets.
func ParseHeartbeat(raw string) (*Heartbeat, error) {
	u, err := url.Parse(raw)
	if err != nil || (u.Scheme != "http" && u.Scheme != "https") || u.Hostname() == "" {
		return nil, usererr.WithHint(errors.New("invalid HTTP or HTTPS URL"), "use a URL such as https://hc-ping.com/UUID")
	}
	return &Heartbeat{url: u, secrets: newSecretMasker(u, true)}, nil
}

// Run requests the URL periodically while isHealthy returns true, until ctx is canceled.
func (h *Heartbeat) Run(ctx context.Context, isHealthy func() bool, warn func(format string, args ...any)) {
	ticker := time.NewTicker(heartbeatInterval / 30) // a short tick, so that the first heartbeat is sent promptly
	defer ticker.Stop()
	for next, failed := time.Now(), false; ; {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		if time.Now().Before(next) || !isHealthy() {
			continue
		}
		requestCtx, cancel := context.WithTimeout(ctx, heartbeatTimeout)
		began := time.Now()
		failure := post(requestCtx, request{method: http.MethodGet, url: h.url.String()})
		cancel()
		next = began.Add(heartbeatInterval)
		if failure != nil {
			next = began.Add(max(heartbeatInterval/3, failure.retryAfter))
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
