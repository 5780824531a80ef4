package lint

// Describe returns the documentation of a rule in Markdown, or "" if the ID is unknown. The first paragraph is a summary.
// Relative links refer to the pages in docs/.
func Describe(id string) string { return descriptions[id] }

// descriptions holds the documentation of each rule, from which docs/lint.md is generated.
var descriptions = map[string]string{
	Syntax: "The file must be valid YAML. lint identifies tabs, non-standard spaces, Markdown, template syntax, " +
		"and values that need quotation marks, such as `>= 100GB`. For other errors, it reports where parsing " +
		"stopped, which can be one line after the mistake.",

	Invalid: "The configuration and its patches must pass Talos's own validation, which rejects unknown keys. lint " +
		"applies the patches, runs the validation of Talos 1.13, and reports each error that the unpatched " +
		"generated configuration does not have. The finding is located at the value that causes the error.\n\n" +
		"| Input | What lint validates |\n" +
		"|---|---|\n" +
		"| Complete configuration | The configuration with any `--config-patch`. |\n" +
		"| talhelper, topf, Cluster API | The configuration that `talosctl gen config` generates for the " +
		"Talos release, with the tool's settings and patches. |\n" +
		"| Omni | The same up to Talos 1.11. For later releases, only errors that hold for every " +
		"configuration format are reported. |\n" +
		"| Patch alone | The patch applied to a generated configuration, for a control plane node unless the " +
		"patch sets the machine type. |\n\n" +
		"For a patch alone, the severity depends on what could resolve the problem:\n\n" +
		"| Problem | Severity |\n" +
		"|---|---|\n" +
		"| A value is invalid or out of range, or two values in the patch conflict. | error |\n" +
		"| A required setting is missing, and no other file mentions the document kind or key. | warning |\n" +
		"| The patch conflicts with a generated default, as `machine.network.hostname` does from Talos 1.12 " +
		"on. This is reported only if the patch is the only file. | warning if the patch is for Talos 1.12 or " +
		"later, otherwise note |\n\n" +
		"Errors caused by a variable or by a blank or redacted secret are not reported. The `machine.install` " +
		"checks do not apply to cloud platforms. A missing install disk is reported only if the tool's " +
		"platform is `metal`, which is talhelper's default. In the documents that Talos 1.14 added, lint " +
		"checks only the keys. It does not validate the documents that talhelper generates for volumes, firewall rules and " +
		"extension services. It examines at most 100 validation errors per machine.\n\n" +
		"lint warns about two settings that pass validation but can fail at boot:\n\n" +
		"* `machine.install.disk` or a device in `machine.disks` is not an absolute path.\n" +
		"* An entry of `machine.files` or of talhelper's `machineFiles` has `op: create` and a path outside " +
		"`/var`. Talos exempts only the files in `/etc/kubernetes/manifests`, and " +
		"`/etc/cri/conf.d/20-customization.part`.\n\n" +
		"An unknown document kind is an error if its name and keys resemble a known kind, and otherwise a note. " +
		"A missing patch is a note if `.gitignore` lists it, or if an adjacent " +
		"script or task file mentions it. lint warns about a variable that the `talenv` files define only with " +
		"other capitalization. A missing patch directory produces one error for all its patches. " +
		"If another file for the same cluster, such as a second `talconfig.yaml`, finds the patches, lint only warns. " +
		"talhelper silently ignores unknown keys, so lint reports them, as " +
		"errors if they affect the VIP.",

	"release": "The target Talos release must support every document and key. Talos also rejects a legacy key " +
		"combined with the document that replaces it. For Omni, this is only a note, because a cluster keeps " +
		"its original configuration format.\n\n" +
		"The Talos release must also support the Kubernetes version. A mismatch or a malformed version is an " +
		"error in `talconfig.yaml`, `topf.yaml` and Omni templates. In a machine configuration, lint compares " +
		"the Kubernetes image tags with the installer image. That mismatch is a warning unless you pass " +
		"`--talos`, because `talosctl upgrade` does not update the installer image in the configuration. A " +
		"document that is newer than the installer image is a warning for the same reason, except in the output of " +
		"`talosctl get machineconfig`.\n\n" +
		"lint takes the release from `--talos`, the tool's file or the installer image, in that order. A " +
		"validation rule that only a later release has is a note. If the files name no release, a rule that " +
		"only some releases have is a warning. " +
		"For a release after Talos 1.14, validation errors are warnings and the Kubernetes version is not " +
		"checked.\n\n" +
		"For Talos 1.13, lint adds a note if Talos 1.14 would reject some keys. To list them for any release, " +
		"run `vipctl lint --talos v1.14 .`.",

	"vip-address": "The VIP must be a plain IP address, without a prefix length. It cannot be a hostname, or the first " +
		"or last address of a subnet.",

	"vip-subnet": "The VIP must be in a subnet of its interface, or covered by a route without a gateway. Otherwise, " +
		"other hosts cannot find it. VIPs managed through the Hetzner or Equinix API are exempt. With IPv6 or " +
		"DHCP, this is a warning, because lint cannot determine every subnet.",

	"vip-link": "The VIP must be on the interface that has its subnet. A common mistake is to put a VLAN's VIP on the " +
		"parent interface. lint does not report a `deviceSelector` or alias that could match the correct " +
		"interface.",

	"link-missing": "Every interface used for a VIP, for DHCP or as a VLAN parent must exist. lint cannot see the " +
		"machine's NICs, so it reports only likely typos, such as `bond1` when only `bond0` is defined.",

	"vip-link-unaddressed": "The VIP's interface must have a static address or DHCP, or the machine loses network access. Listing " +
		"an interface under `machine.network.interfaces` disables its default DHCP, even if the entry only " +
		"sets the VIP. Any document that configures an interface or DHCP disables default DHCP on all " +
		"interfaces. A `Layer2VIPConfig` alone does not.\n\n" +
		"The rule does not apply if a platform such as `nocloud`, a Cluster API provider other than Sidero " +
		"Metal, or an `ip=` kernel argument can assign the address. The finding is only a warning in these cases:\n\n" +
		"* A nearby file, such as a Terraform module or an image schematic, shows such a platform or kernel argument.\n" +
		"* The machine has no address at all, and either sets `dhcp: false` or is the output of `talosctl get machineconfig`.\n\n" +
		"Skip the rule if the files do not show the source of the address, for example because the kernel argument is in a boot image.",

	"machine-unaddressed": "Every machine must get an address, with or without a VIP. lint reports these causes.\n\n" +
		"**No interface has an address or DHCP.** A document such as a `LinkConfig` for `lo` disables default " +
		"DHCP on all interfaces, so another document must provide the address. Loopback, dummy and WireGuard " +
		"addresses do not count. The exemptions of [vip-link-unaddressed](#vip-link-unaddressed) apply.\n\n" +
		"**A selector or an interface name cannot match any NIC.** Talos then skips the interface's settings. " +
		"It compares text exactly, including case and whitespace, and `*` is the only wildcard. lint checks " +
		"`deviceSelector`, a bond's `deviceSelectors`, and simple comparisons in a `LinkAliasConfig`. The " +
		"finding is an error if an address or a VIP is lost, and otherwise a warning.\n\n" +
		"| Value | Matches | Never matches |\n" +
		"|---|---|---|\n" +
		"| MAC address | `bc:24:11:0a:1b:2c`, `bc:24:*` | `BC:24:11:0A:1B:2C`, `bc-24-11-0a-1b-2c`, " +
		"`bc:24:11` |\n" +
		"| PCI ID | `8086:15B8` | `8086:15b8` |\n" +
		"| Bus path | `0000:00:1f.6` | `00:1f.6` |\n" +
		"| Driver | `virtio_net` | `virtio` |\n" +
		"| Interface name | `eth0`, `enxbc24110a1b2c` | `eth*`, `enxBC24110A1B2C` |\n\n" +
		"**A bond has no members.** lint also adds a note if a bond selects several members by " +
		"`hardwareAddr`. A bond changes the MAC addresses of its members, so use `permanentAddr`.\n\n" +
		"**A static address is probably wrong.** lint warns about the first or last address of a subnet, and " +
		"about an address that differs from the node's `ipAddress` in the same subnet.",

	"vip-taken": "The VIP must not be the address of a machine or a gateway. lint also warns if another cluster or a " +
		"Service uses the VIP, unless the Service forwards to port 6443, the kube-apiserver.\n\n" +
		"lint warns if a Cilium, MetalLB or kube-vip pool is likely to assign the VIP. It ignores a pool that " +
		"is disabled or restricted to certain Services. It also ignores a pool that is a subnet of 256 or " +
		"more addresses or that contains a node address, because such a pool is safe only if each Service " +
		"requests its address.",
	"vip-cluster-network": "The VIP and the machine addresses must be outside the pod and service subnets (10.244.0.0/16 and " +
		"10.96.0.0/12 by default). Talos excludes those subnets when it selects addresses for etcd and the " +
		"kubelet. The service subnet must not contain the whole pod subnet. lint reports only the first " +
		"address in each overlapping subnet. It warns if a pod or service subnet other than the default " +
		"overlaps the IPv4 subnet of an interface with a VIP or a gateway, even if no node has an address in " +
		"the overlap.",

	"address-prefix": "Each static address must include its subnet's prefix length, such as `/24`. With `/32` or no prefix " +
		"length, the subnet contains neither the VIP nor the gateway.",

	"gateway-unreachable": "Each IPv4 gateway must be in a subnet of its interface, or be reachable through another route. The " +
		"default gateway must not be the node's own address, and its destination must be `0.0.0.0/0`, not " +
		"`0.0.0.0/24`. lint warns if the gateway is the first or last address of the subnet.",

	"vip-alike": "All control plane nodes must configure the same VIPs. A node without the VIP in its configuration " +
		"can never acquire it.",

	"vip-links-alike": "The VIP should be on the same interface on every node. Different names, such as `eth0` and `eth1`, " +
		"are only a note, because hardware can differ. Different VLAN IDs are a warning.",

	"vlans-alike": "Each VLAN should have the same subnet on all machines. lint warns if one machine differs from all " +
		"the others.",

	"vip-on-worker": "Only control plane nodes can own the VIP. On a worker, Talos rejects a VIP in the legacy format and " +
		"silently ignores a VIP document. lint allows the document in a patch that applies to all machines. " +
		"If only a file name or hostname suggests a worker, the finding is a warning.",

	"machine-type": "The machine type must be exactly `controlplane` or `worker`. lint warns if a `worker.yaml` file has " +
		"the `controlplane` type.",

	"machines-apart": "Machines must not share an IP address, MAC address or hostname. A selector with another machine's " +
		"MAC address matches no interface, so the VIP is never configured. An IP address is compared if its " +
		"interface has a VIP or gateway, or if the other addresses in its subnet are unique.",

	"tokens-alike": "Workers must have the same tokens as the control plane, or they cannot join. Each run of `talosctl " +
		"gen config` generates new tokens.",

	"control-planes": "The control plane needs three machines to tolerate a failure. lint counts machines only if each file " +
		"describes a single machine.",

	"endpoint-reached": "The cluster endpoint must be the same `https://` URL on all nodes, and must route to the control " +
		"plane nodes. If it uses the VIP, it must use the kube-apiserver port. If the endpoint is neither the " +
		"VIP nor a node address, a load balancer must serve it. lint accepts an address that a Service in the " +
		"files requests. Without a VIP, lint warns only about an endpoint in the subnet of the nodes.",

	"endpoint-one-machine": "If the cluster has a VIP, its endpoint should not be a single machine's address. Otherwise, clients " +
		"lose access when that machine fails.",

	"kubeprism-off": "KubePrism should be enabled. Without it, workers depend on the cluster endpoint and lose access to " +
		"the Kubernetes API while the VIP is down.",

	"subnets-only-vip": "`cluster.etcd.advertisedSubnets` and `machine.kubelet.nodeIP.validSubnets` must match a machine " +
		"address other than the VIP. Otherwise, etcd or the kubelet cannot start. If a node may have unlisted addresses, as with DHCP, " +
		"lint only warns about subnets that contradict its known network or each other.",

	"etcd-missing": "A machine with a VIP must run etcd, because Talos elects the VIP owner in etcd. The VIP never comes " +
		"up in a configuration generated with `--skip-k8s-etcd`.",

	"etcd-timeouts": "A longer etcd `election-timeout` increases the downtime when the VIP owner is also the etcd leader " +
		"and crashes. lint reports the expected downtime as a note. Values that etcd rejects are errors.",

	"etcd-flags": "The flags in `cluster.etcd.extraArgs` must be valid. etcd does not start if a number has a unit, as " +
		"in `election-timeout: 5s`, or if you set a flag that Talos manages, such as `data-dir`. Talos 1.14 " +
		"and later also reject `experimental-...` flags, which etcd 3.7 removed, as well as `feature-gates` " +
		"and a few others.",

	"ipv6-notice": "Talos announces a VIP move with ARP, which covers only IPv4. For an IPv6 VIP, enable the " +
		"`net.ipv6.conf.all.ndisc_notify` sysctl, so that the kernel announces the address to its neighbors.",

	"vip-kubespan": "With KubeSpan, the VIP owner advertises the VIP to its peers as one of its own addresses. A crashed " +
		"owner cannot withdraw the address, so other nodes can keep routing the VIP to that owner until its " +
		"discovery record expires, which takes up to 30m. Fast failover does not prevent this. Clients " +
		"outside the cluster are not affected. This behavior is derived from the Talos source code and has " +
		"not been reproduced on a cluster.\n\n" +
		"Exclude the VIP on every control plane node. The filter requires Talos 1.12.4 or later on all nodes, " +
		"because the peers apply it.\n\n" +
		"```yaml\n" +
		"machine:\n" +
		"  network:\n" +
		"    kubespan:\n" +
		"      filters:\n" +
		"        excludeAdvertisedNetworks:\n" +
		"          - 10.5.0.50/32\n" +
		"```\n\n" +
		"If you use a `KubeSpanConfig` document (Talos 1.13 or later), set " +
		"`filters.excludeAdvertisedNetworks` there instead. Traffic to the VIP then bypasses KubeSpan, so " +
		"nodes at other sites need another route to the VIP. On a running cluster, `vipctl doctor` reports " +
		"the same problem under [`vip-segment`](checks.md#vip-segment).",

	"talosconfig-endpoint": "The talosconfig endpoints should be control plane node addresses. If the endpoint is the VIP, " +
		"`talosctl` cannot connect during a VIP outage. Workers are unsuitable because they do not forward " +
		"requests.",

	"kubeconfig-server": "The kubeconfig server should be the VIP. If it is a single machine's address, `kubectl` stops " +
		"working when that machine fails.",
}
