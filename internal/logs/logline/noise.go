package logline

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

const (
	// settleTime is how long a component and its clients log errors before and after a restart.
	settleTime = 3 * time.Minute
	// assumedStartupTime applies if the logs no longer show when a node became ready.
	assumedStartupTime = 2 * time.Minute
	// maxRebootTime is the longest ordinary downtime or startup of a node. Server firmware can take several minutes.
	maxRebootTime = 10 * time.Minute
	// ManyPodRestarts is the restart count of a static pod that reboots do not explain. Each reboot adds one.
	ManyPodRestarts = 10
)

// CoreServices are the Talos services whose restart moves the VIP.
var CoreServices = []string{"etcd", "kubelet"}

// isHarmless reports whether healthy nodes also log a warning or an error.
var isHarmless = matchAny(
	`TPM device is not available`,
	`Running http and grpc server on single port`,
	`(^|[^r] )ID mismatch`, // etcd, about a former learner
	`audit: rate limit exceeded`,
	`callbacks suppressed`,
	`Power-on or device reset occurred`, // a Longhorn volume attaches
	`supports timestamps until 2038`,
	`Error while dialing: .*operation was canceled`, // kube-apiserver closes a spare etcd connection
	`^Skipping API .* no resources`,
	`^Resetting endpoints for master service`,
	`unable to encode watch object.*stream closed`,
	`try to find container.*not found`,  // the kubelet deletes a container twice
	`processRPC failed to write status`, // a client of etcd exits
	`^Terminating all watchers`,
	`missing content for (CA bundle|serving cert)`, // Talos rewrites the certificates
	`a mirror pod`,
	`Nameserver limits`, `RuntimeConfig from runtime service failed`,
	`Failed to get (status for pod|system container stats)`,
	`initializing dynamic plugin prober`, `Failed to set rlimit`, `checkpoint is not found`, `no imagefs label`, // at every start
	`rejecting promote learner`, `can only promote a learner`, // Talos retries until a joining member has caught up
	`may not have completed yet`,
	`cleaning up after shim disconnected`,
)

// matchAny returns a function that reports whether a line matches any of the regular expressions. That is much faster
// than one alternation, because package regexp can search for the literal prefix of each expression.
func matchAny(expressions ...string) func(line string) bool {
	var patterns []func() *regexp.Regexp
	for _, expression := range expressions {
		patterns = append(patterns, text.LazyRegexp(expression))
	}
	return func(line string) bool {
		for _, pattern := range patterns {
			if pattern().MatchString(line) {
				return true
			}
		}
		return false
	}
}

// period is a closed time interval on the nodes' clocks.
type period struct{ from, to time.Time }

func (p period) contains(t time.Time) bool { return !t.Before(p.from) && !t.After(p.to) }

func periodAround(t time.Time) period { return period{from: t.Add(-settleTime), to: t.Add(settleTime)} }

// NoiseFilter removes the log messages that are harmless, or that only accompanied a restart.
type NoiseFilter struct {
	// startups holds the period from the boot of each node until the node first became ready.
	startups map[*cluster.Node]period
	// restarts are the periods around successful boots and requested restarts, in which all nodes log errors. outages
	// also cover the time in which a node was down, when the other nodes log secondary errors.
	restarts, outages []period
}

// NewNoiseFilter returns the filter for the nodes of a snapshot.
func NewNoiseFilter(snap *cluster.Snapshot) *NoiseFilter {
	f := &NoiseFilter{startups: map[*cluster.Node]period{}}
	for _, n := range snap.Each() {
		startup, hasStarted := findStartup(n)
		if hasStarted {
			f.startups[n] = startup
		}
		if !isHealthy(n) {
			continue
		}
		f.restarts = append(f.restarts, requestedRestarts(n)...)
		if !hasStarted {
			continue
		}
		// A node can wait for days before it joins the cluster, and affects the other nodes only then.
		from := slices.MaxFunc([]time.Time{startup.from, startup.to.Add(-maxRebootTime)}, time.Time.Compare)
		f.restarts = append(f.restarts, period{from: from.Add(-time.Minute), to: startup.to.Add(settleTime)})
		f.outages = append(f.outages, period{from: from.Add(-maxRebootTime), to: startup.to.Add(settleTime)})
		f.restarts = append(f.restarts, downtimes(snap, n, startup)...)
	}
	f.restarts, f.outages = merge(f.restarts), merge(slices.Concat(f.outages, f.restarts))
	return f
}

// DropNoise removes the noise from all digests of a collected snapshot, and limits their size. It also removes the
// digests of unreachable nodes, and marks a kernel log that does not reach back to the boot as truncated.
func DropNoise(snap *cluster.Snapshot) {
	for _, n := range snap.Each() {
		if !n.Reachable.Known() {
			n.Digests = nil
		}
		n.Digests = slices.Clone(n.Digests) // earlier readings share the list
		for i, d := range n.Digests {
			if d.Log == cluster.KernelLog && n.Kernel.Known() && d.From.Sub(n.Kernel.Value.BootedAt) > time.Minute {
				n.Digests[i].Truncated = true
			}
		}
	}
	dropMessagesOfHealthyPrograms(snap)
	filter := NewNoiseFilter(snap)
	for _, n := range snap.Each() {
		for i, d := range n.Digests {
			d.Groups = filter.Groups(n, d)
			n.Digests[i] = limitGroups(d, maxGroups)
		}
	}
}

// dropMessagesOfHealthyPrograms keeps only the frequent errors of a healthy program, and the messages that a failing
// instance also logs. Those messages show which errors of the failing instance are unrelated to its failure.
func dropMessagesOfHealthyPrograms(snap *cluster.Snapshot) {
	type message struct{ log, key string }
	isLoggedWhileFailing := map[message]bool{}
	for _, n := range snap.Each() {
		for _, d := range n.Digests {
			if d.Healthy || isHealthy(n) {
				continue
			}
			for _, g := range d.Groups {
				isLoggedWhileFailing[message{log: d.Log, key: g.Key}] = true
			}
		}
	}
	for _, n := range snap.Each() {
		for i, d := range n.Digests {
			if !d.Healthy {
				continue
			}
			n.Digests[i].Groups = slices.DeleteFunc(slices.Clone(d.Groups), func(g cluster.LogGroup) bool {
				isFrequentError := g.Count >= ManyErrors && g.Level != cluster.LogWarning && !g.Secondary
				return !isFrequentError && !isLoggedWhileFailing[message{log: d.Log, key: g.Key}]
			})
		}
	}
}

// Groups returns the groups of a node's digest without the noise, in the order of their first occurrence. A node that is
// unhealthy now keeps all messages but those of its own successful startup.
func (f *NoiseFilter) Groups(n *cluster.Node, d cluster.LogDigest) (groups []cluster.LogGroup) {
	for _, g := range d.Groups {
		var noisy []period
		if startup, hasStarted := f.startups[n]; hasStarted {
			noisy = append(noisy, period{from: startup.from.Add(-time.Minute), to: startup.to})
		}
		isFromKernel := d.Log == cluster.KernelLog && !IsFromTalos(g.Line)
		isWorking := isHealthy(n) || (d.Log == "etcd" && n.APIServer.Value.Status == 200) // /readyz checks etcd
		switch {
		case isHarmless(g.Line):
			continue
		case isFromKernel && (IsDiskError(g.Line) || IsResetReason(g.Line)), slowDisk().MatchString(g.Line):
			noisy = nil
		case strings.Contains(g.Line, "no suitable node IP") && len(n.NodeIPs.Value) > 0: // Talos logs it until DHCP completes
			noisy = append(noisy, period{to: n.Kernel.Value.BootedAt.Add(time.Minute)})
		case isFromKernel, !isWorking, g.Level == cluster.LogFatal && !g.Secondary:
		case g.Secondary:
			noisy = merge(append(noisy, f.outages...))
		default:
			noisy = merge(append(noisy, f.restarts...))
		}
		if g = withoutBursts(g, noisy); g.Count > 0 {
			groups = append(groups, g)
		}
	}
	slices.SortStableFunc(groups, func(a, b cluster.LogGroup) int { return a.First.Compare(b.First) })
	return groups
}

// IsDuringRestart reports whether a boot or a requested restart explains an event at the given time.
func (f *NoiseFilter) IsDuringRestart(t time.Time) bool {
	return slices.ContainsFunc(f.outages, func(p period) bool { return p.contains(t) })
}

// findStartup returns the period from a node's boot until it became ready.
// ok is false if there is no proof that the node became ready.
func findStartup(n *cluster.Node) (startup period, ok bool) {
	startup.from = n.Kernel.Value.BootedAt
	for _, d := range n.Digests {
		// In a truncated log, the first ready message can be the end of an outage. A ready etcd does not prove a ready node.
		isProof := !d.Truncated && (isHealthy(n) || d.Log == cluster.KernelLog)
		if isProof && d.ReadyAt.After(startup.from) && d.ReadyAt.After(startup.to) {
			startup.to = d.ReadyAt
		}
	}
	if startup.to.IsZero() && isHealthy(n) {
		startup.to = startup.from.Add(assumedStartupTime)
	}
	return startup, n.Kernel.Known() && !startup.to.IsZero()
}

func isHealthy(n *cluster.Node) bool {
	isFailing := func(s cluster.Service) bool { return s.HealthKnown && !s.Healthy }
	return n.Stage.Value.Ready && !isKubeAPIServerFailing(n) && !slices.ContainsFunc(n.Services.Value, isFailing)
}

func isKubeAPIServerFailing(n *cluster.Node) bool {
	if n.StaticPod.Reason == cluster.Absent { // the status of a running pod can be missing too
		return n.Type.Value != cluster.TypeWorker && n.APIServer.Value.Reason == cluster.Refused
	}
	return n.StaticPod.Known() && !n.StaticPod.Value.Ready
}

// requestedRestarts returns the periods around the starts of a node's control plane components that did not follow a failure.
func requestedRestarts(n *cluster.Node) (all []period) {
	if pod := n.StaticPod.Value; !pod.StartedAt.IsZero() && pod.Ended.ExitCode == 0 && pod.Restarts < ManyPodRestarts {
		all = append(all, periodAround(pod.StartedAt))
	}
	for _, service := range n.Services.Value {
		followsExit := slices.ContainsFunc(service.EndedAt.List(), periodAround(service.Since).contains)
		if slices.Contains(CoreServices, service.ID) && !service.Since.IsZero() && !followsExit {
			all = append(all, periodAround(service.Since))
		}
	}
	return all
}

// downtimes returns the periods in which other etcd members could not reach a node until its last boot. If a drill
// caused that boot, the earlier periods count as earlier rounds, because a node reports only its last boot.
func downtimes(snap *cluster.Snapshot, n *cluster.Node, startup period) (all []period) {
	for _, peer := range snap.Each() {
		for _, event := range peer.Past.Value {
			isBeforeBoot := event.What == cluster.PeerLost && event.Of == n.Etcd.Value.MemberID && event.To.Before(startup.to.Add(settleTime))
			if isBeforeBoot && (n.Drilled || event.To.After(startup.from.Add(-maxRebootTime))) {
				all = append(all, period{from: event.From.Add(-settleTime), to: event.To.Add(settleTime)})
			}
		}
	}
	return all
}

// merge joins overlapping periods.
func merge(periods []period) (merged []period) {
	slices.SortFunc(periods, func(a, b period) int { return a.from.Compare(b.from) })
	for _, p := range periods {
		last := len(merged) - 1
		switch {
		case last < 0 || p.from.After(merged[last].to):
			merged = append(merged, p)
		case p.to.After(merged[last].to):
			merged[last].to = p.to
		}
	}
	return merged
}

// withoutBursts removes the bursts that lie entirely within one of the periods.
func withoutBursts(g cluster.LogGroup, periods []period) cluster.LogGroup {
	bursts := g.Bursts
	if len(bursts) == 0 {
		return g
	}
	lineAt := cmp.Or(g.LineAt, g.Last)
	g.Bursts, g.First, g.Last = nil, time.Time{}, time.Time{}
	for _, b := range bursts {
		if slices.ContainsFunc(periods, func(p period) bool { return p.contains(b.From) && p.contains(b.To) }) {
			g.Count -= b.Count
			continue
		}
		g.Bursts = append(g.Bursts, b)
		g.First, g.Last = g.Bursts[0].From, b.To
	}
	if !lineAt.Equal(g.Last) {
		g.LineAt = lineAt
	}
	return g
}
