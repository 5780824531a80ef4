package labcmd

import (
	"errors"
	"net/netip"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/usererr"
	"github.com/vipctl/vipctl/pkg/lab"
)

const leaseTTLUsage = "TTL of the etcd lease in the VIP election, in whole seconds (minimum 2s). Talos uses 60s"

// specFlags are the flags of a command that starts a lab.
type specFlags struct {
	spec    lab.Spec
	vips    []string
	links   []string
	agent   bool
	timeout time.Duration
}

func addSpecFlags(cmd *cobra.Command) *specFlags {
	f := &specFlags{spec: lab.Spec{}.Default()}
	fl := cmd.Flags()
	fl.IntVar(&f.spec.ControlPlanes, "control-planes", f.spec.ControlPlanes, "number of control plane nodes, from 1 to 5")
	fl.IntVar(&f.spec.Workers, "workers", 0, "number of worker nodes, from 0 to 5")
	fl.StringSliceVar(&f.vips, "vip", []string{lab.DefaultVIP.String()}, "VIP address in 10.5.0.0/24 or fd10:5::/64 (repeatable)")
	fl.DurationVar(&f.spec.LeaseTTL, "lease-ttl", f.spec.LeaseTTL, leaseTTLUsage)
	fl.DurationVar(&f.spec.BootTime, "boot-time", f.spec.BootTime,
		"simulated firmware delay when a node powers on or reboots. A restarted kube-apiserver takes equally long to become ready, within 2.5-25s")
	fl.DurationVar(&f.spec.KubeletDelay, "kubelet-delay", 0,
		"longest time until the kubelet stops a changed static pod. The pod's termination scales in proportion (default: 22s)")
	fl.DurationVar(&f.spec.UpgradeTime, "upgrade-time", 0, "time that an upgrade takes to install its image before the reboot")
	fl.StringSliceVar(&f.spec.VIPNodes, "vip-nodes", nil, "nodes to configure the VIP on (default: all control plane nodes)")
	fl.StringSliceVar(&f.links, "vip-link", nil,
		"interface to configure the VIP on, as NAME or NODE=NAME. The name is not validated against the node's interfaces. enx<MAC> is an alias for eth0 (default: eth0, or the VLAN interface if the VIP is in the VLAN)")
	fl.Uint16Var(&f.spec.VLAN, "vlan", 0, "add a VLAN with this ID to all nodes, as eth0.ID with subnets 10.6.0.0/24 and fd10:6::/64")
	fl.IntVar(&f.spec.NetworkCards, "network-cards", f.spec.NetworkCards,
		"number of NICs per node, 1 or 2. With 2, a deviceSelector matches both eth0 and eth1, and each node joins the VIP election twice")
	fl.IntVar(&f.spec.Subnets, "subnets", f.spec.Subnets,
		"number of subnets, 1 or 2. With 2, half of the control plane nodes (rounded down) are behind a router in 10.5.1.0/24")
	fl.StringVar(&f.spec.TalosVersion, "talos-version", f.spec.TalosVersion, "Talos version to emulate, v1.8 or later")
	fl.StringVar(&f.spec.ConfigStyle, "config-style", "",
		"format of the VIP in the machine configuration: legacy or documents (default: documents for v1.12 and later)")
	fl.BoolVar(&f.spec.TalosTiming, "talos-timing", false,
		"use Talos's real intervals: delay the first etcd health check by 5s, and poll static pods and logs every 15s instead of every 1s")
	fl.DurationVar(&f.spec.HCloudCall, "hcloud-call", 0,
		"emulate Hetzner Cloud with this latency per API call. A node makes three API calls to acquire the VIP (default: no cloud)")
	fl.BoolVar(&f.spec.VIPTraffic, "vip-traffic", false,
		"use the VIP as the source address of the VIP owner's packets. After a network partition, this misdirects clients to the former owner")
	fl.BoolVar(&f.spec.NoVIP, "no-vip", false, "start without a VIP, and with cp-1 as the cluster endpoint")
	fl.IntVar(&f.spec.SpareNodes, "spare-nodes", 0, "number of further control plane nodes that start in maintenance mode")
	fl.BoolVar(&f.spec.NoBootstrap, "no-bootstrap", false, "do not bootstrap etcd, like a cluster before \"talosctl bootstrap\"")
	fl.StringToStringVar(&f.spec.EtcdArgs, "etcd-arg", nil,
		"etcd setting as NAME=MILLISECONDS, where NAME is heartbeat-interval or election-timeout (repeatable)")
	fl.BoolVar(&f.spec.EtcdListenSubnets, "etcd-listen-subnets", false,
		"make etcd listen only on the node network and loopback, as cluster.etcd.listenSubnets does. Before Talos v1.12.2, the loopback address is ::1 if there is an IPv6 VIP")
	fl.Uint16Var(&f.spec.APIServerPort, "apiserver-port", f.spec.APIServerPort, "port of kube-apiserver and the cluster endpoint")
	fl.BoolVar(&f.spec.NoKubePrism, "no-kubeprism", false, "disable KubePrism, so that worker kubelets connect to the cluster endpoint")
	fl.StringVar(&f.spec.Endpoint, "endpoint", "", "hostname or IP address of the cluster endpoint (default: the first VIP)")
	fl.StringVar(&f.spec.KubeAPIServer, "kube-apiserver", "", "path to a kube-apiserver v1.36 binary to run on the nodes (default: a simulated API server)")
	fl.BoolVar(&f.agent, "agent", false, "run the fast failover agent on every control plane node")
	fl.BoolVar(&f.spec.AgentCapabilities, "agent-capabilities", false, "run the agents as root with all capabilities instead of unprivileged")
	fl.BoolVar(&f.spec.AgentResetConnections, "agent-reset-connections", false, "run the agents with --reset-connections (implies --agent-capabilities)")
	fl.Uint32Var(&f.spec.Seed, "seed", 0, "seed for generating the nodes' MAC addresses")
	fl.DurationVar(&f.timeout, "timeout", time.Minute, "how long to wait for the lab to start")
	completeSpecFlags(cmd, f)
	return f
}

// toSpec validates the flags and returns the Spec that they describe.
func (f *specFlags) toSpec(name string) (lab.Spec, error) {
	spec := f.spec
	spec.Name, spec.VIPs = name, nil
	var errs []error
	for _, v := range f.vips {
		vip, err := netip.ParseAddr(v)
		if err != nil {
			errs = append(errs, usererr.Usagef("--vip must be an IP address, got %q", v))
			continue
		}
		spec.VIPs = append(spec.VIPs, vip)
	}
	links, err := parseLinks(f.links)
	spec.VIPLinks, errs = links, append(errs, err)
	if path := spec.KubeAPIServer; path != "" {
		err := usererr.Usagef("--kube-apiserver must be an executable file, got %q", path)
		if found, lookErr := exec.LookPath(path); lookErr == nil {
			spec.KubeAPIServer, err = filepath.Abs(found)
		}
		errs = append(errs, err)
	}
	if f.agent {
		spec.Agent = lab.Self
	}
	if f.timeout <= 0 {
		errs = append(errs, usererr.Usagef("--timeout must be positive, got %s", text.ExactDuration(f.timeout)))
	}
	if len(f.vips) == 0 {
		errs = append(errs, usererr.Usagef("--vip requires at least one address"))
	}
	if err := errors.Join(append(errs, spec.Validate())...); err != nil {
		return spec, usererr.WithHint(&usererr.UsageError{Err: err}, "run `vipctl lab up --help` for the valid values")
	}
	return spec, nil
}

// parseLinks parses --vip-link values into a map from node name to interface name. A value without a node is
// stored under "".
func parseLinks(list []string) (map[string]string, error) {
	if len(list) == 0 {
		return nil, nil
	}
	links := make(map[string]string)
	for _, l := range list {
		name, link, found := strings.Cut(l, "=")
		if !found {
			name, link = "", l
		}
		if _, twice := links[name]; twice {
			return nil, usererr.Usagef("--vip-link %s conflicts with an earlier --vip-link for the same nodes", l)
		}
		links[name] = link
	}
	return links, nil
}
