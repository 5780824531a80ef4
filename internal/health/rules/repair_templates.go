package rules

import (
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/health/analysis"
	"github.com/vipctl/vipctl/internal/health/remedy"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// The templated predecessors of repair.go.

var (
	readLog     = []remedy.Step{remedy.Run("talosctl -n {at} logs {service}")}
	readEtcdLog = []remedy.Step{
		remedy.Run("talosctl -n {at} logs etcd"),
		remedy.Run("talosctl -n {at} dmesg"),
		remedy.Say("it shows whether the kernel has OOM-killed etcd"),
	}
)

// stepsFor are the steps against what keeps a service from running. repair adds what makes it run after that.
var stepsFor = map[analysis.Trouble][]remedy.Step{
	analysis.KernelFull: {
		remedy.Say("the disk is not full: the kernel has no room for another mount, watch or cgroup"),
		remedy.Say("then see what uses it up, on all nodes: a mount in machine.kubelet.extraMounts can add some with each restart of the kubelet; others have their limit in machine.sysctls"),
	},
	analysis.NoMount: {
		remedy.Say("see whether that directory exists on {nodes}, and correct it in machine.kubelet.extraMounts:"),
		editConfig,
	},
	analysis.NoDevice: {
		remedy.Say("the machine lacks that device: add it in the settings of the hypervisor or firmware, then switch the machine off and on, once this says yes; or install an image without that extension:"),
		remedy.Run("vipctl can-i reboot {firstNode}"),
	},
	analysis.NoSettings: {remedy.Say("it waits for its configuration: apply an ExtensionServiceConfig document with its name")},
	analysis.DiskFull: {
		remedy.Run("talosctl -n {at} mounts"),
		remedy.Say("if /var is full there, this shows by what; free some of that space:"),
		remedy.Run("talosctl -n {at} usage --humanize --depth 2 /var"),
	},
	analysis.Killed: {
		remedy.Run("talosctl -n {at} dmesg"),
		remedy.Say("it shows whether the kernel kills processes for lack of memory: then give the node more, or its largest pods a limit:"),
		remedy.Run("talosctl -n {at} processes --sort rss"),
	},
	analysis.NoAddress: {
		remedy.Say("compare the addresses of the node with {nodeIPSetting} and cluster.etcd.advertisedSubnets; Talos also leaves out the subnets of pods and Services (excludeSubnets):"),
		remedy.Run("talosctl -n {at} get addresses"),
		remedy.Run("talosctl -n {at} get nodeipconfigs -o yaml"),
		editConfig,
	},
	analysis.PortTaken: {
		remedy.Run("talosctl -n {firstNode} netstat --listening --programs --tcp"),
		remedy.Say("it shows which program has the port: often a pod with hostPort or hostNetwork; move that to another port"),
	},
	analysis.NoVolume: {
		remedy.Run("talosctl -n {at} get volumestatus"),
		remedy.Say("it says why a volume is not ready: if it is encrypted, Talos may not get its key, for example because the key server or DNS does not respond"),
	},
	analysis.NoName: {
		remedy.Run("talosctl -n {at} get resolvers"),
		remedy.Say("these are the name servers of {nodes}: see whether they respond and know that name, and repair or replace them"),
	},
	analysis.NoContainer: {remedy.Run("talosctl -n {at} dmesg")},
	analysis.WrongImage: {
		remedy.Run("talosctl -n {at} service {service}"),
		remedy.Say("check the name and the tag of that image, and the mirrors and the login for its registry:"),
		editConfig,
	},
	analysis.NoImage: {
		remedy.Run("talosctl -n {at} service {service}"),
		remedy.Say("check that {nodes} {reaches|reach} the registry of that image: firewall, proxy, mirror"),
	},
	analysis.WrongTime: {
		remedy.Run("talosctl -n {at} time"),
		remedy.Say("if that is wrong, see why no time server sets the clock of {nodes}; if it is right, the certificate has expired, and a reboot renews those of Talos"),
	},
	analysis.DataBroken: readLog, analysis.DataDoubtful: readLog,
	analysis.NoWay:    {remedy.Say("check the network path between {nodes} and that address: firewall, route, MTU; and whether a program listens there")},
	analysis.Outdated: {remedy.Say("the other members run a newer etcd: upgrade {nodes} to their release of Talos")},
	analysis.Usage: {
		remedy.Run("talosctl -n {at} logs {service}"),
		remedy.Say("before its usage it names what it does not take: correct that in {arguments}, on all nodes that have it:"),
		editConfig,
	},
	analysis.Learners:  {remedy.Say("etcd 3.6 takes voters for learners that etcd 3.5 has promoted, and etcd 3.5.26 mends that: bring all nodes to the last release of Talos 1.10 first, then upgrade")},
	analysis.Arguments: {remedy.Say("correct or remove that in {arguments}, on all nodes that have it:"), editConfig},
}

// repair is what to do about a service that does not run because of that trouble, including what makes it run again.
func (d *Diagnosis) repair(n *cluster.Node, service string, trouble analysis.Trouble) []remedy.Step {
	state, steps := analysis.Service(n, service), slices.Clone(stepsFor[trouble])
	if awaited := analysis.WaitsFor(state); awaited != "" {
		return lookInto(n, awaited)
	}
	if steps == nil && !analysis.HasStarted(n, service) {
		return lookInto(n, service)
	}
	if isUnexplained(n, service, trouble) {
		steps = readEtcdLog
	} else if steps == nil {
		steps = []remedy.Step{
			remedy.Run("talosctl -n {at} logs %s", service),
			remedy.Say("compare what changed last on {nodes} with nodes whose %s runs", service),
		}
	}
	mayComeWithUpgrade := slices.Contains([]analysis.Trouble{"", analysis.Learners, analysis.DataDoubtful}, trouble)
	switch {
	case trouble == analysis.KernelFull:
		return slices.Insert(steps, 1, d.reboot(n, remedy.Seen(), "a reboot frees that room:")...)
	case service == "etcd" && mayComeWithUpgrade && runsNewerTalos(d, n):
		return append(d.takeDown(n, remedy.OnlyIf("that etcd has not run since the upgrade of %s", n.Name),
			remedy.Say("upgrade no other node, and take this one back to the Talos from before:"),
			remedy.Run("talosctl -n {node} rollback")), steps...)
	default:
		return append(steps, startAgain(d, n, service, trouble)...)
	}
}

// startAgain is what makes a service run again once its trouble is gone.
func startAgain(d *Diagnosis, n *cluster.Node, service string, trouble analysis.Trouble) []remedy.Step {
	state := analysis.Service(n, service)
	hasFailed := state.State == "Failed"
	isWaiting := strings.HasPrefix(state.Why, "Waiting")
	keepsSettings := trouble == analysis.Arguments || trouble == analysis.Usage || trouble == analysis.NoAddress && !isWaiting
	switch {
	case trouble == analysis.DataBroken, trouble == analysis.OldData:
		return d.rejoin(n, remedy.Seen())
	case trouble == analysis.NoContainer:
		return d.reboot(n, remedy.OnlyIf("no container starts there any more"), "a reboot sets the container runtime up again:")
	case service == "etcd" && (hasFailed || keepsSettings):
		return d.reboot(n, remedy.Seen(), "after the repair, reboot "+n.Name+": only that starts its etcd again")
	case hasFailed:
		return []remedy.Step{remedy.Say("after the repair, this starts it again:"), remedy.Run("talosctl -n {at} service %s start", service)}
	case trouble == analysis.DataDoubtful, isUnexplained(n, service, trouble):
		return d.rejoin(n, remedy.OnlyIf("the log of etcd has a panic or a checksum that does not match, so that its data is broken"))
	default:
		return []remedy.Step{remedy.Say("Talos starts it again by itself once that is repaired")}
	}
}

// isUnexplained reports whether an etcd does not run and neither Talos nor its log says why.
func isUnexplained(n *cluster.Node, service string, trouble analysis.Trouble) bool {
	return service == "etcd" && trouble == "" && n.EtcdError.Value == ""
}

// lookInto are the steps to find what keeps a service from running. One that has never run has no log.
func lookInto(n *cluster.Node, id string) []remedy.Step {
	service := analysis.Service(n, id)
	steps, known := []remedy.Step{remedy.Run("talosctl -n {at} service %s", id)}, stepsFor[analysis.TroubleOf(service)]
	if analysis.HasStarted(n, id) {
		steps = append(steps, remedy.Run("talosctl -n {at} logs %s", id))
	} else if known == nil {
		steps = append(steps, remedy.Run("talosctl -n {at} logs controller-runtime"),
			remedy.Say("it says what Talos lacks to start %s for the first time since the boot", id))
	}
	return append(steps, known...)
}
