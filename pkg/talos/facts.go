package talos

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/cosi-project/runtime/pkg/controller/generic"
	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/cosi-project/runtime/pkg/state"
	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	talosclient "github.com/siderolabs/talos/pkg/machinery/client"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	kernelparams "github.com/siderolabs/talos/pkg/machinery/kernel"
	clusterres "github.com/siderolabs/talos/pkg/machinery/resources/cluster"
	"github.com/siderolabs/talos/pkg/machinery/resources/etcd"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"
	"github.com/siderolabs/talos/pkg/machinery/resources/runtime"
	"go.yaml.in/yaml/v4"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/vipctl/vipctl/internal/logs/redact"
	"github.com/vipctl/vipctl/pkg/cluster"
)

var errEmpty = errors.New("the node returned an empty response")

// readFunc reads one value from a node.
type readFunc[T any] func(context.Context, *connection) (T, error)

// getResource returns a function that reads one resource by ID and converts it.
func getResource[T generic.ResourceWithRD, V any](id resource.ID, convert func(T) V) readFunc[V] {
	return func(ctx context.Context, c *connection) (v V, err error) {
		r, err := safe.StateGetByID[T](ctx, c.COSI, id)
		if err != nil {
			return v, err
		}
		return convert(r), nil
	}
}

// listResources returns a function that reads and converts all resources of a type.
func listResources[T generic.ResourceWithRD, V any](convert func(T) V) readFunc[[]V] {
	return func(ctx context.Context, c *connection) ([]V, error) {
		found, err := safe.StateListAll[T](ctx, c.COSI)
		if err != nil {
			return nil, err
		}
		return safe.ToSlice(found, convert), nil
	}
}

// readID reads the node ID, which is also the node's ID in Talos discovery.
var readID = getResource(clusterres.LocalIdentity,
	func(r *clusterres.Identity) string { return r.TypedSpec().NodeID })

// firstMessage returns the message of the single node in a response. On error, the message is nil, and its
// getters return zero values.
func firstMessage[M any, R interface{ GetMessages() []M }](resp R, err error) (message M, _ error) {
	switch {
	case err != nil:
		return message, err
	case len(resp.GetMessages()) == 0:
		return message, errEmpty
	}
	return resp.GetMessages()[0], nil
}

// readHostname reads the kernel's hostname, which a node stores in its VIP election key.
func readHostname(ctx context.Context, c *connection) (string, error) {
	m, err := firstMessage(talosclient.FilterMessages(c.MachineClient.Hostname(ctx, &emptypb.Empty{})))
	return m.GetHostname(), err
}

// configuredVIPs returns the addresses that Talos excludes from etcd's advertised addresses, which are
// exactly the VIPs. The os:reader role can read this list, but not the machine configuration.
func configuredVIPs(r *etcd.Config) []netip.Addr {
	vips := []netip.Addr{}
	for _, s := range r.TypedSpec().AdvertiseExcludeSubnets {
		if addr, err := netip.ParseAddr(s); err == nil {
			vips = append(vips, addr.Unmap())
		} else if p, err := netip.ParsePrefix(s); err == nil && p.IsSingleIP() { // a wider prefix is not a VIP
			vips = append(vips, p.Addr().Unmap())
		}
	}
	return vips
}

// readSpec decodes a resource from the YAML that talosctl prints. It is for resources whose protobuf differs
// between Talos releases or is unknown to the Talos 1.13 machinery. The times in the metadata are on the
// node's clock.
func readSpec[S any](ctx context.Context, c *connection, ns resource.Namespace, typ resource.Type, id resource.ID) (spec S, md resource.Metadata, err error) {
	found, err := c.COSI.Get(ctx, resource.NewMetadata(ns, typ, id, resource.VersionUndefined),
		state.WithGetUnmarshalOptions(state.WithSkipProtobufUnmarshal()))
	if err != nil {
		return spec, md, err
	}
	data, err := yaml.Marshal(found.Spec())
	if err != nil {
		return spec, md, err
	}
	err = yaml.Unmarshal(data, &spec)
	return spec, *found.Metadata(), err
}

// etcdArgument is the value of an etcd flag. Talos 1.12 and earlier store a string, and later releases store
// a list.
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

// readEtcdConfig reads the advertised subnets and extra arguments of etcd. Like etcd, it uses the last value
// of a repeated argument.
func readEtcdConfig(ctx context.Context, c *connection) (cluster.EtcdConfig, error) {
	spec, md, err := readSpec[struct {
		AdvertiseValidSubnets []string                `yaml:"advertiseValidSubnets"`
		ExtraArgs             map[string]etcdArgument `yaml:"extraArgs"`
		Image                 string                  `yaml:"image"`
	}](ctx, c, etcd.NamespaceName, etcd.ConfigType, etcd.ConfigID)
	config := cluster.EtcdConfig{AdvertisedSubnets: spec.AdvertiseValidSubnets, Image: spec.Image, ChangedAt: md.Updated()}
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

// readEtcdMembership reads a resource of Talos 1.15 (pkg/machinery/resources/etcd/membership_status.go in the pre-release).
func readEtcdMembership(ctx context.Context, c *connection) (cluster.EtcdMembership, error) {
	spec, md, err := readSpec[struct {
		Phase    string `yaml:"phase"`
		MemberID string `yaml:"memberID"`
		Error    string `yaml:"error"`
	}](ctx, c, etcd.NamespaceName, "EtcdMembershipStatuses.etcd.talos.dev", "etcd")
	return cluster.EtcdMembership{Phase: spec.Phase, MemberID: spec.MemberID, Error: spec.Error, ManagedSince: md.Created()}, err
}

// readPeerConnections reads the node's TCP connections to and from the etcd peer port.
func readPeerConnections(ctx context.Context, c *connection) ([]cluster.Connection, error) {
	m, err := firstMessage(c.Netstat(ctx, &machineapi.NetstatRequest{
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
	return netip.AddrPortFrom(addr.Unmap(), uint16(port)) // a port
}

func readKubePrismEnabled(ctx context.Context, c *connection) (bool, error) {
	_, err := safe.StateGetByID[*k8s.KubePrismStatuses](ctx, c.COSI, k8s.KubePrismStatusesID)
	if state.IsNotFoundError(err) {
		return false, nil
	}
	return err == nil, err
}

// readLinksWithSysctlEnabled returns the interfaces for which the machine configuration enables a kernel
// parameter. For example, proc.sys.net.ipv4.conf.eth0/100.proxy_arp_pvlan yields eth0.100.
func readLinksWithSysctlEnabled(ctx context.Context, c *connection, parameter string) ([]string, error) {
	links, err := listResources(func(r *runtime.KernelParamStatus) string {
		of, name := path.Split((&kernelparams.Param{Key: r.Metadata().ID()}).Path())
		if name != parameter || r.TypedSpec().Current != "1" {
			return ""
		}
		return path.Base(of)
	})(ctx, c)
	return slices.DeleteFunc(links, func(link string) bool { return link == "" }), err
}

// newNodeStatusFlagReader returns a function that reads one flag of the node's Kubernetes status.
func newNodeStatusFlagReader(convert func(*k8s.NodeStatus) bool) readFunc[bool] {
	return func(ctx context.Context, c *connection) (bool, error) {
		own, err := listResources(convert)(ctx, c)
		if err != nil {
			return false, err
		}
		if len(own) == 0 {
			return false, newMissingError(cluster.Absent, "Kubernetes has not reported the node's status yet")
		}
		return own[0], nil
	}
}

func readVersion(ctx context.Context, c *connection) (cluster.Version, error) {
	m, err := firstMessage(c.Version(ctx))
	return cluster.Version{Tag: m.GetVersion().GetTag(), Platform: m.GetPlatform().GetName(), Mode: m.GetPlatform().GetMode()}, err
}

func convertMachineStage(r *runtime.MachineStatus) cluster.Stage {
	spec := r.TypedSpec()
	stage := cluster.Stage{Stage: spec.Stage.String(), Ready: spec.Status.Ready}
	for _, unmet := range spec.Status.UnmetConditions {
		stage.Unmet = append(stage.Unmet, cluster.Condition{Name: cluster.ConditionName(unmet.Name), Reason: unmet.Reason}.String())
	}
	return stage
}

func readBootID(ctx context.Context, c *connection) (string, error) {
	spec, _, err := readSpec[struct {
		BootID string `yaml:"bootID"`
	}](ctx, c, runtime.NamespaceName, "BootIDs.runtime.talos.dev", "boot-id")
	return spec.BootID, err
}

// readBootTimeAndUptime reads the boot time and the uptime. No Talos API call returns the uptime, so it is computed as
// the total CPU time divided by the number of CPUs (proc_stat(5)).
func readBootTimeAndUptime(ctx context.Context, c *connection) (cluster.Kernel, error) {
	stat, err := firstMessage(talosclient.FilterMessages(c.MachineClient.SystemStat(ctx, &emptypb.Empty{})))
	if err != nil {
		return cluster.Kernel{}, err
	}
	all, cpus := stat.GetCpuTotal(), len(stat.GetCpu())
	seconds := all.GetUser() + all.GetNice() + all.GetSystem() + all.GetIdle() + all.GetIowait() + all.GetIrq() + all.GetSoftIrq() + all.GetSteal()
	if seconds == 0 || cpus == 0 || stat.GetBootTime() == 0 {
		return cluster.Kernel{}, errEmpty
	}
	return cluster.Kernel{BootedAt: time.Unix(int64(stat.GetBootTime()), 0).UTC(), Uptime: seconds / float64(cpus)}, nil // a time
}

func readServices(ctx context.Context, c *connection) ([]cluster.Service, error) {
	m, err := firstMessage(c.ServiceList(ctx))
	out := []cluster.Service{}
	for _, s := range m.GetServices() {
		out = append(out, convertServiceInfo(s))
	}
	return out, err
}

func convertServiceInfo(s *machineapi.ServiceInfo) cluster.Service {
	h := s.GetHealth()
	service := cluster.Service{ID: s.GetId(), State: s.GetState(), Healthy: h.GetHealthy(), HealthKnown: h != nil && !h.GetUnknown()}
	previousState := ""
	for _, e := range s.GetEvents().GetEvents() { // oldest first; health changes are events too
		state := e.GetState()
		exitedUnexpectedly := previousState == cluster.ServiceRunning && state == cluster.ServiceWaiting // a requested stop would pass through Stopping
		if exitedUnexpectedly && e.GetTs() != nil {
			service.EndedAt += cluster.TimesOf(e.GetTs().AsTime())
		}
		previousState = state
		if state != s.GetState() {
			service.Since, service.Why = time.Time{}, ""
			continue
		}
		if state != cluster.ServiceRunning {
			service.Why = e.GetMsg()
		}
		if e.GetTs() != nil && service.Since.IsZero() {
			service.Since = e.GetTs().AsTime()
		}
	}
	return service
}

// classifyEtcdError attributes an error to the node's etcd member. Talos passes such errors on unchanged, so
// they would otherwise look like a refusal or timeout of the node itself.
func classifyEtcdError(err error) error {
	grpcStatus, ok := status.FromError(err)
	message := grpcStatus.Message()
	switch of := strings.Index(message, "etcdserver: "); {
	case isTimeout(err):
		return newMissingError(cluster.Silent, "the etcd request timed out")
	case ok && of >= 0:
		return newMissingError(cluster.Failed, redact.Text(message[of:]))
	case ok && strings.Contains(message, ":"+strconv.Itoa(constants.EtcdClientPort)):
		return newMissingError(cluster.Absent, "etcd is not running (connection failed)")
	default:
		return err
	}
}

// formatMemberID formats an etcd member ID as talosctl does. It returns "" for 0.
func formatMemberID(id uint64) string {
	if id == 0 {
		return ""
	}
	return fmt.Sprintf("%016x", id)
}

// readMembers reads the member list from the node's own etcd member. Without QueryLocal, Talos would query
// any member, and the nodes' lists could not be compared.
func readMembers(ctx context.Context, c *connection) ([]cluster.Member, error) {
	list, err := firstMessage(c.EtcdMemberList(ctx, &machineapi.EtcdMemberListRequest{QueryLocal: true}))
	out := []cluster.Member{}
	for _, m := range list.GetMembers() {
		out = append(out, cluster.Member{
			ID:         formatMemberID(m.GetId()),
			Hostname:   m.GetHostname(),
			PeerURLs:   m.GetPeerUrls(),
			ClientURLs: m.GetClientUrls(),
			Learner:    m.GetIsLearner(),
		})
	}
	return out, err
}

func readEtcdStatus(ctx context.Context, c *connection) (cluster.EtcdStatus, error) {
	m, err := firstMessage(c.EtcdStatus(ctx))
	s := m.GetMemberStatus()
	if err != nil || s == nil {
		return cluster.EtcdStatus{}, cmp.Or(err, errEmpty)
	}
	out := cluster.EtcdStatus{
		MemberID: formatMemberID(s.GetMemberId()), Leader: formatMemberID(s.GetLeader()),
		Term: s.GetRaftTerm(), Index: s.GetRaftIndex(), AppliedIndex: s.GetRaftAppliedIndex(),
		DBSize: s.GetDbSize(), DBInUse: s.GetDbSizeInUse(), Learner: s.GetIsLearner(),
		Version: s.GetProtocolVersion(), StorageVersion: s.GetStorageVersion(),
	}
	// Each member reports the alarms of all members as errors, in the form "memberID:14110624312194729768
	// alarm:NOSPACE" (etcd v3.6.12 server/etcdserver/api/v3rpc/maintenance.go). The separator is one or two
	// spaces, because the protobuf text format varies between builds (internal/detrand).
	for _, text := range s.GetErrors() {
		id, kind, ok := strings.Cut(strings.TrimPrefix(text, "memberID:"), " ")
		kind, isAlarm := strings.CutPrefix(strings.TrimSpace(kind), "alarm:")
		if n, err := strconv.ParseUint(id, 10, 64); ok && isAlarm && err == nil {
			out.Alarms = append(out.Alarms, cluster.Alarm{MemberID: formatMemberID(n), Alarm: kind})
		} else {
			out.Errors = append(out.Errors, text)
		}
	}
	return out, nil
}

func readAlarms(ctx context.Context, c *connection) ([]cluster.Alarm, error) {
	list, err := firstMessage(c.EtcdAlarmList(ctx))
	out := []cluster.Alarm{}
	for _, a := range list.GetMemberAlarms() {
		if a.GetAlarm() != machineapi.EtcdMemberAlarm_NONE {
			out = append(out, cluster.Alarm{MemberID: formatMemberID(a.GetMemberId()), Alarm: a.GetAlarm().String()})
		}
	}
	return out, err
}

// readElectionInterfaces returns the interfaces on which the node owns a VIP or is in its election. For each, the VIP
// operator keeps the finalizer "vip/LINK" on the kubelet lifecycle resource (Talos v1.13.9,
// internal/app/machined/pkg/controllers/network/operator/vip.go).
func readElectionInterfaces(ctx context.Context, c *connection) ([]string, error) {
	links := []string{}
	r, err := safe.StateGetByID[*k8s.KubeletLifecycle](ctx, c.COSI, k8s.KubeletLifecycleID)
	switch {
	case state.IsNotFoundError(err): // without this resource, the node cannot join an election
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

func readLinks(ctx context.Context, c *connection) ([]cluster.Link, error) {
	list, err := safe.StateListAll[*network.LinkStatus](ctx, c.COSI)
	names := map[uint32]string{}
	for l := range list.All() {
		names[l.TypedSpec().Index] = l.Metadata().ID()
	}
	names[0] = "" // index 0 means that a link has no master
	var links []cluster.Link
	for l := range list.All() {
		spec := l.TypedSpec()
		links = append(links, cluster.Link{Name: l.Metadata().ID(), State: spec.OperationalState.String(), Type: spec.Type.String(), Kind: spec.Kind,
			HardwareAddr: spec.HardwareAddr.String(), MTU: spec.MTU, Master: names[spec.MasterIndex]})
	}
	return links, err
}

// convertPodStatus converts the Kubernetes PodStatus of a control plane pod.
func convertPodStatus(podStatus map[string]any) (pod cluster.APIServerPod) {
	var status struct {
		Phase, Message    string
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
	_ = convertViaJSON(podStatus, &status) // fields of an unexpected type stay zero
	pod.Phase, pod.Message = status.Phase, status.Message
	for _, c := range status.Conditions {
		if c.Type == "Ready" && c.Status == "True" {
			pod.Ready = true
		}
	}
	for _, c := range status.ContainerStatuses { // the pod has one container
		ended := c.LastState.Terminated
		pod.Restarts, pod.StartedAt = c.RestartCount, c.State.Running.StartedAt
		pod.Ended = cluster.ContainerEnd{Reason: ended.Reason, ExitCode: ended.ExitCode, StartedAt: ended.StartedAt, At: ended.FinishedAt}
	}
	return pod
}

// convertViaJSON converts a value to another type by encoding and decoding it as JSON.
func convertViaJSON(from, to any) error {
	data, err := json.Marshal(from)
	if err != nil {
		return err
	}
	return json.Unmarshal(data, to)
}
