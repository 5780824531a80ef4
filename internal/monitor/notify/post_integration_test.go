//go:build integration || slow

package notify

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"
)

// A service that responds after 12s has accepted the message and must not receive it again.
func TestSlowResponseCountsAsDelivered(t *testing.T) {
	t.Parallel()
	s := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { time.Sleep(12 * time.Second) }))
	defer s.Close()
	if err := send(t, "generic+"+s.URL); err != nil {
		t.Errorf("Send = %v; want nil", err)
	}
}
