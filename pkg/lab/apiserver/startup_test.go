//go:build linux && (integration || slow)

package apiserver_test

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/vipctl/vipctl/pkg/lab/apiserver"
	"github.com/vipctl/vipctl/pkg/lab/truth"
)

// handshakeTimeout is how long a TLS handshake may take before a test considers it stalled.
const handshakeTimeout = 500 * time.Millisecond

// probeStage returns "refused", "stalled", or the status of /readyz.
func (c *cluster) probeStage(t *testing.T, client *http.Client) string {
	t.Helper()
	conn, err := net.Dial("tcp", c.Listen)
	if err != nil {
		return "refused"
	}
	defer func() { _ = conn.Close() }()
	config, err := c.Files.ClientTLS()
	if err != nil {
		t.Fatal(err)
	}
	config.ServerName = "localhost"
	ctx, cancel := context.WithTimeout(t.Context(), handshakeTimeout)
	defer cancel()
	if tls.Client(conn, config).HandshakeContext(ctx) != nil {
		return "stalled"
	}
	response, _ := c.get(t, client, "/readyz")
	return strconv.Itoa(response.StatusCode)
}

func TestStartupStages(t *testing.T) {
	for _, test := range []struct {
		name                      string
		openHealth, authenticated bool
		want                      []string
	}{
		{name: "anonymous", openHealth: true, want: []string{"refused", "stalled", "403", "500", "200"}},
		{name: "authenticated", openHealth: true, authenticated: true, want: []string{"refused", "stalled", "500", "200"}},
		{name: "anonymous access disabled", want: []string{"refused", "stalled", "401"}},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t)
			c.OpenHealth, c.StartTime = test.openHealth, 6*time.Second
			client := c.client(t, test.authenticated, true)
			log, done := make(events, 16), make(chan error, 1)
			started := truth.Now()
			go func() { done <- apiserver.Serve(t.Context(), c.Config, log) }()
			t.Cleanup(func() { <-done })

			var stages []string
			last := test.want[len(test.want)-1]
			for end := time.Now().Add(patience); !slices.Contains(stages, last) && time.Now().Before(end); {
				stages = slices.Compact(append(stages, c.probeStage(t, client)))
				time.Sleep(50 * time.Millisecond)
			}
			if diff := cmp.Diff(test.want, stages); diff != "" {
				t.Errorf("stages (-want +got):\n%s", diff)
			}
			log.await(t, truth.Listening)
			if ready := log.await(t, truth.APIServerReady); ready.At-started < c.StartTime {
				t.Errorf("the server is recorded as ready after %s; want at least %s", ready.At-started, c.StartTime)
			}
		})
	}
}
