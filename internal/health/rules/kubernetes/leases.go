package kubernetes

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// LeasesID is the ID of LeasesCheck.
const LeasesID = "leases-renewed"

// LeasesCheck verifies that kube-controller-manager and kube-scheduler have a leader that can write to the Kubernetes API.
var LeasesCheck = diagnosis.Check{
	ID:       LeasesID,
	Category: diagnosis.CategoryKubernetes,
	Title:    "the Kubernetes leader Leases are renewed",
	Impact:   "Kubernetes cannot schedule or replace pods.",
	Evidence: []diagnosis.Evidence{diagnosis.Condition(hasCurrentLeases)},
	Rules:    []diagnosis.Rule{checkLeases},
	Details: []string{
		"kube-controller-manager and kube-scheduler work only while their leaders renew a Lease in `kube-system`. Their pods stay " +
			"ready without a leader, for example if an admission webhook rejects every write.",
		"The check fails 30s after a Lease has expired on the nodes' clocks, or 90s after if a node is down or " +
			"starting. Until then, an expired Lease makes vipctl skip the check, because an election may be in " +
			"progress. The check is also skipped without a kubeconfig that can `get` the Leases. A failure of this " +
			"check does not make `vipctl can-i reboot` return no.",
	},
}

var leaseStale = diagnosis.Type{
	Check: LeasesID, Severity: diagnosis.Fail, Needs: diagnosis.APIServerNeeds | diagnosis.Leases,
	Summary:  "there is no leader for {components}",
	Evidence: "The {lease} Lease was last renewed {ago} ago.",
}

const (
	// electionGrace is the time that a successor gets to acquire an expired Lease. It retries every 2s.
	electionGrace = 30 * time.Second
	// failoverGrace also covers the start of a node, and the 45s that a client needs to detect a dead kube-apiserver.
	failoverGrace = 90 * time.Second
)

func hasCurrentLeases(d *diagnosis.Diagnosis) diagnosis.Outcome {
	if reason := d.Snapshot.LeaderLeasesError; reason != "" {
		return diagnosis.NotChecked("leader Leases", "cannot read the leader Leases: "+reason)
	}
	if len(d.Snapshot.LeaderLeases) == 0 {
		return diagnosis.Skipped("no leader Leases were read")
	}
	for _, lease := range d.Snapshot.LeaderLeases {
		switch {
		case leaseAge(d, lease).Seconds() <= lease.Duration:
		case d.Nodes.Any(func(n *cluster.Node) bool { return mayCampaign(n, lease.Name) }): // a stale Lease still fails the check
			return diagnosis.NotChecked("leader Leases", "the "+lease.Name+" Lease has expired, but its election may be in progress or disabled")
		default:
			return diagnosis.Skipped("no node runs " + lease.Name + " with leader election")
		}
	}
	return diagnosis.Met
}

// mayCampaign reports whether the node may run the component with leader election.
func mayCampaign(n *cluster.Node, component string) bool {
	isElected := func(pod cluster.StaticPod) bool { return pod.Name == component && !pod.NoLeaderElection }
	return !n.StaticPods.Known() || slices.ContainsFunc(n.StaticPods.Value, isElected)
}

func checkLeases(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	var components []string
	var example cluster.LeaderLease
	for _, lease := range d.Snapshot.LeaderLeases {
		if !IsLeaseStale(d, lease) {
			continue
		}
		components = append(components, lease.Name)
		if example.Error == "" {
			example = lease
		}
	}
	if components == nil {
		return
	}
	s := found.Add(&leaseStale).With("components", components).With("lease", example.Name).With("ago", leaseAge(d, example))
	s.Error = example.Error
	if s.Error == "" { // the pods may be down on every node
		s.Needs |= diagnosis.Readiness
	}
	if strings.Contains(s.Error, "webhook") {
		s.AddFix("Find the webhook that the error names. Repair it, or exempt kube-system from it:",
			"$ kubectl get validatingwebhookconfigurations",
			"$ kubectl get mutatingwebhookconfigurations")
		return
	}
	s.AddFix(d.ReadPodLogSteps("{lease}")...)
}

// IsLeaseStale reports whether a Lease has been expired for longer than a failover or a start of the cluster explains.
func IsLeaseStale(d *diagnosis.Diagnosis, lease cluster.LeaderLease) bool {
	candidates := d.Nodes.Count(func(n *cluster.Node) bool { return couldHaveAcquired(d, n, lease.Name) })
	grace := electionGrace
	if candidates < len(d.Snapshot.Nodes) {
		grace = failoverGrace
	}
	return candidates > 0 && leaseAge(d, lease) > analysis.SecondsToDuration(lease.Duration)+grace
}

// couldHaveAcquired reports whether a component on the node has had the time to acquire its Lease. A component that is
// disabled, or no longer uses leader election, leaves its old Lease behind.
func couldHaveAcquired(d *diagnosis.Diagnosis, n *cluster.Node, component string) bool {
	for _, pod := range n.StaticPods.Value {
		if pod.Name == component && !pod.NoLeaderElection {
			starts := []time.Time{pod.ChangedAt, n.StaticPod.Value.StartedAt, analysis.Service(n, "etcd").Since}
			return d.Nodes.APIServers.IsServing(n) && d.Nodes.Clocks.Since(n, slices.MaxFunc(starts, time.Time.Compare)) > failoverGrace
		}
	}
	return false
}

// leaseAge returns the time since the last renewal on the holder's clock, or else on the median clock of the nodes.
func leaseAge(d *diagnosis.Diagnosis, lease cluster.LeaderLease) time.Duration {
	offset := d.Nodes.Clocks.MedianOffset()
	if holder := d.Snapshot.Node(lease.Holder); holder != nil {
		offset = cmp.Or(analysis.SecondsToDuration(analysis.ClockOf(holder).Ahead), offset)
	}
	return d.Snapshot.TakenAt.Add(offset).Sub(lease.RenewedAt)
}
