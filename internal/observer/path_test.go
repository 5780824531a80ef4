package observer

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/internal/util/timeout"
	"github.com/vipctl/vipctl/pkg/outage"
)

// delayedProber succeeds after each delay in turn, and repeats the last delay.
type delayedProber struct{ delays []time.Duration }

func (p *delayedProber) Probe(ctx context.Context) (outage.Result, string) {
	delay := p.delays[0]
	if len(p.delays) > 1 {
		p.delays = p.delays[1:]
	}
	if pause.For(ctx, delay) != nil {
		return outage.Timeout, ""
	}
	return outage.OK, ""
}

func TestAdaptTimeout(t *testing.T) {
	const ms = time.Millisecond
	for name, tt := range map[string]struct {
		delays []time.Duration
		want   time.Duration
	}{
		"local network":  {[]time.Duration{ms}, timeout.Connect},
		"slow link":      {[]time.Duration{250 * ms}, 500 * ms},
		"one slow probe": {[]time.Duration{time.Second, ms}, timeout.Connect},
		"no response":    {[]time.Duration{time.Hour}, timeout.Connect},
	} {
		synctest.Test(t, func(t *testing.T) {
			if got := adaptTimeout(t.Context(), &delayedProber{tt.delays}, timeout.Connect); got != tt.want {
				t.Errorf("%s: timeout = %s; want %s", name, got, tt.want)
			}
		})
	}
}
