package evidence

import (
	"regexp"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/logs/logline"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// Source selects the log messages that can explain the failure of a component.
type Source struct {
	// logs names the component's own logs, the most relevant first.
	logs []string
	// mention matches the messages about the component in the logs of mentionedIn.
	mention     func() *regexp.Regexp
	mentionedIn []string
	// isAnyService makes the log of every Talos service relevant.
	isAnyService bool
	// isAlwaysRelevant keeps the messages that other nodes also log.
	isAlwaysRelevant bool
}

var kernelLog = []string{cluster.KernelLog}

// Each source selects the log lines about one component.
var (
	Etcd         = &Source{logs: []string{"etcd"}, mentionedIn: kernelLog, mention: text.LazyRegexp(`\betcd|error adding member`)}
	EtcdImage    = &Source{mentionedIn: kernelLog, mention: text.LazyRegexp(`(failed to pull image |fetch failed.* image=)\S*etcd`)}
	KubeletImage = &Source{mentionedIn: kernelLog, mention: text.LazyRegexp(`/kubelet:`)}
	SlowDisk     = &Source{mentionedIn: []string{"etcd"}, mention: text.LazyRegexp(logline.SlowDiskPattern)}
	Kubelet      = &Source{
		logs: []string{"kubelet", "cri"}, mentionedIn: kernelLog,
		mention: text.LazyRegexp(`\(kubelet\)|/kubelet:|containerd|k8s\.(Kubelet(Service|Spec)|NodeIP|NodeApply)Controller|` + runtimeCrashPattern),
	}
	APIServer    = StaticPod("kube-apiserver")
	PodStatus    = &Source{mentionedIn: kernelLog, mention: text.LazyRegexp(`KubeletStaticPodController`)}
	Certificates = &Source{mentionedIn: kernelLog, mention: text.LazyRegexp(`secrets\.\w*Controller`)}
	VIP          = &Source{mentionedIn: kernelLog, isAlwaysRelevant: true, mention: text.LazyRegexp(`network\.Operator\w*Controller|shared IP`)}
	Time         = &Source{mentionedIn: kernelLog, mention: text.LazyRegexp(`time\.SyncController|time query`)}
	Disk         = &Source{mentionedIn: kernelLog, mention: text.LazyRegexp(logline.DiskErrorPattern)}
	OutOfMemory  = &Source{mentionedIn: kernelLog, mention: text.LazyRegexp(`^Out of memory`)} // not the limit of a cgroup
	Reset        = &Source{mentionedIn: kernelLog, isAlwaysRelevant: true, mention: text.LazyRegexp(logline.ResetReasonPattern)}
	Network      = &Source{mentionedIn: kernelLog, mention: text.LazyRegexp(networkFaultPattern + `|network\.(Link|Address|Route)\w*Controller`)}
	// Boot covers whatever keeps a node from starting or stopping its services.
	Boot = &Source{isAnyService: true, mentionedIn: kernelLog, mention: text.LazyRegexp(`^\[talos\] |` + pullFailurePattern)}
)

// StaticPod returns the source for a control plane pod, such as kube-scheduler.
func StaticPod(name string) *Source {
	const anyPod = `|[sS]andbox|read pods from URL|k8s\.(Render|ControlPlane)\w*Controller|secrets\.\w*Controller|` + runtimeCrashPattern
	return &Source{logs: []string{name}, mentionedIn: []string{"kubelet", cluster.KernelLog}, mention: text.LazyRegexp(name + anyPod)}
}

const pullFailurePattern = `failed to pull image|fetch failed`

// runtimeCrashPattern matches the Talos message about an exit of the container runtime, which stops all containers.
const runtimeCrashPattern = `service\[cri\].*going to restart forever`

// networkFaultPattern matches the kernel's messages about a NIC, a bond or the connection tracking table.
const networkFaultPattern = `(?i:link (is|status definitely) down)|nf_conntrack|NETDEV WATCHDOG|Hardware Unit Hang|neighbor table overflow`

// MainLog returns the name of the first log to read.
func (s *Source) MainLog() string { return slices.Concat(s.logs, s.mentionedIn)[0] }

// rank returns the position of the group's log in the source, or -1 if the message is not about the component.
func (s *Source) rank(g Group) int {
	if i := slices.Index(s.logs, g.Log); i >= 0 {
		return i
	}
	if s.isAnyService && g.Log != cluster.KernelLog && !strings.HasPrefix(g.Log, "kube-") {
		return 0
	}
	// The other components report timeouts and refused connections because of the failure.
	isConsequence := g.Secondary && len(s.logs) > 0
	if !isConsequence && s.isMentionedIn(g) {
		return len(s.logs)
	}
	return -1
}

func (s *Source) isMentionedIn(g Group) bool {
	return slices.Contains(s.mentionedIn, g.Log) && s.mention().MatchString(g.Line)
}

// PreventsStart reports whether a selected message shows that the component cannot start.
func (s *Source) PreventsStart(g Group) bool {
	isKubeletOnPod := g.Log == "kubelet" && strings.HasPrefix(s.MainLog(), "kube-") && g.Count >= repeatedErrors
	return !g.Secondary && (g.isCritical() || isKubeletOnPod || analysis.CauseInError(g.Line) != "")
}
