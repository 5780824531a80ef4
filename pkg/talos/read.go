package talos

import (
	"context"
	"net/netip"
	"time"

	clusterres "github.com/siderolabs/talos/pkg/machinery/resources/cluster"
	"github.com/siderolabs/talos/pkg/machinery/resources/config"
	"github.com/siderolabs/talos/pkg/machinery/resources/etcd"
	"github.com/siderolabs/talos/pkg/machinery/resources/hardware"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"
	"github.com/siderolabs/talos/pkg/machinery/resources/runtime"

	"github.com/vipctl/vipctl/internal/util/stall"
	"github.com/vipctl/vipctl/pkg/cluster"
)

// Facts selects the facts to read from a node. The numeric values have no meaningful order.
type Facts int

// These are the possible values of [Facts].
const (
	// Ownership identifies the control plane nodes and the owner of each VIP. It includes the etcd member
	// list, which names the nodes, and the etcd status, because an alarm prevents the VIP from moving.
	Ownership Facts = iota
	// Elections adds the facts that show whether a node can acquire, release or serve a VIP: its etcd peer
	// connections and the state of its services.
	Elections
	// Everything adds all other Talos API facts of a cluster.Node, except those of Agents and Past.
	Everything
	// Agents adds Agent and AgentTrouble. These are expensive, because a node queries its container runtime
	// once for each container in order to list them.
	Agents
	// Past adds the recent events in the etcd log, the log digests, ConfigChangedAt and ConfigLayout.
	Past
)

// Forecast selects the facts that determine the failover time: Elections and the agent's state. It does not
// include Everything or Past.
const Forecast Facts = -1

// OwnerHistory selects the facts for reconstructing past VIP moves: Agents and the events in the etcd log, without
// the diagnostics, volumes, disk usage, memory, static pods and schematic.
const OwnerHistory Facts = 100

// EtcdHealth selects the same facts as Past, in another order. ReadInTurn starts with the facts that can reveal an etcd
// problem, and defers the facts that can only explain one.
const EtcdHealth Facts = 101

// factGroups is a set of the groups of facts beyond Ownership.
type factGroups uint

const (
	electionFacts factGroups = 1 << iota
	memberFacts              // the details that the health of an etcd member depends on
	detailFacts
	nodeHealthFacts
	agentFacts
	digestFacts
	logFacts // the etcd log is read even if etcd is healthy
)

// groups returns the groups that f selects. An unknown value selects all groups.
func (f Facts) groups() factGroups {
	switch f {
	case Ownership:
		return 0
	case Elections:
		return electionFacts
	case Forecast:
		return electionFacts | agentFacts
	case OwnerHistory:
		return electionFacts | memberFacts | detailFacts | agentFacts | logFacts
	case Everything:
		return electionFacts | memberFacts | detailFacts | nodeHealthFacts
	case Agents:
		return Everything.groups() | agentFacts
	default: // Past and EtcdHealth
		return Agents.groups() | digestFacts | logFacts
	}
}

// undeferredGroups returns the groups that ReadInTurn queries together with Ownership.
func (f Facts) undeferredGroups() factGroups {
	if f == EtcdHealth {
		return electionFacts | memberFacts | agentFacts
	}
	return 0
}

func (g factGroups) has(group factGroups) bool { return g&group != 0 }

// HasDetails reports whether f selects a node's boot time, clock, cluster endpoint and etcd alarms.
func (f Facts) HasDetails() bool { return f.groups().has(detailFacts) }

// slowQueryTimeout limits the queries that a node passes on to etcd or a time server. Member and alarm lists
// go through raft, and hang without quorum. etcd takes 2.8s to report that it has no leader.
const slowQueryTimeout = 3 * time.Second

// query reads one fact from a node. Queries run in parallel, so only the store function may access the cluster.Node.
type query struct {
	step Step // the step that waits for this query
	run  func(context.Context, *connection) (store func(), err error)
}

// factQuery returns a query that calls read and stores the value or error in a field of the node.
func factQuery[T any](step Step, field *cluster.Fact[T], read readFunc[T]) query {
	return query{step, func(ctx context.Context, c *connection) (func(), error) {
		if step == Complete {
			limited, cancel := stall.WithTimeout(ctx, slowQueryTimeout)
			defer cancel()
			ctx = limited
		}
		v, err := read(ctx, c)
		if err = c.classifyError(err); !isUnreachable(err) {
			c.firstResponse.CompareAndSwap(0, time.Now().UnixNano())
		}
		return func() { *field = cluster.See(v, err) }, err
	}}
}

// etcdQuery returns a query that the node passes on to its etcd member. The query also records etcd's
// response time. That time is counted from the node's first response at the earliest, to exclude network
// delay.
func etcdQuery[T any](n *cluster.Node, field *cluster.Fact[T], read readFunc[T]) query {
	q := factQuery(Complete, field, func(ctx context.Context, c *connection) (T, error) {
		v, err := read(ctx, c)
		return v, classifyEtcdError(err)
	})
	run := q.run
	q.run = func(ctx context.Context, c *connection) (func(), error) {
		watch := stall.NewStopwatch()
		defer watch.Stop()
		store, err := run(ctx, c)
		took := min(watch.Elapsed(), time.Since(time.Unix(0, c.firstResponse.Load()))).Seconds()
		return func() {
			store()
			n.EtcdTook = cluster.Got(max(n.EtcdTook.Value, took))
		}, err
	}
	return q
}

// bootQuery returns a query that reads the kernel's uptime and derives the boot time on the local clock.
func bootQuery(n *cluster.Node) query {
	q := factQuery(Described, &n.Kernel, readBootTimeAndUptime)
	run := q.run
	q.run = func(ctx context.Context, c *connection) (func(), error) {
		store, err := run(ctx, c)
		respondedAt := time.Now().UTC()
		return func() {
			store()
			uptime := time.Duration(n.Kernel.Value.Uptime * float64(time.Second))
			n.BootTime = cluster.See(respondedAt.Add(-uptime), err)
		}, err
	}
	return q
}

// queries returns the queries for the facts of the groups.
func (g factGroups) queries(n *cluster.Node) (queries []query) {
	if g.has(electionFacts) {
		queries = append(queries, electionQueries(n)...)
	}
	if g.has(memberFacts) {
		queries = append(queries, memberQueries(n)...)
	}
	if g.has(detailFacts) {
		queries = append(queries, detailQueries(n)...)
	}
	if g.has(nodeHealthFacts) {
		queries = append(queries, nodeHealthQueries(n)...)
	}
	if g.has(agentFacts) {
		queries = append(queries, agentQuery(n))
	}
	if g.has(digestFacts) {
		queries = append(queries, digestQueries(n)...)
		queries = append(queries, factQuery(Complete, &n.ConfigChangedAt, readConfigChangeTime))
		queries = append(queries, factQuery(Complete, &n.ConfigLayout, readConfigLayout))
	}
	return queries
}

func ownershipQueries(n *cluster.Node) []query {
	return []query{
		factQuery(Identified, &n.Hostname, readHostname),
		factQuery(Identified, &n.Type,
			getResource(config.MachineTypeID, func(r *config.MachineType) string { return r.MachineType().String() })),
		factQuery(Identified, &n.Addresses,
			listResources(func(r *network.AddressStatus) cluster.Address {
				spec := r.TypedSpec()
				return cluster.Address{
					Prefix:    spec.Address,
					Link:      spec.LinkName,
					Broadcast: spec.Broadcast,
					Flags:     spec.Flags.String(),
					Since:     r.Metadata().Created(),
				}
			})),
		factQuery(Identified, &n.VIPs,
			getResource(etcd.ConfigID, configuredVIPs)),
		factQuery(Identified, &n.NodeIPs,
			getResource(k8s.KubeletID, func(r *k8s.NodeIP) []netip.Addr { return r.TypedSpec().Addresses })),
		factQuery(Identified, &n.Discovery,
			listResources(func(r *clusterres.Member) cluster.PeerAddress {
				spec := r.TypedSpec()
				return cluster.PeerAddress{
					NodeID:       spec.NodeID,
					Hostname:     spec.Hostname,
					ControlPlane: spec.MachineType.IsControlPlane(),
					Addresses:    spec.Addresses,
				}
			})),
		factQuery(Identified, &n.APIServerPort, readAPIServerPort),
		// The default namespace holds the merged address specs that are in effect. The specs of the individual
		// configuration layers are in network-config.
		factQuery(Described, &n.Layers,
			listResources(func(r *network.AddressSpec) cluster.Layered {
				spec := r.TypedSpec()
				return cluster.Layered{Prefix: spec.Address, Link: spec.LinkName, Layer: spec.ConfigLayer.String()}
			})),
		factQuery(Described, &n.Links, readLinks),
		factQuery(Described, &n.Version, readVersion),
		factQuery(Described, &n.Stage,
			getResource(runtime.MachineStatusID, convertMachineStage)),
		factQuery(Described, &n.Campaigns, readElectionInterfaces),
		etcdQuery(n, &n.Members, readMembers),
		etcdQuery(n, &n.Etcd, readEtcdStatus),
	}
}

func electionQueries(n *cluster.Node) []query {
	return []query{
		factQuery(Described, &n.EtcdConfig, readEtcdConfig),
		factQuery(Described, &n.EtcdMembership, readEtcdMembership),
		factQuery(Complete, &n.EtcdDatabase, readEtcdDatabaseExists),
		factQuery(Complete, &n.Peers, readPeerConnections),
		factQuery(Described, &n.KubernetesReady,
			newNodeStatusFlagReader(func(r *k8s.NodeStatus) bool { return r.TypedSpec().NodeReady })),
		factQuery(Described, &n.Services, readServices),
		factQuery(Described, &n.StaticPod, readAPIServerPod),
		etcdLogQuery(n),
	}
}

func memberQueries(n *cluster.Node) []query {
	return []query{
		bootQuery(n),
		factQuery(Described, &n.PeerFirewall, readPeerFirewall),
		factQuery(Described, &n.Advertise,
			getResource(etcd.SpecID, func(r *etcd.Spec) []netip.Addr { return r.TypedSpec().AdvertisedAddresses })),
		etcdQuery(n, &n.Alarms, readAlarms),
		factQuery(Complete, &n.Clock, readClock),
	}
}

func detailQueries(n *cluster.Node) []query {
	return []query{
		factQuery(Described, &n.Cordoned,
			newNodeStatusFlagReader(func(r *k8s.NodeStatus) bool { return r.TypedSpec().Unschedulable })),
		factQuery(Described, &n.KubernetesName,
			getResource(k8s.NodenameID, func(r *k8s.Nodename) string { return r.TypedSpec().Nodename })),
		factQuery(Described, &n.Cluster,
			getResource(clusterres.InfoID, func(r *clusterres.Info) string { return r.TypedSpec().ClusterID })),
		factQuery(Described, &n.BootID, readBootID),
		factQuery(Described, &n.Endpoint, readClusterEndpoint),
		factQuery(Described, &n.KubePrism, readKubePrismEnabled),
		factQuery(Described, &n.PrismServers,
			getResource(k8s.KubePrismEndpointsID, func(r *k8s.KubePrismEndpoints) (hosts []string) {
				for _, e := range r.TypedSpec().Endpoints {
					hosts = append(hosts, e.Host)
				}
				return hosts
			})),
		factQuery(Described, &n.KubeSpan, readKubeSpan),
		factQuery(Described, &n.NDISCNotify, func(ctx context.Context, c *connection) (bool, error) {
			links, err := readLinksWithSysctlEnabled(ctx, c, "ndisc_notify")
			return len(links) > 0, err
		}),
		factQuery(Described, &n.ProxyARP, func(ctx context.Context, c *connection) ([]string, error) {
			return readLinksWithSysctlEnabled(ctx, c, "proxy_arp_pvlan")
		}),
		factQuery(Described, &n.Machine,
			getResource(hardware.SystemInformationID, func(r *hardware.SystemInformation) cluster.Machine {
				return cluster.Machine{UUID: r.TypedSpec().UUID, Serial: r.TypedSpec().SerialNumber}
			})),
		factQuery(Described, &n.TimeSync, readTimeSync),
	}
}

func nodeHealthQueries(n *cluster.Node) []query {
	return []query{
		factQuery(Described, &n.Diagnostics, readDiagnostics),
		factQuery(Complete, &n.Volumes, readVolumes),
		factQuery(Complete, &n.DiskUsage, readDiskUsage),
		factQuery(Described, &n.Memory, readMemory),
		factQuery(Described, &n.Tokens, readTokenSettings),
		factQuery(Described, &n.StaticPods, readStaticPods),
		factQuery(Complete, &n.FailingControllers, readFailingControllers),
		factQuery(Described, &n.NodeIPSubnets,
			getResource(k8s.KubeletID, func(r *k8s.NodeIPConfig) []string { return r.TypedSpec().ValidSubnets })),
		factQuery(Described, &n.Schematic, readSchematic),
	}
}
