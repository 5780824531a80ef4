package logline

import (
	"strconv"
	"strings"
	"testing"
	"time"
)

func TestElectionError(t *testing.T) {
	const (
		header  = "2026-03-03T12:00:10.5Z stderr F E0303 12:00:10.500000       1 leaderelection.go:488] "
		webhook = `Internal error occurred: failed calling webhook "policy.example.org": failed to call webhook: ` +
			`Post "https://127.0.0.1:1/?timeout=2s": dial tcp 127.0.0.1:1: connect: connection refused`
		stored = `"policy.example.org": failed to call webhook: Post "https://127.0.0.1:1/?[redacted]": dial tcp 127.0.0.1:1: connect: connection refused`
	)
	renewed := time.Date(2026, 3, 3, 12, 0, 0, 0, time.UTC)
	for _, tt := range []struct{ message, wantSuffix string }{
		{message: "Failed to update lock: " + webhook, wantSuffix: stored},
		{message: `"Failed to update lease" err=` + strconv.Quote(webhook) + ` lock="kube-system/kube-scheduler"`, wantSuffix: stored},
		{message: "error retrieving resource lock kube-system/kube-scheduler: Unauthorized", wantSuffix: "Unauthorized"},
		{message: `"Error retrieving lease lock" err="Unauthorized"`, wantSuffix: "Unauthorized"},
	} {
		log := header + tt.message + "\n" + header + "Server rejected event\n"
		if got := ElectionError(log, renewed); !strings.HasSuffix(got, tt.wantSuffix) {
			t.Errorf("error = %q; want the suffix %q", got, tt.wantSuffix)
		}
		if got := ElectionError(log, renewed.Add(time.Minute)); got != "" {
			t.Errorf("error = %q; want none from before the last renewal", got)
		}
	}
}
