package report

import (
	"encoding/xml"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/vipctl/vipctl/internal/testutil/golden"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
)

func TestLogLineScreens(t *testing.T) {
	slowDisk := snap.AddLogGroups(1, "etcd", snap.NewLogGroup(cluster.LogWarning, "slow fdatasync: took 6.84s", 31, 3*time.Hour))
	oomKill := snap.AddLogGroups(2, cluster.KernelLog, snap.NewLogGroup(cluster.LogError, "Out of memory: Killed process 2210 (kubelet)", 1, 5*time.Hour))
	restarts := snap.EditNode(1, func(n *cluster.Node) {
		n.StaticPod.Value.Restarts = 770
		n.StaticPod.Value.Ended = cluster.ContainerEnd{Reason: "Error", ExitCode: 1, At: snap.TestTime.Add(-35 * time.Minute)}
	})
	unreadable := snap.EditNode(3, func(n *cluster.Node) {
		n.Digests = []cluster.LogDigest{{Log: cluster.KernelLog, Error: "permission denied"}}
		n.TimeSync, n.Memory = snap.Missing[cluster.TimeSync](cluster.Unsupported), snap.Missing[cluster.Capacity](cluster.Unauthorized)
	})
	const pullMessage = `[talos] retrying error: failed to pull image "registry.example.org/etcd:v3.6.5": ` +
		`failed to resolve reference "registry.example.org/etcd:v3.6.5": failed to do request: ` +
		`Head "https://registry.example.org/v2/etcd/manifests/v3.6.5?ns=registry.example.org": ` +
		`x509: certificate signed by unknown authority`
	pullError := snap.AddLogGroups(2, cluster.KernelLog, snap.NewLogGroup(cluster.LogError, pullMessage, 12, 0))
	walError := snap.AddLogGroups(2, "etcd", snap.NewLogGroup(cluster.LogFatal, "failed to open WAL: permission denied", 40, 4*time.Second))
	var out strings.Builder
	for _, tt := range []struct {
		name        string
		changes     []snap.Change
		wantVerdict checks.Status
	}{
		{name: "slow disk", changes: []snap.Change{slowDisk}, wantVerdict: checks.Pass},
		{
			name:        "restarts and an OOM kill",
			changes:     []snap.Change{slowDisk, oomKill, restarts},
			wantVerdict: checks.Warn,
		},
		{name: "unreadable data", changes: []snap.Change{unreadable}, wantVerdict: checks.Pass},
		{
			name:        "stopped etcd",
			changes:     []snap.Change{snap.EtcdStopped(2), slowDisk, pullError, walError},
			wantVerdict: checks.Fail,
		},
	} {
		doc := doctorOf(snap.Healthy(3, append([]snap.Change{snap.SetUptimeOnAll(90 * 24 * time.Hour)}, tt.changes...)...))
		if doc.Verdict != tt.wantVerdict {
			t.Errorf("%s: the verdict is %s, want %s", tt.name, doc.Verdict, tt.wantVerdict)
		}
		out.WriteString("# " + tt.name + "\n" + render(t, Style{Width: 80}, Table, doc) + "\n")
	}
	golden.Compare(t, "testdata/loglines.txt", out.String())
}

func TestLogLinesAreEscapedAndWrapped(t *testing.T) {
	line := "]]><b>\x1b[2J\nforged " + strings.Repeat("x", 90) + " try: talosctl reset " + strings.Repeat("--a b ", 14)
	logged := snap.AddLogGroups(2, "etcd", snap.NewLogGroup(cluster.LogFatal, line, 1, 0))
	healthy, failing := doctorOf(snap.Healthy(3, logged)), doctorOf(snap.Healthy(3, logged, snap.EtcdStopped(2)))
	for _, doc := range []*DoctorReport{healthy, failing} {
		screen := render(t, Style{Width: 80}, Table, doc)
		if !strings.Contains(screen, "]]><b>") || strings.Contains(screen, "\x1b") || forgedLine.MatchString(render(t, Style{}, Table, doc)) {
			t.Errorf("the line is missing or not escaped:\n%s", screen)
		}
		for row := range strings.SplitSeq(screen, "\n") {
			if utf8.RuneCountInString(row) > 80 && !strings.Contains(row, prompt) {
				t.Errorf("wider than 80 columns: %s", row)
			}
		}
	}
	var parsed struct {
		Failures []string `xml:"testsuite>testcase>failure"`
	}
	if err := xml.Unmarshal([]byte(render(t, Style{}, JUnit, failing)), &parsed); err != nil {
		t.Fatal(err)
	}
	if got := strings.Join(parsed.Failures, "\n"); !strings.Contains(got, "]]><b>") || forgedLine.MatchString(got) {
		t.Errorf("the JUnit failures do not quote the line as text:\n%s", got)
	}
}

func TestKernelLogIsNamedDmesg(t *testing.T) {
	line := checks.LogLine{Log: cluster.KernelLog, Nodes: []string{"cp-1"}, Line: "[talos] controller failed", Count: 1}
	entry := checks.TimelineEntry{Type: checks.EntryLog, Log: cluster.KernelLog}
	coverage := new(DoctorReport).coverageGrid([]checks.LogCoverage{{Log: cluster.KernelLog}}, nil)
	for _, got := range []string{line.Source(), line.String(), formatTimelineEntry(entry, nil), coverage.Rows[0][0]} {
		if !strings.HasPrefix(got, "dmesg") {
			t.Errorf("got %q, want the name dmesg", got)
		}
	}
}

// Snapshots of earlier releases have single log lines instead of digests.
func TestLogLineOfOlderSnapshotIsQuotedOnce(t *testing.T) {
	diskError := snap.EditNode(2, func(n *cluster.Node) {
		n.Logs = []cluster.LogLine{{Of: cluster.KernelLog, Line: "I/O error, dev sda", Times: 18}}
	})
	doc := doctorOf(snap.Healthy(3, snap.EtcdStopped(2), diskError))
	i := slices.IndexFunc(doc.Problems, func(p checks.Problem) bool { return p.Log != "" })
	if i < 0 {
		t.Fatalf("no problem has a log line: %+v", doc.Problems)
	}
	p := doc.Problems[i]
	if len(p.LogLines) != 1 || !strings.HasPrefix(p.Log, p.LogLines[0].Line) {
		t.Fatalf("log = %q, logLines = %+v; want the same line in both", p.Log, p.LogLines)
	}
	if screen := render(t, Style{}, Table, doc); strings.Count(screen, p.LogLines[0].Line) != 1 {
		t.Errorf("want %q once:\n%s", p.LogLines[0].Line, screen)
	}
}

// A warning that breaks nothing has no related log, so errors in the logs belong in a note.
func TestAdvisoryWarningsQuoteNoLogLines(t *testing.T) {
	const line = "[talos] node watch error: forbidden"
	doc := doctorOf(snap.Healthy(3,
		snap.SetUptimeOnAll(90*24*time.Hour),
		snap.SetTalosRelease(1, "v1.13.3"), snap.SetTalosRelease(2, "v1.13.3"), snap.SetTalosRelease(3, "v1.13.3"),
		snap.AddLogGroups(1, cluster.KernelLog, snap.NewLogGroup(cluster.LogError, line, 156, time.Minute)),
	))
	if doc.Verdict != checks.Warn {
		t.Fatalf("the verdict is %s, want a warning about the Talos release", doc.Verdict)
	}
	quoting := slices.DeleteFunc(doc.Problems, func(p checks.Problem) bool { return len(p.LogLines) == 0 })
	if len(quoting) != 1 || quoting[0].Severity != string(checks.Note) || quoting[0].LogLines[0].Line != line {
		t.Errorf("the problems with log lines are %+v, want one note that quotes %q", quoting, line)
	}
}
