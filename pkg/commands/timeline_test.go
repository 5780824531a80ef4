package commands

import (
	"encoding/json"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/testutil/golden"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/report"
)

// eventfulNight returns a healthy cluster in which cp-1 had a slow disk and then crashed, nine hours earlier.
func eventfulNight() *cluster.Snapshot {
	at := func(seconds int) time.Time {
		return snap.TestTime.Add(-9*time.Hour + time.Duration(seconds)*time.Second)
	}
	longAgo := snap.TestTime.Add(-100 * time.Hour)
	s := snap.Healthy(3)
	for _, n := range s.Each() {
		n.BootTime, n.VIPLogSince, n.Clock = cluster.Got(longAgo), cluster.Got(longAgo), cluster.Got(cluster.Clock{})
		n.StaticPod.Value.StartedAt = longAgo
		n.Digests = []cluster.LogDigest{{Log: cluster.KernelLog, From: longAgo}, {Log: "etcd", From: longAgo, Groups: []cluster.LogGroup{
			{Key: "old", Line: "a warning before the period", Level: cluster.LogWarning, Count: 1, First: longAgo, Last: longAgo},
			{Key: "slow", Line: "slow fdatasync: took 2s", Level: cluster.LogWarning, Count: 10, First: longAgo, Last: at(-5), Bursts: []cluster.LogBurst{
				{From: longAgo, To: longAgo, Count: 3}, {From: at(-120), To: at(-5), Count: 7},
			}},
		}}}
		n.Past = cluster.Got([]cluster.Event{
			{What: cluster.LeaderLost, From: at(1), To: at(3), Of: "a1"},
			{What: cluster.PeerLost, From: at(12), To: at(320), Of: "a1"},
			{What: cluster.PeerLost, From: at(900), To: at(900), Of: "a1"},
			{What: cluster.LeaderLost, From: at(7200), To: at(7200), Of: "a2", Transferred: n.Name == "cp-2"},
		})
	}
	crashed := s.Node("cp-1")
	crashed.BootTime, crashed.VIPLogSince, crashed.Past = cluster.Got(at(300)), cluster.Got(at(300)), cluster.Got([]cluster.Event{})
	crashed.Kernel, crashed.StaticPod.Value.StartedAt = cluster.Got(cluster.Kernel{BootedAt: at(300)}), at(325)
	crashed.StaticPod.Value.Ended = cluster.ContainerEnd{Reason: "Unknown", ExitCode: 255, StartedAt: longAgo, At: at(315)}
	crashed.Digests = []cluster.LogDigest{{Log: cluster.KernelLog, From: at(300)}, {Log: "etcd", From: at(3600), Truncated: true, Omitted: 2}}

	restarted := s.Node("cp-3")
	restarted.Services.Value[0].EndedAt = cluster.TimesOf(at(4000), at(4010), at(4020))
	restarted.StaticPod.Value.Restarts, restarted.StaticPod.Value.StartedAt = 770, at(5010)
	restarted.StaticPod.Value.Ended = cluster.ContainerEnd{Reason: "OOMKilled", ExitCode: 137, StartedAt: at(4900), At: at(5000)}
	restarted.Digests[0] = cluster.LogDigest{Log: cluster.KernelLog, Error: "permission denied"}

	s.VIPs[0].History = []cluster.VIPMove{
		{At: longAgo, To: "cp-1"},
		{At: at(55), PerhapsFrom: []string{"cp-1"}, To: "cp-2", Reason: "cp-1 has no logs for that period"},
		{At: at(6000), From: "cp-2", To: "cp-1", GoneSeconds: new(2.5)},
	}
	return s
}

func writeSnapshot(t *testing.T, s *cluster.Snapshot) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "snapshot.json")
	if err := saveSnapshot(path, s); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestTimelineOfSnapshots(t *testing.T) {
	night := writeSnapshot(t, eventfulNight())
	oldLines := writeSnapshot(t, snap.Healthy(3, snap.EditNode(2, func(n *cluster.Node) {
		n.Logs = []cluster.LogLine{{Of: cluster.KernelLog, Line: "I/O error, dev sda", Times: 18}, {Of: "kubelet"}}
	})))
	var screens strings.Builder
	for _, tt := range []struct{ name, path, since string }{
		{name: "an eventful night", path: night, since: "24h"},
		{name: "a quiet hour", path: night, since: "1h"},
		{name: "an older snapshot with log lines", path: oldLines, since: "1m"},
		{name: "an older snapshot with etcd events", path: snapshots + "talos-main-after-partition.json", since: "1d"},
		{
			name:  "an older snapshot with reboots",
			path:  snapshots + "talos-main-leadership-transferred.json",
			since: "1d",
		},
		{name: "an unreachable node", path: snapshots + "power-off-owner.json", since: "1h"},
	} {
		usual, _, usualCode := vipctl(t, "doctor --from "+tt.path)
		stdout, stderr, code := vipctl(t, "doctor --from "+tt.path+" --since "+tt.since)
		start := max(strings.Index(stdout, "Timeline since"), strings.Index(stdout, "No events or log messages"))
		summary, _, _ := strings.Cut(usual, "\n\n")
		if start < 0 || !strings.HasPrefix(stdout, summary) || code != usualCode {
			t.Fatalf("%s: exit code %d; want %d, the usual report and a timeline\n%s%s", tt.name, code, usualCode, stdout, stderr)
		}
		screens.WriteString("# " + tt.name + "\n" + stdout[start:] + "\n")
	}
	golden.Compare(t, "testdata/timeline.txt", screens.String())
}

func TestPastEtcdDisruptionPointsToTimeline(t *testing.T) {
	const disruption = "NOTE  etcd on cp-1 lost contact with other members"
	stdout, _, _ := vipctl(t, "doctor --from "+snapshots+"talos-main-after-partition.json")
	if !strings.Contains(stdout, disruption) || !strings.Contains(stdout, "--since 24h") {
		t.Errorf("want %q and a hint about --since\n%s", disruption, stdout)
	}
}

func TestTimelineFitsTerminal(t *testing.T) {
	assessment := checks.Assess(eventfulNight())
	doc := report.NewDoctor(assessment, nil, false)
	doc.Timeline = assessment.Timeline(24 * time.Hour)
	var screen strings.Builder
	if err := (report.Style{Width: 80}).WriteGrids(&screen, doc.Grids(false)); err != nil {
		t.Fatal(err)
	}
	for line := range strings.SplitSeq(screen.String(), "\n") {
		if len(line) > 80 {
			t.Errorf("line has %d columns: %s", len(line), line)
		}
	}
}

func TestTimelineAsJSON(t *testing.T) {
	s := eventfulNight()
	s.Node("cp-3").Clock = cluster.Got(cluster.Clock{Ahead: 20})
	path := writeSnapshot(t, s)
	if stdout, _, _ := vipctl(t, "doctor -o json --from "+path); strings.Contains(stdout, `"timeline"`) {
		t.Error("the report has a timeline without --since")
	}
	stdout, _, _ := vipctl(t, "doctor -o json --since 8h --from "+path)
	var doc report.DoctorReport
	if err := json.Unmarshal([]byte(stdout), &doc); err != nil || doc.Timeline == nil || len(doc.Timeline.Entries) == 0 {
		t.Fatalf("no timeline (%v): %s", err, stdout)
	}
	first, wantAt := doc.Timeline.Entries[0], snap.TestTime.Add(-9*time.Hour+3980*time.Second)
	if first.Type != checks.EntryRestart || first.Count != 3 || !first.At.Equal(wantAt) || first.Until.Sub(first.At) != 20*time.Second {
		t.Errorf("first entry = %+v; want 3 restarts within 20s from %v", first, wantAt)
	}
}

// A snapshot that was saved without --since has the VIP moves that a live timeline shows.
func TestTimelineReadsVIPMoves(t *testing.T) {
	path := filepath.Join(t.TempDir(), "snapshot.json")
	for _, args := range []string{"--since 1h", "--save " + path} {
		synctest.Test(t, func(t *testing.T) {
			h := newHarness(t)
			nodes := h.SetUpCluster()
			const begin = "2023-11-14T22:14:00Z INFO controller starting {}\n"
			nodes[0].SetLog("controller-runtime", begin+operatorLine("09:00:03", "enabled shared IP"))
			nodes[1].SetLog("controller-runtime", begin+operatorLine("08:00:00", "enabled shared IP")+operatorLine("09:00:00", "removing shared IP"))
			nodes[2].SetLog("controller-runtime", begin)
			stdout, stderr, _ := h.RunLine("doctor " + args)
			if strings.HasPrefix(args, "--save") {
				stdout, stderr, _ = vipctl(t, "doctor --since 1h --from "+path)
			}
			if want := "moved from cp-2 to cp-1 (no owner for 3s)"; !strings.Contains(stdout, want) {
				t.Errorf("doctor %s: want %q\n%s%s", args, want, stdout, stderr)
			}
		})
	}
}

func TestTimelineRejectsInvalidPeriods(t *testing.T) {
	for _, value := range []string{"", "0", "0d", "-1h", "24", "yesterday", "2026-01-01", "99999999999d"} {
		stdout, stderr, code := vipctl(t, "doctor --from "+snapshots+"healthy.json --since="+value)
		if code != cli.ExitUsage || stdout != "" || !strings.Contains(stderr, "error: --since") || !strings.Contains(stderr, "hint: ") {
			t.Errorf("--since=%s: exit code %d, %s%s; want a usage error with a hint", value, code, stdout, stderr)
		}
	}
}
