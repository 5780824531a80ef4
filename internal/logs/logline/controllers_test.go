package logline

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/google/go-cmp/cmp"

	"github.com/vipctl/vipctl/pkg/cluster"
)

func TestFailingControllers(t *testing.T) {
	// line returns a line of the controller log. A failure has the error "boom".
	line := func(second float64, message, fields string) string {
		at := bootTime.Add(time.Duration(second * float64(time.Second))).Format(time.RFC3339Nano)
		if strings.HasSuffix(message, "failed") {
			fields += `, "error": "boom\n\ngoroutine 5 [running]:"`
		}
		return at + " \x1b[31mERROR\x1b[0m " + message + ` {"component": "controller-runtime", "controller": "a.Controller"` + fields + "}\n"
	}
	failed := func(second float64) string { return line(second, "controller failed", "") }
	started := func(second float64) string { return line(second, "controller starting", "") }
	failure := func(count int, first, last, recovered time.Duration) []cluster.ControllerFailure {
		f := cluster.ControllerFailure{Controller: "a.Controller", Error: "boom", Count: count, First: bootTime.Add(first), Last: bootTime.Add(last)}
		if recovered > 0 {
			f.RecoveredAt = bootTime.Add(recovered)
		}
		return []cluster.ControllerFailure{f}
	}
	const s = time.Second
	for _, tt := range []struct {
		name, log string
		want      []cluster.ControllerFailure
	}{
		{name: "no failure", log: started(0)},
		{name: "waiting for a retry", log: started(0) + failed(1) + started(2) + failed(2), want: failure(2, s, 2*s, 0)},
		{name: "restarted", log: started(0) + failed(1) + started(2) + failed(2) + started(4), want: failure(2, s, 2*s, 5*s)},
		{name: "slow attempts", log: started(0) + failed(1) + started(2) + failed(12) + started(14), want: failure(2, s, 12*s, 35*s)},
		{name: "a new series", log: started(0) + failed(1) + started(2) + failed(900), want: failure(1, 900*s, 900*s, 0)},
		{name: "a resource is reconciled", log: line(0, "reconcile failed", `, "id": "x"`) + line(1, "reconcile succeeded", `, "id": "x"`)},
		{name: "a resource is skipped", log: line(0, "reconcile failed", `, "id": "x"`) + line(1, "reconcile skipped", `, "id": "x"`)},
		{
			name: "another resource is reconciled",
			log:  line(0, "reconcile failed", `, "id": "x"`) + line(1, "reconcile succeeded", `, "id": "y"`),
			want: failure(1, 0, 0, 0),
		},
	} {
		got, from := FailingControllers(tt.log)
		if diff := cmp.Diff(tt.want, got, cmpopts.EquateEmpty()); diff != "" || !from.Equal(bootTime) {
			t.Errorf("%s: from %s, failures (-want +got):\n%s", tt.name, from, diff)
		}
	}
}

func TestGroupRecordsTheTimeOfItsSlowestLine(t *testing.T) {
	const line = `{"level":"warn","ts":"2026-03-03T12:0%d:00Z","msg":"slow fdatasync","took":"%s"}` + "\n"
	g := Digest(Source{Name: "etcd"}, fmt.Sprintf(line, 1, "9s")+fmt.Sprintf(line, 5, "2s")).Groups[0]
	if !strings.Contains(g.Line, "9s") || g.Last.Sub(g.LineAt) != 4*time.Minute {
		t.Errorf("group = %+v; want the slowest line, from 4m before the last", g)
	}
}
