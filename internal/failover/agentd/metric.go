package agentd

import (
	"fmt"
	"net/http"
	"sync"
	"time"
)

// bounds are the upper bounds of the histogram's buckets, in seconds.
var bounds = [...]float64{.25, .5, 1, 2, 5, 15, 60}

// histogram serves the metric vipctl_agent_move_seconds in the Prometheus text format. The Prometheus client
// library would add 17 packages to a program that has full access to etcd.
type histogram struct {
	mu      sync.Mutex
	buckets [len(bounds)]int // the cumulative count for each bound
	count   int
	sum     float64
}

func (h *histogram) observe(d time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for i, bound := range bounds {
		if d.Seconds() <= bound {
			h.buckets[i]++
		}
	}
	h.count++
	h.sum += d.Seconds()
}

// ServeHTTP writes the metric.
func (h *histogram) ServeHTTP(w http.ResponseWriter, _ *http.Request) {
	const name = "vipctl_agent_move_seconds"
	h.mu.Lock()
	defer h.mu.Unlock()
	w.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
	_, _ = fmt.Fprintf(w, "# HELP %s VIP downtime in seconds for failovers performed by this agent.\n# TYPE %[1]s histogram\n", name)
	for i, bound := range bounds {
		_, _ = fmt.Fprintf(w, "%s_bucket{le=\"%g\"} %d\n", name, bound, h.buckets[i])
	}
	_, _ = fmt.Fprintf(w, "%s_bucket{le=\"+Inf\"} %d\n%[1]s_sum %[3]g\n%[1]s_count %[2]d\n", name, h.count, h.sum)
}
