package agentd

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestStopDelayStartsAtCancellation(t *testing.T) {
	for _, tt := range []struct {
		value    string
		want     time.Duration
		wantLogs int
	}{
		{value: ""},
		{value: "10s", want: 10 * time.Second, wantLogs: 1},
		{value: "10", wantLogs: 1},
		{value: "-1s", wantLogs: 1},
	} {
		t.Setenv(stopDelayVariable, tt.value)
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
			defer cancel()
			canceledAt, _ := ctx.Deadline()
			logs := 0
			<-withStopDelay(ctx, func(string, ...any) { logs++ }).Done()
			if got := time.Since(canceledAt); got != tt.want || logs != tt.wantLogs {
				t.Errorf("%q: stopped after %v with %d log lines; want %v and %d", tt.value, got, logs, tt.want, tt.wantLogs)
			}
		})
	}
}
