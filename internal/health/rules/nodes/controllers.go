package nodes

import (
	"slices"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/evidence"
	"github.com/vipctl/vipctl/pkg/cluster"
)

var controllerNotReady = diagnosis.Type{
	Check: ReadyID, Severity: diagnosis.Fail, SeverityAtStartup: diagnosis.Warn,
	Breaks: diagnosis.Readiness, Needs: diagnosis.Machine | diagnosis.Hardware | podNeeds,
	Supersedes: []*diagnosis.Type{&notReady, &notReadyInTalos},
	Summary:    "the {pod} on {nodes} is not ready",
	Impact:     "If this pod is down on every node, Kubernetes cannot schedule or replace pods.",
}

// checkControllers reports each controller manager and scheduler that Talos lists as not ready.
func checkControllers(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	for _, name := range []string{"kube-controller-manager", "kube-scheduler"} {
		failing := d.Nodes.NamesMatching(func(n *cluster.Node) bool {
			isListed := slices.ContainsFunc(n.Stage.Value.Conditions(), analysis.Mentions(name))
			return isListed && analysis.HasOnlyUnmetConditions(n, analysis.Mentions(name), d.Nodes.AwaitsExitingExtensions(n)) && !IsReady(d, n)
		})
		for _, n := range d.Nodes.FilterByNames(failing) {
			s := found.Add(&controllerNotReady, n.Name).With("pod", name).With("faults", awaitedComponents(n))
			s.Logs = evidence.StaticPod(name)
			if len(failing) == len(d.Snapshot.Nodes) && d.Nodes.APIServers.IsServing(n) {
				s.Impact, s.Loss = "", "Kubernetes cannot schedule or replace pods."
			}
			for _, pod := range n.StaticPods.Value {
				if pod.Name == name && !pod.Status.Ready {
					addPodStatus(d, s, name, pod.Status)
				}
			}
		}
	}
}

func addPodStatus(d *diagnosis.Diagnosis, s *diagnosis.Symptom, name string, pod cluster.APIServerPod) {
	if pod.Phase == cluster.PodPending || d.Nodes.HasPodCrashedRecently(s.FirstNode(), pod) {
		s.With("status", d.Nodes.DescribePod(s.FirstNode(), pod)).Evidence = "Status on {node}: {status}"
	}
	if analysis.HasExitedAtStart(pod) {
		s.Needs &^= diagnosis.Hardware
	}
	if pod.Message != "" { // the pod has no container
		s.Error, s.Logs = pod.Message, evidence.Kubelet
	}
	s.CheckForKill(name)
	if pod.Ended.Reason == cluster.ContainerOOMKilled && s.Cause != analysis.OutOfMemory {
		s.AddFix("The container was OOM-killed. If the machine configuration limits its memory, raise the limit. Otherwise, add memory to the node.")
	}
}
