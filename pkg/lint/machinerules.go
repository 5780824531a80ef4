package lint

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
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
	"github.com/vipctl/vipctl/pkg/vip"
)

// judgeKubePrism only matters if the endpoint is the VIP, because a kubelet without KubePrism connects to the endpoint.
func judgeKubePrism(c *cluster, m *machine, found found) {
	inLayer := slices.ContainsFunc(c.machines, func(o *machine) bool {
		return o.isPatch && (o.document("KubePrismConfig") != nil || o.document("").Get("machine", "features", "kubePrism").Exists())
	})
	if m.kubePrism == nil || inLayer || !c.hasVIP(m.endpointHost()) {
		return
	}
	instead := "machine:\n  features:\n    kubePrism:\n      enabled: true\n      port: 7445"
	if m.release >= withKubeDocuments {
		instead = "apiVersion: v1alpha1\nkind: KubePrismConfig\nport: 7445"
	}
	found(m.kubePrism, Warning, instead, "KubePrism is disabled, so workers cannot reach the Kubernetes API while the VIP is down")
}

// judgeEtcd finds a configuration without Kubernetes, as talosctl gen config --skip-k8s-etcd writes it.
func judgeEtcd(c *cluster, m *machine, found found) {
	hasCluster := slices.ContainsFunc(c.machines, func(o *machine) bool { return o.endpoint.Exists() || o.document("").Get("cluster", "etcd").Exists() })
	if hasCluster || m.kind != controlplane || !m.document("").Get("machine", "token").Exists() {
		return
	}
	for _, v := range m.vips {
		if !v.cloud {
			m.misses(found, v.at, "", m.name+" cannot acquire the VIP because the node does not run etcd")
		}
	}
}

// addressesFor returns the addresses of a machine, or of all machines for a patch that is for all; none if there can be others.
func (c *cluster) addressesFor(m *machine) (own []address) {
	if !m.isLayer() {
		return m.allAddresses()
	}
	for _, o := range c.machines {
		more := o.allAddresses()
		if !o.isLayer() && len(more) == 0 {
			return nil
		}
		own = append(own, more...)
	}
	return own
}

// judgeSubnets finds lists of subnets that leave etcd or the kubelet no address, or only the VIP, which Talos never lets them use.
func judgeSubnets(c *cluster, m *machine, found found) {
	own := c.addressesFor(m)
	for _, list := range []struct {
		who string
		at  *tree.Node
	}{
		{"etcd", m.etcdSubnets},
		{"the kubelet", m.kubeletSubnets},
	} {
		subnets, hasOther, hasOwn := 0, false, false
		for _, at := range list.at.All() {
			if at.Text() == "" || strings.HasPrefix(at.Text(), "!") {
				continue
			}
			subnet, err := netip.ParsePrefix(at.Text())
			subnets, hasOther = subnets+1, hasOther || !c.hasVIP(strings.TrimSuffix(strings.TrimSuffix(at.Text(), "/32"), "/128"))
			hasOwn = hasOwn || err != nil || slices.ContainsFunc(own, func(a address) bool { return subnet.Contains(a.Addr()) })
		}
		instead := "List the subnet of the nodes."
		if len(own) > 0 {
			instead = "- " + own[0].Masked().String()
		}
		switch {
		case subnets > 0 && !hasOther:
			found(list.at, Error, instead, "these subnets match only the VIP, but %s cannot use the VIP as its address", list.who)
		case subnets > 0 && !hasOwn && len(own) > 0:
			severity := Error
			if m.hasUnread {
				severity = Warning
			}
			found(list.at, severity, instead, "%s has no address in these subnets, so %s will not start", m.name, list.who)
		}
	}
}

// etcd's own limits (Validate in server/embed/config.go, v3.6.12).
const (
	heartbeatsPerElection = 5
	longestElection       = 50 * time.Second
)

// judgeTimeouts reports how etcd's timeouts change the length of a failover.
func judgeTimeouts(_ *cluster, m *machine, found found) {
	args := m.etcdArgs
	election, at := milliseconds(args, "election-timeout", vip.ElectionTimeout)
	heartbeat, also := milliseconds(args, "heartbeat-interval", vip.Heartbeat)
	if at = at.Or(also); !at.Exists() || election <= 0 || heartbeat <= 0 {
		return
	}
	if election < heartbeatsPerElection*heartbeat || election > longestElection {
		found(at, Error, "", "etcd will not start: election-timeout (%s) must be at least five times heartbeat-interval (%s) and at most 50s",
			text.Setting(election), text.Setting(heartbeat))
		return
	}
	now, usual := crash(election, heartbeat), crash(vip.ElectionTimeout, vip.Heartbeat)
	if now != usual {
		found(at, Note, "", "these etcd timeouts change the failover time from %[2]s to %[1]s when the crashed VIP owner was also the etcd leader", now, usual)
	}
}

// milliseconds returns an argument of etcd, or its default. What is not a number is 0.
func milliseconds(args *tree.Node, name string, usual time.Duration) (time.Duration, *tree.Node) {
	at := args.Get(name)
	if !at.Exists() {
		return usual, at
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

// crash returns how long the VIP is gone if its owner leads etcd and crashes.
func crash(election, heartbeat time.Duration) string {
	p := vip.Timing{Election: election, Heartbeat: heartbeat}.Crash(vip.OwnerLeads)
	return text.Range(p.Lower, p.Upper)
}

// judgeFlags finds flags with which etcd does not start.
func judgeFlags(_ *cluster, m *machine, found found) {
	if m.etcdArgs == nil {
		return
	}
	for key, value := range m.etcdArgs.Pairs() {
		for _, at := range value.All() {
			if !at.Unknown() && !etcdflags.Accepts(key.Value, at.RawText()) {
				found(at, Error, "", "etcd will not start because the value of %s is invalid: %s", key.Value, etcdflags.Expected(key.Value))
			}
		}
		gone, ok := etcdflags.Find(strings.TrimLeft(key.Value, "-"))
		if !ok {
			continue
		}
		severity, instead := Warning, gone.Replacement
		if m.release >= gone.Talos {
			severity = Error
		}
		what := fmt.Sprintf("etcd will not start with %s on Talos 1.%d or later, because %s", key.Value, gone.Talos, gone.Reason)
		if gone.Talos == 0 {
			what = fmt.Sprintf("etcd will not start with %s, because %s", key.Value, gone.Reason)
		}
		if instead != "" && m.release < etcdflags.RenameRelease {
			what += fmt.Sprintf(" (its replacement, %s, requires Talos 1.%d or later)", instead, etcdflags.RenameRelease)
			if m.release > 0 {
				instead = ""
			}
		}
		found(key, severity, instead, "%s", what)
	}
}

// notice is the kernel parameter that makes a machine announce a new IPv6 address. Talos only announces a VIP by ARP,
// which is for IPv4.
const notice = "net.ipv6.conf.all.ndisc_notify"

// judgeNotice ignores partial configurations, because another part can set the parameter.
func judgeNotice(m *machine, v *virtualIP, found found) {
	if !v.addr.Is6() || v.cloud || !m.complete {
		return
	}
	if m.sysctls != nil && slices.ContainsFunc(m.sysctls.Keys, func(k *tree.Node) bool { return strings.HasSuffix(k.Value, "ndisc_notify") }) {
		return
	}
	instead := strings.TrimSpace(Notice)
	if m.release >= withKubeDocuments {
		instead = "apiVersion: v1alpha1\nkind: SysctlConfig\nparams:\n  " + notice + ": \"1\""
	}
	found(v.at, Note, instead, "Talos does not announce IPv6 VIP %s after a failover. Neighbors may send traffic to the previous owner for up to 50s", v.addr)
}

// isType reports whether Talos accepts this as the type of a machine.
func isType(text string) bool {
	return slices.Contains([]string{"controlplane", "worker", "init", "join"}, text)
}

func judgeType(_ *cluster, m *machine, found found) {
	text, file := m.typeAt.KnownText(), nameOf(m.at.File)
	if m.kind == controlplane && m.commonFile == "" && strings.HasPrefix(strings.ToLower(file), worker) {
		found(m.typeAt, Warning, "type: worker", "the file name %s suggests a worker, but the machine type is controlplane", path.Base(m.at.File))
	}
	if text == "" || isType(text) {
		return
	}
	what, instead := "unknown machine type "+text, "type: "+m.kind
	if m.kind == "" {
		what, instead = what+" (must be controlplane or worker)", ""
	}
	found(m.typeAt, Error, instead, "%s", what)
}
