package talosapi

import (
	"context"
	"fmt"
	"strings"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/resource/meta"
	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/cosi-project/runtime/pkg/state"
	"github.com/cosi-project/runtime/pkg/state/impl/inmem"
	"github.com/cosi-project/runtime/pkg/state/impl/namespaced"
	"github.com/cosi-project/runtime/pkg/state/registry"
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
	"github.com/siderolabs/talos/pkg/machinery/resources/v1alpha1"
	"github.com/siderolabs/talos/pkg/machinery/role"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// supportedResources returns an instance of each resource type that lab nodes support. For other types, a
// node responds like an older Talos release that lacks the type.
func supportedResources() []meta.ResourceWithRD {
	return []meta.ResourceWithRD{
		&block.Disk{}, &block.VolumeStatus{},
		&cluster.Affiliate{}, &cluster.Identity{}, &cluster.Info{}, &cluster.Member{},
		&config.MachineConfig{}, &config.MachineType{},
		&etcd.Config{}, &etcd.Member{}, &etcd.Spec{},
		&hardware.SystemInformation{},
		&k8s.KubeletLifecycle{}, &k8s.KubePrismConfig{}, &k8s.KubePrismEndpoints{}, &k8s.KubePrismStatuses{},
		&k8s.Nodename{}, &k8s.NodeIP{}, &k8s.NodeIPConfig{}, &k8s.NodeStatus{},
		&k8s.StaticPod{}, &k8s.StaticPodStatus{},
		&network.AddressSpec{}, &network.AddressStatus{}, &network.HostnameStatus{}, &network.LinkStatus{},
		&network.NfTablesChain{}, &network.NodeAddress{}, &network.OperatorSpec{}, &network.RouteStatus{}, &network.TimeServerStatus{},
		&BootID{}, &runtime.Diagnostic{}, &runtime.ExtensionStatus{}, &runtime.KernelParamStatus{}, &runtime.MachineStatus{}, &runtime.OOMAction{}, &runtime.Version{},
		&secrets.Etcd{}, &secrets.EtcdRoot{}, &secrets.KubernetesDynamicCerts{},
		&time.Status{},
		&v1alpha1.Service{},
	}
}

// NewState returns a state that contains only the Talos namespaces and resource definitions, including
// aliases and sensitivity.
func NewState(ctx context.Context) (state.State, error) {
	st := state.WrapCore(namespaced.NewState(inmem.Build))
	spaces := registry.NewNamespaceRegistry(st)
	definitions := registry.NewResourceRegistry(st)
	if err := spaces.RegisterDefault(ctx); err != nil {
		return nil, fmt.Errorf("failed to register the meta namespace: %w", err)
	}
	if err := definitions.RegisterDefault(ctx); err != nil {
		return nil, fmt.Errorf("failed to register the meta resources: %w", err)
	}
	for _, name := range []string{
		cluster.NamespaceName, cluster.RawNamespaceName, config.NamespaceName, etcd.NamespaceName, hardware.NamespaceName, k8s.NamespaceName,
		network.NamespaceName, network.ConfigNamespaceName, secrets.NamespaceName, v1alpha1.NamespaceName,
	} {
		if err := spaces.Register(ctx, name, ""); err != nil {
			return nil, fmt.Errorf("failed to register namespace %s: %w", name, err)
		}
	}
	for _, r := range supportedResources() {
		if err := definitions.Register(ctx, r); err != nil {
			return nil, fmt.Errorf("failed to register %s: %w", r.ResourceDefinition().Type, err)
		}
	}
	return st, nil
}

// accessPolicy returns a rule that applies the same checks as Talos, in the same order (v1.13.9
// internal/app/resources/access.go):
//
//   - Writes are denied.
//   - Undefined types are denied rather than reported as not found.
//   - Sensitive types require os:admin.
//   - Undefined namespaces are denied.
func accessPolicy(st state.CoreState) state.FilteringRule {
	return func(ctx context.Context, access state.Access) error {
		if !access.Verb.Readonly() {
			return status.Error(codes.PermissionDenied, "write access is not allowed")
		}
		rd, err := safe.StateGet[*meta.ResourceDefinition](ctx, st, resource.NewMetadata(meta.NamespaceName,
			meta.ResourceDefinitionType, strings.ToLower(access.ResourceType), resource.VersionUndefined))
		if state.IsNotFoundError(err) {
			return status.Errorf(codes.PermissionDenied, "resource type %q is not supported", access.ResourceType)
		}
		if err != nil {
			return err
		}
		if rd.TypedSpec().Sensitivity == meta.Sensitive && !forwardedRoles(ctx).Includes(role.Admin) {
			return errNotAuthorized
		}
		_, err = safe.StateGet[*meta.Namespace](ctx, st, meta.NewNamespace(access.ResourceNamespace, meta.NamespaceSpec{}).Metadata())
		if state.IsNotFoundError(err) {
			return status.Errorf(codes.PermissionDenied, "namespace %q is not supported", access.ResourceNamespace)
		}
		return err
	}
}
