package analysis

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/health/logline"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// FailureCause is the reason why a service of Talos does not run, or why other members refuse an etcd.
type FailureCause string

// The troubles.
const (
	OtherService       FailureCause = "otherService" // it waits for another service: see AwaitedService
	DiskError          FailureCause = "diskFails"    // the kernel reports errors of the disk or its file system
	DiskFull           FailureCause = "diskFull"
	KernelLimit        FailureCause = "kernelFull" // a limit of the kernel, such as that of mounts, in the words of a full disk
	NoMount            FailureCause = "noMount"    // a directory cannot be mounted into its container
	NoDevice           FailureCause = "noDevice"   // it waits for a device
	NoSettings         FailureCause = "noSettings" // it waits for its configuration
	Killed             FailureCause = "killed"     // it was killed, usually for lack of memory
	NoVolume           FailureCause = "noVolume"   // it waits for a volume of the node's disk
	NoAddress          FailureCause = "noAddress"  // Talos finds no address for it, or the node does not have that
	DNSFailure         FailureCause = "noName"     // a name cannot be looked up, such as that of the registry
	WrongImage         FailureCause = "wrongImage"
	NoImage            FailureCause = "noImage"     // its image cannot be pulled
	NetworkUnreachable FailureCause = "noWay"       // it does not reach another address
	NoContainer        FailureCause = "noContainer" // no container can be started for it
	PortInUse          FailureCause = "portTaken"   // another program has its port
	WrongTime          FailureCause = "wrongTime"   // it finds a certificate too old or too new
	InvalidArgument    FailureCause = "arguments"   // it does not take an argument, or a setting
	UsageOnly          FailureCause = "usage"       // the same, but only how it is used is left of its error
	Outdated           FailureCause = "outdated"    // it is older than the others
	TooManyLearners    FailureCause = "learners"    // it finds more learners in its data than it allows
	DataCorrupt        FailureCause = "dataBroken"  // it cannot go on with its data; that of a snapshot alone it can do without
	DataSuspect        FailureCause = "dataDoubtful"
	RemovedMemberData  FailureCause = "oldData"     // its member was removed, so the others refuse it as long as it has that data
	ForeignClusterData FailureCause = "otherData"   // its data is of another cluster
	BadCertificate     FailureCause = "certificate" // others refuse it
	UnknownAuthority   FailureCause = "authority"   // its certificates are of another authority than the others'
)

// troubles are the words by which Talos, containerd, the kernel and the programs themselves name them (etcd v3.7.4, raft v3.7.0,
// bbolt v1.5.0). The first that fits counts.
var troubles = []struct {
	is    FailureCause
	words *regexp.Regexp
}{
	{DiskError, regexp.MustCompile(`input/output error|read-only file system|structure needs cleaning|mkdir /var: file exists|SIGBUS`)},
	{KernelLimit, regexp.MustCompile(`(mount (src|source)|inotify|fsnotify|/sys/fs/cgroup|bpf).*(no space left on device|too many open files)`)},
	{DiskFull, regexp.MustCompile(`no space left on device`)},
	{Killed, regexp.MustCompile(`exit code 137|signal: killed`)},
	{NoVolume, regexp.MustCompile(`to be mounted`)},
	{NoAddress, regexp.MustCompile(`etcd spec|kubelet spec|nodeIP|cannot assign requested address`)},
	{WrongTime, regexp.MustCompile(`expired or is not yet valid`)},
	{DNSFailure, regexp.MustCompile(`lookup \S+( on \S+)?: `)},
	{WrongImage, regexp.MustCompile(`pull.*(not found|manifest unknown|nauthorized|denied|Forbidden|toomanyrequests)`)},
	{NoImage, regexp.MustCompile(`pull image|failed to pull`)},
	{"", regexp.MustCompile(`dial tcp (127\.0\.0\.1|\[::1\]):`)}, // its own port, so the network is not to blame
	{NetworkUnreachable, regexp.MustCompile(`dial tcp .*(no route to host|timeout|unreachable|reset|refused)`)},
	{NoMount, regexp.MustCompile(`error mounting`)},
	{NoDevice, regexp.MustCompile(`"/dev/.* to exist`)},
	{NoSettings, regexp.MustCompile(`extension service config`)},
	{NoContainer, regexp.MustCompile(`failed to create (shim )?task|failed to start shim`)},
	{PortInUse, regexp.MustCompile(`address already in use`)},
	{InvalidArgument, regexp.MustCompile(`unknown (shorthand )?flag|flag provided but not defined|invalid (boolean )?(value|argument) .* for |` +
		`verifying flags|unknown field|unrecognized feature gate|\] should be `)},
	{UsageOnly, regexp.MustCompile(`Usage:`)},
	{Outdated, regexp.MustCompile(`invalid downgrade`)},
	{TooManyLearners, regexp.MustCompile(`too many learner`)},
	{DataCorrupt, regexp.MustCompile(`Was the raft log corrupted|walpb: crc mismatch|invalid database|checksum error|Page expected to be|` +
		`freepages: failed|already been bootstrapped|find database snapshot file`)},
	{DataSuspect, regexp.MustCompile(`crc mismatch|corrupt|checksum|panic|unexpected EOF|unexpected fault address`)},
	{BadCertificate, regexp.MustCompile(`bad certificate`)},
	{UnknownAuthority, regexp.MustCompile(`signed by unknown authority`)},
	{RemovedMemberData, regexp.MustCompile(`permanently removed from the cluster`)},
	{ForeignClusterData, regexp.MustCompile(`cluster ID mismatch`)},
}

// CauseInError finds the trouble that an error names, "" if it is none of these.
func CauseInError(why string) FailureCause {
	for _, t := range troubles {
		if t.words.MatchString(why) {
			return t.is
		}
	}
	return ""
}

// ServiceFailureCause finds what keeps a service from running by what Talos says of it.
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

// KernelDiskError returns the disk error in the kernel log of a node on which a service is down, or "" if there is none.
func KernelDiskError(n *cluster.Node) string {
	if len(FailingServices(n)) == 0 {
		return ""
	}
	for _, log := range n.Logs {
		if log.Of == cluster.KernelLog && logline.IsDiskError(log.Line) {
			return log.Line
		}
	}
	return ""
}

// EtcdFailureCause finds what keeps a node's etcd from running, also by its log.
func EtcdFailureCause(n *cluster.Node) FailureCause {
	return cmp.Or(ServiceFailureCause(Service(n, "etcd")), CauseInError(n.EtcdError.Value))
}

// going is how Talos begins the message that it will restart a service, with the service's name.
var going = regexp.MustCompile(`^Error running \w+\([^)]*\), going to restart forever: (failed to [a-z ]+:? "[^"]*": |task "[^"]*" failed: )?`)

// HasExitedUnexpectedly reports whether a service has just exited without being told to.
func HasExitedUnexpectedly(s cluster.Service) bool { return going.MatchString(s.Why) }

// FailureMessage is why a service does not run, without its name, so that it is the same for all services with that cause.
func FailureMessage(s cluster.Service) string { return ShortenError(going.ReplaceAllString(s.Why, "")) }

// useless are the parts of an error that do not help: that it is about a service, the prefix of a log line, the address
// of an image whose name is there too, long paths, and the usage of the program.
var useless = regexp.MustCompile(strings.Join([]string{
	`^(Failed to run pre stage|task "[^"]*" failed): `,
	`[IWEF]\d{4} [\d:.]+ +\d+ \S+\] ("command failed" err=)?`,
	`(Head|Get) "[^"]*": `,
	`(?P<before>[ "])/([\w.-]+/){3,}`,
	`\s*Usage:.*`,
}, "|"))

// ShortenError is an error without the parts that do not help. The last log line of a program says more than how it exited. Of
// nested errors, the first says what failed and the last ones why.
func ShortenError(why string) string {
	const longError = 200 // bytes
	why = useless.ReplaceAllString(strings.NewReplacer(`\n`, " ", "\n", " ", `\`, "").Replace(why), "${before}")
	if ended, log, ok := strings.Cut(why, ` (last log "`); ok {
		why = cmp.Or(strings.Trim(log, `") `), ended)
	}
	parts := strings.Split(why, ": ")
	for length := len(why); length > longError && len(parts) > 2; {
		length -= len(parts[1])
		parts = slices.Delete(parts, 1, 2)
	}
	return text.Short(strings.Join(parts, ": "), 2*longError)
}

// healthDelay is how long after a start of etcd Talos may still call it unhealthy, until its next check (measured with Talos's own
// code).
const healthDelay = 45 * time.Second

// IsHealthStale reports whether Talos's only unmet condition is the health of an etcd member that has just started and
// is healthy by now.
func (s *Etcd) IsHealthStale(n *cluster.Node) bool {
	since := Service(n, "etcd").Since
	return s.HasHealthyMember(n) && !since.IsZero() && s.Clocks.Since(n, since) < healthDelay && OnlyUnmetConditions(n, "services: etcd")
}

// OnlyUnmetConditions reports whether each condition which Talos misses has one of the words.
func OnlyUnmetConditions(n *cluster.Node, words ...string) bool {
	isOther := func(unmet string) bool {
		return !slices.ContainsFunc(words, func(word string) bool { return strings.Contains(unmet, word) })
	}
	return len(n.Stage.Value.Unmet) > 0 && !slices.ContainsFunc(n.Stage.Value.Unmet, isOther)
}

// LacksOnlyRoute reports whether Talos misses nothing on a node but a default route, without which etcd and the kubelet run
// (services/etcd.go and services/kubelet.go in v1.14.1 internal/app/machined/pkg/system).
func LacksOnlyRoute(n *cluster.Node) bool {
	return OnlyUnmetConditions(n, "waiting on: connectivity") && (Service(n, "etcd").State == "Running" || Service(n, "kubelet").State == "Running")
}

// IsReady reports whether Talos calls a node ready, or would if that had a default route.
func IsReady(n *cluster.Node) bool {
	return n.Stage.Value.Ready && n.Stage.Value.Stage == "running" || LacksOnlyRoute(n)
}

// HasStarted reports whether a service has run since its node booted. While the boot hangs, Talos does not even list the
// services that it has not begun to start.
func HasStarted(n *cluster.Node, id string) bool {
	s := Service(n, id)
	isUnlisted := s.State == "" && n.Services.Known() && n.Stage.Value.Stage == "booting"
	return !isUnlisted && HasRun(s)
}
