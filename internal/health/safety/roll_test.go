package safety

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/rules/etcd"
	"github.com/vipctl/vipctl/internal/health/rules/vips"
	"github.com/vipctl/vipctl/internal/testutil/snap"
	"github.com/vipctl/vipctl/pkg/cluster"
)

func TestRollToleratesOnlyRepairableFailuresOfItsTarget(t *testing.T) {
	runCases(t, Request{Action: Reboot, Procedure: Roll, Node: "cp-2", VIPs: firstVIP}, map[string]policyCase{
		"target's kube-apiserver is down": {
			policy: policyOf(3, serverStopped(2)),
		},
		"another kube-apiserver is down": {
			policy: policyOf(3, serverStopped(3)),
			want:   "apiserver-ready(cp-3)",
		},
		"target is already rebooting": {
			policy: policyOf(3, snap.SetStage(2, cluster.Stage{Stage: "rebooting"})),
			want:   "nodes-up(cp-2) nodes-ready(cp-2)<nodes-up etcd-voters-healthy(cp-2)<nodes-up",
		},
		"VIP has no owner": {
			policy: policyOf(3, snap.ReleaseVIP(), snap.VIPUnreachable),
		},
		"VIP has two owners": {
			policy: policyOf(3, secondOwner),
			want:   "owner",
		},
		"VIP was not found": {
			policy: policyOf(3, snap.NoVIPs),
			want:   "owner",
		},
	})
}

func TestReconfigurationRequiresOnlyQuorumAndASuccessor(t *testing.T) {
	runCases(t, Request{Action: Reconfigure, Procedure: Roll, Node: "cp-1", VIPs: firstVIP}, map[string]policyCase{
		"two nodes": {
			policy: policyOf(2),
			want:   "quorum",
		},
		"no other candidate": {
			policy: policyOf(3, snap.SetCampaigningLinks(2), snap.SetCampaigningLinks(3)),
			want:   "successor",
		},
		"kubelet has failed": {
			policy: policyOf(3, snap.SetKubeletState(1, "Failed")),
		},
	})
}

func TestReconfigurationWarnsOfAnEtcdRestart(t *testing.T) {
	for release, wantWarning := range map[string]bool{"v1.14.5": false, "v1.15.0-beta.0": true} {
		blockers := policyOf(2, snap.SetTalosRelease(1, release)).Blockers(Request{Action: Reconfigure, Procedure: Roll, Node: "cp-1", VIPs: firstVIP})
		if len(blockers) != 1 || !blockers[0].Overridable || strings.Contains(blockers[0].Reason, "restarts etcd") != wantWarning {
			t.Errorf("%s: blockers = %+v; want an overridable blocker that warns of a restart: %t", release, blockers, wantWarning)
		}
	}
}

func TestFailuresListEachComponent(t *testing.T) {
	schedulerDown := snap.EditNode(2, func(n *cluster.Node) {
		n.StaticPods = cluster.Got([]cluster.StaticPod{{Name: "kube-scheduler", Status: cluster.APIServerPod{Phase: "Pending"}}})
	})
	for name, tt := range map[string]policyCase{
		"VIP has two owners": {
			policy: policyOf(3, secondOwner),
			want:   "owner",
		},
		"VIP was not found": {
			policy: policyOf(3, snap.NoVIPs),
			want:   "owner",
		},
		"services are unknown": {
			policy: policyOf(3, snap.EditNode(2, func(n *cluster.Node) { n.Services = cluster.Fact[[]cluster.Service]{} })),
		},
		"kube-scheduler is down": {
			policy: policyOf(3, schedulerDown),
			want:   "kube-scheduler(cp-2)",
		},
		"kube-scheduler lacks its kube-apiserver": {
			policy: policyOf(3, schedulerDown, serverStopped(2)),
			want:   "apiserver-ready(cp-2) kube-scheduler(cp-2)<apiserver-ready",
		},
	} {
		expectBlockers(t, name, tt.policy.Failures(firstVIP), tt.want)
	}
}

func TestCheckSameMembers(t *testing.T) {
	three, four, unknown := policyOf(3), policyOf(4), policyOf(3, snap.ForEachNode(snap.PoweredOff))
	expectBlockers(t, "added", four.CheckSameMembers(three), etcd.MemberListsID)
	expectBlockers(t, "removed", three.CheckSameMembers(four), etcd.MemberListsID)
	expectBlockers(t, "removed from the target", three.CheckSameMembers(four, "cp-4"), "")
	expectBlockers(t, "unknown before", three.CheckSameMembers(unknown), "")
	expectBlockers(t, "unknown now", unknown.CheckSameMembers(three), "")
}

func TestNewNodeDoesNotCountAsRebooted(t *testing.T) {
	expectBlockers(t, "new node", policyOf(4).CheckRebooted(policyOf(3), "cp-4"), BlockerUptime)
}

// policyWithSymptom returns a policy whose only symptom is a failure of the check "example" on cp-2, with the given edit.
func policyWithSymptom(edit func(*diagnosis.Symptom)) *Policy {
	p := policyOf(3)
	report := diagnosis.NewReport(p.diagnosis)
	edit(report.Add(&diagnosis.Type{Check: "example", Severity: diagnosis.Fail}, "cp-2"))
	p.diagnosis.Symptoms = func() []*diagnosis.AnalyzedSymptom {
		return []*diagnosis.AnalyzedSymptom{{Symptom: report.Symptoms[0]}}
	}
	return p
}

func TestRisksSelectTheSymptomsOfANode(t *testing.T) {
	reboot := []string{Reboot.Name}
	for name, tt := range map[string]struct {
		edit func(*diagnosis.Symptom)
		want string
	}{
		"failure":         {edit: func(*diagnosis.Symptom) {}, want: "example(cp-2)"},
		"selected VIP":    {edit: func(s *diagnosis.Symptom) { s.VIP = snap.TestVIP }, want: "example(cp-2)"},
		"another VIP":     {edit: func(s *diagnosis.Symptom) { s.VIP = snap.NodeAddr(51) }},
		"another node":    {edit: func(s *diagnosis.Symptom) { s.Nodes = []string{"cp-3"} }},
		"required check":  {edit: func(s *diagnosis.Symptom) { s.Check = etcd.VotersID }},
		"VIP response":    {edit: func(s *diagnosis.Symptom) { s.Check = vips.ResponseID }},
		"warning":         {edit: func(s *diagnosis.Symptom) { s.Severity = diagnosis.Warn }},
		"note":            {edit: func(s *diagnosis.Symptom) { s.Severity, s.Blocks = diagnosis.Note, reboot }},
		"blocks a reboot": {edit: func(s *diagnosis.Symptom) { s.Blocks = reboot }, want: "example(cp-2)<return"},
		"blocks the reboot of another node": {
			edit: func(s *diagnosis.Symptom) { s.Blocks, s.BlockedNodes = reboot, []string{"cp-3"} },
			want: "example(cp-2)",
		},
	} {
		expectBlockers(t, name, policyWithSymptom(tt.edit).Risks("cp-2", firstVIP), tt.want)
	}
}

func TestQuorumSymptomIsOmittedOnlyIfItAddsNothing(t *testing.T) {
	certain, uncertain := certainBlocker(BlockerQuorum, ""), uncertainBlocker(BlockerQuorum, "")
	for name, tt := range map[string]struct {
		check       string
		isUncertain bool
		existing    Blocker
		want        string
	}{
		"both are certain":       {check: etcd.QuorumID, existing: certain},
		"both are uncertain":     {check: etcd.QuorumID, isUncertain: true, existing: uncertain},
		"symptom adds certainty": {check: etcd.QuorumID, existing: uncertain, want: "quorum(cp-2)"},
		"another blocker ID":     {check: etcd.QuorumID, existing: certainBlocker(Remove.Name, ""), want: "quorum(cp-2)"},
		"another check":          {check: etcd.PeersID, existing: certain, want: "quorum(cp-2)"},
	} {
		p := policyWithSymptom(func(s *diagnosis.Symptom) {
			s.Check, s.BlockedNodes = tt.check, []string{"cp-1"}
			if tt.isUncertain {
				s.MayBlock = []string{Reboot.Name}
			} else {
				s.Blocks = []string{Reboot.Name}
			}
		})
		current, _ := p.checkSymptoms(Request{Action: Reboot, Node: "cp-1"}, []Blocker{tt.existing})
		expectBlockers(t, name, current, tt.want)
	}
}

// A roll tolerates the failures that it found at its start, and recognizes them by their faults.
func TestPrivateVIPDoesNotExcuseFailureOfOtherVIP(t *testing.T) {
	policy := policyOf(3, snap.VIPUnreachable, snap.PrivateSecondVIP)
	blockers := policy.checkVIPsRespond([]netip.Addr{snap.TestVIP, snap.PrivateVIP})
	if len(blockers) != 2 {
		t.Fatalf("blockers = %v; want one for each VIP", blockers)
	}
	first, _ := FaultsOf(blockers[0])
	second, _ := FaultsOf(blockers[1])
	if slices.Equal(first, second) {
		t.Errorf("both blockers have the faults %q; want different faults", first)
	}
}

func TestRefusedReconfigurationHasANextStep(t *testing.T) {
	policy := policyOf(3, snap.SetConfiguredVIPs(2), snap.SetConfiguredVIPs(3))
	blockers := policy.Blockers(Request{Action: Reconfigure, Procedure: Roll, Node: "cp-1", VIPs: firstVIP})
	if len(blockers) != 1 || blockers[0].Fix() == "" {
		t.Errorf("blockers = %+v; want one with a fix", blockers)
	}
}
