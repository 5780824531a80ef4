package nodes

import (
	"strings"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/evidence"
	"github.com/vipctl/vipctl/internal/health/quorum"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/pkg/cluster"
)

var diskFailure = diagnosis.Type{
	Check: UpID, Severity: diagnosis.Fail,
	Breaks: diagnosis.AllOfNode &^ diagnosis.Network, MayBlock: diagnosis.WithBoot, Logs: evidence.Disk,
	Shared:      diagnosis.SharedStorage,
	Summary:     "{nodes} {has|have} a disk error",
	Evidence:    "On {node}, these services are down: {services}.",
	Impact:      "If the error is on the system disk, {nodes} may not boot again.",
	BlockReason: "the node reports a disk error and may not boot again",
	Fix:         []string{"Check whether the error names the system disk:", "$ talosctl -n {addresses} get systemdisk"},
}

// checkDisks reports disk errors on the nodes on which a service is down.
func checkDisks(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	for _, n := range d.Nodes.Each() {
		var services []string
		for _, service := range analysis.FailingServices(n) {
			services = append(services, service.ID)
		}
		if len(services) == 0 {
			continue
		}
		serviceError, hasServiceError := analysis.StorageError(n)
		hasKernelError := d.Logs().Select(evidence.Disk, []string{n.Name}) != nil
		if !hasServiceError && !hasKernelError {
			continue
		}
		s := found.Add(&diskFailure, n.Name).With("services", services)
		s.Error = serviceError
		// The disk in a kernel message may belong to a workload, so it explains only the failure of several services.
		if !hasServiceError && (len(services) < 2 || !d.Logs().IsConclusive(evidence.Disk, n.Name)) {
			s.Severity, s.Breaks = diagnosis.Warn, 0
		}
		if !hasKernelError && !strings.Contains(serviceError, "input/output error") { // the hardware may be intact
			s.Summary, s.Fix = "{nodes} {has|have} a file system error", nil
			continue
		}
		rest := d.Etcd.Quorum.SurvivesWithout(n.Name)
		if rest == quorum.Won {
			s.AddFix("If it does, check the disk and its connection. If you replace the disk, reinstall the node. The node then rejoins etcd.")
		} else { // the disk may hold the latest or the only copy of the data
			s.AddFix("If it does, check the disk and its connection. Keep the old disk if you replace it, because etcd may need its data.")
		}
		if rest == quorum.Lost {
			s.AddFix("Back up etcd first:", diagnosis.BackUpEtcd)
		}
		if hasServiceError {
			adviseOnRemount(d, s, n)
		}
	}
}

// adviseOnRemount adds the forced reboot that remounts a file system which the kernel has shut down.
func adviseOnRemount(d *diagnosis.Diagnosis, s *diagnosis.Symptom, n *cluster.Node) {
	condition, steps := remedy.OnlyIf("the disk has no errors and only its file system was shut down"), diagnosis.ForcedRebootSteps(n)
	hasError := func(n *cluster.Node) bool {
		_, found := analysis.StorageError(n)
		return found
	}
	if d.Nodes.Count(hasError) > 1 {
		condition = remedy.OnlyIf("the storage works again")
		steps = append(steps, "Each of the nodes needs this, one at a time. Get the command for the next node:", "$ vipctl doctor")
	}
	s.AddDisruptiveSteps(condition, steps...)
}
