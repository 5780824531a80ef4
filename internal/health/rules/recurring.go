package rules

import (
	"cmp"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/health/evidence"
	"github.com/vipctl/vipctl/internal/health/rules/etcd"
	"github.com/vipctl/vipctl/internal/health/rules/kubernetes"
	"github.com/vipctl/vipctl/internal/health/rules/nodes"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// The events that any component can have. checkOf assigns each symptom to the check of its component.
var (
	restarted = diagnosis.Type{
		Summary:  "{component} on {nodes} {restarts}",
		Evidence: "On {node}, it has restarted {frequency}.",
		Impact:   "{component} is unavailable during each restart.",
		Fix:      []string{"Compare the times with other events, such as backups and network faults:", showTimeline},
	}
	logged = diagnosis.Type{
		Summary: "{log} on {nodes} {logs} {fault}",
		Impact:  "The fault can interrupt etcd or the Kubernetes API each time.",
		Fix:     []string{"Compare the times with other events:", showTimeline},
	}
)

const showTimeline = "$ vipctl doctor --since 24h"

// checkOf returns the check of a component or of its log.
func checkOf(component string) string {
	checks := map[string]string{"etcd": etcd.LeaderID, "kubelet": kubernetes.KubeletID, "kube-apiserver": kubernetes.APIServerID}
	return cmp.Or(checks[component], nodes.UpID)
}

// checkRecurringEvents reports the restarts and log messages that no other symptom covers. While a component has failed,
// they are likely its consequences.
func checkRecurringEvents(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	if slices.ContainsFunc(found.Symptoms, func(s *diagnosis.Symptom) bool { return s.Severity == diagnosis.Fail && s.Breaks|s.Needs != 0 }) {
		return
	}
	earlier := found.Symptoms
	for _, r := range d.Logs().NotableRestarts() {
		isCovered := func(s *diagnosis.Symptom) bool { return s.Affects(r.Node) && s.Restarted == r.Component }
		if !slices.ContainsFunc(earlier, isCovered) {
			reportRestarts(d, found, r)
		}
	}
	messages := slices.DeleteFunc(d.Logs().NotableGroups(), found.Quotes)
	for i, message := range messages {
		reportMessage(d, found, message, i == 0)
	}
}

func reportRestarts(d *diagnosis.Diagnosis, found *diagnosis.Report, r evidence.Restarts) {
	events := diagnosis.Recurrence{Count: r.Count, RecentCount: r.RecentCount, First: r.First, Last: r.Last}
	s := found.AddRecurring(&restarted, events, r.Node).With("component", r.Component).With("restarts", "restarted")
	s.Check = checkOf(r.Component)
	if s.IsRecurring() {
		s.With("restarts", "keeps restarting")
	}
	if r.Component != "kube-apiserver" {
		s.Fix = slices.Concat([]string{"Read the events of the service:", "$ talosctl -n {addresses} service {component}"}, s.Fix)
		return
	}
	pod := d.Nodes.Node(r.Node).StaticPod.Value
	s.With("exitCode", pod.Ended.ExitCode).Evidence += " It last exited with code {exitCode}."
	s.Fix = slices.Concat([]string{
		"The kubelet kills a kube-apiserver that fails its liveness probe. Check for failed probes and evictions, and for CPU load:",
		"$ talosctl -n {addresses} logs kubelet",
		"$ talosctl -n {addresses} processes --sort cpu",
	}, s.Fix)
}

// reportMessage reports a message if it shows a recurring fault, or is the worst one.
func reportMessage(d *diagnosis.Diagnosis, found *diagnosis.Report, message evidence.Group, isWorst bool) {
	name := message.Log
	if name == cluster.KernelLog {
		name = "the kernel"
	}
	for _, share := range d.Logs().Shares(message) {
		events := diagnosis.Recurrence{Count: share.Count, RecentCount: share.LastHourCount(), First: share.First, Last: share.Last}
		isOneIncident := share.Last.Sub(share.First) <= diagnosis.IncidentLength
		isFault := message.Fault() != "" && !isOneIncident && events.IsOngoing(d.Snapshot.TakenAt)
		if !isFault && !isWorst {
			continue
		}
		s := found.AddRecurring(&logged, events, share.Nodes...).With("log", name).With("logs", "logged")
		s.With("fault", cmp.Or(string(message.Fault()), "an error")).Fix = slices.Concat(diagnosis.FaultFixes[message.Fault()], s.Fix)
		s.Check, s.Variant = checkOf(message.Log), message.Line
		s.Quote(message)
		if isFault || message.IsOngoing(d.Snapshot.TakenAt) {
			s.With("logs", "keeps logging")
		}
		if message.Fault() == evidence.FailedRequests {
			s.Impact, s.Shared = "Some clients cannot use the Kubernetes API.", "a recent configuration change"
		}
		if !isFault {
			s.Severity, s.Impact = diagnosis.Note, ""
		}
		if strings.Contains(message.Line, "invalid bearer token") {
			s.Fix = []string{"Service account tokens become invalid when the cluster endpoint changes. " +
				"If it has changed, recreate the pods that fail, or restore the old issuer. See " + diagnosis.VIPGuide}
		}
	}
}
