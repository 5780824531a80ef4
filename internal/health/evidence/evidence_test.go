package evidence

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/google/go-cmp/cmp"

	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

const (
	slowDisk = "slow fdatasync: took 6.84s"
	overload = "leader is overloaded"
	oomKill  = "Out of memory: Killed process 2210 (kubelet) total-vm:2310420kB"
)

func warning(line string, count int, ago time.Duration) cluster.LogGroup {
	g := snap.NewLogGroup(cluster.LogWarning, line, count, ago)
	g.Bursts = []cluster.LogBurst{{From: g.First, To: g.Last, Count: count}}
	return g
}

func secondary(g cluster.LogGroup) cluster.LogGroup {
	g.Secondary = true
	return g
}

// bootedLongAgo keeps the startup of the nodes out of RecentPeriod.
func bootedLongAgo(s *cluster.Snapshot) {
	for _, n := range s.Each() {
		n.Kernel.Value.BootedAt = snap.TestTime.AddDate(0, -3, 0)
	}
}

func linesOf(groups []Group) (lines []string) {
	for _, g := range groups {
		lines = append(lines, g.Line)
	}
	return lines
}

func TestSinceCorrectsClockOffsets(t *testing.T) {
	newer := snap.NewLogGroup(cluster.LogError, "leader is overloaded again", 3, -50*time.Minute)
	newer.Key = overload
	s := snap.Healthy(3, snap.SetClockOffset(1, 0, 0.01), snap.SetClockOffset(2, 3600, 0.01),
		snap.AddLogGroups(1, "etcd", cluster.LogGroup{Line: "no timestamp", Count: 1}, warning(overload, 2, 20*time.Minute)),
		snap.AddLogGroups(2, "etcd", newer),
		snap.AddLogGroups(3, "etcd", warning(overload, 9, 3*time.Hour)),
		snap.AddLogGroups(3, cluster.KernelLog, warning(oomKill, 1, 30*time.Minute)),
	)
	got := NewLogs(s).Since(snap.TestTime.Add(-time.Hour))
	if want := []string{oomKill, newer.Line, "no timestamp"}; !slices.Equal(linesOf(got), want) {
		t.Fatalf("got %q, want %q", linesOf(got), want)
	}
	g := got[1]
	if g.Count != 5 || g.Level != cluster.LogError || !slices.Equal(g.Nodes, []string{"cp-1", "cp-2"}) ||
		snap.TestTime.Sub(g.First) != 21*time.Minute || snap.TestTime.Sub(g.Last) != 10*time.Minute {
		t.Errorf("wrong merged group: %+v", g)
	}
}

func TestSinceKeepsTheSlowestOperation(t *testing.T) {
	slowest, latest := warning("slow fdatasync (took=6s)", 1, time.Hour), warning("slow fdatasync (took=2s)", 1, 0)
	latest.Key = slowest.Key
	s := snap.Healthy(3, snap.AddLogGroups(1, "etcd", slowest), snap.AddLogGroups(2, "etcd", latest))
	if diff := cmp.Diff([]string{slowest.Line}, linesOf(NewLogs(s).Since(time.Time{}))); diff != "" {
		t.Errorf("lines (-want +got):\n%s", diff)
	}
}

func TestSelect(t *testing.T) {
	const (
		pull      = "[talos] retrying error: failed to pull image"
		etcdError = "[talos] error joining etcd"
	)
	etcdLogs := func(groups ...cluster.LogGroup) snap.Change { return snap.AddLogGroups(1, "etcd", groups...) }
	kernelLogs := func(g cluster.LogGroup) snap.Change { return snap.AddLogGroups(1, cluster.KernelLog, g) }
	refused := secondary(snap.NewLogGroup(cluster.LogFatal, "connection refused", 900, 0))
	ongoing := warning(overload, 2, 0)
	for _, tt := range []struct {
		name    string
		source  *Source
		changes []snap.Change
		want    string
	}{
		{
			name:    "a fatal error before an error",
			source:  Etcd,
			changes: []snap.Change{etcdLogs(snap.NewLogGroup(cluster.LogError, "error", 9, 0), snap.NewLogGroup(cluster.LogFatal, "fatal", 1, 0))},
			want:    "fatal",
		},
		{
			name:    "an error before a warning",
			source:  Etcd,
			changes: []snap.Change{etcdLogs(ongoing, snap.NewLogGroup(cluster.LogError, "error", 1, 0))},
			want:    "error",
		},
		{name: "a cause before a consequence", source: Etcd, changes: []snap.Change{etcdLogs(refused, ongoing)}, want: overload},
		{name: "only a consequence", source: Etcd, changes: []snap.Change{etcdLogs(refused)}, want: refused.Line},
		{
			name:    "the component's log before the kernel log",
			source:  Etcd,
			changes: []snap.Change{kernelLogs(warning(etcdError, 9, time.Minute)), etcdLogs(ongoing)},
			want:    overload,
		},
		{name: "a Talos message about the component", source: Etcd, changes: []snap.Change{kernelLogs(warning(etcdError, 1, 0))}, want: etcdError},
		{name: "a Talos message about another component", source: Time, changes: []snap.Change{kernelLogs(warning(etcdError, 1, 0))}},
		{name: "the log of another component", source: Kubelet, changes: []snap.Change{etcdLogs(ongoing)}},
		{name: "the log of another node", source: Etcd, changes: []snap.Change{snap.AddLogGroups(2, "etcd", ongoing)}},
		{name: "a healthy peer logs the same", source: Etcd, changes: []snap.Change{etcdLogs(ongoing), snap.AddLogGroups(2, "etcd", ongoing)}},
		{name: "a message that stopped", source: Etcd, changes: []snap.Change{etcdLogs(warning(overload, 50, 30*time.Minute))}},
		{name: "a harmless message in an older snapshot", source: Etcd, changes: []snap.Change{etcdLogs(warning("ID mismatch", 9, 0))}},
		{name: "an old message of a ready node", source: Boot, changes: []snap.Change{kernelLogs(warning(pull, 1, 72*time.Hour))}},
		{
			name:    "an old message of a stuck node",
			source:  Boot,
			changes: []snap.Change{snap.SetStage(1, cluster.Stage{Stage: "booting"}), kernelLogs(warning(pull, 1, 72*time.Hour))},
			want:    pull,
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			got := ""
			if g := NewLogs(snap.Healthy(3, tt.changes...)).Select(tt.source, []string{"cp-1"}); g != nil {
				got = g.Line
			}
			if got != tt.want {
				t.Errorf("got %q, want %q", got, tt.want)
			}
		})
	}
}

func TestIsQuotedIn(t *testing.T) {
	const screen = `The last error was "failed to open WAL": permission denied.`
	for line, want := range map[string]bool{
		"failed to open WAL: permission denied":             true,
		"failed to open WAL: permission denied (attempt=2)": true,
		"failed to open WAL: no space left on device":       false,
		"denied": false,
	} {
		if got := (Group{Line: line}).IsQuotedIn(screen); got != want {
			t.Errorf("%s: got %t, want %t", line, got, want)
		}
	}
}

func TestMergeUnquotesKlogMessages(t *testing.T) {
	for line, want := range map[string]string{
		`"Leaderelection lost"`:    "Leaderelection lost",
		`"Sync failed" attempts=3`: "Sync failed attempts=3",
		`no image "etcd"`:          `no image "etcd"`,
		`"cut off`:                 `"cut off`,
	} {
		s := snap.Healthy(3, snap.AddLogGroups(1, "kube-scheduler", warning(line, 1, 0)))
		if got := linesOf(NewLogs(s).Since(time.Time{})); !slices.Equal(got, []string{want}) {
			t.Errorf("%s: got %q, want %q", line, got, want)
		}
	}
}

func TestNotableGroups(t *testing.T) {
	const linkDown = "the link is down" // is notable whenever it repeats
	rare := warning(linkDown, 20, time.Hour)
	rare.First = rare.Last.AddDate(0, -2, 0)
	rare.Bursts = []cluster.LogBurst{{From: rare.First, To: rare.First, Count: 19}, {From: rare.Last, To: rare.Last, Count: 1}}
	drilled := snap.EditNode(3, func(n *cluster.Node) { n.Drilled = true })
	lostPeer := func(ago time.Duration) snap.Change {
		at := snap.TestTime.Add(-ago)
		event := cluster.Event{What: cluster.PeerLost, Of: snap.MemberID(3), From: at, To: at.Add(time.Minute)}
		return snap.EditNode(1, func(n *cluster.Node) { n.Past = cluster.Got([]cluster.Event{event}) })
	}
	becameReady := snap.EditNode(3, func(n *cluster.Node) {
		n.Digests = []cluster.LogDigest{{Log: cluster.KernelLog, ReadyAt: n.Kernel.Value.BootedAt.Add(time.Minute)}}
	})
	restartedKubelet := snap.EditNode(2, func(n *cluster.Node) { n.Services.Value[1].Since = snap.TestTime.Add(-time.Hour) })
	repeated := func(ago time.Duration) snap.Change { return snap.AddLogGroups(1, "etcd", warning(linkDown, 31, ago)) }
	failure := func(ago time.Duration) snap.Change {
		g := warning("failed to save the snapshot", 31, ago)
		g.Level = cluster.LogError
		return snap.AddLogGroups(1, "etcd", g)
	}
	killed := snap.AddLogGroups(2, cluster.KernelLog, warning(oomKill, 1, 6*time.Minute))
	for name, tt := range map[string]struct {
		changes []snap.Change
		want    []string
	}{
		"repeated":                  {[]snap.Change{repeated(time.Hour)}, []string{linkDown}},
		"severe before repeated":    {[]snap.Change{repeated(time.Hour), killed}, []string{oomKill, linkDown}},
		"an error that has stopped": {[]snap.Change{failure(time.Hour)}, nil},
		"an error that continues":   {[]snap.Change{failure(time.Second), killed}, []string{"failed to save the snapshot", oomKill}},
		"a routine warning":         {[]snap.Change{snap.AddLogGroups(1, "etcd", warning("dropped internal Raft message", 235, 0))}, nil},
		"one slow disk write":       {[]snap.Change{snap.AddLogGroups(1, "etcd", warning(slowDisk, 1, time.Hour))}, []string{slowDisk}},
		"OOM kill in a user pod":    {[]snap.Change{snap.AddLogGroups(2, cluster.KernelLog, warning("Out of memory: Killed process 7 (java)", 9, 0))}, nil},
		"older than a day":          {[]snap.Change{repeated(25 * time.Hour)}, nil},
		"twice":                     {[]snap.Change{snap.AddLogGroups(1, "etcd", warning(linkDown, 2, time.Hour))}, nil},
		"rare":                      {[]snap.Change{snap.AddLogGroups(1, "etcd", rare)}, nil},
		"secondary":                 {[]snap.Change{snap.AddLogGroups(1, "etcd", secondary(warning("i/o timeout", 99, time.Hour)))}, nil},
		"reboot of another node":    {[]snap.Change{snap.BootedAfterShutdown(3), lostPeer(6 * time.Minute), repeated(6 * time.Minute)}, nil},
		"before a peer went down":   {[]snap.Change{snap.BootedAfterShutdown(3), lostPeer(6 * time.Minute), repeated(9 * time.Minute)}, []string{linkDown}},
		"hard drill":                {[]snap.Change{snap.BootedAfterCrash(3, 1, time.Hour), lostPeer(time.Minute), repeated(time.Minute)}, nil},
		"earlier drill":             {[]snap.Change{snap.BootedAfterShutdown(3), drilled, lostPeer(time.Hour), repeated(time.Hour)}, nil},
		"earlier outage":            {[]snap.Change{snap.BootedAfterShutdown(3), lostPeer(time.Hour), repeated(time.Hour)}, []string{linkDown}},
		"requested restart":         {[]snap.Change{restartedKubelet, repeated(time.Hour)}, nil},
		"continues after reboot":    {[]snap.Change{snap.BootedAfterShutdown(3), becameReady, repeated(0)}, []string{linkDown}},
		"OOM kill before a reboot":  {[]snap.Change{snap.BootedAfterShutdown(3), killed}, []string{oomKill}},
	} {
		s := snap.Healthy(3, append([]snap.Change{bootedLongAgo}, tt.changes...)...)
		if got := linesOf(NewLogs(s).NotableGroups()); !slices.Equal(got, tt.want) {
			t.Errorf("%s: got %q, want %q", name, got, tt.want)
		}
	}
}

func TestNotableRestarts(t *testing.T) {
	pod := func(restarts int, reason string, ago time.Duration) snap.Change {
		return snap.EditNode(1, func(n *cluster.Node) {
			n.StaticPod.Value.Restarts, n.StaticPod.Value.Ended = restarts, cluster.ContainerEnd{Reason: reason, At: snap.TestTime.Add(-ago)}
		})
	}
	for name, tt := range map[string]struct {
		change snap.Change
		want   []string
	}{
		"many":             {pod(770, "Error", time.Hour), []string{"kube-apiserver 770"}},
		"many, long ago":   {pod(770, "Error", 48*time.Hour), nil},
		"few":              {pod(2, "Error", time.Hour), nil},
		"OOM kill":         {pod(1, "OOMKilled", time.Hour), []string{"kube-apiserver 1"}},
		"many hard drills": {snap.BootedAfterCrash(1, 30, time.Hour), nil},
		"etcd exits":       {snap.EtcdExits(2, 30*time.Hour, 2*time.Hour, time.Hour), []string{"etcd 2"}},
	} {
		var got []string
		for _, r := range NewLogs(snap.Healthy(3, bootedLongAgo, tt.change)).NotableRestarts() {
			got = append(got, fmt.Sprint(r.Component, " ", r.Count))
		}
		if !reflect.DeepEqual(got, tt.want) {
			t.Errorf("%s: got %q, want %q", name, got, tt.want)
		}
	}
}

func TestShortenKeepsBothEnds(t *testing.T) {
	line := "pull failed:\n" + strings.Repeat("größer: ", 40) + "https://" + strings.Repeat("x", 200) + "/v2 \x1b[2J no such host"
	got := Shorten(line, 180)
	if !strings.HasPrefix(got, "pull failed: größer") || !strings.HasSuffix(got, "x/v2 \uFFFD[2J no such host") ||
		utf8.RuneCountInString(got) > 180 || !utf8.ValidString(got) {
		t.Errorf("got %q", got)
	}
	if got := Shorten(slowDisk, 180); got != slowDisk {
		t.Errorf("a short line became %q", got)
	}
}
