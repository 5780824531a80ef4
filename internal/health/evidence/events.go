package evidence

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/logs/logline"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// layer is the part of a node that a message is about. A fault spreads from a lower layer to the higher layers.
type layer int

const (
	memoryLayer layer = iota
	diskLayer
	linkLayer
	kernelLayer
	talosLayer
	serviceLayer // any service but etcd and the kubelet
	kubeletLayer
	// noLayer is for the messages that cannot explain the failure of another component.
	noLayer
)

const (
	maxEvents = 2
	// strongWeight is the weight that an event needs to be shown next to a better one.
	strongWeight = 4
	// newPeriod is how long a message counts as new.
	newPeriod = 30 * time.Minute
	// A message began around a failure if it was first logged from leadTime before the failure until lagTime after it.
	// The kernel reports a hung task or server only after two to three minutes.
	leadTime, lagTime = 5 * time.Minute, 3 * time.Minute
	// bootTime is how long the kernel and Talos log errors about the devices and the network of a working machine.
	bootTime = time.Minute
)

// nodeProcesses matches the start of the names of the processes that the control plane needs.
const nodeProcesses = `(etcd|kubelet|containerd|runc|kube-(apiserver|controller|scheduler)|machined|apid|trustd|init)`

var (
	anyKill = text.LazyRegexp(`cgroup out of memory|oom[-_](kill|reaper)`)
	// harmfulKill omits the kills within the limit of a user's pod, and the other lines of the kernel's report.
	harmfulKill = text.LazyRegexp(`^Out of memory|SIGKILL to cgroup|cgroup out of memory.*\(` + nodeProcesses)
	// aboutProcess matches the kernel's messages about one process, such as a segmentation fault.
	aboutProcess     = text.LazyRegexp(`^(traps: )?\S+\[\d+\]`)
	aboutNodeProcess = text.LazyRegexp(`^(traps: )?` + nodeProcesses)
	// chatter matches what the kernel logs about the firmware, timers, optical drives and the pods of a working node.
	chatter = text.LazyRegexp(`^(ACPI (BIOS )?(Error|Warning)|perf: |hrtimer: |audit: type=|overlayfs: .*in-use|cni\d|veth|lxc)|\bsr\d\b`)
	// clientError matches the messages in which Talos reports the failure itself, or a request that failed because of it.
	clientError = text.LazyRegexp(`^\[talos\] (service\[|task |phase |\w+ sequence|error running phase)|etcdserver: |` +
		`k8s\.(Node(Apply|Status)|Endpoint|ManifestApply|KubeletStaticPod)Controller|kubeaccess\.|cluster\.Kubernetes|network\.Operator`)
)

func (g Group) layer() layer {
	switch {
	case g.Log == "kubelet":
		return kubeletLayer
	case g.Log == "etcd", g.isFromKubernetes():
		return noLayer
	case g.Log != cluster.KernelLog:
		return serviceLayer
	case harmfulKill().MatchString(g.Line):
		return memoryLayer
	case logline.IsDiskError(g.Line):
		return diskLayer
	case networkFault().MatchString(g.Line):
		return linkLayer
	case runtimeCrash().MatchString(g.Line):
		return talosLayer
	case clientError().MatchString(g.Line), isUnrelatedToControlPlane(g.Line):
		return noLayer
	case logline.IsFromTalos(g.Line), pullFailure().MatchString(g.Line):
		return talosLayer
	default:
		return kernelLayer
	}
}

func isUnrelatedToControlPlane(kernelMessage string) bool {
	if aboutProcess().MatchString(kernelMessage) {
		return !aboutNodeProcess().MatchString(kernelMessage)
	}
	return anyKill().MatchString(kernelMessage) || chatter().MatchString(kernelMessage) || logline.IsResetReason(kernelMessage)
}

// event is a message that may explain a failure.
type event struct {
	Group
	// isClose is true if the message began around the failure. Otherwise it only still repeats.
	isClose bool
	// isNew is true if the message began within newPeriod.
	isNew bool
}

// weight counts the signs that the event is related to the failure. A node logs single warnings at any time, and some
// errors for as long as it runs.
func (e event) weight() (weight int) {
	if e.layer() < kernelLayer {
		return math.MaxInt
	}
	for _, isSign := range []bool{e.isClose, e.isClose || e.isNew, e.isRepetition(), e.Level != cluster.LogWarning} {
		if isSign {
			weight++
		}
	}
	return weight
}

// RecentEvents returns the few messages of the nodes that can explain a failure of unknown cause, the likeliest first. Without
// nodes, it considers all nodes. The source is that of the failing component, or nil.
func (l *Logs) RecentEvents(source *Source, nodes []string) (events []Group) {
	candidates := l.findEvents(source, nodes)
	slices.SortStableFunc(candidates, compareEvents)
	for i, e := range candidates {
		isSameIncident := slices.ContainsFunc(events, func(shown Group) bool { return shown.layer() == e.layer() })
		isConsequence := e.Secondary || e.layer() == kubeletLayer
		if i == 0 || (len(events) < maxEvents && e.weight() >= strongWeight && !isSameIncident && !isConsequence) {
			events = append(events, e.Group)
		}
	}
	return events
}

// findEvents returns the messages of the nodes that began around the failure or still repeat. A message that the other nodes
// also log is background, unless it is a kill or a disk error.
func (l *Logs) findEvents(source *Source, nodes []string) (candidates []event) {
	var groups []Group
	isBackground, isClose := map[identity]bool{}, map[identity]bool{}
	for _, n := range l.snapshot.Each() {
		isFailing := len(nodes) == 0 || slices.Contains(nodes, n.Name)
		onsets := l.failureOnsets(n)
		for _, g := range l.groups {
			if g.Nodes[0] != n.Name {
				continue
			}
			beganAround := l.beganAround(n, g, onsets)
			switch {
			case !g.mayExplain(source, beganAround):
			case !beganAround && !l.stillRepeats(n, g):
			case isFailing:
				groups = append(groups, g)
				isClose[g.identity()] = isClose[g.identity()] || beganAround
			case g.layer() > diskLayer:
				isBackground[g.identity()] = true
			}
		}
	}
	for _, g := range merge(groups) {
		if !isBackground[g.identity()] {
			candidates = append(candidates, event{Group: g, isClose: isClose[g.identity()], isNew: l.snapshot.TakenAt.Sub(g.First) < newPeriod})
		}
	}
	return candidates
}

// compareEvents keeps the order of equal events, of which the first to occur is the likeliest cause.
func compareEvents(a, b event) int {
	return cmp.Or(
		cmp.Compare(b.weight(), a.weight()),
		compareTrueFirst(a.isClose, b.isClose),
		compareTrueFirst(!a.Secondary, !b.Secondary),
		cmp.Compare(a.layer(), b.layer()),
		cmp.Compare(len(b.Nodes), len(a.Nodes)),
		compareTrueFirst(a.isRepetition(), b.isRepetition()),
		compareTrueFirst(a.isCritical(), b.isCritical()),
		cmp.Compare(severity(b.Level), severity(a.Level)),
	)
}

// mayExplain reports whether the message comes from a layer on which the failing component depends.
func (g Group) mayExplain(source *Source, beganAround bool) bool {
	switch layer := g.layer(); {
	case layer == noLayer:
		return false
	case g.Secondary: // Talos makes the requests that precede the start of a component
		isNewTimeout := beganAround && analysis.TimedOutTarget(g.Line) != ""
		return layer == talosLayer && (isNewTimeout || (source != nil && source.isMentionedIn(g)))
	case layer == kubeletLayer:
		isPod := source != nil && strings.HasPrefix(source.MainLog(), "kube-")
		return isPod && beganAround && g.Level != cluster.LogWarning && !clientError().MatchString(g.Line)
	default:
		return true
	}
}

// failureOnsets returns the times on this machine's clock at which a component of the node may have begun to fail.
func (l *Logs) failureOnsets(n *cluster.Node) (onsets []time.Time) {
	add := func(at time.Time) {
		if !at.IsZero() {
			onsets = append(onsets, at)
		}
	}
	for _, service := range analysis.FailingServices(n) {
		if service.State != cluster.ServiceRunning {
			add(localTime(n, service.Since))
		}
	}
	if pod := n.StaticPod.Value; !pod.Ready {
		add(localTime(n, pod.Ended.At))
	}
	for _, g := range l.groups { // the clients of a component notice its failure
		isClient := (g.Secondary || g.layer() == noLayer) && !isUnrelatedToControlPlane(g.Line)
		if g.Nodes[0] == n.Name && isClient && l.stillRepeats(n, g) {
			add(g.lastBurstStart())
		}
	}
	return onsets
}

func (g Group) lastBurstStart() time.Time {
	if len(g.burstLimits) == 0 {
		return g.First
	}
	return g.burstLimits[len(g.burstLimits)-2]
}

// beganAround reports whether an unmerged group began close to one of the onsets. A hung component leaves no onset, so any
// new message counts then.
func (l *Logs) beganAround(n *cluster.Node, g Group, onsets []time.Time) bool {
	if g.First.IsZero() { // older snapshots kept only current lines
		return g.layer() < kernelLayer
	}
	if g.layer() > linkLayer && g.First.Sub(n.BootTime.Value) < bootTime {
		return false
	}
	if len(onsets) == 0 {
		return l.snapshot.TakenAt.Sub(g.First) < newPeriod
	}
	skew := l.kernelClockSkew(n)
	return slices.ContainsFunc(onsets, func(onset time.Time) bool {
		return g.First.After(onset.Add(-leadTime-skew)) && g.First.Before(onset.Add(lagTime+skew))
	})
}

// isRepetition reports whether the group is more than the lines of one incident.
func (g Group) isRepetition() bool { return g.Last.Sub(g.First) > 5*time.Second }

// stillRepeats reports whether an unmerged group was logged more than once, and has not stopped.
func (l *Logs) stillRepeats(n *cluster.Node, g Group) bool {
	endedWithBoot := g.Last.Sub(n.BootTime.Value) < bootTime
	return g.isRepetition() && l.snapshot.TakenAt.Sub(g.Last) < ongoingWindow && !endedWithBoot
}

// KilledBy returns what killed a process according to the message, if it reports an OOM kill.
func (g Group) KilledBy() (by Killer, isKill bool) {
	switch {
	case g.layer() != memoryLayer:
		return 0, false
	case strings.Contains(g.Line, "SIGKILL"):
		return OOMController, true
	case strings.Contains(g.Line, "cgroup"):
		return CgroupLimit, true
	default:
		return Kernel, true
	}
}
