package analysis

import (
	"cmp"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// FailureCause is the reason why a Talos service is not running, or why other members reject an etcd member.
type FailureCause string

// These are the possible values of [FailureCause].
const (
	OtherService       FailureCause = "otherService" // the service is waiting for another service (see AwaitedService)
	DiskError          FailureCause = "diskFails"    // the disk or its file system reports errors
	DiskFull           FailureCause = "diskFull"
	KernelLimit        FailureCause = "kernelFull" // a kernel limit, such as the number of mounts, is reported as a full disk
	NoMount            FailureCause = "noMount"    // a directory cannot be mounted into the container
	NoDevice           FailureCause = "noDevice"   // the service is waiting for a device
	NoSettings         FailureCause = "noSettings" // the service is waiting for its configuration
	OutOfMemory        FailureCause = "outOfMemory"
	NoVolume           FailureCause = "noVolume"  // the service is waiting for a volume
	NoAddress          FailureCause = "noAddress" // Talos finds no address for the service, or the node lacks the address
	DNSFailure         FailureCause = "noName"    // a DNS name, such as the registry's, cannot be resolved
	WrongImage         FailureCause = "wrongImage"
	BrokenImage        FailureCause = "brokenImage" // the local copy of the image is damaged, or is for another CPU architecture
	NoImage            FailureCause = "noImage"     // the image cannot be pulled
	NetworkUnreachable FailureCause = "noWay"       // a remote address is unreachable
	PeersUnreachable   FailureCause = "noPeers"     // a new etcd member cannot reach the existing members
	NoContainer        FailureCause = "noContainer" // the container cannot be started
	PortInUse          FailureCause = "portTaken"   // another process is using the port
	WrongTime          FailureCause = "wrongTime"   // a certificate has expired or is not yet valid
	InvalidArgument    FailureCause = "arguments"   // an argument or setting is rejected
	UsageOnly          FailureCause = "usage"       // an argument is rejected, but the log shows only the usage text
	Outdated           FailureCause = "outdated"    // the member's etcd version is older than the cluster's
	TooManyLearners    FailureCause = "learners"    // the data has more learners than etcd allows
	DataCorrupt        FailureCause = "dataBroken"  // etcd cannot start with its data; a broken Raft snapshot alone is not fatal
	DataSuspect        FailureCause = "dataDoubtful"
	RemovedMemberData  FailureCause = "oldData"     // the member was removed, and is rejected while it has its old data
	ForeignClusterData FailureCause = "otherData"   // the data belongs to another cluster
	BadCertificate     FailureCause = "certificate" // peers reject the member's certificate
	UnknownAuthority   FailureCause = "authority"   // the certificates are from a different CA than the peers'
)

// causePatterns maps the error messages of Talos, containerd, the kernel and the services (etcd v3.7.4, raft
// v3.7.0, bbolt v1.5.0) to failure causes. The first match wins.
var causePatterns = []struct {
	is    FailureCause
	words *regexp.Regexp
}{
	{DiskError, regexp.MustCompile(`input/output error|read-only file system|structure needs cleaning|SIGBUS`)},
	{KernelLimit, regexp.MustCompile(`(mount (src|source)|inotify|fsnotify|/sys/fs/cgroup|bpf).*(no space left on device|too many open files)`)},
	{DiskFull, regexp.MustCompile(`no space left on device`)},
	{OutOfMemory, regexp.MustCompile(`(?i)out of memory|oom-kill`)},
	{NoVolume, regexp.MustCompile(`to be mounted`)},
	{NoAddress, regexp.MustCompile(`etcd spec|kubelet spec|nodeIP|cannot assign requested address`)},
	{WrongTime, regexp.MustCompile(`expired or is not yet valid`)},
	{DNSFailure, regexp.MustCompile(`lookup \S+( on \S+)?: `)},
	{WrongImage, regexp.MustCompile(`pull.*(not found|manifest unknown|nauthorized|denied|Forbidden|toomanyrequests)`)},
	{NoImage, regexp.MustCompile(`pull image|failed to pull`)},
	{"", regexp.MustCompile(`dial tcp (127\.0\.0\.1|\[::1\]):`)}, // a loopback address, so the network is not the cause
	{NetworkUnreachable, regexp.MustCompile(`dial tcp .*(no route to host|timeout|unreachable|reset|refused)`)},
	{PeersUnreachable, regexp.MustCompile(`cannot fetch cluster info from peer urls`)},
	{BrokenImage, regexp.MustCompile(`exec format error`)},
	{NoMount, regexp.MustCompile(`error mounting .* to rootfs`)},
	{NoDevice, regexp.MustCompile(`"/dev/.* to exist`)},
	{NoSettings, regexp.MustCompile(`extension service config`)},
	{NoContainer, regexp.MustCompile(`failed to create (shim )?task|failed to start shim`)},
	{PortInUse, regexp.MustCompile(`address already in use`)},
	{InvalidArgument, regexp.MustCompile(`unknown (shorthand )?flag|flag provided but not defined|invalid (boolean )?(value|argument) .* for |` +
		`verify(ing)? flags|unknown field|unrecognized feature gate|\] should be `)},
	{UsageOnly, regexp.MustCompile(`Usage:`)},
	{Outdated, regexp.MustCompile(`invalid downgrade|version \\?"3\.\d+\.\d+\\?" is not supported`)},
	{TooManyLearners, regexp.MustCompile(`membership: too many learner`)}, // the error of a rejected join starts with "etcdserver:"
	{DataCorrupt, regexp.MustCompile(`Was the raft log corrupted|walpb: crc mismatch|invalid database|checksum error|Page expected to be|` +
		`freepages: failed|already been bootstrapped|find database snapshot file`)},
	{DataSuspect, regexp.MustCompile(`crc mismatch|corrupt|checksum|panic|unexpected EOF|unexpected fault address`)},
	{BadCertificate, regexp.MustCompile(`bad certificate`)},
	{UnknownAuthority, regexp.MustCompile(`signed by unknown authority`)},
	{RemovedMemberData, regexp.MustCompile(`permanently removed from the cluster`)},
	{ForeignClusterData, regexp.MustCompile(`cluster ID mismatch`)},
}

// CauseInError returns the failure cause that an error message indicates, or "" if no pattern matches.
func CauseInError(why string) FailureCause {
	why = withoutLogOfKilledProcess(why)
	for _, t := range causePatterns {
		if t.words.MatchString(why) {
			return t.is
		}
	}
	return ""
}

// timedOutAddress matches a connection that got no response. The host has no characters that are special in a template.
var timedOutAddress = text.LazyRegexp(`(?:dial (?:tcp|udp) |udp \S+->)\[?([\w.:-]+)\]?:(\d+): (?:i/o timeout|connect: (?:connection timed out|no route))`)

// TimedOutTarget returns the remote end of a connection that timed out, as in "port 2380 of 192.0.2.1". It returns "" if the
// error message is about anything else.
func TimedOutTarget(message string) string {
	match := timedOutAddress().FindStringSubmatch(message)
	if match == nil {
		return ""
	}
	if addr, _ := netip.ParseAddr(match[1]); addr.IsLoopback() {
		return ""
	}
	return "port " + match[2] + " of " + match[1]
}

// KilledStatus is the status that Talos reports for a process that received SIGKILL.
const KilledStatus = "exit code 137"

// withoutLogOfKilledProcess removes the last log line, which Talos 1.12 and later append to an exit code. A process that
// was killed could not log the reason.
func withoutLogOfKilledProcess(why string) string {
	if before, _, wasKilled := strings.Cut(why, KilledStatus+" (last log"); wasKilled {
		return before + KilledStatus
	}
	return why
}

// ServiceFailureCause returns the failure cause that Talos's last message about a service indicates.
func ServiceFailureCause(s cluster.Service) FailureCause {
	if AwaitedService(s) != "" {
		return OtherService
	}
	return CauseInError(s.Why)
}

// StorageError returns the error of a service that failed to read or write its files.
func StorageError(n *cluster.Node) (message string, failed bool) {
	for _, s := range FailingServices(n) {
		switch {
		case ServiceFailureCause(s) == DiskError:
			return FailureMessage(s), true
		case s.ID == "etcd" && CauseInError(n.EtcdError.Value) == DiskError:
			return ShortenError(n.EtcdError.Value), true
		}
	}
	return "", false
}

// bareStatus matches the Talos messages that state only that a service has exited or is waiting.
var bareStatus = regexp.MustCompile(`^(exit (code|status) \d+|signal: \w+|Waiting for.*|Runner .* exited without error.*)?$`)

// IsError reports whether a message tells why a service is down, and not only that it is down.
func IsError(message string) bool { return !bareStatus.MatchString(message) }

// EtcdFailureCause returns the reason why the node's etcd is not running, from the service status or else the
// etcd log.
func EtcdFailureCause(n *cluster.Node) FailureCause {
	return cmp.Or(ServiceFailureCause(Service(n, "etcd")), CauseInError(n.EtcdError.Value))
}

// restartPrefix matches the start of the Talos message that announces a service restart, including the
// service name.
var restartPrefix = regexp.MustCompile(`^Error running \w+\([^)]*\), going to restart forever: (failed to [a-z ]+:? "[^"]*": |task "[^"]*" failed: )?`)

// HasExitedUnexpectedly reports whether a service has just exited and Talos is about to restart it.
func HasExitedUnexpectedly(s cluster.Service) bool { return restartPrefix.MatchString(s.Why) }

// FailureMessage returns the reason why a service is not running. It omits the service name, so that services
// with the same cause have the same message.
func FailureMessage(s cluster.Service) string {
	return ShortenError(restartPrefix.ReplaceAllString(s.Why, ""))
}

// errorNoise matches the unhelpful parts of an error: the steps of a normal start or stop, the service prefix, the log
// line header, the URL of an image that is also named, long paths, and usage text.
var errorNoise = regexp.MustCompile(strings.Join([]string{
	`^(Running pre state|Creating service runner|Starting service|Sending SIG|Service finished).*`,
	`^(Failed to run pre stage|task "[^"]*" failed): `,
	`[IWEF]\d{4} [\d:.]+ +\d+ \S+\] ("command failed" err=)?`,
	`^1 error occurred: \* `,
	`(Head|Get) "[^"]*": `,
	`(?P<before>[ "])/([\w.-]+/){3,}`,
	`\s*Usage:.*`,
}, "|"))

// ShortenError removes the unhelpful parts of an error message. It prefers a program's last log line to its
// exit status. A long chain of wrapped errors is reduced to the outermost error, which names the operation,
// and the innermost errors, which name the cause.
func ShortenError(why string) string {
	const longError = 200 // bytes
	why = withoutLogOfKilledProcess(why)
	why = errorNoise.ReplaceAllString(strings.NewReplacer(`\n`, " ", "\n", " ", `\`, "").Replace(why), "${before}")
	if ended, log, ok := strings.Cut(why, ` (last log "`); ok {
		why = cmp.Or(strings.Trim(log, `") `), ended)
	}
	parts := strings.Split(why, ": ")
	for length := len(why); length > longError && len(parts) > 2; {
		length -= len(parts[1])
		parts = slices.Delete(parts, 1, 2)
	}
	return text.Truncate(strings.Join(parts, ": "), 2*longError)
}

// HasJustLogged reports whether one of the node's logs has had a message with the text in the last minute.
func (s *Nodes) HasJustLogged(n *cluster.Node, message string) bool {
	for _, digest := range n.Digests {
		for _, g := range digest.Groups {
			if strings.Contains(ShortenError(g.Line), message) && s.Clocks.Since(n, g.Last) < time.Minute {
				return true
			}
		}
	}
	return false
}

// healthDelay is how long Talos may still report etcd as unhealthy after etcd starts, because the next health
// check has not run yet (measured with Talos's own code).
const healthDelay = 45 * time.Second

// IsServiceHealthStale reports whether Talos's only unmet condition is the health of an etcd member that has just started and
// is healthy by now.
func (s *Etcd) IsServiceHealthStale(n *cluster.Node) bool {
	since := Service(n, "etcd").Since
	return s.HasHealthyMember(n) && !since.IsZero() && s.Clocks.Since(n, since) < healthDelay && HasOnlyUnmetConditions(n, AwaitsService("etcd"))
}

// LacksOnlyDefaultRoute reports whether a missing default route is the node's only unmet condition. etcd and the
// kubelet run without a default route (services/etcd.go and services/kubelet.go in v1.14.1
// internal/app/machined/pkg/system).
func LacksOnlyDefaultRoute(n *cluster.Node) bool {
	return HasOnlyUnmetConditions(n, Mentions("waiting on: connectivity")) &&
		(Service(n, "etcd").State == cluster.ServiceRunning || Service(n, "kubelet").State == cluster.ServiceRunning)
}

// IsReady reports whether Talos considers the node ready, or would if the node had a default route.
func IsReady(n *cluster.Node) bool {
	return (n.Stage.Value.Ready && n.Stage.Value.Stage == cluster.StageRunning) || LacksOnlyDefaultRoute(n)
}

// HasServiceStarted reports whether the service has run since its node booted. During a boot, Talos does not list
// the services that it has not yet begun to start.
func HasServiceStarted(n *cluster.Node, id string) bool {
	return !IsServiceUnlisted(n, id) && HasRun(Service(n, id))
}

// MayHaveLaunchedProcess reports whether Talos may have launched the process of a service. A service has no log before that.
// Unlike HasServiceStarted, MayHaveLaunchedProcess is false for a service whose preparation failed, and for an etcd that is waiting
// to join a cluster.
func MayHaveLaunchedProcess(n *cluster.Node, id string) bool {
	s := Service(n, id)
	isUnprepared := strings.HasPrefix(s.Why, "Failed to run pre stage") || (id == "etcd" && s.State == cluster.ServicePreparing)
	return HasServiceStarted(n, id) && (s.EndedAt != "" || !isUnprepared)
}

// IsServiceUnlisted reports whether Talos has not created a service that the node needs. Either the boot has not reached
// the service, or Talos cannot render its configuration.
func IsServiceUnlisted(n *cluster.Node, id string) bool {
	isAwaited := n.Stage.Value.Stage == cluster.StageBooting || IsServiceStopped(n, id)
	return Service(n, id).State == "" && n.Services.Known() && isAwaited
}

// HasEtcdNeverRun reports whether etcd is known not to have run on any node since that node booted. Talos does not
// report whether etcd ran before the boot.
func (s *Nodes) HasEtcdNeverRun() bool {
	mayHaveRun := func(n *cluster.Node) bool { return MayHaveLaunchedProcess(n, "etcd") || n.LatestEtcd().Known() }
	return len(s.nodes) > 0 && s.Count(mayHaveRun) == 0
}
