package agentd

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/vipctl/vipctl/internal/failover/agentlog"
)

// The histogram must render exactly like one from the Prometheus client library.
func TestHistogramMatchesPrometheusClient(t *testing.T) {
	var ours histogram
	theirs := prometheus.NewHistogram(prometheus.HistogramOpts{
		Name: "vipctl_agent_move_seconds", Buckets: bounds[:], Help: "VIP downtime in seconds for failovers performed by this agent.",
	})
	registry := prometheus.NewRegistry()
	registry.MustRegister(theirs)
	scrape := func(h http.Handler) string {
		response := httptest.NewRecorder()
		h.ServeHTTP(response, httptest.NewRequest(http.MethodGet, "/metrics", nil))
		return response.Body.String()
	}
	for _, downtime := range []time.Duration{0, 250 * time.Millisecond, 437 * time.Millisecond, 1100 * time.Millisecond, 2 * time.Minute} {
		if got, want := scrape(&ours), scrape(promhttp.HandlerFor(registry, promhttp.HandlerOpts{})); got != want {
			t.Errorf("before observing %v, the metrics are\n%s\nwant\n%s", downtime, got, want)
		}
		ours.observe(downtime)
		theirs.Observe(downtime.Seconds())
	}
}

// TestQueryReadiness queries an agent that is starting, unready and ready, and then a node without an agent.
func TestQueryReadiness(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux has abstract sockets")
	}
	socket := fmt.Sprintf("@vipctl-agent-test-%d", os.Getpid())
	expect := func(ready bool, want string) {
		t.Helper()
		if got, isReady := queryReadiness(t.Context(), socket); isReady != ready || !strings.HasPrefix(got, want) {
			t.Errorf("queryReadiness() = %q, %v; want %q, %v", got, isReady, want, ready)
		}
	}
	expect(false, "no agent")

	ctx, cancel := context.WithCancel(t.Context())
	first, second := newState(), newState()
	ended, warnings := make(chan bool), make(chan string, 1)
	go func() {
		first.serve(ctx, socket, t.Errorf)
		ended <- true
	}()
	for response := ""; !strings.HasPrefix(response, "unable"); response, _ = queryReadiness(t.Context(), socket) {
		time.Sleep(time.Millisecond)
	}
	expect(false, "unable to move the VIPs: ")
	first.set(agentlog.State{At: time.Now(), Problem: "etcd does not answer"})
	expect(false, "unable to move the VIPs: etcd does not answer")
	first.set(agentlog.State{At: time.Now()})
	expect(true, "able to move the VIPs")

	// A second agent takes over the socket once the first has exited.
	next, stop := context.WithCancel(t.Context())
	go func() {
		second.serve(next, socket, func(format string, args ...any) { warnings <- fmt.Sprintf(format, args...) })
		ended <- true
	}()
	if got := <-warnings; !strings.Contains(got, "another agent") {
		t.Errorf("the second agent logs %q", got)
	}
	cancel()
	<-ended
	for response := ""; !strings.HasPrefix(response, "unable"); response, _ = queryReadiness(t.Context(), socket) {
		time.Sleep(time.Millisecond)
	}
	stop()
	<-ended
	expect(false, "no agent")

	first.serve(ctx, socket, t.Errorf) // an agent that is stopped as it starts
	expect(false, "no agent")
}
