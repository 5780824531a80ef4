package labcmd

import (
	"errors"
	"net/netip"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/vipctl/vipctl/internal/cli"
	"github.com/vipctl/vipctl/pkg/lab"
)

const leaseTTLUsage = "TTL of the VIP lease in whole seconds, at least 2s; Talos uses 60s"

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
	fl.IntVar(&f.spec.ControlPlanes, "control-planes", f.spec.ControlPlanes, "how many control-plane nodes: 1 to 5")
	fl.IntVar(&f.spec.Workers, "workers", 0, "how many workers: 0 to 5")
	fl.StringSliceVar(&f.vips, "vip", []string{lab.DefaultVIP.String()}, "the VIP, in 10.5.0.0/24 or fd10:5::/64; can be repeated")
	fl.DurationVar(&f.spec.LeaseTTL, "lease-ttl", f.spec.LeaseTTL, leaseTTLUsage)
	fl.DurationVar(&f.spec.BootTime, "boot-time", f.spec.BootTime, "how long a node's firmware takes at power-on or reboot")
	fl.StringSliceVar(&f.spec.VIPNodes, "vip-nodes", nil, "the nodes that have the VIP configured (default: all control planes)")
	fl.StringSliceVar(&f.links, "vip-link", nil, "link of the VIP, as LINK or NODE=LINK; it need not exist; eth0 is also known as enx plus its hardware address (default: eth0, or the VLAN for its addresses)")
	fl.Uint16Var(&f.spec.VLAN, "vlan", 0, "also put all nodes on a VLAN with this ID, as eth0.ID: 10.6.0.0/24 and fd10:6::/64")
	fl.IntVar(&f.spec.NetworkCards, "network-cards", f.spec.NetworkCards, "2 gives each node a second card on its segment, eth1, and a deviceSelector that puts the VIP on both: two keys in the election")
	fl.IntVar(&f.spec.Subnets, "subnets", f.spec.Subnets, "2 puts the smaller half of the control-plane nodes behind a router, in 10.5.1.0/24")
	fl.StringVar(&f.spec.TalosVersion, "talos-version", f.spec.TalosVersion, "the Talos version that the nodes imitate, v1.8 or later")
	fl.StringVar(&f.spec.ConfigStyle, "config-style", "", "how machine configurations define the VIP: legacy or documents (default: documents from v1.12 on)")
	fl.BoolVar(&f.spec.TalosTiming, "talos-timing", false, "time checks as Talos does: etcd's health first after 5s (not at once), static pods and logs every 15s (not every second)")
	fl.DurationVar(&f.spec.HCloudCall, "hcloud-call", 0, "run on Hetzner Cloud, whose API takes this long for a call: the next owner makes three before it adds the VIP (default: no cloud)")
	fl.BoolVar(&f.spec.VIPTraffic, "vip-traffic", false, "let nodes send packets from the VIP while they have it: clients then follow a former owner that was cut off and returns")
	fl.BoolVar(&f.spec.NoBootstrap, "no-bootstrap", false, "start the cluster without etcd, as it is before \"talosctl bootstrap\"")
	fl.StringToStringVar(&f.spec.EtcdArgs, "etcd-arg", nil, "argument of etcd as NAME=VALUE: heartbeat-interval or election-timeout, in ms; can be repeated")
	fl.BoolVar(&f.spec.EtcdListenSubnets, "etcd-listen-subnets", false, "let etcd listen only in the nodes' network and at a loopback address, as with cluster.etcd.listenSubnets: ::1 before v1.12.2 if there is an IPv6 VIP")
	fl.Uint16Var(&f.spec.APIServerPort, "apiserver-port", f.spec.APIServerPort, "port of the kube-apiservers and of the cluster's endpoint")
	fl.BoolVar(&f.spec.NoKubePrism, "no-kubeprism", false, "turn KubePrism off: workers' kubelets go to the cluster's endpoint, the VIP")
	fl.StringVar(&f.spec.Endpoint, "endpoint", "", "host of the cluster's endpoint (default: the first VIP)")
	fl.StringVar(&f.spec.KubeAPIServer, "kube-apiserver", "", "run this kube-apiserver, v1.36, on the nodes (default: a stand-in)")
	fl.BoolVar(&f.agent, "agent", false, "run vipctl's agent on every control-plane node, for fast failover, as its DaemonSet does")
	fl.BoolVar(&f.spec.AgentCapabilities, "agent-capabilities", false, "run the agents as root, with all capabilities (default: none)")
	fl.Uint32Var(&f.spec.Seed, "seed", 0, "changes the nodes' hardware addresses")
	fl.DurationVar(&f.timeout, "timeout", time.Minute, "how long to wait for the lab to start")
	completeSpecFlags(cmd, f)
	return f
}

// read returns the Spec that the flags describe.
func (f *specFlags) read(name string) (lab.Spec, error) {
	spec := f.spec
	spec.Name, spec.VIPs = name, nil
	var errs []error
	for _, v := range f.vips {
		vip, err := netip.ParseAddr(v)
		if err != nil {
			errs = append(errs, cli.Usagef("vip: %q is not an address", v))
			continue
		}
		spec.VIPs = append(spec.VIPs, vip)
	}
	links, err := readLinks(f.links)
	spec.VIPLinks, errs = links, append(errs, err)
	if path := spec.KubeAPIServer; path != "" {
		err := errors.New("kube-apiserver: not an executable file: " + path)
		if found, lookErr := exec.LookPath(path); lookErr == nil {
			spec.KubeAPIServer, err = filepath.Abs(found)
		}
		errs = append(errs, err)
	}
	if f.agent {
		spec.Agent = lab.Self
	}
	if f.timeout <= 0 {
		errs = append(errs, cli.Usagef("timeout: %v is not positive", f.timeout))
	}
	if len(f.vips) == 0 {
		errs = append(errs, cli.Usagef("vip: no address is given"))
	}
	if err := errors.Join(append(errs, spec.Validate())...); err != nil {
		return spec, cli.WithHint(&cli.UsageError{Err: err}, "`vipctl lab up --help` describes the flags")
	}
	return spec, nil
}

// readLinks reads LINK and NODE=LINK; the former is under "".
func readLinks(list []string) (map[string]string, error) {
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
			return nil, cli.Usagef("vip-link: %s is for nodes that already have one", l)
		}
		links[name] = link
	}
	return links, nil
}
