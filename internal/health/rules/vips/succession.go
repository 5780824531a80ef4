package vips

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/quorum"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/internal/health/rules/kubernetes"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/vip"
)

// Succession predicts where a VIP goes if some nodes go down.
type Succession struct {
	vip *analysis.VIP
	To  []Successor
}

// Successor is a node that may acquire the VIP next. Talos can elect any node in the election, even
// one that cannot serve clients, and the choice cannot be influenced.
type Successor struct {
	Node   string
	Serves diagnosis.Status
	// Why is a clause that follows the node's name and a comma, and states why the node may not
	// serve. It is empty if Serves is Pass.
	Why string
	// isUnconfirmed is true if the node has no finalizer, and no other evidence shows whether it is in the election.
	isUnconfirmed bool
}

// PredictSuccession predicts where a VIP goes if the given nodes go down.
func PredictSuccession(d *diagnosis.Diagnosis, v *analysis.VIP, down ...string) Succession {
	succession, usualSubnet := Succession{vip: v}, mostCommonSubnet(d, v.Addr)
	for _, n := range d.Nodes.Each() {
		if slices.Contains(down, n.Name) || !mayBeCandidate(d, n, v) {
			continue
		}
		serves, why := wouldServeAsOwner(d, n, v.Addr, usualSubnet)
		switch {
		case analysis.IsUnreachable(n):
			serves, why = diagnosis.Unknown, "which is unreachable"
		case serves == diagnosis.Fail:
		case d.Nodes.Paths.HasPacketLoss(n):
			serves, why = diagnosis.Unknown, "where some connections stall"
		case !hasElectionFacts(n):
			serves, why = diagnosis.Unknown, "whose VIP election status is unknown"
		}
		isUnconfirmed := IsCandidacyUnconfirmed(d, n, v.Addr)
		succession.To = append(succession.To, Successor{Node: n.Name, Serves: serves, Why: why, isUnconfirmed: isUnconfirmed})
	}
	return succession
}

func hasElectionFacts(n *cluster.Node) bool { return n.Campaigns.Known() && n.VIPs.Known() }

// mayBeCandidate reports whether a node is in the election for the VIP, or may be.
func mayBeCandidate(d *diagnosis.Diagnosis, n *cluster.Node, v *analysis.VIP) bool {
	if d.Etcd.Liveness.IsDown(n) || n.Reachable.Reason == cluster.Maintenance {
		return false
	}
	if !hasElectionFacts(n) {
		return true
	}
	if !slices.Contains(n.VIPs.Value, v.Addr) {
		return false
	}
	if analysis.HasNoCampaigns(n) {
		return campaignsWithoutFinalizer(d, n, v.Addr) != diagnosis.Fail
	}
	return !analysis.CampaignsOnlyForOtherVIPs(n, v.Addr) && !lacksInterface(n, v.Addr)
}

// wouldServeAsOwner reports whether the node would serve clients if it owned the VIP, and if not, why.
func wouldServeAsOwner(d *diagnosis.Diagnosis, n *cluster.Node, addr netip.Addr, usualSubnet netip.Prefix) (diagnosis.Status, string) {
	found := diagnosis.NewReport(d)
	// A node whose etcd member is failing cannot win the election until that member works again.
	switch state := d.Nodes.APIServers.State(n); {
	case state.HasFailed():
		return diagnosis.Fail, "but " + kubernetes.Diagnose(d, found, n).Describe()
	case state == analysis.ServerHidden:
		return diagnosis.Unknown, "but " + kubernetes.Diagnose(d, found, n).Describe()
	case state == analysis.ServerUnverified:
		return diagnosis.Unknown, "whose kube-apiserver may not be ready"
	}
	if _, again := d.Nodes.APIServers.LastRestart(n); again {
		return diagnosis.Unknown, "whose kube-apiserver keeps restarting"
	}
	checkNetwork(d, found, n, addr, usualSubnet)
	for _, s := range found.Symptoms {
		if s.Severity == diagnosis.Fail {
			return diagnosis.Fail, "but " + s.SummaryText()
		}
	}
	if !n.Addresses.Known() {
		return diagnosis.Unknown, "whose addresses are unknown"
	}
	return diagnosis.Pass, ""
}

// Verdict reports whether every possible successor would serve clients, and if not, why.
func (s Succession) Verdict() (diagnosis.Status, string) {
	if len(s.To) == 0 {
		return diagnosis.Fail, fmt.Sprintf("no other node can take over %s", s.vip.Addr)
	}
	for _, status := range []diagnosis.Status{diagnosis.Fail, diagnosis.Unknown} {
		for _, successor := range s.To {
			if successor.Serves == status {
				return status, fmt.Sprintf("%s may move to %s, %s", s.vip.Addr, successor.Node, successor.Why)
			}
		}
	}
	if !slices.ContainsFunc(s.To, func(next Successor) bool { return !next.isUnconfirmed }) {
		return diagnosis.Unknown, fmt.Sprintf("cannot confirm that %s is in the election for %s", s.To[0].Node, s.vip.Addr)
	}
	for _, finding := range s.vip.Findings {
		isStaleKeyAhead := finding.Kind == vip.GhostKey && s.vip.IsBlockedByStaleKey()
		if isStaleKeyAhead || slices.Contains(persistentFindings, finding.Kind) {
			return diagnosis.Unknown, fmt.Sprintf("%s may be unreachable after it has moved: %s", s.vip.Addr, finding.Text)
		}
	}
	return diagnosis.Pass, ""
}

// SuccessorNames returns the names of the possible successors.
func (s Succession) SuccessorNames() []string {
	names := []string{}
	for _, successor := range s.To {
		names = append(names, successor.Node)
	}
	return names
}

// handoverSteps returns the steps that move a VIP away from an owner that is not serving. Talos
// leaves a VIP on its owner for as long as the owner can renew its etcd lease. A handover requires
// that the owner reaches etcd, and that every possible successor either is serving or can hand the VIP over in turn.
//
// A kubelet restart sends only the owner to the end of the election. A waiting candidate keeps its place.
func handoverSteps(d *diagnosis.Diagnosis, s *diagnosis.Symptom, v *analysis.VIP) []remedy.Step {
	owner, failing := v.SoleOwner(), failingSuccessors(d, v)
	successorsServe, _ := PredictSuccession(d, v, slices.Concat(failing, []string{owner})...).Verdict()
	if successorsServe != diagnosis.Pass || d.Etcd.Quorum.SurvivesWithout(owner) != quorum.Won {
		return nil
	}
	switch canResign, reason := CanResign(d, owner); canResign {
	case diagnosis.Pass:
		if hasCrashingKubelet(d, d.Nodes.Node(owner)) {
			return nil
		}
		steps := s.ExpandSteps("If clients cannot wait for the fix, restart the kubelet, which makes Talos move {vip} to another node:",
			"? talosctl -n {address} service kubelet restart")
		if len(failing) > 0 {
			s.With("failing", text.ListAlternatives(failing))
			steps = append(steps, s.ExpandSteps("If {failing} acquires the VIP, get the command that moves it on to a working node:", diagnosis.CheckAgain)...)
		}
		return steps
	case diagnosis.Fail:
		s.With("reason", reason).With("downtime", text.Seconds(MaxDowntime(d, v, owner).Truncate(time.Second)))
		return s.ExpandSteps("{node} cannot release {vip}, because {reason}. Its etcd lease should expire. "+
			"Wait up to {downtime}. If the problem remains:", "$ vipctl owner --election")
	default:
		steps := s.With("reason", reason).ExpandSteps("{node} may be unable to release {vip}, because {reason}.")
		if analysis.MayHaveLaunchedProcess(d.Nodes.Node(owner), "etcd") {
			steps = append(steps, s.ExpandSteps("Read the etcd log:", "$ talosctl -n {address} logs etcd")...)
		}
		return steps
	}
}

// failingSuccessors returns the possible successors whose kube-apiserver has failed, and that could release the VIP again.
func failingSuccessors(d *diagnosis.Diagnosis, v *analysis.VIP) (names []string) {
	for _, successor := range PredictSuccession(d, v, v.SoleOwner()).To {
		n := d.Nodes.Node(successor.Node)
		canResign, _ := CanResign(d, n.Name)
		if d.Nodes.APIServers.HasFailed(n) && canResign == diagnosis.Pass && !hasCrashingKubelet(d, n) {
			names = append(names, n.Name)
		}
	}
	return names
}

// hasCrashingKubelet reports whether a kubelet keeps restarting, so that one more restart would not make its node release a VIP.
func hasCrashingKubelet(d *diagnosis.Diagnosis, n *cluster.Node) bool {
	return d.Nodes.KeepsExiting(n, analysis.Service(n, "kubelet"))
}

// MaxDowntime returns the longest time for which a VIP is down if its owner goes down.
func MaxDowntime(d *diagnosis.Diagnosis, v *analysis.VIP, owner string) time.Duration {
	canResign, _ := CanResign(d, owner)
	if canResign != diagnosis.Pass || LacksFinalizer(d, d.Nodes.Node(owner)) { // a shutdown then does not wait for the resignation
		return d.Nodes.TimingOf(v.Addr).Crash(d.Etcd.Leadership(owner)).Upper
	}
	return d.Nodes.TimingOf(v.Addr).Handover().Upper
}

// CanResign reports whether a VIP owner can resign from the election in etcd, and the reason if it
// cannot. Without a resignation, a released VIP is down until the owner's etcd lease expires.
func CanResign(d *diagnosis.Diagnosis, name string) (canResign diagnosis.Status, reason string) {
	owner := d.Nodes.Node(name)
	if owner == nil || analysis.IsUnreachable(owner) {
		return diagnosis.Fail, name + " is unreachable"
	}
	if slices.ContainsFunc(d.Snapshot.Alarms(), analysis.IsCorruptAlarm) { // etcd v3.6.12 server/etcdserver/apply/corrupt.go
		return diagnosis.Fail, "etcd cannot revoke leases during a CORRUPT alarm"
	}
	status := owner.LatestEtcd()
	if status.Known() && status.Value.Leader == "" {
		return diagnosis.Fail, "the etcd member on " + name + " has no leader"
	}
	if owner.Members.Known() { // listing the members requires a leader
		return diagnosis.Pass, ""
	}
	notQueried := []cluster.Reason{cluster.NotAsked, cluster.Unauthorized, cluster.Unsupported}
	if !slices.Contains(notQueried, owner.Members.Reason) { // the member is slow, or has just lost its leader
		return diagnosis.Unknown, "the etcd member on " + name + " is not responding"
	}
	if !status.Known() {
		return diagnosis.Unknown, "the etcd member on " + name + " may not have a leader"
	}
	return diagnosis.Pass, ""
}
