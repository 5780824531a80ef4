package lint

// Describe returns the documentation of a rule in Markdown, or "" if the ID is unknown. The first paragraph is a summary.
// Relative links refer to the pages in docs/.
func Describe(id string) string { return descriptions[id] }

// descriptions holds the documentation of each rule, from which docs/lint.md is generated.
var descriptions = map[string]string{
	Syntax: "The file must be valid YAML, and at most 4 MiB. The reported line can be one after the mistake.",

	Invalid: "The configuration and its patches must pass Talos's own validation, which rejects unknown keys. " +
		"lint applies the patches, runs the validation code of Talos 1.13, and reports the errors that your " +
		"settings cause. A finding points to the value that causes the error.\n\n" +
		"| Input | What lint validates |\n" +
		"|---|---|\n" +
		"| Complete configuration | The configuration with the `--config-patch` flags applied. A configuration is " +
		"complete if it has a machine type, a CA and a cluster endpoint. |\n" +
		"| talhelper, topf, Cluster API | The configuration that `talosctl gen config` generates for the Talos " +
		"release, with the tool's settings and patches. |\n" +
		"| Omni | Up to Talos 1.11, the generated configuration with the template's patches. For later releases, " +
		"lint reports the errors that do not depend on the configuration format, because an Omni cluster keeps the " +
		"format that it was created with. |\n" +
		"| Patch without a configuration | The patch applied to a generated configuration. lint assumes a control " +
		"plane node unless the patch sets the machine type. |\n\n" +
		"The validation has these limits:\n\n" +
		"* Errors caused by a variable or by a blank or redacted secret are not reported.\n" +
		"* Talos's `machine.install` checks do not apply to cloud platforms. A missing install disk is reported " +
		"only if a tool's file selects the `metal` platform, as `talconfig.yaml` does by default.\n" +
		"* In the document kinds that Talos 1.14 and 1.15 added, this rule checks the keys but not the values. It skips " +
		"the nested keys of the 1.15 kinds for virtual machines, storage and other unrelated features.\n" +
		"* Of the keys that Talos 1.15 added to earlier kinds, only an address's `scope` and a bond's `primary` have their values checked.\n" +
		"* lint does not validate the documents that talhelper generates for volumes, firewall rules and extension " +
		"services.\n" +
		"* lint examines at most 100 validation errors per machine.\n\n" +
		"lint also reports missing patch files, keys that talhelper would silently ignore, and two settings that fail only at boot: " +
		"a relative disk path, and a file that `machine.files` creates outside `/var`.",

	"release": "The Talos release must support the configuration's document kinds and Kubernetes version. lint " +
		"takes the release from `--talos`, from a tool's file such as `talconfig.yaml`, or from the installer " +
		"image, in that order. It detects that an individual key is too new only if Talos 1.15 added the key, and it " +
		"assumes that the document kinds of Talos 1.10 are available.\n\n" +
		"Talos also rejects a legacy key, such as `machine.network.hostname`, combined with the document that replaces it.\n\n" +
		"`talosctl upgrade` does not update the installer image in the configuration, so pass `--talos` for a definite result, " +
		"or to check the next release. The data for Talos 1.15 is incomplete, and lint has none for later releases.",

	"vip-address": "The VIP must be a plain unicast IP address, without a prefix length. It cannot be a " +
		"hostname, a loopback or link-local address, or the network or broadcast address of its interface's IPv4 " +
		"subnet.",

	"vip-subnet": "The VIP must be in a subnet of its interface, or covered by a route without a gateway. " +
		"Otherwise, other hosts cannot reach the VIP. VIPs managed through the Hetzner or Equinix API are exempt. " +
		"lint reports nothing if the files do not indicate the node's subnet.",

	"vip-link": "The VIP must be on the interface that has an address in the VIP's subnet. A common mistake is " +
		"to put a VLAN's VIP on the parent interface. lint does not report a `deviceSelector` or alias that could " +
		"match the correct interface.",

	"link-missing": "An interface that a VIP, DHCP, `VLANConfig` or `LinkConfig` document refers to must exist. " +
		"lint cannot see the machine's NICs, so it reports only likely typos, such as `bond1` when only `bond0` is " +
		"defined. It does not check NIC names such as `eth0`, or the entries of `machine.network.interfaces`.",

	"vip-link-unaddressed": "The interface of an IPv4 VIP must have a static IPv4 address or use DHCP. " +
		"Otherwise, the machine has no address of its own on that network.\n\n" +
		"Talos runs DHCP by default, but listing an interface under `machine.network.interfaces` disables DHCP on " +
		"that interface, even if the entry only sets the VIP. A document such as `LinkConfig`, `VLANConfig` or " +
		"`DHCPv4Config` disables default DHCP on all interfaces. A `Layer2VIPConfig` or `LinkAliasConfig` alone " +
		"does not.\n\n" +
		"The rule does not apply if a platform such as `nocloud`, a Cluster API provider other than Sidero Metal, " +
		"or an `ip=` kernel argument can assign the address. VIPs managed through the Hetzner or Equinix API are " +
		"also exempt.\n\n" +
		"Pass `--skip vip-link-unaddressed` if the files do not show the source of the address, for example " +
		"because the kernel argument is in a boot image.",

	"vip-link-dhcp": "The patch from `--style legacy` enables DHCP, because listing an interface ends its " +
		"default DHCP. lint warns if a patch with the VIP enables DHCP on an interface with a static address in the VIP's subnet, or on the " +
		"parent of the VIP's VLAN. If one file has the VIP, the address and DHCP, lint reports a note.",

	"vip-ingress": "If a `NetworkLinkIngressConfig` (Talos 1.15) lists `destinationAddresses` for the VIP's " +
		"interface, the list must include the VIP. Talos drops packets to all other addresses. lint compares interface " +
		"names, and does not resolve aliases or selectors.",

	"machine-unaddressed": "Every machine must get an address, with or without a VIP. lint reports settings that " +
		"leave a machine or an interface without a usable address.\n\n" +
		"**No interface has an address or DHCP.** A document such as a `LinkConfig` for `lo` disables default DHCP " +
		"on all interfaces, so another document must provide the address. Loopback, dummy and WireGuard addresses " +
		"do not count. Platforms and kernel arguments that assign an address are exempt, as in " +
		"[vip-link-unaddressed](#vip-link-unaddressed).\n\n" +
		"**A selector or an interface name cannot match any NIC.** Talos then skips the interface's settings. " +
		"Talos compares text exactly, including case and whitespace. A selector supports `*` as its only wildcard, " +
		"and an interface name supports none. lint checks `deviceSelector`, a bond's `deviceSelectors`, and simple " +
		"comparisons in a `LinkAliasConfig`.\n\n" +
		"| Value | Can match | Never matches |\n" +
		"|---|---|---|\n" +
		"| MAC address | `bc:24:11:0a:1b:2c`, `bc:24:*` | `BC:24:11:0A:1B:2C`, `bc-24-11-0a-1b-2c`, `bc:24:11` |\n" +
		"| PCI ID | `8086:15B8` | `8086:15b8` |\n" +
		"| Bus path | `0000:00:1f.6` | `00:1f.6` |\n" +
		"| Driver | `virtio_net` | `virtio` |\n" +
		"| Interface name | `eth0`, `enxbc24110a1b2c` | `eth*`, `enxBC24110A1B2C` |\n\n" +
		"**A bond has no members.** A bond changes the MAC addresses of its members, so select them by `permanentAddr` " +
		"(Talos 1.9 or later).\n\n" +
		"**A static address is probably wrong.** lint warns if the address is the network or broadcast address of " +
		"its IPv4 subnet. It also warns if a node without DHCP has a static address in the right subnet, but not " +
		"the address that a tool connects to, such as talhelper's `ipAddress`.",

	"vip-taken": "The VIP must not be the address of a machine or a gateway. lint also warns if another cluster " +
		"or a Kubernetes Service in the files uses the VIP. A Service that forwards to the kube-apiserver port, " +
		"6443, is exempt.\n\n" +
		"lint warns if a Cilium, MetalLB or kube-vip pool is likely to assign the VIP to a Service. It ignores a " +
		"pool that is disabled or restricted to certain Services. It also ignores a pool that is a subnet of 256 " +
		"or more addresses or that contains a node address. Such a pool probably covers the node network, so lint " +
		"assumes that each Service requests a specific address.",

	"vip-cluster-network": "The VIP and the machine addresses must be outside the pod and service subnets " +
		"(10.244.0.0/16 and 10.96.0.0/12 by default). Talos excludes those subnets when it selects addresses for " +
		"etcd and the kubelet. The service subnet must not contain the whole pod subnet.\n\n" +
		"lint checks the VIP and the static addresses of interfaces that have a VIP or a gateway, and reports the " +
		"first conflicting address for each pod or service subnet. On other interfaces, it warns about an address " +
		"in a pod subnet that the files set. A patch without a configuration is not compared with the default " +
		"subnets.\n\n" +
		"lint also warns if a pod or service subnet other than the default takes up part of the nodes' IPv4 " +
		"subnet, even if no node has an address in that range. The nodes cannot reach other hosts in the range.",

	"address-prefix": "A static address needs its subnet's prefix length, such as `/24`, if the VIP or a gateway " +
		"depends on that subnet. With `/32` or no prefix length, the subnet contains only the address itself.\n\n" +
		"lint reports an address without a prefix length if the interface has a VIP or an IPv4 gateway. It reports " +
		"an explicit `/32` or `/128` if the interface has a VIP and no address with a shorter prefix. Neither is " +
		"reported if another subnet of the interface, or a route without a gateway, covers the VIP and the " +
		"gateway. VIPs managed through the Hetzner or Equinix API are exempt.",

	"gateway-unreachable": "An IPv4 gateway must be in a subnet of its interface, or be covered by a route on " +
		"that interface that has no gateway. lint skips this check if the interface's subnet is unknown, as with " +
		"DHCP or a lone `/32` address.\n\n" +
		"The destination of a default route must be `0.0.0.0/0`, not `0.0.0.0/24`, and its gateway must not be the " +
		"interface's own address. lint warns if the default gateway is the network or broadcast address of the " +
		"subnet.",

	"vip-alike": "All control plane nodes must configure the same VIPs. A node without the VIP in its " +
		"configuration can never acquire it.",

	"vip-links-alike": "The VIP should be on the same interface on every control plane node. lint warns if one " +
		"node has the VIP on a different VLAN while the other nodes, at least two, agree on the VLAN ID.\n\n" +
		"Different interface names are only a note, because hardware can differ.",

	"vlans-alike": "Each VLAN should have the same IPv4 subnet on all machines. lint warns if one machine uses a " +
		"different subnet for a VLAN, or a different VLAN for a subnet, while the other machines, at least two, " +
		"agree. Interfaces with a VIP are checked by [vip-links-alike](#vip-links-alike) instead.",

	"vip-on-worker": "Only control plane nodes can own the VIP. On a worker, Talos rejects a VIP under " +
		"`machine.network.interfaces`, and silently ignores a document such as `Layer2VIPConfig`.",

	"machine-type": "`machine.type` must be spelled exactly `controlplane` or `worker`. The older types `init` " +
		"and `join` are also accepted. lint warns if a file whose name starts with `worker` has the `controlplane` " +
		"type.",

	"machines-apart": "The machines of a cluster must not share an IP address, MAC address or hostname. A " +
		"selector with another machine's MAC address matches no interface, so Talos does not configure that " +
		"interface's addresses or VIP.\n\n" +
		"Nodes can reuse an IP address on a network that is private to each node. lint therefore reports a shared " +
		"address in these cases:\n\n" +
		"* The address is on an interface with a VIP or a gateway.\n" +
		"* A tool connects to the address, as with talhelper's `ipAddress`.\n" +
		"* The address is the only duplicate among three or more static addresses in its subnet.\n\n" +
		"lint also reports an address that is on two interfaces of one machine, unless it has a point-to-point " +
		"prefix length such as `/31` or `/32`.",

	"tokens-alike": "Workers must have the same `machine.token` and `cluster.token` as the control plane, or " +
		"they cannot join the cluster. lint warns if the tokens differ. Each run of `talosctl gen config` " +
		"generates new tokens unless you pass `--with-secrets`.",

	"control-planes": "The control plane needs at least three nodes to tolerate a failure. In a cluster with a " +
		"VIP, lint reports two nodes as a warning and a single node as a note. It counts the nodes only if each " +
		"has its own configuration or its own entry in a file such as `talconfig.yaml`. A shared " +
		"`controlplane.yaml`, patches and layered files do not show how many nodes exist.",

	"endpoint-reached": "The cluster endpoint must be an `https://` URL that reaches the control plane nodes, " +
		"and those nodes must all use the same URL. If the endpoint's host is the VIP, its port must be the " +
		"kube-apiserver port (6443 by default). lint does not resolve DNS names.\n\n" +
		"kube-apiservers with different endpoints reject each other's service account tokens, unless " +
		"`KubeServiceAccountConfig` or the argument `service-account-issuer` sets the issuer. lint also compares the " +
		"issuers and audiences of complete configurations, because generating one again derives both from the current endpoint.\n\n" +
		"lint warns if the endpoint is an IP address that is not the VIP, a known node address, or an address that " +
		"a Service in the files requests. Ignore the warning if a load balancer serves that address. In a cluster " +
		"without a VIP, this warning is limited to IPv4 addresses in the nodes' subnet. In such a cluster, lint " +
		"also warns if a worker has a different endpoint, unless that endpoint is another node's address.",

	"endpoint-one-machine": "If the cluster has a VIP, the cluster endpoint should not be a single machine's " +
		"address, because clients lose access when that machine fails. lint reports such an endpoint as a note.",

	"kubeprism-off": "KubePrism, the kube-apiserver load balancer that runs on each Talos node, should be " +
		"enabled. lint warns if KubePrism is disabled and the cluster endpoint is the VIP's address, because " +
		"workers then lose access to the Kubernetes API while the VIP is down.\n\n" +
		"lint also warns if `readinessCheck` (Talos 1.15) is enabled, but `KubeAuthenticationConfig` rejects anonymous " +
		"requests to `/readyz`.",

	"subnets-only-vip": "If you set etcd's `advertisedSubnets` or the kubelet's `nodeIP.validSubnets`, " +
		"the list must match a machine address other than the VIP. Otherwise, etcd or the kubelet cannot start.",

	"etcd-missing": "A machine with a VIP must run etcd, because Talos elects the VIP owner in etcd. The VIP never comes " +
		"up in a configuration generated with `--skip-k8s-etcd`, or with an `EtcdCAConfig` but no " +
		"`EtcdMemberConfig`.",

	"etcd-timeouts": "A longer etcd `election-timeout` increases the downtime when the VIP owner is also the " +
		"etcd leader and crashes. If your `election-timeout` or `heartbeat-interval` changes the expected " +
		"downtime, lint reports the new downtime as a note. An `election-timeout` above 50s or below five times " +
		"the `heartbeat-interval` is an error, because etcd does not start.",

	"etcd-flags": "Talos accepts some flags in the `extraArgs` of `cluster.etcd` or `EtcdMemberConfig` that prevent " +
		"etcd from starting. From Talos 1.15 " +
		"on, a changed flag or subnet restarts etcd immediately, so change one node at a time.\n\n" +
		"| Flag | etcd does not start on |\n" +
		"|---|---|\n" +
		"| An integer flag with a unit, such as `election-timeout: 5s` | Any release |\n" +
		"| A misspelled flag, such as `election-timout` | Any release |\n" +
		"| A flag that Talos manages, such as `data-dir` | Any release |\n" +
		"| A flag that etcd 3.6 removed, such as `enable-v2` | Talos 1.11 and later |\n" +
		"| A flag that etcd 3.7 removed, including the `experimental-...` flags | Talos 1.14 and later |\n" +
		"| `feature-gates` and a few other flags that Talos 1.14 began to manage | Talos 1.14 and later |\n\n" +
		"The finding is an error if the configuration is for an affected release, and otherwise a warning. This " +
		"rule does not take the release from the installer image, so pass `--talos` when you check a machine " +
		"configuration.\n\n" +
		"A newer etcd may have more flags. An unknown flag is therefore only a warning if it resembles no known flag, " +
		"or if the files indicate Talos 1.15 or later.",

	"ipv6-notice": "Talos announces a VIP move with ARP, which covers only IPv4. For an IPv6 VIP, enable the " +
		"`net.ipv6.conf.all.ndisc_notify` sysctl, so that the kernel announces the address to its neighbors. lint " +
		"adds a note if a complete configuration does not enable an `ndisc_notify` sysctl.",

	"vip-kubespan": "With KubeSpan, the VIP owner advertises the VIP to its peers as one of its own addresses. A " +
		"crashed owner cannot withdraw the address, so other nodes can keep routing the VIP to that owner until " +
		"its discovery record expires, which takes up to 30m. Fast failover does not prevent this. Clients outside " +
		"the cluster are not affected. This behavior is derived from the Talos source code and has not been " +
		"reproduced on a cluster.\n\n" +
		"Exclude the VIP on every control plane node with the following filter. The filter requires Talos 1.12.4 " +
		"or later on all nodes, because the peers apply it.\n\n" +
		"```yaml\n" +
		"machine:\n" +
		"  network:\n" +
		"    kubespan:\n" +
		"      filters:\n" +
		"        excludeAdvertisedNetworks:\n" +
		"          - 10.5.0.50/32\n" +
		"```\n\n" +
		"If you use a `KubeSpanConfig` document (Talos 1.13 or later), set `filters.excludeAdvertisedNetworks` " +
		"there instead. Traffic to the VIP then bypasses KubeSpan, so nodes at other sites need another route to " +
		"the VIP. On a running cluster, `vipctl doctor` reports the same problem under " +
		"[`vip-segment`](checks.md#vip-segment).",

	"talosconfig-endpoint": "The talosconfig endpoints should be control plane node addresses. If the endpoint " +
		"is the VIP, `talosctl` cannot connect during a VIP outage. Workers are unsuitable because they do not " +
		"forward requests to other nodes.\n\n" +
		"Using the VIP as an endpoint is an error, or a note if the context has another endpoint that is not a " +
		"worker. A worker endpoint is a warning. lint also warns if `nodes` lists the VIP, because `talosctl` then " +
		"targets a different node after each failover.",

	"kubeconfig-server": "If the cluster has a VIP, the kubeconfig's `server` should point to the VIP. lint " +
		"warns if `server` is a single machine's address, because `kubectl` stops working when that machine fails. " +
		"Other servers, such as a load balancer, are accepted.",
}
