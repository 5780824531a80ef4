package drillcmd

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/adrg/xdg"
	clusterres "github.com/siderolabs/talos/pkg/machinery/resources/cluster"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/internal/cli/factory/factorytest"
	"github.com/vipctl/vipctl/internal/drill/roll"
	"github.com/vipctl/vipctl/internal/drill/runstate"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/chaos"
	"github.com/vipctl/vipctl/pkg/checks"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/report"
	"github.com/vipctl/vipctl/pkg/runs"
)

func TestRollUsage(t *testing.T) {
	for args, want := range map[string]struct{ err, hint string }{
		"":                               {"no nodes", "--all"},
		"-n cp-1":                        {"--nodes only limits", `"vipctl roll cp-1"`},
		"cp-1 --all":                     {"error: --all ", "after --"},
		"--all --":                       {"no command", "hint: "},
		"--all -- talosctl reboot":       {"placeholder", "-n {}"},
		"--all --no-reboot":              {"error: --no-reboot ", "-- COMMAND {}"},
		"--all -- no-such-program {}":    {"no-such-program", "-- sh -c"},
		"--all --node-timeout 1ms":       {"error: --node-timeout ", "30m"},
		"--all --until dawn":             {`--until: "dawn"`, "--until 04:00"},
		"--all --accept uptime":          {`--accept: "uptime"`, "quorum"},
		"--continue --all":               {"error: --continue ", "vipctl roll --continue"},
		"--continue -- talosctl -n {} x": {"error: --continue ", "vipctl roll --continue"},
		"--all":                          {"error: --yes ", "--dry-run"},
		"--all -- talosctl upgrade-k8s":  {"needs no roll", "--to VERSION"},
		"--all -- sh $VIPCTL_NODE_NAME":  {"error: --yes ", "--dry-run"},
		"--all --context= --yes":         {"--context has no value", "unset"},
	} {
		_, stderr, code := newHarness(t).RunLine("roll " + args)
		if code != cli.ExitUsage || !strings.Contains(stderr, want.err) || !strings.Contains(stderr, want.hint) {
			t.Errorf("vipctl roll %s = %d, %q; want 2, %q and %q", args, code, stderr, want.err, want.hint)
		}
	}
}

// healthyCluster returns the state of a three-node cluster in which one node owns the VIP.
func healthyCluster(t *testing.T) (now chaos.State) {
	t.Helper()
	data, err := os.ReadFile("../../checks/testdata/snapshots/healthy.json")
	if err != nil {
		t.Fatal(err)
	}
	if now.Snapshot, err = cluster.Parse(data); err != nil {
		t.Fatal(err)
	}
	now.Owner = checks.Assess(now.Snapshot).VIPs[0].Owner
	return now
}

// A drill measures one VIP. A roll disrupts every node anyway, so it measures all VIPs.
func TestRollOfTwoVIPs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const other = "10.5.0.51"
		h := newHarness(t)
		h.F.Flags.Timeout = 5 * time.Second
		for _, node := range h.SetUpCluster() {
			node.ConfigureVIPs(factorytest.TheVIP, other)
		}
		if _, err := connectEnv(t.Context(), h.F, false); cli.CodeOf(err) != cli.ExitUsage || !strings.Contains(usererr.HintOf(err), "--vip") {
			t.Errorf("a drill on two VIPs: %v; want a usage error that suggests --vip", err)
		}
		w, err := connectEnv(t.Context(), h.F, true)
		if err != nil || w.VIP.String() != factorytest.TheVIP || len(w.OtherVIPs) != 1 || w.OtherVIPs[0].String() != other {
			t.Fatalf("a roll of two VIPs: %v, %+v; want both measured", err, w)
		}
	})
}

// TestAcceptedBlockers overrides a different blocker for each of two nodes in a roll.
func TestAcceptedBlockers(t *testing.T) {
	now := healthyCluster(t)
	var names []string
	for i, quota := range []string{"4Gi", "8Gi"} { // values that would prevent etcd from restarting
		n := &now.Snapshot.Nodes[i]
		n.EtcdConfig = cluster.Got(cluster.EtcdConfig{ExtraArgs: map[string]string{"quota-backend-bytes": quota}})
		names = append(names, n.Name)
	}
	o := rollOptions{Progress: progressWithLeft(names...)}
	o.Accept = checks.Acceptable()
	o.Env.Collect = func(context.Context) (chaos.State, error) { return now, nil }
	_, accepted, err := o.Plan(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if output := fmt.Sprint(accepted); !strings.Contains(output, "4Gi") || !strings.Contains(output, "8Gi") {
		t.Errorf("accepted = %s; want the blockers of both nodes", output)
	}
}

func progressWithLeft(nodes ...string) (p runstate.Progress) {
	p.SetLeft(nodes...)
	return p
}

// TestReleasedRoll resumes a roll recorded by each earlier release.
func TestReleasedRoll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		defer func(home string) { xdg.StateHome = home }(xdg.StateHome)
		for release, tt := range map[string]struct {
			clusterID, current, attempt string
			versions                    []report.NodeVersions
			overrides                   runstate.Overrides
		}{
			"c835e09":  {clusterID: "7DhBFuRijSMmpj5X6YHaqdQ3GyjgNqwX0f84lsQ2Qjw=", current: "cp-2"},
			"9004fa46": {clusterID: "3gGXERa9mVJ2kra6cPgxl1KZ3P1GHraYd0aE9byXaMs=", current: "cp-2"},
			"ea91978e": {
				clusterID: "mBqNS6eQaKKTxzV2sO8Ax4IWOQSTr5-LVKIbiCOWeMo=", current: "cp-3", attempt: "cp-3",
				versions: []report.NodeVersions{{Node: "cp-1", Before: "v1.14.1", After: "v1.14.1"}},
			},
			"b690fd4c": {
				clusterID: "2uwh3qumnfaD7RfNJaRK0dBBuhERgdxIF5clLTtf_78=", attempt: "cp-2",
				versions: []report.NodeVersions{{Node: "cp-1", Before: "v1.12.6", After: "v1.12.6"}, {Node: "cp-2", Before: "v1.12.6", After: "v1.12.6"}},
			},
			"d4a542c1": {
				clusterID: "smmQThCHiLEsHQ8rIuwIdUTDVVLblQcg5x1qozcyJDU=",
				versions:  []report.NodeVersions{{Node: "cp-1", Before: "v1.14.1", After: "v1.14.2"}},
				overrides: runstate.Overrides{
					IDs: []string{"apiserver-ready", "successor"},
					Scope: checks.Scope{
						{ID: "apiserver-ready", Node: "cp-1", Certain: true},
						{ID: "successor", Node: "cp-1", Certain: true},
					},
				},
			},
		} {
			o := loadReleasedRoll(t, release, tt.clusterID)
			if !slices.Equal(o.Done(), []string{"cp-1"}) || !slices.Equal(slices.Sorted(slices.Values(o.Left())), []string{"cp-2", "cp-3"}) || o.Left()[0] != cmp.Or(tt.current, "cp-2") {
				t.Errorf("%s: done %v, left %v; want cp-1 done, and cp-2 and cp-3 left", release, o.Done(), o.Left())
			}
			if attempt := cmp.Or(o.Attempt(), &runstate.Attempt{}); attempt.HasSucceeded != (tt.current != "") {
				t.Errorf("%s: Attempt = %+v; want a success only for %q", release, attempt, tt.current)
			}
			if tt.attempt != "" && (o.Attempt() == nil || o.Attempt().Node.Name != tt.attempt) {
				t.Errorf("%s: Attempt = %+v; want one for %s", release, o.Attempt(), tt.attempt)
			}
			if got := rollReport(o.Progress).Versions; !slices.Equal(got, tt.versions) {
				t.Errorf("%s: Versions = %+v; want %+v", release, got, tt.versions)
			}
			if !reflect.DeepEqual(o.Overrides, tt.overrides) {
				t.Errorf("%s: Overrides = %+v; want %+v", release, o.Overrides, tt.overrides)
			}
		}
	})
}

func TestReleasedRollAcceptsOnlyItsOriginalFault(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		defer func(home string) { xdg.StateHome = home }(xdg.StateHome)
		o := loadReleasedRoll(t, "0e4faa28", "kYr81OxNKKx-m6mXdsw5rwkcCegpxqrGS4deJBOf33k=")
		if want := []string{"cp-2", "cp-3", "cp-1"}; !slices.Equal(o.Left(), want) {
			t.Errorf("Left = %v; want %v", o.Left(), want)
		}
		for alarm, want := range map[string]bool{"NOSPACE": true, "CORRUPT": false} {
			assessment := checks.Assess(snap.Healthy(3, snap.RaiseAlarm(snap.MemberID(1), alarm)))
			blockers := assessment.Blockers(checks.Request{Action: checks.Reboot, Node: "cp-2", Procedure: checks.Roll})
			i := slices.IndexFunc(blockers, func(b checks.Blocker) bool { return b.ID == "etcd-alarms" })
			if i < 0 {
				t.Fatalf("%s: blockers = %+v; want etcd-alarms", alarm, blockers)
			}
			if got := o.Overrides.Scope.Covers(blockers[i]); got != want {
				t.Errorf("%s: Covers() = %t; want %t", alarm, got, want)
			}
		}
	})
}

// The command of this roll takes its image from a variable, so only the saved call reveals the image to verify.
func TestReleasedRollKeepsItsObservedCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		defer func(home string) { xdg.StateHome = home }(xdg.StateHome)
		o := loadReleasedRoll(t, "348a035e", "dVBLybc1ldlvz3sZyjYAl8eq9AfB1ecRY1bObhbmkHg=")
		if o.Attempt() == nil || o.Attempt().Node.Name != "cp-2" || len(o.Attempt().Calls) != 1 {
			t.Fatalf("Attempt = %+v; want one call for cp-2", o.Attempt())
		}
		const image = "ghcr.io/siderolabs/installer:v1.14.5"
		call := o.Attempt().Calls[0]
		if !call.Reboots() || call.Image != image || !slices.Equal(call.Nodes, []string{"10.5.0.3"}) {
			t.Errorf("call = %+v; want an upgrade of 10.5.0.3 to %s with a reboot", call, image)
		}
	})
}

func TestReleasedRollKeepsItsChanges(t *testing.T) {
	type summary struct {
		ID, Done, Left, Skipped string
		HasSucceeded, HasEffect bool
		Inputs, Calls           int
	}
	for _, tt := range []struct {
		clusterID, node string
		want            summary
	}{
		{"Zq-vrwFw4rOaC87ujssgws0JDc5sQaC3RDopZwV37JA=", "cp-2", summary{
			ID: "01MBV5F7P68TNRE0RK818R46P5", Done: "cp-2", Left: "cp-3 cp-1", Skipped: "cp-4", HasSucceeded: true, HasEffect: true, Inputs: 1, Calls: 1,
		}},
		{"dG5vOisr9Q-2FuOiw8D3QKFhD9VztjAgT2Dq8vgHqEI=", "cp-1", summary{
			ID: "01MBV5GJQF4YXAMZ0V16A4AGZG", Left: "cp-1 cp-2 cp-3", HasSucceeded: true, HasEffect: true, Inputs: 1, Calls: 1,
		}},
		{"YfrvRtnU3Sz0r2UvL9AgiH9X2-SXiWv1-d8L6JPQWKc=", "cp-2", summary{ID: "01MBV5JKTZARX3T558AAMRQG33", Left: "cp-2 cp-3 cp-1", Calls: 2}},
	} {
		synctest.Test(t, func(t *testing.T) {
			defer func(home string) { xdg.StateHome = home }(xdg.StateHome)
			o := loadReleasedRoll(t, "10eacfd9", tt.clusterID)
			change := cmp.Or(o.Record(tt.node).Change, &runstate.Change{})
			got := summary{
				ID: o.ID, Done: strings.Join(o.Done(), " "), Left: strings.Join(o.Left(), " "),
				HasSucceeded: change.HasSucceeded, HasEffect: change.MayHaveChangedConfig(), Inputs: len(change.Inputs), Calls: len(change.Calls),
			}
			for _, skipped := range rollReport(o.Progress).Skipped {
				got.Skipped += skipped.Node
			}
			if got != tt.want || !o.IsForAllNodes {
				t.Errorf("roll = %+v, for all nodes: %t; want %+v for all nodes", got, o.IsForAllNodes, tt.want)
			}
		})
	}
}

// A continued roll can prompt before its first node.
func TestDeclinedRollPrintsTheRepairWithoutAnOutcome(t *testing.T) {
	defer func(home string) { xdg.StateHome = home }(xdg.StateHome)
	xdg.StateHome = t.TempDir()
	h := newHarness(t)
	h.F.Flags.Output = report.Table
	run, err := runs.Begin()
	if err != nil {
		t.Fatal(err)
	}
	defer run.Close()
	doc := report.NewDrillReport(factorytest.TheVIP, run.ID, run.Path, false, report.Anchor{})
	doc.Roll = &report.Roll{
		Left: []string{"cp-2"}, ResumeCommand: "vipctl roll --continue ID",
		NewProblems: []report.RollProblem{{Message: "broken", Fix: []report.FixStep{{Text: "talosctl edit machineconfig", IsCommand: true}}}},
	}
	err = finishDrills(h.F, run, doc, roll.ErrDeclined)
	output := h.Out.String()
	if cli.CodeOf(err) != cli.ExitProblemFound || !strings.Contains(output, "talosctl edit") || !strings.Contains(output, "--continue ID") {
		t.Errorf("error = %v, output = %s; want the repair and the command that resumes", err, output)
	}
}

// loadReleasedRoll loads the roll of a release as --continue does. It changes xdg.StateHome.
func loadReleasedRoll(t *testing.T, release, clusterID string) *rollOptions {
	t.Helper()
	xdg.StateHome = t.TempDir()
	runsDirectory := filepath.Join(xdg.StateHome, "vipctl", "runs")
	if err := os.CopyFS(runsDirectory, os.DirFS("../testdata/releases/"+release+"/roll")); err != nil {
		t.Fatal(err)
	}
	replaceWorkingDirectories(t, runsDirectory)
	h, clusterInfo := newHarness(t), clusterres.NewInfo()
	clusterInfo.TypedSpec().ClusterID = clusterID
	for _, n := range h.SetUpCluster() {
		n.PutResources(clusterInfo)
	}
	h.F.Flags.Timeout = time.Second
	o := &rollOptions{Continue: true, DryRun: true}
	if _, err := o.loadProgress(t.Context(), h.F); err != nil {
		t.Fatalf("%s: loadProgress() = %v", release, err)
	}
	return o
}

// replaceWorkingDirectories gives each saved roll a working directory that exists on this machine, as --continue requires.
func replaceWorkingDirectories(t *testing.T, runsDirectory string) {
	t.Helper()
	files, _ := filepath.Glob(filepath.Join(runsDirectory, "*", "roll.json"))
	field := regexp.MustCompile(`"directory": ".*"`)
	for _, file := range files {
		data, err := os.ReadFile(file)
		if err == nil {
			err = os.WriteFile(file, field.ReplaceAllLiteral(data, fmt.Appendf(nil, `"directory": %q`, t.TempDir())), 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

func TestUndoIsInTheFixOfOnlyOneProblem(t *testing.T) {
	undo, doctor := report.FixStep{Text: "undo", IsCommand: true}, report.FixStep{Text: "vipctl doctor", IsCommand: true}
	got := withoutRepeatedUndos([]report.RollProblem{{Fix: []report.FixStep{doctor, undo}}, {Fix: []report.FixStep{doctor, undo}}}, []report.FixStep{undo})
	if !slices.Equal(got[0].Fix, []report.FixStep{doctor}) || !slices.Equal(got[1].Fix, []report.FixStep{doctor, undo}) {
		t.Errorf("problems = %+v; want the undo only in the last one", got)
	}
}
