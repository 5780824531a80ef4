package commands

import (
	"encoding/json"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/adrg/xdg"
	"github.com/google/go-cmp/cmp"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/testutil/testenv"
	"github.com/vipctl/vipctl/pkg/config"
	"github.com/vipctl/vipctl/pkg/report"
)

// releases holds the files that each release wrote in a three-node lab. Up to 9004fa46, these are the snapshots
// of each command, and three runs. The first run passed, the second was interrupted, and the third was killed
// after it had cut power to cp-3.
//
// Since 816656b, there are also the records of a monitor that was killed once and restarted. Since c835e09,
// there is a roll that was killed while cp-2 rebooted. The monitor of 9004fa46 had fast failover enabled.
//
// Later releases have one snapshot each, and the files whose format they extended:
//   - a11431b8: a VIP move by an agent in the monitor records
//   - ecbb7a51: log events in the snapshot
//   - 1ee4703b: log digests in the snapshot, and an idle watch in a run
//   - d4a542c1: versions and overrides in a roll, which was killed after cp-1
//   - ea91978e: schematics and a quoted log line in the snapshot, and an attempt in a roll that was killed while cp-3 rebooted
//   - e9ebaf6a: a failing controller in the snapshot, and the downtime in a run
//   - 0e4faa28: leader Leases in the snapshot, and an accepted fault in a roll, which a NOSPACE alarm on cp-1 stopped at cp-2
//   - 348a035e: etcd membership in the snapshot, and a talosctl call in a roll that was killed while cp-2 rebooted
//   - 58f0108c: a roll that stopped because its command would have rebooted a second node
//   - 364b2da0: token settings and a requested VIP move in the snapshot, a second snapshot without quorum, and etcd backups
//     with and without quorum, which were compressed afterward
//   - b690fd4c: the configuration layout in the snapshot, and a baseline and new problems in a roll, which changed the token issuer
//     of cp-1 and stopped at cp-2. A second snapshot shows the cluster after that roll. The roll's samples are omitted.
//   - 10eacfd9: a lost finalizer in a second snapshot, alternative commands for a third, a rejected certificate in a run, packet
//     loss and a declined VIP move in the monitor records, the lab's configuration file, and four rolls without their samples
const releases = "testdata/releases/"

// The rolls of 10eacfd9, each from its own lab.
const (
	interruptedRoll = "01MBV5F7P68TNRE0RK818R46P5" // patched cp-2, and skipped the former member cp-4
	stoppedRoll     = "01MBV5GJQF4YXAMZ0V16A4AGZG" // gave etcd on cp-1 an invalid argument
	newAddressRoll  = "01MBV5HMVV6RPFBE14MMBKRJXH" // replaced the VIP on cp-3
	failedRoll      = "01MBV5JKTZARX3T558AAMRQG33" // called talosctl 1.12 with --drain, which it lacks
)

// TestReleasedSnapshots evaluates the snapshots of each release with every command.
func TestReleasedSnapshots(t *testing.T) {
	testenv.RaceOnlyNightly(t)
	// The exit code of etcd for the snapshots of owner that lack etcd data. It is 0 for the other releases.
	incompleteEtcdCodes := map[string]cli.ExitCode{
		"17ecf4d16": cli.ExitInconclusive, // did not collect etcd data
		"9004fa46":  cli.ExitProblemFound, // did not wait for cp-2
	}
	for _, release := range []string{"17ecf4d16", "97fb248", "816656b", "c835e09", "9004fa46"} {
		ownerStatus := "  Healthy"
		if release == "17ecf4d16" || release == "97fb248" { // owner requested only the certificate from the VIP
			ownerStatus = "  Owned, API not checked"
		}
		for _, tt := range []struct {
			snapshot, command string
			code              cli.ExitCode
			want              string
		}{
			{snapshot: "doctor", command: "owner", code: 0, want: "  Healthy"},
			{snapshot: "doctor", command: "etcd", code: 0, want: "3/3 healthy"},
			{snapshot: "doctor", command: "doctor", code: 0, want: "any one node can fail"},
			{snapshot: "doctor-one-node-off", command: "etcd", code: 3, want: "2/3 healthy"},
			{snapshot: "doctor-one-node-off", command: "doctor", code: 3, want: "[nodes-answer]"},
			{snapshot: "owner", command: "owner", code: 0, want: ownerStatus},
			{snapshot: "owner", command: "etcd", code: incompleteEtcdCodes[release], want: "/3 healthy (quorum 2)"},
			{snapshot: "owner", command: "doctor", code: 0, want: "10.5.0.50 on cp-"},
			{snapshot: "owner-election", command: "owner", code: 0, want: "Election for 10.5.0.50: cp-"},
			{snapshot: "etcd", command: "owner", code: 0, want: "10.5.0.50  cp-"},
			{snapshot: "etcd", command: "etcd", code: 0, want: "3/3 healthy"},
			{snapshot: "etcd", command: "doctor", code: 0, want: "3/3 members healthy"},
		} {
			t.Run(release+"/"+tt.snapshot+"/"+tt.command, func(t *testing.T) {
				out, errs, code := vipctl(t, tt.command+" --from "+releases+release+"/snapshots/"+tt.snapshot+".json")
				if code != tt.code || !strings.Contains(out, tt.want) {
					t.Errorf("exit code %d\n%s\n%s\nwant %d and %q", code, out, errs, tt.code, tt.want)
				}
			})
		}
	}
}

// TestReleasedLogs checks that the log events and log digests in a release's snapshot reach the timeline.
func TestReleasedLogs(t *testing.T) {
	for snapshot, entries := range map[string][]string{
		"ecbb7a51/snapshots/doctor.json":       {"leader cp-1", "peer cp-1 (for 7s)"},
		"1ee4703b/snapshots/doctor-since.json": {"Error running Containerd(kubelet)"},
	} {
		out, errs, _ := vipctl(t, "doctor --since 1h --from "+releases+snapshot)
		_, timeline, _ := strings.Cut(out, "Timeline")
		for _, want := range entries {
			if !strings.Contains(timeline, want) {
				t.Errorf("%s:\n%s\n%s\nwant %q in the timeline", snapshot, out, errs, want)
			}
		}
	}
}

// TestReleasedExtensions opens the files whose format a release extended. The roll of 348a035e was killed, and has no report.
func TestReleasedExtensions(t *testing.T) {
	defer func(home string) { xdg.StateHome = home }(xdg.StateHome)
	const recoveryHint = "vipctl recover 01MB5Q93B7T5WB8ANT038QZ6KE"
	for runs, outputs := range map[string]map[string]string{
		"1ee4703b/runs": {"runs show last": "at least 8.2s", "runs analyze last": "match the report"},
		"e9ebaf6a/runs": {
			"runs show last":    "8s ±1.1s",
			"runs analyze last": "match the report",
			"doctor --from " + releases + "e9ebaf6a/snapshots/doctor.json": "k8s.KubeletSpecController",
		},
		"348a035e/roll": {"runs show last": recoveryHint, "runs list": recoveryHint},
		"58f0108c/roll": {"runs show last": "start a new roll", "runs list": "STOPPED"},
		"b690fd4c/roll": {"runs show last": `"service-account-issuer":"https://10.5.0.50:6443"`, "runs list": "STOPPED"},
		"10eacfd9/roll": {
			"runs list":                    "PASS (follow-up needed)",
			"runs show " + interruptedRoll: "Skipped: cp-4",
			"runs show " + stoppedRoll:     "vipctl roll --continue " + stoppedRoll,
			"runs show " + newAddressRoll:  "Expected: 10.5.0.60 has replaced 10.5.0.50 on cp-3",
			"runs show " + failedRoll:      "The new image may already be installed",
		},
		"10eacfd9/runs": {
			"runs show last":    "kubectl would have rejected the owner's certificate",
			"runs analyze last": "match the report",
			"doctor --from " + releases + "10eacfd9/snapshots/doctor-removed-vip.json": "cp-2 is in the election, but has no VIP finalizer",
		},
	} {
		xdg.StateHome = t.TempDir()
		if err := os.CopyFS(filepath.Join(xdg.StateHome, "vipctl", "runs"), os.DirFS(releases+runs)); err != nil {
			t.Fatal(err)
		}
		for line, want := range outputs {
			if out, errs, _ := vipctl(t, line); !strings.Contains(out+errs, want) {
				t.Errorf("%s: vipctl %s\n%s\n%s\nwant %q", runs, line, out, errs, want)
			}
		}
	}
}

// TestReleasedRuns opens the run directories of each release with every command that reads runs.
func TestReleasedRuns(t *testing.T) {
	testenv.RaceOnlyNightly(t)
	defer func(home string) { xdg.StateHome = home }(xdg.StateHome)
	for _, tt := range []struct{ release, analyze string }{
		{"17ecf4d16", "--probe-timeout"}, // its reports omit the probe settings
		{"97fb248", "RECALCULATED"},
		{"816656b", "RECALCULATED"},
		{"c835e09", "match the report"},
		{"9004fa46", "match the report"},
	} {
		t.Run(tt.release, func(t *testing.T) {
			xdg.StateHome = t.TempDir()
			runsDir := filepath.Join(xdg.StateHome, "vipctl", "runs")
			if err := os.CopyFS(runsDir, os.DirFS(releases+tt.release+"/runs")); err != nil {
				t.Fatal(err)
			}
			out, _, _ := vipctl(t, "runs list -o name")
			ids := strings.Fields(out)
			slices.Reverse(ids)
			if len(ids) != 3 {
				t.Fatalf("%d runs are listed; want 3", len(ids))
			}
			passed, interrupted, killed := ids[0], ids[1], ids[2]
			for line, want := range map[string]string{
				"runs list":                             "vipctl recover " + killed,
				"runs show " + passed:                   "hard ",
				"runs show " + interrupted:              "interrupted: ",
				"runs show " + killed:                   "vipctl recover " + killed,
				"runs compare " + passed + " " + passed: "same",
				"runs analyze " + passed:                tt.analyze,
				"runs prune --keep 0 --dry-run":         "delete 2 runs\n",
				"recover " + passed:                     "Nothing to recover",
				"recover " + interrupted:                "Nothing to recover",
			} {
				out, errs, _ := vipctl(t, line)
				if !strings.Contains(out+errs, want) {
					t.Errorf("vipctl %s\n%s\n%s\nwant %q", line, out, errs, want)
				}
			}
			for _, step := range []struct {
				line string
				code cli.ExitCode
				want string // "" means no output
			}{
				{line: "recover --forget", code: 2, want: "vipctl runs list"},
				{
					line: "recover " + killed + " --talosconfig /nowhere",
					code: 2,
					want: "$ vipctl recover " + killed + " --forget\n",
				},
				{line: "recover " + killed + " --forget", code: 0, want: "cp-3"},
				{line: "recover " + killed + " --forget", code: 0, want: "Nothing to recover"},
				{line: "runs list", code: 0, want: ""},
			} {
				_, errs, code := vipctl(t, step.line)
				if code != step.code || !strings.Contains(errs, step.want) || (step.want == "" && errs != "") {
					t.Errorf("vipctl %s = %d\n%s\nwant %d and %q", step.line, code, errs, step.code, step.want)
				}
			}
		})
	}
}

// TestReleasedMonitor opens the monitor records of each release.
func TestReleasedMonitor(t *testing.T) {
	type outage struct {
		OldOwner, NewOwner, Cause string
		Seconds                   float64
		RevokedAfterSeconds       *float64 // set if the monitor moved the VIP
		MovedByAgentAfterSeconds  *float64
		NotRevoked                string
	}
	type summary struct {
		AvailabilityPercent, WatchedSeconds float64
		Outages                             []outage
		Lost, Connections                   int // in periods of packet loss
	}
	round := func(value float64, decimals int) float64 {
		return math.Round(value*math.Pow10(decimals)) / math.Pow10(decimals)
	}
	for _, tt := range []struct {
		release string
		want    summary
	}{
		{
			release: "816656b",
			want: summary{AvailabilityPercent: 84.2, WatchedSeconds: 81.010, Outages: []outage{
				{OldOwner: "cp-3", NewOwner: "cp-1", Cause: "rebooted", Seconds: 0.031},
				{OldOwner: "cp-1", NewOwner: "cp-2", Cause: "crashed", Seconds: 6.184},
				{OldOwner: "cp-2", NewOwner: "cp-3", Cause: "rebooted", Seconds: 0.009},
				{OldOwner: "cp-3", NewOwner: "cp-1", Cause: "silent", Seconds: 6.583},
			}},
		},
		{
			release: "c835e09",
			want: summary{AvailabilityPercent: 95.3, WatchedSeconds: 259.816, Outages: []outage{
				{OldOwner: "cp-1", NewOwner: "cp-3", Cause: "rebooted", Seconds: 0.027},
				{OldOwner: "cp-3", NewOwner: "cp-2", Cause: "rebooted", Seconds: 0.050},
				{OldOwner: "cp-2", NewOwner: "cp-3", Cause: "crashed", Seconds: 6.710},
				{OldOwner: "cp-3", NewOwner: "cp-1", Cause: "rebooted", Seconds: 0.092},
				{OldOwner: "cp-1", NewOwner: "cp-2", Cause: "rebooted", Seconds: 0.046},
				{OldOwner: "cp-2", NewOwner: "cp-3", Cause: "rebooted", Seconds: 0.070},
				{OldOwner: "cp-3", NewOwner: "cp-2", Cause: "crashed", Seconds: 5.267},
			}},
		},
		{
			release: "9004fa46",
			want: summary{AvailabilityPercent: 97.4, WatchedSeconds: 40.543, Outages: []outage{
				{OldOwner: "cp-3", NewOwner: "cp-2", Cause: "crashed", Seconds: 1.052, RevokedAfterSeconds: new(1.041)},
				{OldOwner: "cp-1", NewOwner: "cp-2", Cause: "rebooted", Seconds: 0.022},
			}},
		},
		{
			release: "a11431b8",
			want: summary{AvailabilityPercent: 99.0, WatchedSeconds: 34.613, Outages: []outage{
				{OldOwner: "cp-2", NewOwner: "cp-1", Cause: "silent", Seconds: 0.362, MovedByAgentAfterSeconds: new(0.362)},
			}},
		},
		{
			release: "10eacfd9",
			want: summary{AvailabilityPercent: 59.1, WatchedSeconds: 35.432, Lost: 62, Connections: 212, Outages: []outage{
				{OldOwner: "cp-1", NewOwner: "cp-1", Cause: "notServing", Seconds: 13.414, NotRevoked: "no standby node is serving the Kubernetes API"},
			}},
		},
	} {
		out, errs, code := vipctl(t, "monitor report -o json --since 36500d --state "+releases+tt.release+"/monitor")
		if code != 0 || strings.Contains(errs, "error") {
			t.Fatalf("%s: exit code %d\n%s\n%s", tt.release, code, out, errs)
		}
		var doc report.MonitorReport
		if err := json.Unmarshal([]byte(out), &doc); err != nil || len(doc.VIPs) != 1 {
			t.Fatalf("%s: %v\n%s\nwant one VIP", tt.release, err, out)
		}
		v := doc.VIPs[0]
		got := summary{AvailabilityPercent: round(*v.Availability*100, 1), WatchedSeconds: round(v.WatchedSeconds, 3)}
		for _, o := range v.Outages {
			entry := outage{OldOwner: o.OldOwner, NewOwner: o.NewOwner, Cause: string(o.Cause), Seconds: round(*o.Seconds, 3)}
			entry.MovedByAgentAfterSeconds, entry.NotRevoked = o.MovedByAgentAfterSeconds, o.NotRevoked
			if o.RevokedAfterSeconds != nil {
				entry.RevokedAfterSeconds = new(round(*o.RevokedAfterSeconds, 3))
			}
			got.Outages = append(got.Outages, entry)
		}
		for _, period := range v.Losses {
			got.Lost, got.Connections = got.Lost+period.Lost, got.Connections+period.Connections
		}
		if diff := cmp.Diff(tt.want, got); diff != "" {
			t.Errorf("%s: report (-want +got):\n%s", tt.release, diff)
		}
	}
}

func TestReleasedConfig(t *testing.T) {
	cfg, err := config.Load(releases+"10eacfd9/config.yaml", config.Names{})
	if err != nil {
		t.Fatal(err)
	}
	if p := cfg.Nodes["cp-3"].Power; len(cfg.VIPs) != 1 || p == nil || p.URL != "http://10.5.0.104" || filepath.Base(p.PasswordFile) != "bmc-password" {
		t.Errorf("VIPs = %v, power controller of cp-3 = %+v; want one VIP, and a URL and a password file", cfg.VIPs, p)
	}
}
