//go:build linux

// Package resources publishes the resources that Talos controllers derive from a node's configuration and
// network state.
package resources

import (
	"cmp"
	"context"
	"fmt"
	"log"
	"net/netip"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/cosi-project/runtime/pkg/state"
	talosx509 "github.com/siderolabs/crypto/x509"
	talosconfig "github.com/siderolabs/talos/pkg/machinery/config"
	machinetype "github.com/siderolabs/talos/pkg/machinery/config/machine"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/nethelpers"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"
	"github.com/siderolabs/talos/pkg/machinery/resources/cluster"
	"github.com/siderolabs/talos/pkg/machinery/resources/config"
	"github.com/siderolabs/talos/pkg/machinery/resources/etcd"
	"github.com/siderolabs/talos/pkg/machinery/resources/hardware"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"
	"github.com/siderolabs/talos/pkg/machinery/resources/runtime"
	"github.com/siderolabs/talos/pkg/machinery/resources/secrets"
	"github.com/siderolabs/talos/pkg/machinery/resources/time"

	"github.com/vipctl/vipctl/pkg/lab/node"
	"github.com/vipctl/vipctl/pkg/lab/pki"
	"github.com/vipctl/vipctl/pkg/lab/talosapi"
)

// Store holds the resources that the node exposes through its Talos API.
type Store struct {
	state.State
	Config node.Config
	Log    *log.Logger
	// Maintenance is true if the node has no machine configuration.
	Maintenance bool
}

// Modify creates or updates a resource. The owner is the name of a Talos controller.
func Modify[T resource.Resource](s *Store, owner string, r T, fill func(T)) {
	err := safe.StateModify(context.Background(), s, r, func(r T) error {
		fill(r)
		return nil
	}, state.WithUpdateOwner(owner))
	if err != nil {
		s.Log.Printf("publish %s: %v", r.Metadata(), err)
	}
}

// SetSpec creates or updates a resource with the given owner and spec.
func SetSpec[S any, R interface {
	resource.Resource
	TypedSpec() *S
}](s *Store, owner string, r R, spec S) {
	Modify(s, owner, r, func(r R) { *r.TypedSpec() = spec })
}

// Remove removes a resource with the given owner, if the resource exists.
func Remove(s *Store, owner string, ptr resource.Pointer) {
	err := s.Destroy(context.Background(), ptr, state.WithDestroyOwner(owner))
	if err != nil && !state.IsNotFoundError(err) {
		s.Log.Printf("remove %s: %v", ptr, err)
	}
}

// Exists reports whether the node publishes the resource.
func Exists(s *Store, ptr resource.Pointer) bool {
	_, err := s.Get(context.Background(), ptr)
	return err == nil
}

// The owners of resources are the controllers of Talos v1.13.9 that publish them
// (internal/app/machined/pkg/controllers).

// PublishBaseResources publishes the resources that a node has even without a configuration.
func (s *Store) PublishBaseResources(kind machinetype.Type, bootID string, synced bool) {
	Modify(s, "config.MachineTypeController", config.NewMachineType(), func(r *config.MachineType) { r.SetMachineType(kind) })
	SetSpec(s, "runtime.VersionController", runtime.NewVersion(), runtime.VersionSpec{Name: "Talos", Version: s.Config.TalosVersion})
	if s.Config.HasChange(node.BootIDs) {
		SetSpec(s, "runtime.BootIDController", talosapi.NewBootID(), talosapi.BootIDSpec{BootID: bootID})
	}
	if s.Config.Schematic != "" {
		Modify(s, "runtime.ExtensionStatusController", runtime.NewExtensionStatus(runtime.NamespaceName, "0"), func(r *runtime.ExtensionStatus) {
			layer := r.TypedSpec()
			layer.Image, layer.Metadata.Name, layer.Metadata.Version = "0.sqsh", "schematic", s.Config.Schematic
		})
	}
	s.PublishTimeStatus(synced)
	s.PublishTimeServers([]string{constants.DefaultNTPServer})
	uuid, serial := s.Config.HardwareIDs()
	SetSpec(s, "hardware.SystemInfoController", hardware.NewSystemInformation(hardware.SystemInformationID),
		hardware.SystemInformationSpec{Manufacturer: "vipctl", ProductName: "lab", UUID: uuid, SerialNumber: serial})
	s.PublishHostname(s.Config.Name)
}

// PublishTimeStatus publishes whether the node's time is synchronized.
func (s *Store) PublishTimeStatus(synced bool) {
	SetSpec(s, "time.SyncController", time.NewStatus(), time.StatusSpec{Synced: synced})
}

// PublishTimeServers publishes the time servers that the node uses.
func (s *Store) PublishTimeServers(servers []string) {
	SetSpec(s, "network.TimeServerSpecController", network.NewTimeServerStatus(network.NamespaceName, network.TimeServerID),
		network.TimeServerStatusSpec{NTPServers: servers})
}

// PublishHostname publishes the node's hostname.
func (s *Store) PublishHostname(name string) {
	SetSpec(s, "network.HostnameSpecController", network.NewHostnameStatus(network.NamespaceName, network.HostnameID),
		network.HostnameStatusSpec{Hostname: name})
}

// PublishConfigResources publishes the resources that are derived from the machine configuration. advertised
// lists the addresses that etcd advertises to its peers.
func (s *Store) PublishConfigResources(advertised []netip.Addr) {
	SetSpec(s, "k8s.NodenameController", k8s.NewNodename(k8s.NamespaceName, k8s.NodenameID), k8s.NodenameSpec{Nodename: s.Config.Name})
	SetSpec(s, "cluster.NodeIdentityController", cluster.NewIdentity(cluster.NamespaceName, cluster.LocalIdentity),
		cluster.IdentitySpec{NodeID: s.Config.NodeID()})
	s.publishVolumes()
	for _, l := range s.Config.AllLinks() {
		for _, addr := range l.Addrs {
			s.PublishAddressSpec(l.Name, addr, network.ConfigMachineConfiguration)
		}
	}
	if !s.Config.Worker {
		s.publishEtcd(advertised)
		for _, name := range ControlPlanePods {
			s.PublishStaticPod(name, 1, node.APIServerSettings{Endpoint: s.Config.EndpointURL()})
		}
	}
	s.PublishVIPs(nil, s.Config.VIPs)
}

// publishVolumes publishes the system disk and its EPHEMERAL partition.
func (s *Store) publishVolumes() {
	Modify(s, "block.DisksController", block.NewDisk(block.NamespaceName, path.Base(talosapi.SystemDisk)), func(r *block.Disk) {
		r.TypedSpec().DevPath = talosapi.SystemDisk
		r.TypedSpec().SetSize(talosapi.SystemDiskSize)
	})
	ephemeral := block.VolumeStatusSpec{
		Phase: block.VolumePhaseReady, Type: block.VolumeTypePartition, Filesystem: block.FilesystemTypeXFS,
		Location: talosapi.EphemeralPartition, ParentLocation: talosapi.SystemDisk,
	}
	ephemeral.SetSize(talosapi.EphemeralSize)
	SetSpec(s, "block.VolumeManagerController", block.NewVolumeStatus(block.NamespaceName, constants.EphemeralPartitionLabel), ephemeral)
}

// PublishVIPs replaces the specs of the VIP operators. It also lists the VIPs as addresses that etcd must not advertise,
// which makes them visible to os:reader clients.
func (s *Store) PublishVIPs(previous, vips []node.VIP) {
	var cloud network.VIPHCloudSpec
	if s.Config.HCloudCall > 0 {
		cloud = network.VIPHCloudSpec{DeviceID: int64(s.Config.Addr.Addr().As16()[15]), NetworkID: 1, APIToken: node.HCloudToken}
	}
	for _, vip := range slices.Concat(previous, vips) {
		spec := network.OperatorSpecSpec{
			Operator: network.OperatorVIP, LinkName: vip.Link, RequireUp: true,
			VIP: network.VIPOperatorSpec{IP: vip.Addr, GratuitousARP: s.Config.HCloudCall == 0, HCloud: cloud}, ConfigLayer: network.ConfigMachineConfiguration,
		}
		id := network.OperatorID(spec)
		for owner, r := range map[string]*network.OperatorSpec{
			"OperatorMergeControllers.net.talos.dev": network.NewOperatorSpec(network.NamespaceName, id),
			"network.OperatorVIPConfigController":    network.NewOperatorSpec(network.ConfigNamespaceName, network.LayeredID(spec.ConfigLayer, id)),
		} {
			if slices.Contains(vips, vip) {
				SetSpec(s, owner, r, spec)
			} else {
				Remove(s, owner, r.Metadata())
			}
		}
	}
	if !s.Config.Worker {
		Modify(s, etcdConfigOwner, etcd.NewConfig(etcd.NamespaceName, etcd.ConfigID), func(r *etcd.Config) {
			r.TypedSpec().AdvertiseExcludeSubnets = node.VIPAddresses(vips)
		})
	}
}

// publishEtcd publishes the etcd configuration.
func (s *Store) publishEtcd(advertised []netip.Addr) {
	args := map[string]etcd.ArgValues{}
	for name, value := range s.Config.EtcdArgs {
		args[name] = etcd.ArgValues{Values: []string{value}}
	}
	image := s.Config.Release().EtcdImage(node.EtcdSettings{})
	cfg := etcd.ConfigSpec{AdvertiseExcludeSubnets: node.VIPAddresses(s.Config.VIPs), Image: image, ExtraArgs: args}
	listen := s.Config.EtcdListenAddrs()
	peers := listen
	if s.Config.EtcdListenSubnets {
		cfg.ListenValidSubnets, peers = []string{s.Config.Addr.Masked().String()}, listen[1:]
	}
	SetSpec(s, etcdConfigOwner, etcd.NewConfig(etcd.NamespaceName, etcd.ConfigID), cfg)
	SetSpec(s, etcdSpecOwner, etcd.NewSpec(etcd.NamespaceName, etcd.SpecID), etcd.SpecSpec{
		Name: s.Config.Name, AdvertisedAddresses: advertised, Image: image, ExtraArgs: args,
		ListenPeerAddresses: peers, ListenClientAddresses: listen,
	})
}

// PublishEtcdSettings publishes the etcd CAs, and replaces the image and the extra arguments in the etcd
// configuration and spec.
func (s *Store) PublishEtcdSettings(settings node.EtcdSettings, issuing *talosx509.PEMEncodedCertificateAndKey) {
	s.publishEtcdRoot(issuing, settings.CAs)
	image, args := s.Config.Release().EtcdImage(settings), map[string]etcd.ArgValues{}
	for name, values := range settings.Args {
		args[name] = etcd.ArgValues{Values: values}
	}
	Modify(s, etcdConfigOwner, etcd.NewConfig(etcd.NamespaceName, etcd.ConfigID), func(r *etcd.Config) {
		r.TypedSpec().Image, r.TypedSpec().ExtraArgs = image, args
	})
	s.ChangeEtcdSpec(func(spec *etcd.SpecSpec) { spec.Image, spec.ExtraArgs = image, args })
}

func (s *Store) publishEtcdRoot(issuing *talosx509.PEMEncodedCertificateAndKey, accepted []string) {
	const owner = "secrets.RootEtcdController"
	if !s.Config.HasChange(node.EtcdDocuments) {
		SetSpec(s, owner, secrets.NewEtcdRoot(secrets.EtcdRootID), secrets.EtcdRootSpec{EtcdCA: issuing})
		return
	}
	spec := talosapi.EtcdRootSpec{EtcdCA: issuing}
	for _, ca := range accepted {
		spec.AcceptedCAs = append(spec.AcceptedCAs, &talosx509.PEMEncodedCertificate{Crt: []byte(ca)})
	}
	SetSpec(s, owner, talosapi.NewEtcdRoot(), spec)
}

// ChangeEtcdSpec updates the etcd spec resource. It does nothing on a worker.
func (s *Store) ChangeEtcdSpec(change func(*etcd.SpecSpec)) {
	if !s.Config.Worker {
		Modify(s, etcdSpecOwner, etcd.NewSpec(etcd.NamespaceName, etcd.SpecID), func(r *etcd.Spec) { change(r.TypedSpec()) })
	}
}

// ControlPlanePods lists the static pods of a control plane node. Only kube-apiserver has a process in the
// lab.
var ControlPlanePods = []string{k8s.APIServerID, k8s.ControllerManagerID, k8s.SchedulerID}

const staticPodManifestOwner = "k8s.ControlPlaneStaticPodController"

// PublishStaticPod publishes the manifest of a static pod. The settings apply only to the kube-apiserver.
func (s *Store) PublishStaticPod(name string, configVersion int, settings node.APIServerSettings) {
	command := []any{"/usr/local/bin/" + name}
	if name == k8s.APIServerID {
		s.PublishAPIServerConfig(settings)
		for _, arg := range settings.Args.MergeInto(APIServerArgs(s.Config, settings.Endpoint, "$(POD_IP)")) {
			command = append(command, arg)
		}
	}
	annotations := map[string]any{constants.AnnotationStaticPodConfigVersion: strconv.Itoa(configVersion)}
	pod := map[string]any{
		"apiVersion": "v1",
		"kind":       "Pod",
		"metadata":   map[string]any{"name": name, "namespace": "kube-system", "annotations": annotations},
		"spec": map[string]any{"hostNetwork": true, "containers": []any{map[string]any{
			"name": name, "image": fmt.Sprintf("registry.k8s.io/%s:%s", name, s.Config.KubernetesVersion), "command": command,
		}}},
	}
	SetSpec(s, staticPodManifestOwner, k8s.NewStaticPod(k8s.NamespaceName, name), k8s.StaticPodSpec{Pod: pod})
}

// RemoveStaticPods removes the manifests, as Talos does while etcd is down. Their versions then start at 1 again.
func (s *Store) RemoveStaticPods() {
	for _, name := range ControlPlanePods {
		Remove(s, staticPodManifestOwner, k8s.NewStaticPod(k8s.NamespaceName, name).Metadata())
	}
}

// PublishAPIServerConfig publishes the settings from which Talos renders the kube-apiserver pod.
func (s *Store) PublishAPIServerConfig(settings node.APIServerSettings) {
	args := map[string]k8s.ArgValues{}
	for name, values := range settings.Args {
		args[name] = k8s.ArgValues{Values: values}
	}
	SetSpec(s, "k8s.ControlPlaneAPIServerController", k8s.NewAPIServerConfig(), k8s.APIServerConfigSpec{
		Image: "registry.k8s.io/kube-apiserver:" + s.Config.KubernetesVersion, ControlPlaneEndpoint: settings.Endpoint,
		LocalPort: int(s.Config.APIPort()), ServiceCIDRs: []string{constants.DefaultIPv4ServiceNet}, ExtraArgs: args,
	})
}

// APIServerArgs returns the kube-apiserver arguments that Talos clients can see in the static pod (Talos
// v1.13.9 internal/app/machined/pkg/controllers/k8s/control_plane_static_pod.go).
func APIServerArgs(cfg node.Config, endpoint, advertise string) []string {
	all := netip.IPv6Unspecified()
	if cfg.Addr.Addr().Is4() {
		all = netip.IPv4Unspecified()
	}
	return []string{
		"--advertise-address=" + advertise, "--allow-privileged=true", "--anonymous-auth=false", "--api-audiences=" + endpoint,
		"--bind-address=" + all.String(), "--enable-admission-plugins=NodeRestriction", "--profiling=false",
		fmt.Sprintf("--secure-port=%d", cfg.APIPort()), "--service-account-issuer=" + endpoint, "--service-cluster-ip-range=10.96.0.0/12",
	}
}

// EnableIPv4Forwarding enables IPv4 forwarding, as Talos does. A former VIP owner therefore forwards the VIP
// traffic that neighbors still send to it.
func (s *Store) EnableIPv4Forwarding() error {
	const key = "proc.sys.net.ipv4.ip_forward"
	//nolint:forbidigo // a kernel parameter is not on the disk
	if err := os.WriteFile("/"+strings.ReplaceAll(key, ".", "/"), []byte("1"), 0); err != nil {
		return err
	}
	SetSpec(s, "runtime.KernelParamSpecController", runtime.NewKernelParamStatus(runtime.NamespaceName, key),
		runtime.KernelParamStatusSpec{Current: "1", Default: "0"})
	return nil
}

// PublishMachineConfig publishes the active or the persistent machine configuration, depending on id.
func (s *Store) PublishMachineConfig(id resource.ID, cfg talosconfig.Provider) {
	Modify(s, "", config.NewMachineConfigWithID(cfg, id), func(r *config.MachineConfig) {
		// The spec of this resource has no setter.
		updated := config.NewMachineConfigWithID(cfg, id)
		*updated.Metadata() = *r.Metadata()
		*r = *updated
	})
}

// PublishClusterInfo publishes the cluster's identity and the KubePrism endpoints. It also publishes the
// KubePrism configuration and status if KubePrism is enabled.
func (s *Store) PublishClusterInfo(cfg talosconfig.Provider) {
	SetSpec(s, "cluster.InfoController", cluster.NewInfo(), cluster.InfoSpec{ClusterID: cfg.Cluster().ID(), ClusterName: cfg.Cluster().Name()})
	var endpoints []k8s.KubePrismEndpoint
	for _, host := range append([]string{cfg.Cluster().Endpoint().Hostname()}, s.Config.ControlPlaneAddrs()...) {
		endpoints = append(endpoints, k8s.KubePrismEndpoint{Host: host, Port: uint32(s.Config.APIPort())})
	}
	if port, err := strconv.ParseUint(cmp.Or(cfg.Cluster().Endpoint().Port(), "443"), 10, 16); err == nil {
		endpoints[0].Port = uint32(port)
	}
	SetSpec(s, "k8s.KubePrismEndpointsController", k8s.NewKubePrismEndpoints(k8s.NamespaceName, k8s.KubePrismEndpointsID),
		k8s.KubePrismEndpointsSpec{Endpoints: endpoints})
	if s.Config.NoKubePrism {
		return
	}
	SetSpec(s, "k8s.KubePrismConfigController", k8s.NewKubePrismConfig(k8s.NamespaceName, k8s.KubePrismConfigID),
		k8s.KubePrismConfigSpec{Host: "127.0.0.1", Port: constants.DefaultKubePrismPort, Endpoints: endpoints})
	SetSpec(s, "k8s.KubePrismController", k8s.NewKubePrismStatuses(k8s.NamespaceName, k8s.KubePrismStatusesID),
		k8s.KubePrismStatusesSpec{Host: fmt.Sprintf("127.0.0.1:%d", constants.DefaultKubePrismPort), Healthy: true})
}

// PublishSecrets publishes the node's etcd and kube-apiserver certificates. An administrator can use them to
// read the VIP elections and to query every kube-apiserver.
func (s *Store) PublishSecrets(node pki.NodeFiles) error {
	files, server := node.Etcd, node.APIServer
	var pairs [5]*talosx509.PEMEncodedCertificateAndKey
	for i, names := range [][2]string{
		{files.Cert, files.Key}, {files.PeerCert, files.PeerKey}, {files.ClientCert, files.ClientKey},
		{server.Cert, server.Key}, {server.ClientCert, server.ClientKey},
	} {
		cert, certErr := os.ReadFile(names[0])
		key, keyErr := os.ReadFile(names[1])
		if err := cmp.Or(certErr, keyErr); err != nil {
			return err
		}
		pairs[i] = &talosx509.PEMEncodedCertificateAndKey{Crt: cert, Key: key}
	}
	SetSpec(s, "secrets.EtcdController", secrets.NewEtcd(),
		secrets.EtcdCertsSpec{Etcd: pairs[0], EtcdPeer: pairs[1], EtcdAdmin: pairs[2], EtcdAPIServer: pairs[2]})
	SetSpec(s, "secrets.KubernetesDynamicCertsController", secrets.NewKubernetesDynamicCerts(),
		secrets.KubernetesDynamicCertsSpec{APIServer: pairs[3], APIServerKubeletClient: pairs[4]})
	return nil
}

const (
	etcdConfigOwner = "etcd.ConfigController"
	etcdSpecOwner   = "etcd.SpecController"
)

// OperatorSpecOwner is the controller that runs the VIP operators.
const OperatorSpecOwner = "network.OperatorSpecController"

// addressSpecs returns the two spec resources for an address: the spec in its configuration layer and the
// merged spec.
func addressSpecs(link string, address netip.Prefix, layer network.ConfigLayer) (layered, merged *network.AddressSpec, owner string) {
	id := network.AddressID(link, address)
	merged = network.NewAddressSpec(network.NamespaceName, id)
	if layer == network.ConfigOperator {
		return network.NewAddressSpec(network.ConfigNamespaceName, fmt.Sprintf("vip/%s/%s", link, id)), merged, OperatorSpecOwner
	}
	return network.NewAddressSpec(network.ConfigNamespaceName, network.LayeredID(layer, id)), merged, "network.AddressConfigController"
}

const addressMergeOwner = "AddressMergeControllers.net.talos.dev"

// PublishAddressSpec publishes the specs that assign an address to an interface in the given configuration
// layer.
func (s *Store) PublishAddressSpec(link string, address netip.Prefix, layer network.ConfigLayer) {
	layered, merged, owner := addressSpecs(link, address, layer)
	spec := network.AddressSpecSpec{
		Address: address, LinkName: link, Family: addressFamily(address.Addr()), Scope: nethelpers.ScopeGlobal,
		Flags: nethelpers.AddressFlags(nethelpers.AddressPermanent), AnnounceWithARP: layer == network.ConfigOperator && s.Config.HCloudCall == 0, ConfigLayer: layer,
	}
	SetSpec(s, owner, layered, spec)
	SetSpec(s, addressMergeOwner, merged, spec)
}

// RemoveAddressSpec removes the specs that PublishAddressSpec published.
func (s *Store) RemoveAddressSpec(link string, address netip.Prefix, layer network.ConfigLayer) {
	layered, merged, owner := addressSpecs(link, address, layer)
	Remove(s, owner, layered.Metadata())
	Remove(s, addressMergeOwner, merged.Metadata())
}

func addressFamily(a netip.Addr) nethelpers.Family {
	if a.Is4() {
		return nethelpers.FamilyInet4
	}
	return nethelpers.FamilyInet6
}
