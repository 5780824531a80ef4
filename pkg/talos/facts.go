package talos

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/cosi-project/runtime/pkg/state"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	timeapi "github.com/siderolabs/talos/pkg/machinery/api/time"
	talosclient "github.com/siderolabs/talos/pkg/machinery/client"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	kernelparams "github.com/siderolabs/talos/pkg/machinery/kernel"
	clusterres "github.com/siderolabs/talos/pkg/machinery/resources/cluster"
	"github.com/siderolabs/talos/pkg/machinery/resources/etcd"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"
	"github.com/siderolabs/talos/pkg/machinery/resources/runtime"
	timeres "github.com/siderolabs/talos/pkg/machinery/resources/time"
	"github.com/siderolabs/talos/pkg/machinery/resources/v1alpha1"
	"go.yaml.in/yaml/v4"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/vipctl/vipctl/internal/util/pause"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/cluster"
)

var errEmpty = errors.New("the node returned an empty response")

// one reads one resource by its ID.
func one[T resource.Resource, V any](ns resource.Namespace, typ resource.Type, id resource.ID, convert func(T) V) func(context.Context, *connection) (V, error) {
	return func(ctx context.Context, c *connection) (v V, err error) {
		r, err := safe.StateGet[T](ctx, c.COSI, resource.NewMetadata(ns, typ, id, resource.VersionUndefined))
		if err != nil {
			return v, err
		}
		return convert(r), nil
	}
}

// all reads all resources of a type.
func all[T resource.Resource, V any](ns resource.Namespace, typ resource.Type, convert func(T) V) func(context.Context, *connection) ([]V, error) {
	return func(ctx context.Context, c *connection) ([]V, error) {
		found, err := safe.StateList[T](ctx, c.COSI, resource.NewMetadata(ns, typ, "", resource.VersionUndefined))
		if err != nil {
			return nil, err
		}
		out := make([]V, 0, found.Len())
		for r := range found.All() {
			out = append(out, convert(r))
		}
		return out, nil
	}
}

// readID asks for the node's identity, the same that discovery has.
var readID = one(clusterres.NamespaceName, clusterres.IdentityType, clusterres.LocalIdentity,
	func(r *clusterres.Identity) string { return r.TypedSpec().NodeID })

// first returns the message of the one node that was asked. With an error it is nil, and its getters return nothing.
func first[M any, R interface{ GetMessages() []M }](resp R, err error) (message M, _ error) {
	switch {
	case err != nil:
		return message, err
	case len(resp.GetMessages()) == 0:
		return message, errEmpty
	}
	return resp.GetMessages()[0], nil
}

// readHostname reads the kernel's host name, which the owner of a VIP writes into its election key.
func readHostname(ctx context.Context, c *connection) (string, error) {
	m, err := first(talosclient.FilterMessages(c.MachineClient.Hostname(ctx, &emptypb.Empty{})))
	return m.GetHostname(), err
}

// configuredVIPs returns the addresses that Talos excludes from what etcd advertises: exactly the VIPs.
// os:reader can read them there, but not in the machine configuration.
func configuredVIPs(r *etcd.Config) []netip.Addr {
	vips := []netip.Addr{}
	for _, s := range r.TypedSpec().AdvertiseExcludeSubnets {
		if addr, err := netip.ParseAddr(s); err == nil {
			vips = append(vips, addr.Unmap())
		} else if p, err := netip.ParsePrefix(s); err == nil && p.IsSingleIP() { // a wider one is not a VIP
			vips = append(vips, p.Addr().Unmap())
		}
	}
	return vips
}

// readSpec reads a resource whose protobuf differs between releases of Talos, or is unknown to the
// machinery of Talos 1.13. It uses the YAML that talosctl prints. changed is by the node's clock.
func readSpec[S any](ctx context.Context, c *connection, ns resource.Namespace, typ resource.Type, id resource.ID) (spec S, changed time.Time, err error) {
	found, err := c.COSI.Get(ctx, resource.NewMetadata(ns, typ, id, resource.VersionUndefined), state.WithGetUnmarshalOptions(state.WithSkipProtobufUnmarshal()))
	if err != nil {
		return spec, changed, err
	}
	data, err := yaml.Marshal(found.Spec())
	if err != nil {
		return spec, changed, err
	}
	err = yaml.Unmarshal(data, &spec)
	return spec, found.Metadata().Updated(), err
}

// etcdArgument is the value of a flag: one up to Talos 1.12, a list from 1.13 on.
type etcdArgument struct{ values []string }

func (a *etcdArgument) UnmarshalYAML(node *yaml.Node) error {
	if node.Kind == yaml.ScalarNode {
		a.values = []string{node.Value}
		return nil
	}
	var several struct{ Values []string }
	err := node.Decode(&several)
	a.values = several.Values
	return err
}

// readEtcdConfig uses the last value of each argument, as etcd does.
func readEtcdConfig(ctx context.Context, c *connection) (cluster.EtcdConfig, error) {
	spec, changed, err := readSpec[struct {
		AdvertiseValidSubnets []string                `yaml:"advertiseValidSubnets"`
		ExtraArgs             map[string]etcdArgument `yaml:"extraArgs"`
	}](ctx, c, etcd.NamespaceName, etcd.ConfigType, etcd.ConfigID)
	config := cluster.EtcdConfig{AdvertisedSubnets: spec.AdvertiseValidSubnets, ChangedAt: changed}
	for name, arg := range spec.ExtraArgs {
		if len(arg.values) > 0 {
			if config.ExtraArgs == nil {
				config.ExtraArgs = map[string]string{}
			}
			config.ExtraArgs[name] = arg.values[len(arg.values)-1]
		}
	}
	return config, err
}

// readPeers reads the node's connections, and keeps those between etcd's peers.
func readPeers(ctx context.Context, c *connection) ([]cluster.Connection, error) {
	m, err := first(c.Netstat(ctx, &machineapi.NetstatRequest{
		Filter:  machineapi.NetstatRequest_CONNECTED,
		Feature: &machineapi.NetstatRequest_Feature{},
		L4Proto: &machineapi.NetstatRequest_L4Proto{Tcp: true, Tcp6: true},
		Netns:   &machineapi.NetstatRequest_NetNS{Hostnetwork: true},
	}))
	found := []cluster.Connection{}
	for _, r := range m.GetConnectrecord() {
		local, remote := addrPort(r.GetLocalip(), r.GetLocalport()), addrPort(r.GetRemoteip(), r.GetRemoteport())
		if local.Port() != constants.EtcdPeerPort && remote.Port() != constants.EtcdPeerPort {
			continue
		}
		connection := cluster.Connection{Local: local, Remote: remote, State: r.GetState().String(), Retransmits: r.GetRetrnsmt()}
		if r.GetTr() != machineapi.ConnectRecord_OFF {
			connection.Timer = r.GetTr().String()
		}
		found = append(found, connection)
	}
	return found, err
}

func addrPort(ip string, port uint32) netip.AddrPort {
	addr, _ := netip.ParseAddr(ip)
	return netip.AddrPortFrom(addr.Unmap(), uint16(port)) //nolint:gosec // a port
}

// readEndpoint reads the cluster's endpoint: the first of KubePrism's endpoints (Talos v1.14.0
// internal/app/machined/pkg/controllers/k8s/kubeprism_endpoints.go). os:reader may not read the machine
// configuration.
func readEndpoint(ctx context.Context, c *connection) (string, error) {
	found, err := safe.StateGet[*k8s.KubePrismEndpoints](ctx, c.COSI, k8s.NewKubePrismEndpoints(k8s.NamespaceName, k8s.KubePrismEndpointsID).Metadata())
	if err == nil && len(found.TypedSpec().Endpoints) > 0 {
		first := found.TypedSpec().Endpoints[0]
		return "https://" + net.JoinHostPort(first.Host, strconv.Itoa(int(first.Port))), nil
	}
	// Unless configured otherwise, the kube-apiserver issues service account tokens in that name.
	return readAPIServerArg(ctx, c, "service-account-issuer")
}

func readAPIServerPort(ctx context.Context, c *connection) (uint16, error) {
	text, err := readAPIServerArg(ctx, c, "secure-port")
	if err != nil {
		return 0, err
	}
	port, err := strconv.ParseUint(text, 10, 16)
	return uint16(port), err
}

// readAPIServerArg reads an argument of the node's kube-apiserver.
func readAPIServerArg(ctx context.Context, c *connection, name string) (string, error) {
	pod, err := safe.StateGet[*k8s.StaticPod](ctx, c.COSI, k8s.NewStaticPod(k8s.NamespaceName, "kube-apiserver").Metadata())
	if err != nil {
		return "", err
	}
	var spec struct {
		Spec struct{ Containers []struct{ Command []string } }
	}
	if err := viaJSON(pod.TypedSpec().Pod, &spec); err != nil {
		return "", err
	}
	for _, container := range spec.Spec.Containers {
		for _, arg := range container.Command {
			if value, ok := strings.CutPrefix(arg, "--"+name+"="); ok {
				return value, nil
			}
		}
	}
	return "", missing(cluster.Absent, "kube-apiserver has no --"+name+" argument")
}

func readKubePrism(ctx context.Context, c *connection) (bool, error) {
	_, err := safe.StateGet[*k8s.KubePrismStatuses](ctx, c.COSI, k8s.NewKubePrismStatuses(k8s.NamespaceName, k8s.KubePrismStatusesID).Metadata())
	if state.IsNotFoundError(err) {
		return false, nil
	}
	return err == nil, err
}

// linksWith returns the links for which the machine configuration enables that kernel parameter: eth0.100
// for proc.sys.net.ipv4.conf.eth0/100.proxy_arp_pvlan.
func linksWith(ctx context.Context, c *connection, parameter string) ([]string, error) {
	links, err := all(runtime.NamespaceName, runtime.KernelParamStatusType, func(r *runtime.KernelParamStatus) string {
		of, name := path.Split((&kernelparams.Param{Key: r.Metadata().ID()}).Path())
		if name != parameter || r.TypedSpec().Current != "1" {
			return ""
		}
		return path.Base(of)
	})(ctx, c)
	return slices.DeleteFunc(links, func(link string) bool { return link == "" }), err
}

// ofKubernetesNode reads what Kubernetes says of the node.
func ofKubernetesNode(convert func(*k8s.NodeStatus) bool) func(context.Context, *connection) (bool, error) {
	return func(ctx context.Context, c *connection) (bool, error) {
		own, err := all(k8s.NamespaceName, k8s.NodeStatusType, convert)(ctx, c)
		if err != nil {
			return false, err
		}
		if len(own) == 0 {
			return false, missing(cluster.Absent, "Kubernetes has not reported the node's status yet")
		}
		return own[0], nil
	}
}

func readVersion(ctx context.Context, c *connection) (cluster.Version, error) {
	m, err := first(c.Version(ctx))
	return cluster.Version{Tag: m.GetVersion().GetTag(), Platform: m.GetPlatform().GetName(), Mode: m.GetPlatform().GetMode()}, err
}

func stage(r *runtime.MachineStatus) cluster.Stage {
	spec := r.TypedSpec()
	stage := cluster.Stage{Stage: spec.Stage.String(), Ready: spec.Status.Ready}
	for _, unmet := range spec.Status.UnmetConditions {
		stage.Unmet = append(stage.Unmet, unmet.Name+": "+unmet.Reason)
	}
	return stage
}

func readBootID(ctx context.Context, c *connection) (string, error) {
	spec, _, err := readSpec[struct {
		BootID string `yaml:"bootID"`
	}](ctx, c, runtime.NamespaceName, "BootIDs.runtime.talos.dev", "boot-id")
	return spec.BootID, err
}

// readKernel calculates the uptime, which no call returns: the total time of all processors, divided by
// their number (proc_stat(5)).
func readKernel(ctx context.Context, c *connection) (cluster.Kernel, error) {
	stat, err := first(talosclient.FilterMessages(c.MachineClient.SystemStat(ctx, &emptypb.Empty{})))
	if err != nil {
		return cluster.Kernel{}, err
	}
	all, processors := stat.GetCpuTotal(), len(stat.GetCpu())
	seconds := all.GetUser() + all.GetNice() + all.GetSystem() + all.GetIdle() + all.GetIowait() + all.GetIrq() + all.GetSoftIrq() + all.GetSteal()
	if seconds == 0 || processors == 0 || stat.GetBootTime() == 0 {
		return cluster.Kernel{}, errEmpty
	}
	return cluster.Kernel{BootedAt: time.Unix(int64(stat.GetBootTime()), 0).UTC(), Uptime: seconds / float64(processors)}, nil //nolint:gosec // a time
}

func readServices(ctx context.Context, c *connection) ([]cluster.Service, error) {
	m, err := first(c.ServiceList(ctx))
	out := []cluster.Service{}
	for _, s := range m.GetServices() {
		out = append(out, describeService(s))
	}
	return out, err
}

func describeService(s *machineapi.ServiceInfo) cluster.Service {
	h := s.GetHealth()
	service := cluster.Service{ID: s.GetId(), State: s.GetState(), Healthy: h.GetHealthy(), HealthKnown: h != nil && !h.GetUnknown()}
	before := ""
	for _, e := range s.GetEvents().GetEvents() { // the oldest first; health has events of its own
		state := e.GetState()
		endedByItself := before == "Running" && state == "Waiting" // one that is told to stop would be Stopping first
		if endedByItself && e.GetTs() != nil {
			service.EndedAt += cluster.TimesOf(e.GetTs().AsTime())
		}
		before = state
		if state != s.GetState() {
			service.Since, service.Why = time.Time{}, ""
			continue
		}
		if state != "Running" {
			service.Why = text.OneLine(e.GetMsg())
		}
		if e.GetTs() != nil && service.Since.IsZero() {
			service.Since = e.GetTs().AsTime()
		}
	}
	return service
}

// ofItsEtcd translates an error of the node's etcd. Talos passes it on unchanged, so that it looks as if
// the node itself had refused or not answered.
func ofItsEtcd(err error) error {
	said, ok := status.FromError(err)
	message := text.OneLine(said.Message())
	switch of := strings.Index(message, "etcdserver: "); {
	case errors.Is(err, context.DeadlineExceeded) || said.Code() == codes.DeadlineExceeded:
		return missing(cluster.Silent, "the etcd request timed out")
	case ok && of >= 0:
		return missing(cluster.Failed, message[of:])
	case ok && strings.Contains(message, ":"+strconv.Itoa(constants.EtcdClientPort)):
		return missing(cluster.Absent, "etcd is not running (connection failed)")
	default:
		return err
	}
}

// memberID formats an etcd ID as talosctl does; 0 means none.
func memberID(id uint64) string {
	if id == 0 {
		return ""
	}
	return fmt.Sprintf("%016x", id)
}

// readMembers asks the node's own etcd. Without QueryLocal, Talos asks any member, and the views of the
// nodes could not be compared.
func readMembers(ctx context.Context, c *connection) ([]cluster.Member, error) {
	list, err := first(c.EtcdMemberList(ctx, &machineapi.EtcdMemberListRequest{QueryLocal: true}))
	out := []cluster.Member{}
	for _, m := range list.GetMembers() {
		out = append(out, cluster.Member{ID: memberID(m.GetId()), Hostname: m.GetHostname(), PeerURLs: m.GetPeerUrls(), ClientURLs: m.GetClientUrls(), Learner: m.GetIsLearner()})
	}
	return out, err
}

func readEtcd(ctx context.Context, c *connection) (cluster.EtcdStatus, error) {
	m, err := first(c.EtcdStatus(ctx))
	s := m.GetMemberStatus()
	if err != nil || s == nil {
		return cluster.EtcdStatus{}, cmp.Or(err, errEmpty)
	}
	out := cluster.EtcdStatus{
		MemberID: memberID(s.GetMemberId()), Leader: memberID(s.GetLeader()), Term: s.GetRaftTerm(), Index: s.GetRaftIndex(), AppliedIndex: s.GetRaftAppliedIndex(),
		DBSize: s.GetDbSize(), DBInUse: s.GetDbSizeInUse(), Learner: s.GetIsLearner(), Version: s.GetProtocolVersion(),
	}
	// Every member lists the alarms of all among its errors, as "memberID:14110624312194729768
	// alarm:NOSPACE" (etcd v3.6.12 server/etcdserver/api/v3rpc/maintenance.go). There are one or two
	// spaces, because the text form of protobuf varies between builds (internal/detrand).
	for _, text := range s.GetErrors() {
		id, kind, ok := strings.Cut(strings.TrimPrefix(text, "memberID:"), " ")
		kind, isAlarm := strings.CutPrefix(strings.TrimSpace(kind), "alarm:")
		if n, err := strconv.ParseUint(id, 10, 64); ok && isAlarm && err == nil {
			out.Alarms = append(out.Alarms, cluster.Alarm{MemberID: memberID(n), Alarm: kind})
		} else {
			out.Errors = append(out.Errors, text)
		}
	}
	return out, nil
}

func readAlarms(ctx context.Context, c *connection) ([]cluster.Alarm, error) {
	list, err := first(c.EtcdAlarmList(ctx))
	out := []cluster.Alarm{}
	for _, a := range list.GetMemberAlarms() {
		if a.GetAlarm() != machineapi.EtcdMemberAlarm_NONE {
			out = append(out, cluster.Alarm{MemberID: memberID(a.GetMemberId()), Alarm: a.GetAlarm().String()})
		}
	}
	return out, err
}

// readCampaigns returns the links on which the node campaigns for a VIP or has one: during that time, the
// VIP operator keeps a finalizer "vip/LINK" on the kubelet's lifecycle (Talos v1.13.9,
// internal/app/machined/pkg/controllers/network/operator/vip.go).
func readCampaigns(ctx context.Context, c *connection) ([]string, error) {
	links := []string{}
	r, err := safe.StateGet[*k8s.KubeletLifecycle](ctx, c.COSI, k8s.NewKubeletLifecycle(k8s.NamespaceName, k8s.KubeletLifecycleID).Metadata())
	switch {
	case state.IsNotFoundError(err): // then the node may not campaign
		return links, nil
	case err != nil:
		return nil, err
	case r.Metadata().Phase() != resource.PhaseRunning:
		return links, nil
	}
	for _, f := range *r.Metadata().Finalizers() {
		if link, ok := strings.CutPrefix(f, "vip/"); ok {
			links = append(links, link)
		}
	}
	slices.Sort(links)
	return links, nil
}

// readTimeServers returns the time servers that the node uses, whether from its configuration, DHCP or
// Talos's default.
var readTimeServers = one(network.NamespaceName, network.TimeServerStatusType, network.TimeServerID,
	func(r *network.TimeServerStatus) []string { return append([]string{}, r.TypedSpec().NTPServers...) })

func readTimeSync(ctx context.Context, c *connection) (cluster.TimeSync, error) {
	disabled, err := one(v1alpha1.NamespaceName, timeres.StatusType, timeres.StatusID,
		func(r *timeres.Status) bool { return r.TypedSpec().SyncDisabled })(ctx, c)
	if err != nil {
		return cluster.TimeSync{}, err
	}
	servers, err := readTimeServers(ctx, c)
	return cluster.TimeSync{Disabled: disabled, Servers: servers}, err
}

// nextServerAfter is how long a time server may take before the node is asked to try the next one as well.
const nextServerAfter = 500 * time.Millisecond

// readClock has the node ask its time servers until one answers: otherwise Talos does not return the
// node's time.
func readClock(ctx context.Context, c *connection) (cluster.Clock, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	servers, err := readTimeServers(ctx, c)
	if err != nil || len(servers) == 0 {
		return askClock(ctx, c, "")
	}
	type answer struct {
		clock cluster.Clock
		err   error
	}
	answers := make(chan answer, len(servers))
	for i, server := range servers {
		go func() {
			_ = pause.For(ctx, time.Duration(i)*nextServerAfter)
			clock, err := askClock(ctx, c, server)
			answers <- answer{clock, err}
		}()
	}
	var last answer
	for range servers {
		if last = <-answers; last.err == nil {
			break
		}
	}
	return last.clock, last.err
}

// askClock has the node ask that time server, or the first of its configuration if server is "". The time
// in the answer counts as that of the middle of the call. The node reads its clock later than that, which
// Error still covers.
func askClock(ctx context.Context, c *connection, server string) (cluster.Clock, error) {
	ask := func() (*timeapi.TimeResponse, error) { return c.TimeClient.Time(ctx, &emptypb.Empty{}) }
	if server != "" {
		ask = func() (*timeapi.TimeResponse, error) {
			return c.TimeClient.TimeCheck(ctx, &timeapi.TimeRequest{Server: server})
		}
	}
	asked := time.Now()
	m, err := first(talosclient.FilterMessages(ask()))
	took := time.Since(asked)
	if err != nil || m.GetLocaltime() == nil {
		return cluster.Clock{}, cmp.Or(err, errEmpty)
	}
	return cluster.Clock{Ahead: m.GetLocaltime().AsTime().Sub(asked.Add(took / 2)).Seconds(), Error: (took / 2).Seconds()}, nil
}

func readLinks(ctx context.Context, c *connection) ([]cluster.Link, error) {
	list, err := all(network.NamespaceName, network.LinkStatusType, func(r *network.LinkStatus) *network.LinkStatus { return r })(ctx, c)
	names := map[uint32]string{}
	for _, l := range list {
		names[l.TypedSpec().Index] = l.Metadata().ID()
	}
	names[0] = "" // no master
	var links []cluster.Link
	for _, l := range list {
		spec := l.TypedSpec()
		links = append(links, cluster.Link{Name: l.Metadata().ID(), State: spec.OperationalState.String(), Type: spec.Type.String(), Kind: spec.Kind,
			HardwareAddr: spec.HardwareAddr.String(), MTU: spec.MTU, Master: names[spec.MasterIndex]})
	}
	return links, err
}

// readStaticPod finds the kube-apiserver's pod, as the kubelet reported it to Talos.
func readStaticPod(ctx context.Context, c *connection) (cluster.APIServerPod, error) {
	pods, err := all(k8s.NamespaceName, k8s.StaticPodStatusType, func(r *k8s.StaticPodStatus) *k8s.StaticPodStatus { return r })(ctx, c)
	if err != nil {
		return cluster.APIServerPod{}, err
	}
	for _, p := range pods {
		if strings.HasPrefix(p.Metadata().ID(), "kube-system/kube-apiserver-") {
			return describePod(p.TypedSpec().PodStatus), nil
		}
	}
	return cluster.APIServerPod{}, missing(cluster.Absent, "the kubelet reports no kube-apiserver pod")
}

// describePod reads the PodStatus of a kube-apiserver, as Kubernetes writes it.
func describePod(podStatus map[string]any) (pod cluster.APIServerPod) {
	var status struct {
		Phase             string
		Conditions        []struct{ Type, Status string }
		ContainerStatuses []struct {
			RestartCount int
			State        struct{ Running struct{ StartedAt time.Time } }
			LastState    struct {
				Terminated struct {
					Reason                string
					ExitCode              int
					StartedAt, FinishedAt time.Time
				}
			}
		}
	}
	_ = viaJSON(podStatus, &status) // fields of another type stay zero
	pod.Phase = status.Phase
	for _, c := range status.Conditions {
		pod.Ready = pod.Ready || c.Type == "Ready" && c.Status == "True"
	}
	for _, c := range status.ContainerStatuses { // there is one
		ended := c.LastState.Terminated
		pod.Restarts, pod.StartedAt = c.RestartCount, c.State.Running.StartedAt
		pod.Ended = cluster.ContainerEnd{Reason: ended.Reason, ExitCode: ended.ExitCode, StartedAt: ended.StartedAt, At: ended.FinishedAt}
	}
	return pod
}

// viaJSON copies a value into one of another type with the same JSON.
func viaJSON(from, to any) error {
	data, err := json.Marshal(from)
	if err != nil {
		return err
	}
	return json.Unmarshal(data, to)
}
