package rules_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vipctl/vipctl/internal/logs/logline"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// logged returns the lines in which a kernel log has a message at each of the given times before the snapshot.
func logged(level, message string, ago ...time.Duration) (lines []string) {
	facility := "kern"
	if logline.IsFromTalos(message) {
		facility = "user"
	}
	for _, age := range ago {
		lines = append(lines, fmt.Sprintf("%s: %s: [%s]: %s\n", facility, level, snap.TestTime.Add(-age).Format(time.RFC3339Nano), message))
	}
	return lines
}

func kernelLog(i int, lines ...[]string) snap.Change {
	digest := logline.Digest(logline.Source{Name: cluster.KernelLog}, strings.Join(slices.Concat(lines...), ""))
	return snap.AddLogGroups(i, cluster.KernelLog, digest.Groups...)
}

// etcdStoppedAgo stops etcd on cp-2 without an error.
func etcdStoppedAgo(ago time.Duration) snap.Change {
	return func(s *cluster.Snapshot) {
		snap.SetUptimeOnAll(48 * time.Hour)(s)
		snap.EtcdStopped(2)(s)
		for i := range s.Nodes[1].Services.Value {
			s.Nodes[1].Services.Value[i].Since = snap.TestTime.Add(-ago)
		}
	}
}

func TestProblemOfUnknownCauseShowsRecentEvents(t *testing.T) {
	const (
		lockup    = "watchdog: BUG: soft lockup - CPU#1 stuck for 26s! [kworker/1:2:211]"
		usb       = "usb 1-1: device descriptor read/64, error -71"
		linkDown  = "e1000e 0000:00:1f.6 eno1: NIC Link is Down"
		tcpMemory = "TCP: out of memory -- consider tuning tcp_mem"
		segfault  = "[88213]: segfault at 10 error 4"
		neighbors = "neighbour: arp_cache: neighbor table overflow!"
		podKill   = "Memory cgroup out of memory: Killed process 4406 (java) total-vm:9913040kB"
		shimKill  = "Memory cgroup out of memory: Killed process 4406 (containerd) total-vm:9913040kB"
		talosKill = "[talos] Sending SIGKILL to cgroup"
		kms       = "[talos] retrying error: dial tcp 198.51.100.7:4050: i/o timeout"
		listing   = "[talos] failed to list etcd members: context deadline exceeded"
		nodeApply = "[talos] controller failed (controller=k8s.NodeApplyController): the server is currently unable to handle the request"
	)
	const onset = 20 * time.Minute
	before, repeatedly := onset+20*time.Second, []time.Duration{3 * time.Hour, time.Hour, time.Minute}
	for _, tt := range []struct {
		name    string
		changes []snap.Change
		want    []string
		wantFix string
	}{
		{name: "a message just before the failure", changes: []snap.Change{kernelLog(2, logged("emerg", lockup, before))}, want: []string{lockup}},
		{name: "a message that still repeats", changes: []snap.Change{kernelLog(2, logged("err", usb, repeatedly...))}, want: []string{usb}},
		{name: "a message long before the failure", changes: []snap.Change{kernelLog(2, logged("err", usb, 2*time.Hour))}},
		{name: "a message long after the failure", changes: []snap.Change{kernelLog(2, logged("err", usb, time.Minute))}},
		{name: "a message of another node", changes: []snap.Change{kernelLog(3, logged("emerg", lockup, before))}},
		{
			name:    "a message that a working node logs too",
			changes: []snap.Change{kernelLog(2, logged("err", usb, repeatedly...)), kernelLog(3, logged("err", usb, repeatedly...))},
		},
		{
			name:    "a new message hides an old one",
			changes: []snap.Change{kernelLog(2, logged("err", usb, repeatedly...), logged("warning", lockup, before))},
			want:    []string{lockup},
		},
		{
			name:    "a lost link comes first",
			changes: []snap.Change{kernelLog(2, logged("emerg", lockup, before), logged("info", linkDown, before))},
			want:    []string{linkDown}, wantFix: "NIC",
		},
		{
			name:    "a repeated message hides a single one",
			changes: []snap.Change{kernelLog(2, logged("err", usb, before), logged("info", tcpMemory, before, onset, time.Minute))},
			want:    []string{tcpMemory},
		},
		{name: "a late timer interrupt", changes: []snap.Change{kernelLog(2, logged("warning", "hrtimer: interrupt took 4183920 ns", before))}},
		{
			name: "a full kernel table is no fault of the NIC", changes: []snap.Change{kernelLog(2, logged("info", neighbors, before))},
			want: []string{neighbors}, wantFix: "gc_thresh3",
		},
		{name: "a crash of a user's process", changes: []snap.Change{kernelLog(2, logged("info", "php-fpm"+segfault, before))}},
		{name: "a crash of a service", changes: []snap.Change{kernelLog(2, logged("info", "etcd"+segfault, before))}, want: []string{"etcd" + segfault}},
		{name: "a kill within the limit of a user's pod", changes: []snap.Change{kernelLog(2, logged("err", podKill, repeatedly...))}},
		{
			name: "a kill within the limit of a service", changes: []snap.Change{kernelLog(2, logged("err", shimKill, before))},
			want: []string{shimKill}, wantFix: "Raise that limit",
		},
		{
			name: "kills by Talos", changes: []snap.Change{kernelLog(2, logged("warning", talosKill, repeatedly...))},
			want: []string{talosKill}, wantFix: "Add memory",
		},
		{
			name: "a timeout with an address", changes: []snap.Change{kernelLog(2, logged("warning", kms, before, time.Minute))},
			want: []string{kms}, wantFix: "port 4050 of 198.51.100.7",
		},
		{
			name: "a timeout of a request to etcd", changes: []snap.Change{kernelLog(2, logged("warning", listing, repeatedly...))},
			want: []string{listing}, wantFix: "ports 2379 and 2380",
		},
		{name: "a client of the failed component", changes: []snap.Change{kernelLog(2, logged("warning", nodeApply, onset, time.Minute))}},
		{
			name:    "a problem with a known cause",
			changes: []snap.Change{kernelLog(2, logged("emerg", lockup, before)), snap.EtcdError(2, "flag provided but not defined: -x")},
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			a := checks.Assess(snap.Healthy(3, append([]snap.Change{etcdStoppedAgo(onset)}, tt.changes...)...))
			problem := a.Problems(a.Run(checks.All()))[0]
			var got []string
			for _, line := range problem.LogLines {
				got = append(got, line.Line)
			}
			if !slices.Equal(got, tt.want) {
				t.Errorf("%s: lines = %q; want %q", problem.What, got, tt.want)
			}
			if !strings.Contains(problem.Do[0], tt.wantFix) {
				t.Errorf("fix = %q; want it to start with %q", problem.Do, tt.wantFix)
			}
		})
	}
}

func TestFailureWithoutAKnownStartShowsOnlyNewEvents(t *testing.T) {
	const nfs = "nfs: server 192.0.2.20 not responding, still trying"
	hungFor := func(age time.Duration) *cluster.Snapshot {
		timedOut := cluster.APIServer{Error: "no response", Reason: cluster.Silent}
		return snap.Healthy(3, snap.SetUptimeOnAll(48*time.Hour), snap.SetNodeResponse(2, timedOut),
			kernelLog(2, logged("notice", nfs, age), logged("err", "ACPI Error: No handler for Region [SYSI]", 20*time.Hour, time.Minute)),
			snap.EditNode(2, func(n *cluster.Node) {
				n.StaticPod.Value.Ready, n.StaticPod.Value.Ended = false, cluster.ContainerEnd{}
			}),
			snap.EditNode(2, func(n *cluster.Node) { n.Services.Value[0].Since = snap.TestTime.Add(-48 * time.Hour) }))
	}
	expectText(t, "12 minutes ago", hungFor(12*time.Minute), nfs, "")
	expectText(t, "3 hours ago", hungFor(3*time.Hour), "", nfs)
}

func TestFatalErrorDoesNotHideAFailingService(t *testing.T) {
	const plugin = "failed to load plugin: invalid plugin config"
	s := snap.Healthy(3, snap.SetUptimeOnAll(time.Hour), snap.SetKubeletState(2, cluster.ServiceWaiting),
		snap.AddLogGroups(2, "kubelet", snap.NewLogGroup(cluster.LogFatal, "failed to run Kubelet: unknown service runtime.v1.RuntimeService", 9, 0)),
		snap.AddLogGroups(2, "cri", snap.NewLogGroup(cluster.LogError, plugin, 2, 0)),
		snap.EditNode(2, func(n *cluster.Node) {
			n.Services.Value = append(n.Services.Value, cluster.Service{ID: "cri", State: cluster.ServiceRunning, HealthKnown: true})
		}))
	expectText(t, "unhealthy cri", s, "log "+plugin, "")
}

func TestQuotedTimeoutNamesItsPort(t *testing.T) {
	s := snap.Healthy(3, etcdStoppedAgo(time.Hour), snap.EtcdError(2, "dial tcp [2001:db8::7]:2380: i/o timeout"))
	if output, _ := doctorOutput(s); !strings.Contains(output, "port 2380 of 2001:db8::7") {
		t.Errorf("the fix does not name the port:\n%s", output)
	}
}

func TestMissingContainerHasNoLogToRead(t *testing.T) {
	refused := cluster.APIServer{Error: "connection refused", Reason: cluster.Refused}
	s := snap.Healthy(1, snap.NoVIPs, snap.SetUptimeOnAll(time.Hour), snap.APIServerPodUnknown(1, cluster.Absent), snap.SetNodeResponse(1, refused), kernelLog(1))
	s.Nodes[0].KubernetesReady = cluster.Got(true)
	if output, _ := doctorOutput(s); !strings.Contains(output, "logs kubelet") || strings.Contains(output, "containers") || strings.Contains(output, "csr") {
		t.Errorf("want only the kubelet's log:\n%s", output)
	}
}
