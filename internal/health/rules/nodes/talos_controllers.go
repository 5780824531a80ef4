package nodes

import (
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/diagnosis"
	"github.com/vipctl/vipctl/internal/logs/logline"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// ControllersID is the ID of ControllersCheck.
const ControllersID = "controllers-run"

// ControllersCheck verifies that no Talos controller keeps failing.
var ControllersCheck = diagnosis.Check{
	ID:       ControllersID,
	Category: diagnosis.CategoryNodes,
	Title:    "no Talos controller keeps failing",
	Impact:   "While a controller fails, Talos cannot apply that controller's settings.",
	Evidence: []diagnosis.Evidence{
		diagnosis.FromEachNode("controller log", func(n *cluster.Node) cluster.Fact[[]cluster.ControllerFailure] { return n.FailingControllers }).
			RequiredIfReadable().ConfirmsBoot(diagnosis.BootsWithConfiguration),
		diagnosis.Services,
	},
	Rules: []diagnosis.Rule{checkTalosControllers},
	Details: []string{
		"Talos accepts some invalid settings, such as an unknown kubelet field, and a controller rejects them " +
			"afterward. The node keeps running with its previous settings until it reboots. The check reads " +
			"`talosctl logs controller-runtime`.",
		"The check fails if the node needs the controller for its next boot, and `vipctl can-i reboot` then " +
			"returns no for that node. This applies to most controllers for the kubelet, etcd, static pods, secrets, " +
			"the container runtime and the network. Other failing controllers cause a warning.",
		"A network error that does not prevent a boot, such as a duplicate route or a rejected Ethernet setting, " +
			"is also a warning. The same applies if a network controller reports a single error and the node has " +
			"already booted despite that error.",
		"A controller is not reported until it has failed at least three times. Failures during a normal start " +
			"are ignored. After you correct a setting, doctor keeps reporting the problem until Talos retries the " +
			"controller, which takes up to 90s.",
	},
}

var controllerFails = diagnosis.Type{
	Check: ControllersID, Severity: diagnosis.Warn,
	Summary:     "the Talos controller {controller} keeps failing on {nodes}",
	Evidence:    "On {node}, it has failed {count} times, last {ago} ago.",
	BlockReason: "the node may not come back, because the Talos controller {controller} keeps failing: {error}",
}

var controllerFailed = diagnosis.Type{
	Check: ControllersID, Severity: diagnosis.Note,
	Summary:  "the Talos controller {controller} failed earlier on {nodes}",
	Evidence: "On {node}, it failed {count} times, last {ago} ago.",
}

var (
	// bootController matches the controllers whose results the next boot needs, unless clientController or
	// optionalController matches too.
	bootController     = text.LazyRegexp(`^(k8s|etcd|secrets|network|cri|files)\.`)
	optionalController = text.LazyRegexp(`Manifest|Node(Label|Annotation|Taint|Cordoned)|ImageGC|Probe|DNS|Ethernet|^network\.\w*Status`)
	// clientController matches the controllers that fail whenever the kubelet, etcd or the Kubernetes API is unavailable.
	clientController = text.LazyRegexp(`^kubeaccess\.|` +
		`\.(NodeApply|NodeStatus|ManifestApply|KubeletStaticPod|Endpoint|KubernetesPu..|Member|AdvertisedPeer)Controller`)
	// etcdController matches the controllers that read the etcd configuration.
	etcdController = text.LazyRegexp(`^etcd\.|^secrets\.\w*Etcd`)
	// number matches counters, times, ports and pointers. It captures IP addresses.
	number = text.LazyRegexp(`(\d+(?:\.\d+){3}|[\da-f:]*::[\da-f:]*)|\b\d[\w.µ]*`)
	// controllerField captures the error and the controller in a line of the kernel log.
	controllerField = text.LazyRegexp(`^\[talos\] controller failed: (.*) \(controller=([\w.]+)`)
	// controllerPanic captures the same from a panic without that field, which a digest omits if the name is long.
	controllerPanic = text.LazyRegexp(`^\[talos\] controller failed: (controller "([\w.]+)" panicked.*)`)
)

const (
	minControllerFailures = 3
	// transientFailurePeriod is how long a controller may fail because something that it needs is still starting.
	transientFailurePeriod = 30 * time.Second
	// maxControllerRetry exceeds the longest backoff of 90s, plus the time of a slow attempt.
	maxControllerRetry = 4 * time.Minute
)

func checkTalosControllers(d *diagnosis.Diagnosis, found *diagnosis.Report) {
	for _, n := range d.Nodes.Each() {
		for _, f := range controllerFailures(n) {
			if !isAbnormal(d, n, f) {
				continue
			}
			if hasStoppedFailing(d, n, f) {
				reportPastFailure(d, found, n, f)
				continue
			}
			s := found.Add(&controllerFails, n.Name).With("controller", f.Controller).With("count", f.Count)
			s.With("ago", max(time.Second, d.Nodes.Clocks.Since(n, f.Last))).Error = analysis.ShortenError(f.Error)
			s.With("error", s.Error).With("faults", controllerFaults(f))
			s.ConcernsEtcd = etcdController().MatchString(f.Controller)
			if cause := analysis.CauseInError(f.Error); cause == analysis.DiskError || cause == analysis.DiskFull {
				s.Needs = diagnosis.EtcdStorage
			}
			isOptional := clientController().MatchString(f.Controller) || optionalController().MatchString(f.Controller)
			if bootController().MatchString(f.Controller) && !isOptional && !isHarmlessNetworkFailure(n, f) {
				markNeededForBoot(d, s, f.Controller)
			}
		}
	}
}

// controllerFaults splits a list such as "2 errors occurred: * a * b", and removes the numbers that vary between attempts.
func controllerFaults(f cluster.ControllerFailure) (faults []string) {
	for message := range strings.SplitSeq(text.OneLine(f.Error), " * ") {
		if !strings.HasSuffix(message, " occurred:") {
			faults = append(faults, f.Controller+": "+number().ReplaceAllString(message, "$1"))
		}
	}
	return faults
}

// isHarmlessNetworkFailure reports whether a network controller only adds duplicates, or the node has booted despite the
// error. Of several errors, some may be newer than the boot.
func isHarmlessNetworkFailure(n *cluster.Node, f cluster.ControllerFailure) bool {
	count := len(controllerFaults(f))
	beganInBoot := f.First.Sub(n.Kernel.Value.BootedAt) < analysis.StartingLimit && f.First.Before(analysis.Service(n, "kubelet").Since)
	hasSurvivedBoot := count == 1 && beganInBoot && analysis.IsKubeletHealthy(n)
	return strings.HasPrefix(f.Controller, "network.") && (hasSurvivedBoot || strings.Count(f.Error, "file exists") == count)
}

// markNeededForBoot blocks reboots, and makes the symptom the cause of a component that the node has been unable to start.
func markNeededForBoot(d *diagnosis.Diagnosis, s *diagnosis.Symptom, controller string) {
	s.Severity, s.Blocks = diagnosis.Fail, diagnosis.WithBoot
	s.Impact = "After a reboot, {nodes} may be unable to start what this controller manages. Correct the error first."
	var missing string
	switch n := s.FirstNode(); {
	case strings.HasPrefix(controller, "network."):
		return
	case analysis.Service(n, "kubelet").State == "" && n.Services.Known():
		missing, s.Breaks = "the kubelet", diagnosis.LocalKubelet|diagnosis.LocalEtcd
	case !d.Etcd.HasHealthyMember(n) && !analysis.MayHaveLaunchedProcess(n, "etcd"):
		missing, s.Breaks = "etcd", diagnosis.EtcdArguments|diagnosis.LocalEtcd
	case d.Nodes.APIServers.LacksPod(n):
		missing, s.Breaks = "the kube-apiserver", diagnosis.LocalKubelet
	default:
		return
	}
	s.Breaks |= diagnosis.LocalAPIServer | diagnosis.Readiness
	s.Variant, s.Impact = missing, "Talos has not started "+missing+" on {nodes}."
}

// hasStoppedFailing reports whether a controller has recovered, or has missed its next retry.
func hasStoppedFailing(d *diagnosis.Diagnosis, n *cluster.Node, f cluster.ControllerFailure) bool {
	quietTime := d.Nodes.Clocks.Since(n, f.Last)
	if n.FailingControllers.Known() {
		hasRecovered := !f.RecoveredAt.IsZero() && d.Nodes.Clocks.Since(n, f.RecoveredAt) > 0
		return hasRecovered || quietTime > maxControllerRetry
	}
	// The kernel log does not show a recovery. The backoff grows by half, so it is shorter than twice the time so far.
	nextRetry := max(transientFailurePeriod, 2*f.Last.Sub(f.First))
	return quietTime > min(nextRetry, maxControllerRetry)
}

// reportPastFailure adds a note about a controller that failed recently, unless its recovery was observed.
func reportPastFailure(d *diagnosis.Diagnosis, found *diagnosis.Report, n *cluster.Node, f cluster.ControllerFailure) {
	if quietTime := d.Nodes.Clocks.Since(n, f.Last); f.RecoveredAt.IsZero() && quietTime <= maxControllerRetry {
		s := found.Add(&controllerFailed, n.Name).With("controller", f.Controller).With("count", f.Count).With("ago", quietTime)
		s.Error = analysis.ShortenError(f.Error)
	}
}

// isAbnormal reports whether a failure is neither part of a normal start nor the consequence of another failure.
func isAbnormal(d *diagnosis.Diagnosis, n *cluster.Node, f cluster.ControllerFailure) bool {
	if f.Count < minControllerFailures || analysis.IsShuttingDown(n) {
		return false
	}
	isPersistent := f.Last.Sub(f.First) >= transientFailurePeriod
	if clientController().MatchString(f.Controller) {
		return isPersistent && !logline.IsSecondary(f.Error) && hadWorkingDependencies(d, n, f)
	}
	// Talos starts the kubelet once the network and the clock are ready, which a controller may have lacked until then.
	kubelet := analysis.Service(n, "kubelet")
	outlastedBoot := kubelet.State == cluster.ServiceRunning && f.Last.After(kubelet.Since)
	isPartOfBoot := f.First.Sub(n.Kernel.Value.BootedAt) < transientFailurePeriod && !outlastedBoot
	return isPersistent || (!isPartOfBoot && !logline.IsSecondary(f.Error))
}

// hadWorkingDependencies reports whether the kubelet, etcd and the kube-apiserver of a node had completed their start at
// the last failure, and still work. A pod without a status may have started at the first failure.
func hadWorkingDependencies(d *diagnosis.Diagnosis, n *cluster.Node, f cluster.ControllerFailure) bool {
	starts := []time.Time{analysis.Service(n, "kubelet").Since, analysis.Service(n, "etcd").Since, n.StaticPod.Value.StartedAt}
	if !n.StaticPod.Known() {
		starts = append(starts, f.First)
	}
	hasSettled := f.Last.Sub(slices.MaxFunc(starts, time.Time.Compare)) > analysis.StartingLimit
	return hasSettled && analysis.IsKubeletHealthy(n) && d.Etcd.HasHealthyMember(n) && d.Nodes.APIServers.IsServing(n)
}

// controllerFailures returns the failures in the controller log, or else those in the kernel log, which is all that the
// snapshots of earlier releases have.
func controllerFailures(n *cluster.Node) (failures []cluster.ControllerFailure) {
	if n.FailingControllers.Known() {
		return n.FailingControllers.Value
	}
	for _, digest := range n.Digests {
		for _, g := range digest.Groups {
			m := controllerField().FindStringSubmatch(g.Line)
			if m == nil {
				m = controllerPanic().FindStringSubmatch(g.Line)
			}
			if m != nil {
				failures = append(failures, cluster.ControllerFailure{Controller: m[2], Error: m[1], Count: g.Count, First: g.First, Last: g.Last})
			}
		}
	}
	return failures
}
