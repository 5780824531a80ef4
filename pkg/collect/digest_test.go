package collect

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
	"github.com/siderolabs/talos/pkg/machinery/resources/runtime"

	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/talos"
	"github.com/vipctl/vipctl/pkg/talos/talostest"
)

// The fake nodes boot at 2023-11-14T22:13:20Z.
const (
	healthyKernelLog = "kern:     err: [2023-11-14T22:13:21Z]: ACPI Error: AE_NOT_FOUND\n" +
		"user: warning: [2023-11-14T22:13:40Z]: [talos] service[apid](Running): Health check failed: connection refused\n" +
		"user: warning: [2023-11-14T22:14:00Z]: [talos] machine is running and ready\n"
	healthyEtcdLog = `{"level":"error","ts":"2023-11-14T22:13:50Z","msg":"rejecting promote learner: learner is not ready"}` + "\n"
)

func serveHealthyLogs(l *fixture) {
	for _, n := range l.nodes {
		status := runtime.NewMachineStatus()
		status.TypedSpec().Stage, status.TypedSpec().Status.Ready = runtime.MachineStageRunning, true
		n.PutResources(status)
		n.SetLog("kernel", healthyKernelLog)
		n.SetLog("etcd", healthyEtcdLog)
	}
}

// digestSummary is a log digest without its times.
type digestSummary struct {
	Log                   string
	Truncated, Unreadable bool
	Groups                []groupSummary
}

type groupSummary struct {
	Count int
	Line  string
}

func summarizeDigests(n *cluster.Node) (list []digestSummary) {
	for _, d := range n.Digests {
		summary := digestSummary{Log: d.Log, Truncated: d.Truncated, Unreadable: d.Error != ""}
		for _, g := range d.Groups {
			summary.Groups = append(summary.Groups, groupSummary{Count: g.Count, Line: g.Line})
		}
		list = append(list, summary)
	}
	return list
}

func TestCollectDigestsLogs(t *testing.T) {
	runWithCluster(t, func(t *testing.T, l *fixture) {
		serveHealthyLogs(l)
		const scheduler = "kube-system/kube-scheduler-cp-2:kube-scheduler:0a"
		pod := k8s.NewStaticPodStatus(k8s.NamespaceName, "kube-system/kube-scheduler-cp-2")
		pod.TypedSpec().PodStatus = map[string]any{"phase": "Running"}
		l.nodes[1].PutResources(pod)
		l.nodes[1].SetContainers(scheduler)
		l.nodes[1].SetLog(scheduler, "2023-11-15T01:00:00Z stderr F Error: cannot reach https://bob:pw@example.org\n")
		l.nodes[1].SetLog("udevd", "failed to load rules\n")    // the service is not running
		l.nodes[1].SetLog("machined", "failed, but harmless\n") // the service is running
		l.nodes[1].SetLog("kernel", healthyKernelLog+"kern:     err: [2023-11-15T01:00:00Z]: Out of memory: Killed process 7 (etcd)\n")
		const warning = `{"level":"warn","ts":"2023-11-15T01:00:00Z","msg":"slow fdatasync"}` + "\n"
		l.nodes[2].SetLog("etcd", strings.Repeat(`{"level":"info","msg":"a"}`+"\n", 3000)+warning)
		l.nodes[2].SetResponseHook(func(ctx context.Context, call string) error {
			if call == "Dmesg" {
				return talostest.Hang(ctx, call)
			}
			return nil
		})
		l.opts.Facts = talos.Past
		snap, err := l.collect(t.Context(), "10.5.0.2")
		if err != nil {
			t.Fatal(err)
		}
		for name, want := range map[string][]digestSummary{
			"cp-1": {{Log: "etcd"}, {Log: "kernel"}},
			"cp-2": {
				{Log: "etcd"},
				{Log: "kernel", Groups: []groupSummary{{Count: 1, Line: "Out of memory: Killed process 7 (etcd)"}}},
				{
					Log:    "kube-scheduler",
					Groups: []groupSummary{{Count: 1, Line: "cannot reach https://[redacted]@example.org"}},
				},
				{Log: "udevd", Groups: []groupSummary{{Count: 1, Line: "failed to load rules"}}},
			},
			"cp-3": {
				{Log: "etcd", Truncated: true, Groups: []groupSummary{{Count: 1, Line: "slow fdatasync"}}},
				{Log: "kernel", Unreadable: true},
			},
		} {
			if diff := cmp.Diff(want, summarizeDigests(snap.Node(name))); diff != "" {
				t.Errorf("digests of %s (-want +got):\n%s", name, diff)
			}
		}
	})
}

func TestOnlyPastReadsLogsOfHealthyNodes(t *testing.T) {
	for _, facts := range []talos.Facts{talos.Forecast, talos.Ownership, talos.Elections, talos.Everything, talos.Agents, talos.Past} {
		runWithCluster(t, func(t *testing.T, l *fixture) {
			serveHealthyLogs(l)
			var isRead atomic.Bool
			l.nodes[0].SetResponseHook(func(_ context.Context, call string) error {
				if call == "Dmesg" || call == "Logs" {
					isRead.Store(true)
				}
				return nil
			})
			l.opts.Facts = facts
			if _, err := l.collect(t.Context(), "10.5.0.2"); err != nil || isRead.Load() != (facts == talos.Past) {
				t.Errorf("facts %d: logs read: %t, error: %v", facts, isRead.Load(), err)
			}
		})
	}
}
