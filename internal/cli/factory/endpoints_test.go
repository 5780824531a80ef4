package factory

import (
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/pkg/cluster"
)

func TestWarnsAboutAnUncheckedNodeBehindAProxy(t *testing.T) {
	var stderr strings.Builder
	snap := &cluster.Snapshot{Forwarded: true, Named: []cluster.Endpoint{{Name: "10.5.0.9", Error: "connection timed out"}}}
	WarnAboutEndpoints(&cli.Streams{Err: &stderr}, snap)
	if got := stderr.String(); !strings.Contains(got, "10.5.0.9") || strings.Contains(got, "config endpoint") {
		t.Errorf("stderr = %q; want a warning about 10.5.0.9, and no advice to change the endpoints", got)
	}
}
