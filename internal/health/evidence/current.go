package evidence

import (
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/logs/logline"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// ongoingWindow is the age up to which a message counts as still occurring. It covers the longest restart
// backoff of a container, which is five minutes.
const ongoingWindow = 6 * time.Minute

// isCurrent reports whether an unmerged group still repeats, or may have been logged when the failure began.
// untilLogEnd is the time from its last message to the end of its log.
func (l *Logs) isCurrent(n *cluster.Node, g Group, untilLogEnd time.Duration) bool {
	age := l.snapshot.TakenAt.Sub(g.Last)
	switch {
	case g.Level == cluster.LogFatal && g.Log == "kubelet" && analysis.IsKubeletHealthy(n):
		return false
	case g.Last.IsZero():
		return true
	case g.Log == cluster.KernelLog:
		return isCurrentInKernelLog(n, g, age)
	case g.isFromKubernetes():
		return isCurrentInKubernetesLog(n, g, age, untilLogEnd)
	default:
		precedesExit := analysis.IsServiceStopped(n, g.Log) && untilLogEnd < time.Minute
		return precedesExit || age < ongoingWindow
	}
}

func isCurrentInKernelLog(n *cluster.Node, g Group, age time.Duration) bool {
	// A Talos controller retries, so its error repeats for as long as it applies. Many fail until the network is up.
	if strings.Contains(g.Line, "controller=") {
		endedWithBoot := g.Last.Sub(n.BootTime.Value) < time.Minute && age > time.Minute
		return age < ongoingWindow && !endedWithBoot
	}
	// A node that is not ready may have been stuck since a message that Talos or the kernel logs only once.
	isLoggedOnce := g.isCritical() || (n.Stage.Value.Stage != cluster.StageRunning && logline.IsFromTalos(g.Line))
	return age < ongoingWindow || (isLoggedOnce && !analysis.IsReady(n)) || logline.IsResetReason(g.Line)
}

// isCurrentInKubernetesLog accepts only a message that is fatal, repeats or ends the log.
func isCurrentInKubernetesLog(n *cluster.Node, g Group, age, untilLogEnd time.Duration) bool {
	const (
		restartDelay = 10 * time.Second // Talos restarts the kubelet after 5s
		pollInterval = 20 * time.Second
		retryDelay   = 150 * time.Second // the kubelet retries a failed mount every two minutes
	)
	for _, pod := range n.StaticPods.Value {
		// The kubelet keeps retrying the old pod until it polls the manifests.
		changed := localTime(n, pod.ChangedAt)
		predatesChange := g.Last.Before(changed) || (g.First.Before(changed) && g.Last.Before(changed.Add(pollInterval)))
		if strings.Contains(g.Log+g.Line, pod.Name) && predatesChange {
			return false
		}
	}
	if g.Level == cluster.LogFatal {
		return g.Log != "kubelet" || untilLogEnd < restartDelay
	}
	if g.Log == "kubelet" && g.Last.Before(localTime(n, analysis.Service(n, "kubelet").Since).Add(-restartDelay)) { // from an earlier process
		return false
	}
	repeats := g.Last.Sub(g.First) > time.Second && untilLogEnd < retryDelay
	if g.Secondary { // clients reconnect within 30s
		repeats = repeats && untilLogEnd < 30*time.Second
	}
	endsLog := g.Level == cluster.LogError && untilLogEnd < time.Second
	return age < ongoingWindow && (repeats || endsLog)
}
