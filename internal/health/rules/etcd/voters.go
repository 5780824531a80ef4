package etcd

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/evidence"
	"github.com/vipctl/vipctl/internal/health/quorum"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// VotersID is the ID of VotersCheck.
const VotersID = "etcd-voters-healthy"

// VotersCheck verifies that every voting etcd member is healthy.
var VotersCheck = diagnosis.Check{
	ID:       VotersID,
	Category: diagnosis.CategoryEtcd,
	Title:    "every voting etcd member is healthy",
	Impact:   "An unhealthy member cannot vote, and cannot serve the kube-apiserver on its node.",
	Evidence: []diagnosis.Evidence{
		diagnosis.Condition(requireMembers),
		diagnosis.Condition(requireStatus),
		diagnosis.Services,
		diagnosis.Stage,
		diagnosis.EtcdStatus,
		diagnosis.FromEachEtcd("first etcd status", func(n *cluster.Node) cluster.Fact[cluster.EtcdStatus] { return n.Etcd }).If(hasSecondSample),
		diagnosis.FromEachEtcd("etcd response time", func(n *cluster.Node) cluster.Fact[float64] { return n.EtcdTook }),
		diagnosis.FromEachNode("network latency", func(n *cluster.Node) cluster.Fact[cluster.Clock] { return n.Clock }).If(hasSlowResponse),
	},
	Rules: []diagnosis.Rule{checkRaftProgress, checkSlowDisks, checkExits},
	Details: []string{
		"The check also reports slow members and slow disks, which delay Kubernetes API requests and can cause " +
			"leader elections. A healthy member responds within 0.1s.",
		"If etcd keeps exiting on a node, keep the other nodes up until that etcd member has run for ten " +
			"minutes. While etcd has no quorum, do not wipe any node except as part of a [restore](recovery.md).",
	},
}

var requireStatus = requireFromVoters("etcd status", (*cluster.Node).LatestEtcd)

var (
	memberWithoutNode = diagnosis.Type{
		Check: VotersID, Severity: diagnosis.Unknown, Breaks: diagnosis.Votes,
		Summary: "etcd member {member} matches no known control plane node",
		Impact:  "The member counts toward the quorum size but cannot vote.",
	}
	memberOnWorker = diagnosis.Type{
		Check: VotersID, Severity: diagnosis.Fail,
		Breaks: diagnosis.ControlPlane | diagnosis.LocalEtcd | diagnosis.LocalAPIServer | diagnosis.Candidacy, Needs: diagnosis.Machine,
		Summary: "etcd {member|members} {nodes} {is configured as a worker|are configured as workers}",
		Impact:  "A worker runs neither etcd nor kube-apiserver, and cannot acquire the VIP.",
		Fix:     []string{"Reapply the control plane machine configuration:", "$ talosctl apply-config -n {each} -f FILE"},
	}
	memberInTransition = diagnosis.Type{
		Check: VotersID, Severity: diagnosis.Fail, Breaks: diagnosis.LocalEtcd, Needs: diagnosis.Machine,
		Summary: "etcd on {nodes} is unavailable while the {node is|nodes are} {stage}",
		Wait:    diagnosis.Wait{Reason: "etcd starts automatically after a boot.", Limit: analysis.StartingLimit},
		Fix:     []string{diagnosis.CheckAgain},
	}
	memberStopped = diagnosis.Type{
		Check: VotersID, Severity: diagnosis.Fail,
		Breaks: diagnosis.LocalEtcd, Needs: diagnosis.EtcdNeeds | diagnosis.Memory, Logs: evidence.Etcd,
		Summary:          "etcd is not running on {nodes}",
		FixIfUnexplained: []string{"Check the last event of each service:", "$ talosctl -n {addresses} service"},
	}
	memberUnhealthy = diagnosis.Type{
		Check: VotersID, Severity: diagnosis.Fail,
		Breaks: diagnosis.LocalEtcd, Needs: diagnosis.FollowerNeeds | diagnosis.EtcdQuorum | diagnosis.Hardware, Logs: evidence.Etcd,
		Summary: "etcd on {nodes} is running but {condition}",
		Impact:  "The kube-apiserver on the same node depends on this etcd member.",
	}
	memberSlow = diagnosis.Type{
		Check: VotersID, Severity: diagnosis.Warn,
		Breaks: diagnosis.LocalEtcd, Needs: diagnosis.MemberNeeds | diagnosis.Hardware, Logs: evidence.Etcd,
		Summary:  "etcd on {nodes} is slow",
		Shared:   diagnosis.SharedStorage,
		Evidence: "A request to {node} took {seconds}s. A healthy member responds within 0.1s.",
		Impact:   "Kubernetes API requests are delayed, and etcd can lose its leader.",
		Fix:      []string{checkDiskLoad},
	}
	slowDisk = diagnosis.Type{
		Check: VotersID, Severity: diagnosis.Warn,
		Needs: diagnosis.MemberNeeds | diagnosis.LocalEtcd, Logs: evidence.SlowDisk,
		Summary:  "the {disk|disks} on {nodes} {is|are} slow",
		Shared:   diagnosis.SharedStorage,
		Evidence: "etcd recently logged disk syncs that took more than a second.",
		Impact:   "Every Kubernetes write is delayed, and etcd can lose its leader.",
		Fix:      []string{checkDiskLoad},
	}
)

const checkDiskLoad = "Check what else uses the disks and CPUs of {nodes}, such as backups, other VMs or the node's pods."

// checkRaftProgress reports members whose Raft log did not advance between two samples.
func checkRaftProgress(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	if d.Etcd.Raft == nil {
		return
	}
	for _, name := range d.Etcd.Raft.Stalled {
		s := found.Add(&memberUnhealthy, name).With("condition", "its Raft log is not advancing")
		s.Breaks, s.Needs = 0, diagnosis.MemberNeeds|diagnosis.LocalEtcd
	}
}

// checkSlowDisks reports members that log slow disk writes repeatedly, or while they respond slowly.
func checkSlowDisks(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	hasSlowSyncs := func(n *cluster.Node) bool { return d.Logs().Select(evidence.SlowDisk, []string{n.Name}) != nil }
	isSuspect := func(n *cluster.Node) bool {
		return (analysis.MayHaveSlowDisk(n) || n.LatestEtcd().Reason == cluster.Silent) && hasSlowSyncs(n)
	}
	isSlowNow := func(n *cluster.Node) bool {
		return isSuspect(n) && (d.Logs().IsConclusive(evidence.SlowDisk, n.Name) || d.Logs().HasRepeatedSlowSyncs(n.Name))
	}
	for _, n := range d.Nodes.Each() {
		if isSuspect(n) && !isSlowNow(n) {
			s := found.Add(&slowDisk, n.Name)
			s.Severity, s.Needs, s.Impact = diagnosis.Note, 0, ""
			s.Summary, s.Evidence = "etcd on {nodes} logged a slow disk sync", "An isolated slow sync does not show that the disk is slow."
		}
	}
	slow := d.Nodes.NamesMatching(func(n *cluster.Node) bool { return isSlowNow(n) || d.Logs().HasRepeatedSlowSyncs(n.Name) })
	if len(slow) == 0 {
		return
	}
	s := found.Add(&slowDisk, slow...)
	s.IsLatent = !d.Nodes.Any(isSlowNow)
	for _, n := range d.Nodes.FilterByNames(slow) {
		if !hasSlowSyncs(n) {
			continue
		}
		s.Impair(diagnosis.FastWrites, n.Name)
		if d.Etcd.Leader != nil && d.Etcd.Leader.Node == n { // the pods of every node renew their leases through the leader
			s.Impair(diagnosis.FastWrites, d.Nodes.NamesMatching(hasExitedPod)...)
		}
	}
}

func hasExitedPod(n *cluster.Node) bool {
	return slices.ContainsFunc(n.StaticPods.Value, func(pod cluster.StaticPod) bool {
		return !pod.Status.Ready && pod.Status.Ended.Reason == cluster.ContainerError
	})
}

// diagnoseVoter reports the symptom of a member that should be voting, if it has a known problem.
func diagnoseVoter(d *diagnosis.Diagnosis, found *diagnosis.Report, m *analysis.Member) {
	if m.IsHung() {
		s := found.Add(&memberUnhealthy, m.Name()).With("condition", "not responding")
		s.AddReboot(remedy.OnlyIf("etcd is still not responding after a minute"), "Reboot the node to restart etcd:")
		return
	}
	switch m.State {
	case analysis.NoNode:
		s := found.Add(&memberWithoutNode).With("member", m.Label())
		if addr := analysis.PeerAddr(m); d.Snapshot.VIP(addr) != nil { // a mistaken VIP hides the node
			s.On(addr)
		}
		s.AddMemberRemoval(m, remedy.OnlyIf("the member's node will never return (a removed member cannot rejoin with its data)"))
		// etcd rejects new members unless it reaches all voters (mayAddMember in v3.6.12 server/etcdserver/server.go).
		if d.Etcd.HasWaitingNode() {
			s.Severity, s.Breaks, s.AlsoFails = diagnosis.Fail, diagnosis.Votes|diagnosis.LearnerSlot, StaleMembersID
		}
	case analysis.Leaving:
		found.Add(&memberInTransition, m.Name()).With("stage", m.Detail)
	case analysis.Stopped:
		if isBlockedByOldMember(d, m.Node) {
			reportOldMember(d, found, m.Node)
		} else {
			diagnoseStoppedMember(d, found, m.Node)
		}
	case analysis.Faulty:
		s := found.Add(&memberUnhealthy, m.Name()).With("condition", "reports an error")
		s.Error, s.Needs = m.Detail, s.Needs|diagnosis.Leases
	case analysis.Behind:
		found.Add(&memberUnhealthy, m.Name()).With("condition", "too far behind to accept requests")
	case analysis.NoLeader:
		reportLeaderlessMember(d, found, m.Node)
	case analysis.Healthy, analysis.Slow:
		diagnoseRespondingMember(d, found, m)
	default:
	}
}

func diagnoseRespondingMember(d *diagnosis.Diagnosis, found *diagnosis.Report, m *analysis.Member) {
	slowMembers := 0
	for _, other := range d.Etcd.MembersOrNodes() {
		if other.State == analysis.Slow {
			slowMembers++
		}
	}
	isSlow := m.State == analysis.Slow
	isHarmful := slowMembers > 1 || (isSlow && m.Node.APIServer.Value.Status >= 500)
	if !isHarmful && d.Nodes.CannotReachLeader(m.Node) {
		found.Add(&leaderUnreachable, m.Name())
		return
	}
	if !isSlow {
		return
	}
	s := found.Add(&memberSlow, m.Name()).With("seconds", fmt.Sprintf("%.1f", d.Etcd.SlowResponseTimeSeconds(m.Node)))
	if isHarmful {
		s.Severity = diagnosis.Fail
	}
}

// diagnoseStoppedMember reports a member that Talos reports as not running or unhealthy.
func diagnoseStoppedMember(d *diagnosis.Diagnosis, found *diagnosis.Report, n *cluster.Node) {
	if analysis.IsWorker(n) {
		found.Add(&memberOnWorker, n.Name)
		return
	}
	cause, unmatchedSubnets := analysis.EtcdFailureCause(n), analysis.UnmatchedSubnets(n, n.EtcdConfig.Value.AdvertisedSubnets)
	if d.Nodes.Boots.IsStarting(n) && len(unmatchedSubnets) == 0 && cause != analysis.Outdated {
		reportBootingMember(d, found, n)
		return
	}
	t := &memberStopped
	if analysis.Service(n, "etcd").State == cluster.ServiceRunning {
		t = &memberUnhealthy
	}
	s := found.Add(t, n.Name).With("condition", "unhealthy")
	s.Error, s.Cause = lastError(n), cause
	if analysis.Service(n, "etcd").State == cluster.ServicePreparing {
		s.Evidence = describePreparing(n)
	}
	if d.Nodes.IsEtcdPullFailing(n) {
		s.Evidence = "Talos cannot pull an image."
	}
	if len(d.Etcd.Members) == 0 && d.Etcd.Quorum.CurrentStatus() == quorum.Pending { // quorumLost is not reported
		s.Fallback = lastResort(d, s)
	}
	if s.Error == analysis.KilledStatus {
		s.FixIfUnexplained = []string{"That code means that etcd was killed. Check the kernel log for an OOM kill:", "$ talosctl -n {addresses} dmesg"}
	}
	s.CheckForKill("etcd")
	switch cause {
	case analysis.BadCertificate:
		s.Needs |= diagnosis.CorrectTime
	case analysis.NoAddress, analysis.PeersUnreachable:
		s.Needs |= diagnosis.PeerAddress | diagnosis.VPNAddress
		if len(unmatchedSubnets) > 0 {
			s.With("subnets", unmatchedSubnets)
			s.Evidence, s.Error = "No node address is in {subnets}, which {etcdSubnetsSetting} requires.", ""
		}
	default:
	}
	// A wiped or removed member cannot rejoin or be replaced without quorum.
	if status := d.Etcd.Quorum.CurrentStatus(); d.Etcd.MustRejoin(n) && d.Etcd.Quorum.VoterCount() > 1 && status != quorum.Won {
		s.AddFix(diagnosis.RecoverOtherMembers("{nodes} can rejoin only while etcd has quorum.")...)
		if status == quorum.Lost {
			s.Breaks, s.Needs = 0, diagnosis.FollowerNeeds|diagnosis.EtcdQuorum
		}
		return
	}
	addRepair(d, s, n)
}

func reportBootingMember(d *diagnosis.Diagnosis, found *diagnosis.Report, n *cluster.Node) {
	s := found.Add(&memberInTransition, n.Name).With("stage", cluster.StageBooting)
	s.Breaks, s.Needs = diagnosis.AllOfNode, diagnosis.EtcdNeeds
	if len(d.Etcd.Peers.Firewall.BlockedClients(n)) > 0 {
		s.Needs |= diagnosis.PeerLinks
	}
	s.Wait.Elapsed = d.Snapshot.TakenAt.Sub(n.BootTime.Value)
}

// describePreparing returns the reason why the node's etcd service is in the state Preparing.
func describePreparing(n *cluster.Node) string {
	switch {
	case !analysis.IsEtcdDataReported(n):
		return "Talos is still pulling the etcd image or, if the node has no etcd data, waiting to join the cluster."
	case analysis.MayAwaitEtcdCluster(n):
		return "The node has no etcd data, and is waiting to join the cluster."
	default:
		return "Talos is still pulling the etcd image."
	}
}

// lastError returns the error from the etcd log, or else the last message of Talos about the service.
func lastError(n *cluster.Node) string {
	return cmp.Or(analysis.ShortenError(n.EtcdError.Value), analysis.FailureMessage(analysis.Service(n, "etcd")))
}

// addRepair adds the steps that bring etcd back after the cause of its failure is fixed.
func addRepair(d *diagnosis.Diagnosis, s *diagnosis.Symptom, n *cluster.Node) {
	service := analysis.Service(n, "etcd")
	isOlderAndRunning := func(other *cluster.Node) bool {
		return analysis.RunsNewerTalos(n, other) && !analysis.IsEtcdStopped(other)
	}
	mayBeCausedByUpgrade := slices.Contains([]analysis.FailureCause{"", analysis.TooManyLearners, analysis.DataSuspect}, s.Cause)
	ofSettings := []analysis.FailureCause{analysis.InvalidArgument, analysis.UsageOnly, analysis.BrokenImage, analysis.Outdated}
	keepsOldSettings := slices.Contains(ofSettings, s.Cause) || (s.Cause == analysis.NoAddress && !strings.HasPrefix(service.Why, "Waiting"))
	switch {
	case s.Cause == analysis.UnknownAuthority:
		s.AddFix(useSameSecrets)
	case s.Cause == analysis.BadCertificate:
		s.AddReboot(remedy.ConfirmedBySnapshot(), "The other members reject this member's certificate. Reboot the node to renew it:")
	case s.Cause == analysis.ForeignClusterData:
		s.AddDataComparison()
	case d.Etcd.IsDowngradedTooFar(n):
		addReturnToNewerEtcd(s)
	case s.Cause == analysis.Outdated && analysis.OverriddenEtcdVersion(n) == 0: // etcd-arguments has the fix for a pinned image
		s.AddFix("Give {node} the same Talos release and etcd image as the other members.")
		s.AddEtcdRestart()
	case service.State == cluster.ServiceRunning:
	case s.Cause == analysis.DataCorrupt, s.Cause == analysis.RemovedMemberData:
		s.AddRejoin(remedy.ConfirmedBySnapshot())
	case mayBeCausedByUpgrade && d.Nodes.Any(isOlderAndRunning):
		s.AddRollback(remedy.OnlyIf("etcd has not run on %s since the upgrade", n.Name))
	case s.AddRebootIfItHelps():
	case service.State == cluster.ServiceFailed, keepsOldSettings:
		s.AddEtcdRestart()
	case s.Cause == analysis.DataSuspect:
		s.AddRejoin(remedy.OnlyIf("the error is a panic or a checksum mismatch that recurs at every start"))
	}
}

// addReturnToNewerEtcd undoes a downgrade. Only a newer etcd can have written the data, so the previous image has that etcd.
func addReturnToNewerEtcd(s *diagnosis.Symptom) {
	s.AddDisruptiveSteps(remedy.ConfirmedBySnapshot(),
		"Return {node} to the Talos release that it ran before, which reboots the node:", "$ talosctl -n {address} rollback",
		"If the node was downgraded twice, upgrade it instead. Without quorum, that requires --drain=false, or --force before Talos 1.13.",
		"Then get the next step:", diagnosis.CheckAgain)
}

const useSameSecrets = "The etcd members reject each other's certificates. Generate every node's machine configuration from the same secrets, " +
	"so that {etcdCASetting} matches. Apply it to one node at a time."

func hasSecondSample(d *diagnosis.Diagnosis) bool { return d.Snapshot.EtcdLaterAfter > 0 }

// hasSlowResponse reports whether a member responded so slowly that only the network latency tells whether it is at fault.
func hasSlowResponse(d *diagnosis.Diagnosis) bool {
	isSlow := func(n *cluster.Node) bool { return n.EtcdTook.Value >= analysis.SlowResponseSeconds/2 }
	wasSlow := d.Snapshot.Earlier != nil && slices.ContainsFunc(d.Snapshot.Earlier.Each(), isSlow)
	return wasSlow || d.Nodes.Any(isSlow)
}
