package diagnosis

import (
	"fmt"
	"net/netip"
	"strconv"
	"strings"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// This file, addvip.go, etcdchange.go, patches.go and wipe.go hold all advice that depends on the Talos version.

// The first minor releases of Talos 1 that have a feature.
const (
	forcedRebootSince  = 12 // older releases perform a normal reboot instead
	imageRemoveSince   = 13
	criNamespaceSince  = 14 // talosctl deprecates -k
	etcdDocumentsSince = 15
	// documentsSince is the first release whose new clusters keep most settings in separate configuration documents. An
	// upgrade does not move the settings.
	documentsSince = 14
)

// setting is a machine configuration setting that newer Talos releases also accept in a separate document. If a node has
// the document, Talos rejects the v1alpha1 setting.
type setting struct {
	path     string // in the v1alpha1 configuration
	document string // the field and document that can replace path
	since    int    // the first minor release of Talos 1 that has the document
}

// settings holds the settings by the name of their placeholder.
var settings = map[string]setting{
	"endpointSetting":    {path: "cluster.controlPlane.endpoint", document: "endpoint of KubeClusterConfig", since: documentsSince},
	"apiServerSetting":   {path: "cluster.apiServer", document: "KubeAPIServerConfig", since: documentsSince},
	"schedulerSetting":   {path: "cluster.scheduler", document: "KubeSchedulerConfig", since: documentsSince},
	"sansSetting":        {path: "cluster.apiServer.certSANs", document: "certExtraSANs of KubeAPIServerConfig", since: documentsSince},
	"subnetsSetting":     {path: "cluster.network", document: "KubeNetworkConfig", since: documentsSince},
	"nodeIPSetting":      {path: "machine.kubelet.nodeIP.validSubnets", document: "nodeIP.validSubnets of KubeNodeConfig", since: documentsSince},
	"prismSetting":       {path: "machine.features.kubePrism", document: "KubePrismConfig", since: documentsSince},
	"sysctlSetting":      {path: "machine.sysctls", document: "SysctlConfig", since: documentsSince},
	"hostnameSetting":    {path: "machine.network.hostname", document: "HostnameConfig", since: 12},
	"mirrorSetting":      {path: "machine.registries.mirrors", document: "RegistryMirrorConfig", since: 12},
	"timeSetting":        {path: "machine.time.servers", document: "ntp.servers of TimeSyncConfig", since: 12},
	"etcdArgsSetting":    {path: "cluster.etcd.extraArgs", document: "extraArgs of EtcdMemberConfig", since: etcdDocumentsSince},
	"etcdSubnetsSetting": {path: "cluster.etcd.advertisedSubnets", document: "advertisedSubnets of EtcdMemberConfig", since: etcdDocumentsSince},
	"etcdImageSetting":   {path: "cluster.etcd.image", document: "image of EtcdMemberConfig", since: etcdDocumentsSince},
	"etcdCASetting":      {path: "cluster.etcd.ca", document: "EtcdCAConfig", since: etcdDocumentsSince},
	"controllerManagerSetting": {
		path:     "cluster.controllerManager",
		document: "KubeControllerManagerConfig",
		since:    documentsSince,
	},
	"kubeSpanSetting": {
		path:     "machine.network.kubespan.filters.excludeAdvertisedNetworks",
		document: "filters.excludeAdvertisedNetworks of KubeSpanConfig",
		since:    13,
	},
}

// location returns where to find the setting. It names both places if any node supports the document, because the
// os:reader role cannot read which one the node uses.
func (s setting) location(d *Diagnosis) string {
	supportsDocument := func(n *cluster.Node) bool { return analysis.RunsTalosMinorAtLeast(n, s.since) }
	if d.Nodes.Any(supportsDocument) {
		return fmt.Sprintf("%s (or %s)", s.path, s.document)
	}
	return s.path
}

// EtcdSubnetsSetting returns the name of the setting that selects etcd's peer address.
func (d *Diagnosis) EtcdSubnetsSetting() string { return settings["etcdSubnetsSetting"].location(d) }

// VIPExclusion returns the clause that keeps every VIP out of etcd's subnets, or "" without a VIP. Since Talos 1.15, etcd also
// listens on those subnets, so it may otherwise restart whenever its node acquires a VIP.
func (d *Diagnosis) VIPExclusion() string {
	var entries []string
	for _, v := range d.VIPs {
		entries = append(entries, strconv.Quote("!"+netip.PrefixFrom(v.Addr, v.Addr.BitLen()).String())) // otherwise YAML reads a tag
	}
	if len(entries) == 0 {
		return ""
	}
	return ", and end etcd's list with " + text.List(entries) + " to exclude the " + text.SingularOrPlural(entries, "VIP", "VIPs")
}

// namesEtcdSetting reports whether a template has the placeholder of a setting in the etcd configuration.
func namesEtcdSetting(template string) bool {
	for _, name := range placeholder.FindAllString(template, -1) {
		if strings.HasPrefix(settings[strings.Trim(name, "{}")].path, "cluster.etcd.") {
			return true
		}
	}
	return false
}

// ReadPodLogSteps returns the step templates that read the log of a Kubernetes container.
func (d *Diagnosis) ReadPodLogSteps(container string) []string {
	flag := "-k"
	if d.Nodes.Any(func(n *cluster.Node) bool { return analysis.RunsTalosMinorAtLeast(n, criNamespaceSince) }) {
		flag = "--namespace cri"
	}
	return []string{
		"Find the ID of the " + container + " container, then read its log:",
		"$ talosctl -n {address} containers " + flag,
		"$ talosctl -n {address} logs " + flag + " ID",
	}
}

// ForcedRebootSteps returns the step templates that reboot a node without stopping its services.
func ForcedRebootSteps(n *cluster.Node) []string {
	if analysis.RunsTalosMinorAtLeast(n, forcedRebootSince) {
		return []string{"$ talosctl -n {address} reboot --mode force"}
	}
	return []string{"Power-cycle {node}."}
}

// replaceImageSteps returns the step templates that make a node pull an image again.
func replaceImageSteps(n *cluster.Node) []string {
	if !analysis.RunsTalosMinorAtLeast(n, imageRemoveSince) {
		return []string{"Select another patch release of the image:", EditConfig}
	}
	return []string{
		"Find the image and remove it. If a new copy also fails, use another patch release:",
		"$ talosctl -n {address} image list --namespace system",
		"$ talosctl -n {address} image remove --namespace system IMAGE",
	}
}
