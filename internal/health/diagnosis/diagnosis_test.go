package diagnosis_test

import (
	"net/netip"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

const checkID = "example"

func failure(summary string, breaks, needs diagnosis.Components) *diagnosis.Type {
	return &diagnosis.Type{Check: checkID, Severity: diagnosis.Fail, Summary: summary, Breaks: breaks, Needs: needs}
}

func withSeverity(t *diagnosis.Type, severity diagnosis.Status) *diagnosis.Type {
	changed := *t
	changed.Severity = severity
	return &changed
}

// diagnose returns the diagnosis of a snapshot with a single check.
func diagnose(s *cluster.Snapshot, report func(*diagnosis.Report), requires ...diagnosis.Evidence) *diagnosis.Diagnosis {
	return diagnosis.New(s, []*diagnosis.Check{{
		ID:       checkID,
		Category: diagnosis.CategoryNodes,
		Title:    "the example works",
		Impact:   "The default impact.",
		Evidence: requires,
		Rules:    []diagnosis.Rule{func(_ *diagnosis.Diagnosis, found *diagnosis.Report) { report(found) }},
	}})
}

func rootCauses(d *diagnosis.Diagnosis) []diagnosis.Problem {
	return d.RootCauses([]diagnosis.Outcome{d.Run(checkID)})
}

func TestRootCauses(t *testing.T) {
	machineDown := failure("machine down on {nodes}", diagnosis.Machine, 0)
	etcdDown := failure("etcd down on {nodes}", diagnosis.LocalEtcd, diagnosis.Machine|diagnosis.EtcdQuorum)
	serverDown := failure("server down on {nodes}", diagnosis.LocalAPIServer, diagnosis.LocalEtcd)
	noQuorum := failure("no quorum", diagnosis.EtcdQuorum, diagnosis.LocalEtcd)
	noOwner := failure("no owner of {vip}", diagnosis.VIPOwner, 0)
	noResponse := failure("no response on {vip}", 0, diagnosis.VIPOwner)
	etcdCorrupt := failure("etcd corrupt on {nodes}", diagnosis.LocalEtcd, 0)
	etcdCorrupt.Supersedes = []*diagnosis.Type{etcdDown}
	for _, tt := range []struct {
		name   string
		report func(*diagnosis.Report)
		want   []string // each root cause, followed by its indented consequences
	}{
		{"indirect consequences belong to the root cause", func(r *diagnosis.Report) {
			r.Add(serverDown, "cp-1")
			r.Add(etcdDown, "cp-1")
			r.Add(machineDown, "cp-1")
		}, []string{"machine down on cp-1", "  server down on cp-1", "  etcd down on cp-1"}},
		{"a fault on another node explains nothing", func(r *diagnosis.Report) {
			r.Add(machineDown, "cp-1")
			r.Add(etcdDown, "cp-2")
		}, []string{"machine down on cp-1", "etcd down on cp-2"}},
		{"a fault explains the nodes that it affects", func(r *diagnosis.Report) {
			r.Add(machineDown, "cp-1").Affected = []string{"cp-2"}
			r.Add(etcdDown, "cp-2")
		}, []string{"machine down on cp-1", "  etcd down on cp-2"}},
		{"a symptom must be explained on each of its nodes", func(r *diagnosis.Report) {
			r.Add(machineDown, "cp-1")
			r.Add(etcdDown, "cp-1")
			r.Add(etcdDown, "cp-2")
		}, []string{"machine down on cp-1", "etcd down on cp-1 and cp-2"}},
		{"a cluster-wide fault explains every node", func(r *diagnosis.Report) {
			r.Add(noQuorum)
			r.Add(etcdDown, "cp-2")
		}, []string{"no quorum", "  etcd down on cp-2"}},
		{"the first of two symptoms that explain each other is the cause", func(r *diagnosis.Report) {
			r.Add(etcdDown, "cp-2")
			r.Add(noQuorum, "cp-2")
		}, []string{"etcd down on cp-2", "  no quorum"}},
		{"a warning does not explain a failure, and follows it", func(r *diagnosis.Report) {
			r.Add(withSeverity(machineDown, diagnosis.Warn), "cp-1")
			r.Add(etcdDown, "cp-1")
		}, []string{"etcd down on cp-1", "machine down on cp-1"}},
		{"a note is never a consequence, and comes last", func(r *diagnosis.Report) {
			r.Add(withSeverity(etcdDown, diagnosis.Note), "cp-1")
			r.Add(machineDown, "cp-1")
		}, []string{"machine down on cp-1", "etcd down on cp-1"}},
		{"a fault of a VIP explains only that VIP", func(r *diagnosis.Report) {
			r.Add(noOwner).On(snap.TestVIP)
			r.Add(noResponse).On(snap.TestVIP)
			r.Add(noResponse).On(netip.MustParseAddr("192.0.2.51"))
		}, []string{"no owner of 192.0.2.50", "  no response on 192.0.2.50", "no response on 192.0.2.51"}},
		{"a symptom is superseded only on the same node", func(r *diagnosis.Report) {
			r.Add(etcdDown, "cp-1", "cp-2")
			r.Add(etcdCorrupt, "cp-1")
		}, []string{"etcd down on cp-2", "etcd corrupt on cp-1"}},
		{"symptoms with different errors or variants are not merged", func(r *diagnosis.Report) {
			r.Add(etcdDown, "cp-1")
			r.Add(etcdDown, "cp-2").Error = "exit code 1"
			r.Add(etcdDown, "cp-3").Variant = "other"
		}, []string{"etcd down on cp-1", "etcd down on cp-2", "etcd down on cp-3"}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			d := diagnose(snap.Healthy(3), tt.report)
			rootCauses(d) // a call must not affect the next call
			var got []string
			for _, root := range rootCauses(d) {
				got = append(got, root.SummaryText())
				for _, consequence := range root.Consequences {
					got = append(got, "  "+consequence.SummaryText())
				}
			}
			if diff := cmp.Diff(tt.want, got); diff != "" {
				t.Errorf("root causes (-want +got):\n%s", diff)
			}
		})
	}
}

func TestCheckNeverPassesWithoutItsFact(t *testing.T) {
	requireMemory := diagnosis.FromEachNode("memory", func(n *cluster.Node) cluster.Fact[cluster.Capacity] { return n.Memory }).Required()
	for reason, want := range map[cluster.Reason]diagnosis.Status{
		cluster.Known:        diagnosis.Pass,
		cluster.NotAsked:     diagnosis.Skip,
		cluster.Unsupported:  diagnosis.Unreadable,
		cluster.Unauthorized: diagnosis.Unreadable,
		cluster.Silent:       diagnosis.Unknown,
		cluster.Failed:       diagnosis.Unknown,
	} {
		s := snap.Healthy(1, snap.EditNode(1, func(n *cluster.Node) { n.Memory.Reason = reason }))
		d := diagnose(s, func(*diagnosis.Report) {}, requireMemory)
		if got := d.Run(checkID).Status; got != want {
			t.Errorf("%q: status = %s; want %s", reason, got, want)
		}
		if isReported := len(rootCauses(d)) > 0; isReported != (want == diagnosis.Unknown) {
			t.Errorf("%q: reported as a problem: %t; want %t", reason, isReported, !isReported)
		}
	}
}

func TestImpactStartsWithLoss(t *testing.T) {
	cause := failure("machine down", diagnosis.Machine, 0)
	consequence := failure("server down", 0, diagnosis.Machine)
	consequence.Loss, consequence.Impact, consequence.Warning = "The API is down.", "Not shown.", "Do not reboot {nodes}."
	for _, tt := range []struct {
		name   string
		report func(*diagnosis.Report)
		want   string
	}{
		{"no impact of its own", func(r *diagnosis.Report) { r.Add(cause, "cp-1") }, "The default impact."},
		{"a consequence with a loss and a warning", func(r *diagnosis.Report) {
			r.Add(cause, "cp-1").Impact = "{nodes} cannot vote."
			r.Add(consequence, "cp-1")
		}, "The API is down. cp-1 cannot vote. Do not reboot cp-1."},
	} {
		if got := rootCauses(diagnose(snap.Healthy(3), tt.report))[0].ImpactText(); got != tt.want {
			t.Errorf("%s: impact = %q; want %q", tt.name, got, tt.want)
		}
	}
}

func TestOwnErrorReplacesGenericFix(t *testing.T) {
	stopped := failure("etcd down", 0, 0)
	stopped.FixIfUnexplained, stopped.Fix = []string{"Guess."}, []string{"Repair."}
	for componentError, want := range map[string][]string{
		"":                   {"Guess.", "Repair."},
		"value out of range": {"Repair."},
	} {
		d := diagnose(snap.Healthy(3), func(r *diagnosis.Report) { r.Add(stopped, "cp-1").Error = componentError })
		if diff := cmp.Diff(want, d.Symptoms()[0].AsProblem().FixText()); diff != "" {
			t.Errorf("fix for %q (-want +got):\n%s", componentError, diff)
		}
	}
}

func TestExpandSteps(t *testing.T) {
	d := diagnose(snap.Healthy(4, snap.PoweredOff(1)), func(r *diagnosis.Report) {
		r.Add(failure("down", 0, 0), "cp-2", "cp-3").With("volume", "my {nodes}")
	})
	for template, want := range map[string][]string{
		"{nodes} {is|are} down":     {"cp-2 and cp-3 are down"},
		"{hosts}":                   {"cp-2 (192.0.2.2) and cp-3 (192.0.2.3)"},
		"{node} on {server}":        {"cp-2 on 192.0.2.50:6443"},
		"volume {volume}":           {"volume my {nodes}"},
		"$ talosctl get {volume}":   {"talosctl get 'my {nodes}'"},
		"$ talosctl -n {addresses}": {"talosctl -n 192.0.2.2,192.0.2.3"},
		"$ talosctl -n {other}":     {"talosctl -n 192.0.2.4"},
		"$ talosctl -n {each}":      {"talosctl -n 192.0.2.2", "talosctl -n 192.0.2.3"},
		"$ talosctl -n {every}":     {"talosctl -n 192.0.2.2", "talosctl -n 192.0.2.3", "talosctl -n 192.0.2.4"},
	} {
		var got []string
		for _, step := range d.Symptoms()[0].ExpandSteps(template) {
			got = append(got, step.Text())
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", template, diff)
		}
	}
}

func TestRebootIsSuggestedOnlyIfEtcdToleratesIt(t *testing.T) {
	for _, tt := range []struct {
		name string
		s    *cluster.Snapshot
		want []string
	}{
		{"three healthy members", snap.Healthy(3), []string{"talosctl -n 192.0.2.1 reboot"}},
		{"another node is powered off", snap.Healthy(3, snap.PoweredOff(3)), []string{"vipctl can-i reboot cp-1"}},
		{"two members", snap.Healthy(2), nil},
		{"a single node", snap.Healthy(1), nil},
	} {
		d := diagnose(tt.s, func(r *diagnosis.Report) {
			r.Add(failure("down", 0, 0), "cp-1").AddReboot(remedy.ConfirmedBySnapshot(), "Reboot {node}:")
		})
		var commands []string
		for _, step := range d.Symptoms()[0].AsProblem().FixSteps() {
			if step.IsCommand() {
				commands = append(commands, step.Text())
			}
		}
		if diff := cmp.Diff(tt.want, commands); diff != "" {
			t.Errorf("%s: commands (-want +got):\n%s", tt.name, diff)
		}
	}
}

func TestMergedSymptomKeepsEveryBlockedAction(t *testing.T) {
	broken := failure("{nodes} broken", 0, 0)
	merged := diagnose(snap.Healthy(3), func(r *diagnosis.Report) {
		r.Add(broken, "cp-1")
		r.Add(broken, "cp-2").Blocks = diagnosis.OnlyUpgrade
		r.Add(broken, "cp-3").MayBlock = diagnosis.OnlyReset
	}).Symptoms()
	if len(merged) != 1 || !merged[0].Prevents("upgrade") || !merged[0].Prevents("reset") || merged[0].Prevents("reboot") {
		t.Errorf("%d symptoms, and the first blocks %v and may block %v; want one with upgrade and reset", len(merged), merged[0].Blocks, merged[0].MayBlock)
	}
}
