package diagnosis

import (
	"cmp"
	"slices"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/evidence"
	"github.com/vipctl/vipctl/internal/logs/logline"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// No rule can know every cause. A problem without a known cause therefore shows the recent events of its nodes, as
// observations, and its fix starts with what the first event suggests.

// FaultFixes holds the step templates for the faults that a log message shows. It omits OOM kills, whose fix depends on the killer.
var FaultFixes = map[evidence.Fault][]string{
	evidence.SlowSync:     {"Check what else uses the disks and CPUs of {nodes}, such as backups, other VMs or the node's pods."},
	evidence.DiskFault:    {"Check the disks of {nodes}, and their cables or storage network."},
	evidence.NetworkFault: {"Check the NIC, cable and switch port of {nodes}."},
	evidence.FullTable: {
		"Find what fills the table on {nodes}, and raise its limit in {sysctlSetting}: net.netfilter.nf_conntrack_max for " +
			"connections, or net.ipv4.neigh.default.gc_thresh3 and its IPv6 equivalent for neighbors.",
	},
}

// addEvents gives each problem without a known cause the recent events of its nodes, except those that a problem already quotes.
func (all analyzedSymptoms) addEvents() {
	causes := all.findCauses()
	roots := slices.DeleteFunc(slices.Clone(all), func(s *AnalyzedSymptom) bool { return causes[s] != nil })
	isQuoted := func(event evidence.Group) bool {
		return slices.ContainsFunc(roots, func(s *AnalyzedSymptom) bool { return s.logLine != nil && s.logLine.IsSameMessage(event) })
	}
	for _, s := range roots {
		if s.mayBeExplainedByEvents() {
			s.events = slices.DeleteFunc(s.d.Logs().RecentEvents(s.Logs, slices.Concat(s.Nodes, s.Affected)), isQuoted)
		}
	}
}

// mayBeExplainedByEvents reports whether the symptom is a current fault that can have many causes, none of which is evident.
func (s *AnalyzedSymptom) mayBeExplainedByEvents() bool {
	isStarting := s.recentStart != "" || (s.isWaiting() && s.Wait.Elapsed > 0) // a wait of unknown age may be long over
	if s.Severity == Note || s.IsLatent || isStarting {
		return false
	}
	hasManyCauses := s.Logs != nil || s.Needs&(Hardware|Network) != 0
	return hasManyCauses && !s.hasEvidentCause()
}

func (s *AnalyzedSymptom) hasEvidentCause() bool {
	if s.kill != nil || s.impairs != 0 || s.difference != "" {
		return true
	}
	line := s.logLine
	if line == nil || s.hasOwnError() {
		return s.hasUnrelatedError()
	}
	isOtherService := func(service cluster.Service) bool { return !slices.Contains(logline.CoreServices, service.ID) }
	if line.Fault() == evidence.FatalError && len(s.Nodes) > 0 && slices.ContainsFunc(analysis.FailingServices(s.FirstNode()), isOtherService) {
		return false // the component may have exited because it needs that service
	}
	// A component that is still running logs errors about every fault around it.
	namesCause := line.Log == cluster.KernelLog || analysis.CauseInError(line.Line) != ""
	return line.Fault() != "" || (namesCause && s.hasUnrelatedError())
}

// firstEvent returns a symptom on the nodes of the first event, with the evidence and the fix that the event suggests. It
// returns nil if there are no events.
func (s *AnalyzedSymptom) firstEvent() *Symptom {
	if len(s.events) == 0 {
		return nil
	}
	event := s.events[0]
	first := NewReport(s.d).Add(&Type{Check: s.Check}, event.Nodes...)
	by, isKill := event.KilledBy()
	switch {
	case event.Log != cluster.KernelLog:
		first.With("log", event.Log).Fix = append(timeoutFix(event.Line), "Read the {log} log:", "$ talosctl -n {address} logs {log}")
	case !isKill:
		first.Fix = slices.Concat(FaultFixes[event.Fault()], timeoutFix(event.Line))
	case by == evidence.CgroupLimit:
		first.AddFix("A memory limit caused the kill. Raise that limit, such as a reservation that the kubelet enforces, or reduce the load.")
	default:
		available := func(node string) uint64 { return s.d.Nodes.Node(node).Memory.Value.Available }
		slices.SortStableFunc(first.Nodes, func(a, b string) int { return cmp.Compare(available(a), available(b)) })
		first.Fix = fixByCause[analysis.OutOfMemory]
		first.ShowMemory()
	}
	return first
}

// joinTimeout matches the requests with which Talos joins etcd. Their errors have no address.
var joinTimeout = text.LazyRegexp(`(initial etcd cluster|etcd member|adding member).*(deadline exceeded|timed out|timeout)`)

// timeoutFix returns the step templates for a message about a connection that timed out, or nil for any other message.
func timeoutFix(message string) []string {
	if target := analysis.TimedOutTarget(message); target != "" {
		return []string{"Check the firewall, routes and MTU between {nodes} and " + target + "."}
	}
	if joinTimeout().MatchString(message) {
		return []string{"Check that {nodes} can reach ports 2379 and 2380 of the etcd members through any firewall."}
	}
	return nil
}
