package diagnosis

import (
	"cmp"
	"slices"

	"github.com/vipctl/vipctl/internal/health/analysis"
)

// Step templates that many fixes share.
const (
	EditConfig     = "$ talosctl -n {each} edit machineconfig"
	EditAllConfigs = "$ talosctl -n {every} edit machineconfig"
	ListProcesses  = "$ talosctl -n {address} processes --sort rss"
	ListListeners  = "$ talosctl -n {address} netstat --listening --programs --tcp"
)

// fixByCause holds the steps that remove the cause that an error names. None of them disrupts a node.
var fixByCause = map[analysis.FailureCause][]string{
	analysis.KernelLimit: {
		"The disk is not full. The kernel has reached its limit on mounts, inotify watches or cgroups.",
		"An extra mount of the kubelet can add mounts with each kubelet restart. The other limits are set in {sysctlSetting}.",
	},
	analysis.NoDevice: {
		"The machine lacks the device. Either install an image without the extension, or add the device in the hypervisor or firmware settings.",
		"Adding the device requires a power cycle. First check that it is safe:",
		"$ vipctl can-i reboot {node}",
	},
	analysis.DiskFull: {
		"Find the largest directories, and free some space or enlarge the disk. Do not delete /var/lib/etcd:",
		"$ talosctl -n {addresses} usage --humanize --depth 2 /var",
	},
	analysis.OutOfMemory: {"Add memory to {the node|one node at a time}, or set memory limits on its largest pods:", ListProcesses},
	analysis.NoVolume: {
		"Find out why the volume is not ready:",
		"$ talosctl -n {addresses} get volumestatus",
	},
	analysis.NoAddress: {
		"Compare the node's addresses with {nodeIPSetting} and {etcdSubnetsSetting}. Talos also excludes the pod and service subnets:",
		"$ talosctl -n {addresses} get addresses",
		"$ talosctl -n {addresses} get nodeipconfigs -o yaml",
		"If the addresses are right, correct the setting. If that is etcd's setting, list the nodes' subnet{andNoVIP}:",
		EditConfig,
	},
	analysis.PortInUse: {"Find the process that uses the port, and move it to another port:", ListListeners},
	analysis.DNSFailure: {
		"Check that the DNS servers of {nodes} are reachable and resolve the name in the error:",
		"$ talosctl -n {addresses} get resolvers",
	},
	analysis.NoImage: {"Check that {nodes} can reach the image's registry through any firewall, proxy or mirror."},
	analysis.WrongImage: {
		"Check the image's name, tag and credentials, and the mirrors in {mirrorSetting}. If the registry refuses this node, add a mirror:",
		EditConfig,
	},
	analysis.WrongTime: {
		"Check the clock on {nodes}:",
		"$ talosctl -n {addresses} get timestatus",
		"If the clock is correct, the certificate has expired. A reboot renews the certificates that Talos issues.",
	},
	analysis.NetworkUnreachable: {
		"Check the firewall, routes and MTU between {nodes} and the address in the error, and that a process listens on that address.",
	},
	analysis.PeersUnreachable: {"Check that {nodes} can reach port 2380 at the peer URLs of the other members:", "$ talosctl -n {other} etcd members"},
	analysis.NoMount:          {"Check that the directory exists on {nodes}, and correct the path of the mount:", EditConfig},
	analysis.NoSettings:       {"The service is waiting for its configuration. Apply an ExtensionServiceConfig document with the service's name."},
	analysis.BrokenImage:      {"The image on {node} is damaged, or is built for another CPU architecture."},
	analysis.Outdated:         {"The etcd on {nodes} is older than the cluster's version, so it cannot read its data. Do not wipe that data."},
	analysis.InvalidArgument:  {"Correct or remove the rejected setting on every node whose machine configuration has it:", EditConfig},
	analysis.UsageOnly:        {"Correct or remove the rejected argument on every node that has it:", EditConfig},
	analysis.TooManyLearners: {
		"etcd 3.6 mistakes members that etcd 3.5 promoted for learners. etcd 3.5.26 corrects their records. " +
			"Bring all nodes to the latest Talos 1.10 release before you upgrade further.",
	},
}

// errorCause returns the cause that the symptom's error or log line names, or "".
func (s *AnalyzedSymptom) errorCause() analysis.FailureCause {
	cause := cmp.Or(s.Cause, analysis.CauseInError(s.Error))
	if !HasFix(cause) && s.logLine != nil {
		cause = analysis.CauseInError(s.quotedText())
	}
	return cause
}

// errorFix returns the step templates for the cause of the symptom, or nil.
func (s *AnalyzedSymptom) errorFix() []string {
	if s.kill != nil {
		return s.kill.fix()
	}
	cause := s.errorCause()
	hasOwnMemoryFix := cause == analysis.OutOfMemory && slices.Contains(s.Fix, ListProcesses)
	if len(s.Nodes) == 0 || hasOwnMemoryFix {
		return nil
	}
	if cause == analysis.BrokenImage {
		return slices.Concat(fixByCause[cause], replaceImageSteps(s.FirstNode()))
	}
	if fix := timeoutFix(s.Error + s.quotedText()); cause == analysis.NetworkUnreachable && fix != nil {
		return fix
	}
	return fixByCause[cause]
}

func (s *AnalyzedSymptom) quotedText() string {
	if s.logLine == nil {
		return ""
	}
	return s.logLine.Line
}

// HasFix reports whether a fix is known for a cause.
func HasFix(cause analysis.FailureCause) bool { return fixByCause[cause] != nil }
