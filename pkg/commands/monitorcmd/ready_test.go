package monitorcmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vipctl/vipctl/internal/monitor/watch"
)

func TestReportFailoverReady(t *testing.T) {
	for _, tt := range []struct {
		name  string
		state watch.State
		want  []string
	}{
		{name: "starting"},
		{name: "unavailable", state: watch.State{FailoverSynced: true, FailoverError: errors.New("etcd is unreachable")}},
		{
			name: "ready", state: watch.State{Context: "prod", FailoverSynced: true},
			want: []string{"Fast failover is ready for cluster prod. The VIP will be moved if its owner fails."},
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				var got []string
				reportFailoverReady(ctx, func() watch.State { return tt.state }, func(format string, args ...any) {
					got = append(got, fmt.Sprintf(format, args...))
				})
				if !slices.Equal(got, tt.want) {
					t.Errorf("printed %q; want %q", got, tt.want)
				}
			})
		})
	}
}
