// Package rules lists the checks of "vipctl doctor". Each subject has a package with its checks, their symptoms, and the
// rules that find those symptoms. internal/health/diagnosis runs them.
package rules

import (
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/rules/etcd"
	"github.com/vipctl/vipctl/internal/health/rules/kubernetes"
	"github.com/vipctl/vipctl/internal/health/rules/nodes"
	"github.com/vipctl/vipctl/internal/health/rules/vips"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// Checks lists every check in display order. To register a check, add it here.
var Checks = []*diagnosis.Check{
	&nodes.ReachableCheck,
	&nodes.ControllersCheck,
	&nodes.UpCheck,
	&nodes.ReadyCheck,
	&nodes.DiagnosticsCheck,
	&nodes.VolumesCheck,
	&nodes.DiskSpaceCheck,
	&nodes.MemoryCheck,
	&nodes.VersionsCheck,
	&nodes.HostnamesCheck,
	&nodes.ClocksCheck,
	&nodes.TimeServersCheck,
	&nodes.EndpointsCheck,
	&nodes.TalosconfigCheck,

	&vips.ConfiguredCheck,
	&vips.SegmentCheck,
	&vips.LinkCheck,
	&vips.ElectionCheck,
	&nodes.VIPReleaseCheck,
	&vips.OwnerCheck,
	&vips.SourcesCheck,
	&vips.ResponseCheck,
	&vips.ResponderCheck,
	&vips.UsedCheck,
	&vips.AgentsCheck,

	&kubernetes.KubeletCheck,
	&kubernetes.APIServerCheck,
	&kubernetes.LeasesCheck,
	&kubernetes.CertificateNamesCheck,
	&kubernetes.CertificateExpiryCheck,
	&kubernetes.NodeIPCheck,

	&etcd.BootstrappedCheck,
	&etcd.ArgumentsCheck,
	&etcd.StaleMembersCheck,
	&etcd.LearnersCheck,
	&etcd.MemberListsCheck,
	&etcd.AlarmsCheck,
	&etcd.LeaderCheck,
	&etcd.PeerAddressesCheck,
	&etcd.PeersCheck,
	&etcd.VotersCheck,
	&etcd.OddVotersCheck,
	&etcd.QuorumCheck,
	&etcd.NotOnVIPCheck,
}

// Diagnose analyzes a snapshot. The rules run on the first call of Symptoms.
func Diagnose(s *cluster.Snapshot) *diagnosis.Diagnosis {
	d := diagnosis.New(s, Checks, checkRecurringEvents)
	vips.AddFindings(d)
	return d
}
