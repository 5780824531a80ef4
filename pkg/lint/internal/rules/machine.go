package rules

import (
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/configpatch"
	"github.com/vipctl/vipctl/internal/etcdflags"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/typo"
	"github.com/vipctl/vipctl/pkg/lint/internal/finding"
	"github.com/vipctl/vipctl/pkg/lint/internal/model"
	"github.com/vipctl/vipctl/pkg/lint/internal/schema"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
	"github.com/vipctl/vipctl/pkg/vip"
)

// checkKubePrism reports that KubePrism is disabled while the cluster endpoint is the VIP. Without KubePrism,
// the kubelet connects to the endpoint and therefore depends on the VIP.
func checkKubePrism(c *model.Cluster, report reportFunc) {
	setByPatch := slices.ContainsFunc(c.Machines, func(o *model.Machine) bool {
		return o.IsPatch && (o.Document("KubePrismConfig") != nil || o.Document("").Has("machine", "features", "kubePrism"))
	})
	for _, m := range c.Machines {
		features := m.LegacySetting("machine", "features")
		enabled := features.Get("kubePrism", "enabled")
		predatesKubePrism := m.InstallerRelease > 0 && m.InstallerRelease < schema.KubePrismRelease
		// In Talos 1.14 and later, a KubePrismConfig document enables KubePrism.
		isWhole := m.Complete && m.Document("").Has("machine", "ca")
		isOmitted := isWhole && !enabled.Exists() && m.Document("KubePrismConfig") == nil && !predatesKubePrism
		isOff := enabled.EqualsBool(false) || isOmitted
		if !isOff || setByPatch || !hasVIP(c, m.EndpointHost()) {
			continue
		}
		fix := "machine:\n  features:\n    kubePrism:\n      enabled: true\n      port: 7445"
		if m.Release >= schema.KubeDocumentsRelease {
			fix = "apiVersion: v1alpha1\nkind: KubePrismConfig\nport: 7445"
		}
		report(enabled.Or(features).Or(m.At), finding.Warning, fix, "KubePrism is disabled, so workers cannot reach the Kubernetes API while the VIP is down")
	}
}

// checkKubePrismReadiness reports a readiness check that kube-apiserver rejects. KubePrism requests /readyz without
// credentials, and excludes each upstream that does not return status 200.
func checkKubePrismReadiness(_ *model.Cluster, m *model.Machine, report reportFunc) {
	check := m.Document("KubePrismConfig").Get("readinessCheck")
	if !check.EqualsBool(true) {
		return
	}
	anonymous := m.Document("KubeAuthenticationConfig").Get("configuration", "anonymous")
	paths := anonymous.Get("conditions").Scalars() // without conditions, all paths are allowed
	mayBeReadyz := func(at *tree.Node) bool { return at.Text() == "/readyz" || at.HasPlaceholder() }
	omitsReadyz := m.Complete && len(paths) > 0 && !slices.ContainsFunc(paths, mayBeReadyz)
	if anonymous.Get("enabled").EqualsBool(false) || omitsReadyz {
		report(anonymous, finding.Warning, "Allow anonymous requests to /readyz, or set readinessCheck to false in KubePrismConfig.",
			"KubePrism's readiness check will fail for every kube-apiserver, because anonymous requests to /readyz are not allowed")
	}
}

// checkEtcdConfigured reports a VIP in a configuration without etcd, such as the output of talosctl gen
// config --skip-k8s-etcd.
func checkEtcdConfigured(c *model.Cluster, report reportFunc) {
	hasCluster := slices.ContainsFunc(c.Machines, func(o *model.Machine) bool {
		return o.Endpoint.Exists() || o.Document("").Has("cluster", "etcd") || o.Document("EtcdMemberConfig") != nil
	})
	for _, m := range c.Machines {
		if hasCluster || m.Role != schema.ControlPlane || !m.Document("").Has("machine", "token") {
			continue
		}
		for _, v := range m.VIPs {
			if !v.Cloud {
				reportMissingSetting(m, report, v.At, "", m.Name+" cannot acquire the VIP because the node does not run etcd")
			}
		}
	}
}

// checkEtcdMember reports a VIP in a configuration that has an EtcdCAConfig but no EtcdMemberConfig, which is the
// document that enables etcd.
func checkEtcdMember(c *model.Cluster, report reportFunc) {
	setByPatch := slices.ContainsFunc(c.Machines, func(o *model.Machine) bool { return o.IsPatch && o.Document("EtcdMemberConfig") != nil })
	for _, m := range c.Machines {
		ca := m.Document("EtcdCAConfig")
		hasMember := setByPatch || m.Document("EtcdMemberConfig") != nil || m.Document("").Has("cluster", "etcd")
		if ca == nil || hasMember {
			continue
		}
		if m.Complete && m.Role == schema.ControlPlane && len(c.VIPs) > 0 {
			reportMissingSetting(m, report, ca, "Add this document:\napiVersion: v1alpha1\nkind: EtcdMemberConfig",
				m.Name+" cannot acquire the VIP because the node does not run etcd without an EtcdMemberConfig")
		}
	}
}

// withEtcdRestartCaution extends the findings about etcd settings if the machine's release restarts etcd when a
// setting changes. Nodes do not coordinate these restarts, so a fix on all nodes at once can cost etcd its quorum.
func withEtcdRestartCaution(m *model.Machine, report reportFunc) reportFunc {
	if max(m.Release, m.NewestRelease) < schema.EtcdRestartRelease {
		return report
	}
	return func(at *tree.Node, severity finding.Severity, fix, message string, values ...any) {
		report(at, severity, fix, message+". A change restarts etcd immediately, so apply it to one node at a time", values...)
	}
}

// The limits that etcd enforces (see Validate in server/embed/config.go, v3.6.12).
const (
	heartbeatsPerElection = 5
	maxElectionTimeout    = 50 * time.Second
)

// checkEtcdTimeouts reports etcd timeouts that are invalid or that change the failover time.
func checkEtcdTimeouts(_ *model.Cluster, m *model.Machine, report reportFunc) {
	report = withEtcdRestartCaution(m, report)
	args := m.EtcdArgs
	election, at := readDurationFlag(args, "election-timeout", vip.ElectionTimeout)
	heartbeat, heartbeatAt := readDurationFlag(args, "heartbeat-interval", vip.Heartbeat)
	if at = at.Or(heartbeatAt); !at.Exists() || election <= 0 || heartbeat <= 0 {
		return
	}
	if election < heartbeatsPerElection*heartbeat || election > maxElectionTimeout {
		report(at, finding.Error, "", "etcd will not start: election-timeout (%s) must be at least five times heartbeat-interval (%s) and at most 50s",
			text.ExactDuration(election), text.ExactDuration(heartbeat))
		return
	}
	configured, byDefault := formatCrashDowntime(election, heartbeat), formatCrashDowntime(vip.ElectionTimeout, vip.Heartbeat)
	if configured != byDefault {
		report(at, finding.Note, "",
			"these etcd timeouts change the failover time from %[2]s to %[1]s when the crashed VIP owner was also the etcd leader", configured, byDefault)
	}
}

// readDurationFlag returns the value of an etcd flag given in milliseconds, or the default if the flag is
// unset. It returns 0 for a non-numeric value.
func readDurationFlag(args *tree.Node, name string, byDefault time.Duration) (time.Duration, *tree.Node) {
	at := args.Get(name)
	if !at.Exists() {
		return byDefault, at
	}
	var text string
	for _, item := range at.AsList() { // the last value of a repeated flag applies
		text = item.Text()
	}
	n, err := strconv.Atoi(text)
	if err != nil {
		return 0, at
	}
	return time.Duration(n) * time.Millisecond, at
}

// formatCrashDowntime returns the predicted downtime range for a crash of a VIP owner that is also the etcd
// leader.
func formatCrashDowntime(election, heartbeat time.Duration) string {
	p := vip.Timing{Election: election, Heartbeat: heartbeat}.Crash(vip.OwnerLeads)
	return text.DurationRange(p.Lower, p.Upper)
}

// checkEtcdFlags reports flags that prevent etcd from starting.
func checkEtcdFlags(_ *model.Cluster, m *model.Machine, report reportFunc) {
	report = withEtcdRestartCaution(m, report)
	for key, value := range m.EtcdArgs.Pairs() {
		for _, at := range value.AsList() {
			if !at.HasPlaceholder() && !etcdflags.IsValidValue(key.Value, at.RawText()) {
				report(at, finding.Error, "",
					"etcd will not start because the value of %s is invalid: %s", key.Value, etcdflags.DescribeExpectedValue(key.Value))
			}
		}
		unsupported, ok := etcdflags.FindUnsupported(strings.TrimLeft(key.Value, "-"))
		if !ok {
			checkEtcdFlagName(m, key, value, report)
			continue
		}
		severity, fix := finding.Warning, unsupported.Replacement
		if m.Release >= unsupported.Talos {
			severity = finding.Error
		}
		message := fmt.Sprintf("etcd will not start with %s on Talos 1.%d or later, because %s", key.Value, unsupported.Talos, unsupported.Reason)
		if unsupported.Talos == 0 {
			message = fmt.Sprintf("etcd will not start with %s, because %s", key.Value, unsupported.Reason)
		}
		if fix != "" && m.Release < etcdflags.RenameRelease {
			message += fmt.Sprintf(" (its replacement, %s, requires Talos 1.%d or later)", fix, etcdflags.RenameRelease)
			if m.Release > 0 {
				fix = ""
			}
		}
		report(key, severity, fix, "%s", message)
	}
}

// checkEtcdFlagName reports an unknown flag. A newer etcd may have the flag, so only a misspelling is an error.
func checkEtcdFlagName(m *model.Machine, key, value *tree.Node, report reportFunc) {
	name := strings.TrimLeft(key.Value, "-")
	isPassed := slices.ContainsFunc(value.AsList(), func(at *tree.Node) bool { return at.RawText() != "" }) // Talos omits an empty flag
	if !isPassed || key.HasPlaceholder() || name == "$patch" || etcdflags.IsKnown(name) {
		return
	}
	similar := typo.Closest(name, etcdflags.ListSupported())
	if similar != "" && max(m.Release, m.NewestRelease) <= etcdflags.LatestRelease {
		report(key, finding.Error, similar, "etcd will not start with the unknown flag %s", key.Value)
		return
	}
	report(key, finding.Warning, similar, "etcd will not start with the unknown flag %s, unless an etcd release after 3.7 added it", key.Value)
}

// NDISCNotifyPatch is a legacy-style patch that makes a node announce an IPv6 VIP after a failover.
const NDISCNotifyPatch = "machine:\n  sysctls:\n    " + configpatch.NDISCNotifySysctl + ": \"1\"\n"

// checkIPv6Announcement reports an IPv6 VIP on a node that does not enable ndisc_notify. Partial configurations
// are skipped, because another file may set the parameter.
func checkIPv6Announcement(m *model.Machine, v *model.VIP, report reportFunc) {
	if !v.Addr.Is6() || v.Cloud || !m.Complete || mayEnableNDISCNotify(m.Sysctls) {
		return
	}
	fix := strings.TrimSpace(NDISCNotifyPatch)
	if m.Release >= schema.KubeDocumentsRelease {
		fix = "apiVersion: v1alpha1\nkind: SysctlConfig\nparams:\n  " + configpatch.NDISCNotifySysctl + ": \"1\""
	}
	report(v.At, finding.Note, fix,
		"Talos does not announce IPv6 VIP %s after a failover. Neighbors may send traffic to the previous owner for up to 50s", v.Addr)
}

// mayEnableNDISCNotify reports whether an ndisc_notify sysctl is a nonzero integer or a placeholder.
func mayEnableNDISCNotify(sysctls *tree.Node) bool {
	for key, value := range sysctls.Pairs() {
		n, _ := strconv.ParseInt(value.RawText(), 0, 32) // the kernel rejects other values, such as true
		if strings.HasSuffix(key.Text(), "ndisc_notify") && (n != 0 || value.HasPlaceholder()) {
			return true
		}
	}
	return false
}

func checkMachineType(_ *model.Cluster, m *model.Machine, report reportFunc) {
	text, file := m.TypeAt.KnownText(), model.FileStem(m.At.File)
	if m.Role == schema.ControlPlane && m.GeneratorFile == "" && strings.HasPrefix(strings.ToLower(file), schema.Worker) {
		report(m.TypeAt, finding.Warning, "type: worker", "the file name %s suggests a worker, but the machine type is controlplane", path.Base(m.At.File))
	}
	if text == "" || schema.IsMachineType(text) {
		return
	}
	message, fix := "unknown machine type "+text, "type: "+m.Role
	if m.Role == "" {
		message, fix = message+" (must be controlplane or worker)", ""
	}
	report(m.TypeAt, finding.Error, fix, "%s", message)
}
