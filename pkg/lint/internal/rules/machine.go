package rules

import (
	"fmt"
	"net/netip"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/health/etcdflags"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/lint/internal/finding"
	"github.com/vipctl/vipctl/pkg/lint/internal/model"
	"github.com/vipctl/vipctl/pkg/lint/internal/schema"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
	"github.com/vipctl/vipctl/pkg/vip"
)

// checkKubePrism reports that KubePrism is disabled while the cluster endpoint is the VIP. Without KubePrism,
// the kubelet connects to the endpoint and therefore depends on the VIP.
func checkKubePrism(c *model.Cluster, m *model.Machine, report reportFunc) {
	setByPatch := c.HasMachine("KubePrism patch", func(o *model.Machine) bool {
		return o.IsPatch && (o.Document("KubePrismConfig") != nil || o.Document("").Get("machine", "features", "kubePrism").Exists())
	})
	features := m.Document("").Get("machine", "features")
	enabled := features.Get("kubePrism", "enabled")
	_, installed := model.ParseInstallerImage(m.InstallerImage().Text())
	predatesKubePrism := installed > 0 && installed < schema.KubePrismRelease
	// In Talos 1.14 and later, a KubePrismConfig document enables KubePrism.
	isWhole := m.Complete && m.Document("").Get("machine", "ca").Exists()
	isOmitted := isWhole && !enabled.Exists() && m.Document("KubePrismConfig") == nil && !predatesKubePrism
	isOff := enabled.EqualsBool(false) || isOmitted
	if !isOff || setByPatch || !hasVIP(c, m.EndpointHost()) {
		return
	}
	fix := "machine:\n  features:\n    kubePrism:\n      enabled: true\n      port: 7445"
	if m.Release >= schema.KubeDocumentsRelease {
		fix = "apiVersion: v1alpha1\nkind: KubePrismConfig\nport: 7445"
	}
	report(enabled.Or(features).Or(m.At), finding.Warning, fix, "KubePrism is disabled, so workers cannot reach the Kubernetes API while the VIP is down")
}

// checkEtcdConfigured reports a VIP in a configuration without etcd, such as the output of talosctl gen
// config --skip-k8s-etcd.
func checkEtcdConfigured(c *model.Cluster, m *model.Machine, report reportFunc) {
	hasCluster := c.HasMachine("cluster settings", func(o *model.Machine) bool {
		return o.Endpoint.Exists() || o.Document("").Get("cluster", "etcd").Exists()
	})
	if hasCluster || m.Role != schema.ControlPlane || !m.Document("").Get("machine", "token").Exists() {
		return
	}
	for _, v := range m.VIPs {
		if !v.Cloud {
			reportMissingSetting(m, report, v.At, "", m.Name+" cannot acquire the VIP because the node does not run etcd")
		}
	}
}

// mayGetAddressFromTemplate reports whether an omitted block of a template may give the nodes of m an address.
func mayGetAddressFromTemplate(c *model.Cluster, m *model.Machine) bool {
	if m.GeneratesConfig || m.IsLayered {
		return m.HasOmittedBlocks
	}
	return c.HasMachine("omitted blocks", func(o *model.Machine) bool { return o.HasOmittedBlocks })
}

// addressesOfTargetNodes returns the addresses of the nodes that m applies to, which is every node for a shared
// patch. It returns nil if the nodes may have unknown addresses.
func addressesOfTargetNodes(c *model.Cluster, m *model.Machine) (own []model.Address) {
	if mayGetAddressFromTemplate(c, m) {
		return nil
	}
	if !m.IsSharedPatch() {
		return m.AddressesIfAllKnown()
	}
	return model.Memoize(c, "all addresses", func() []model.Address { return clusterAddressesIfAllKnown(c) })
}

// clusterAddressesIfAllKnown returns the addresses of all nodes, or nil if a node may have unknown addresses.
func clusterAddressesIfAllKnown(c *model.Cluster) (own []model.Address) {
	for _, o := range c.Machines {
		more := o.AddressesIfAllKnown()
		if !o.IsSharedPatch() && len(more) == 0 {
			return nil
		}
		own = append(own, more...)
	}
	return own
}

// checkAllowedSubnets reports subnet lists for etcd or the kubelet that match no node address or match only
// the VIP. Talos never lets these services use the VIP.
func checkAllowedSubnets(c *model.Cluster, m *model.Machine, report reportFunc) {
	own := addressesOfTargetNodes(c, m)
	for _, list := range []struct {
		component string
		at        *tree.Node
	}{
		{"etcd", m.EtcdSubnets},
		{"the kubelet", m.KubeletSubnets},
	} {
		subnets, hasOther, hasOwn := 0, false, false
		for _, at := range list.at.AsList() {
			if at.Text() == "" || strings.HasPrefix(at.Text(), "!") {
				continue
			}
			subnet, err := netip.ParsePrefix(at.Text())
			subnets, hasOther = subnets+1, hasOther || !hasVIP(c, strings.TrimSuffix(strings.TrimSuffix(at.Text(), "/32"), "/128"))
			hasOwn = hasOwn || err != nil || slices.ContainsFunc(own, func(a model.Address) bool { return subnet.Contains(a.Addr()) })
		}
		fix := "List the subnet of the nodes."
		if len(own) > 0 {
			fix = "- " + own[0].Masked().String()
		}
		switch {
		case subnets > 0 && !hasOther:
			report(list.at, finding.Error, fix, "these subnets match only the VIP, but %s cannot use the VIP as its address", list.component)
		case subnets > 0 && !hasOwn && len(own) > 0:
			severity := finding.Error
			if m.HasUnreadParts {
				severity = finding.Warning
			}
			report := report
			for _, l := range m.Links {
				if misplaced := findMisplacedAddress(m, l); misplaced != nil {
					report = misplaced.redirectFindings(report)
				}
			}
			report(list.at, severity, fix, "%s has no address in these subnets, so %s will not start", m.Name, list.component)
		}
	}
}

// checkAllowedSubnetsAgree reports etcd and kubelet subnets that exclude each other on a node with a single DHCP
// address. checkAllowedSubnets cannot check such a node, because the address is unknown.
func checkAllowedSubnetsAgree(c *model.Cluster, m *model.Machine, report reportFunc) {
	etcd := parsePrivateSubnets(m.EtcdSubnets)
	if etcd == nil || mayGetAddressFromTemplate(c, m) || len(addressesOfTargetNodes(c, m)) > 0 {
		return
	}
	kubeletAt, dhcpLinks := m.KubeletSubnets, make(map[string]bool)
	var static []model.Address
	for _, o := range c.Peers[m] {
		kubeletAt, static = kubeletAt.Or(o.KubeletSubnets), append(static, o.KnownAddresses()...)
		for _, l := range o.Links {
			if l.HasUnknownAddress || (l.DHCP && l.Name == "" && len(o.Links) > 1) {
				return
			}
			if l.DHCP {
				dhcpLinks[l.Name] = true
			}
		}
	}
	kubelet := parsePrivateSubnets(kubeletAt)
	hasOwnAddress := func(subnet netip.Prefix) bool {
		return slices.ContainsFunc(static, func(a model.Address) bool { return subnet.Contains(a.Addr()) })
	}
	overlapsEtcd := func(subnet netip.Prefix) bool { return slices.ContainsFunc(etcd, subnet.Overlaps) }
	if kubelet == nil || len(dhcpLinks) > 1 || slices.ContainsFunc(kubelet, overlapsEtcd) || slices.ContainsFunc(slices.Concat(etcd, kubelet), hasOwnAddress) {
		return
	}
	report(m.EtcdSubnets, finding.Warning, "List the subnet of the nodes in both settings.",
		"etcd must use an address in %s, but the kubelet must use an address in %s (ignore this if the nodes are in both subnets)", etcd[0], kubelet[0])
}

// parsePrivateSubnets returns a short list of subnets if all of them are private IPv4 subnets, and nil otherwise. Other
// subnets often belong to an interface that the configuration does not list, such as that of Tailscale.
func parsePrivateSubnets(list *tree.Node) (subnets []netip.Prefix) {
	for _, at := range list.AsList() {
		if strings.HasPrefix(at.Text(), "!") {
			continue
		}
		subnet, _ := netip.ParsePrefix(at.Text())
		if !subnet.Addr().Is4() || !subnet.Addr().IsPrivate() || len(subnets) == model.MaxCandidates {
			return nil
		}
		subnets = append(subnets, subnet)
	}
	return subnets
}

// The limits that etcd enforces (see Validate in server/embed/config.go, v3.6.12).
const (
	heartbeatsPerElection = 5
	maxElectionTimeout    = 50 * time.Second
)

// checkEtcdTimeouts reports etcd timeouts that are invalid or that change the failover time.
func checkEtcdTimeouts(_ *model.Cluster, m *model.Machine, report reportFunc) {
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
		report(at, finding.Note, "", "these etcd timeouts change the failover time from %[2]s to %[1]s when the crashed VIP owner was also the etcd leader", configured, byDefault)
	}
}

// readDurationFlag returns the value of an etcd flag given in milliseconds, or the default if the flag is
// unset. It returns 0 for a non-numeric value.
func readDurationFlag(args *tree.Node, name string, byDefault time.Duration) (time.Duration, *tree.Node) {
	at := args.Get(name)
	if !at.Exists() {
		return byDefault, at
	}
	text := at.Text()
	for _, item := range at.Items() {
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
	if m.EtcdArgs == nil {
		return
	}
	for key, value := range m.EtcdArgs.Pairs() {
		for _, at := range value.AsList() {
			if !at.HasPlaceholder() && !etcdflags.IsValidValue(key.Value, at.RawText()) {
				report(at, finding.Error, "", "etcd will not start because the value of %s is invalid: %s", key.Value, etcdflags.DescribeExpectedValue(key.Value))
			}
		}
		unsupported, ok := etcdflags.FindUnsupported(strings.TrimLeft(key.Value, "-"))
		if !ok {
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

// ndiscNotifySysctl is the kernel parameter that makes a node announce a new IPv6 address. Talos itself
// announces a VIP only with ARP, which is limited to IPv4.
const ndiscNotifySysctl = "net.ipv6.conf.all.ndisc_notify"

// checkIPv6Announcement reports an IPv6 VIP on a node that does not set ndisc_notify. Partial configurations
// are skipped, because another file may set the parameter.
func checkIPv6Announcement(m *model.Machine, v *model.VIP, report reportFunc) {
	if !v.Addr.Is6() || v.Cloud || !m.Complete {
		return
	}
	if m.Sysctls != nil && slices.ContainsFunc(m.Sysctls.Keys, func(k *tree.Node) bool { return strings.HasSuffix(k.Value, "ndisc_notify") }) {
		return
	}
	fix := strings.TrimSpace(NDISCNotifyPatch)
	if m.Release >= schema.KubeDocumentsRelease {
		fix = "apiVersion: v1alpha1\nkind: SysctlConfig\nparams:\n  " + ndiscNotifySysctl + ": \"1\""
	}
	report(v.At, finding.Note, fix, "Talos does not announce IPv6 VIP %s after a failover. Neighbors may send traffic to the previous owner for up to 50s", v.Addr)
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
