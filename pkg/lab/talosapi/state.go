package talosapi

import (
	"context"
	"fmt"
	"slices"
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

	labnode "github.com/vipctl/vipctl/pkg/lab/node"
)

// supportedResources returns an instance of each resource type that lab nodes support. For other types, a
// node responds like an older Talos release that lacks the type.
func supportedResources(release labnode.Release) []meta.ResourceWithRD {
	all := []meta.ResourceWithRD{
		&block.Disk{}, &block.VolumeStatus{},
		&cluster.Affiliate{}, &cluster.Identity{}, &cluster.Info{}, &cluster.Member{},
		&config.MachineConfig{}, &config.MachineType{},
		&etcd.Config{}, &etcd.Member{}, &etcd.Spec{},
		&hardware.SystemInformation{},
		&k8s.KubeletLifecycle{}, &k8s.KubePrismConfig{}, &k8s.KubePrismEndpoints{}, &k8s.KubePrismStatuses{},
		&k8s.Nodename{}, &k8s.NodeIP{}, &k8s.NodeIPConfig{}, &k8s.NodeStatus{},
		&k8s.APIServerConfig{}, &k8s.StaticPodStatus{},
		&network.AddressSpec{}, &network.AddressStatus{}, &network.HostnameStatus{}, &network.LinkStatus{},
		&network.NfTablesChain{}, &network.NodeAddress{}, &network.OperatorSpec{}, &network.RouteStatus{}, &network.TimeServerStatus{},
		&BootID{}, &runtime.Diagnostic{}, &runtime.ExtensionStatus{}, &runtime.KernelParamStatus{}, &runtime.MachineStatus{}, &runtime.OOMAction{}, &runtime.Version{},
		&secrets.Etcd{}, &secrets.EtcdRoot{}, &secrets.KubernetesDynamicCerts{},
		&time.Status{},
		&v1alpha1.Service{},
	}
	if release.HasChange(labnode.EtcdControllers) {
		all = append(all, &EtcdMembership{}, &EtcdService{})
	}
	if release.HasChange(labnode.Redaction) {
		return append(all, sensitive{&k8s.StaticPod{}})
	}
	return append(all, &k8s.StaticPod{})
}

// sensitive marks a resource type as sensitive.
type sensitive struct{ meta.ResourceWithRD }

// ResourceDefinition returns the definition of the resource type.
func (s sensitive) ResourceDefinition() meta.ResourceDefinitionSpec {
	rd := s.ResourceWithRD.ResourceDefinition()
	rd.Sensitivity = meta.Sensitive
	return rd
}

// NewState returns a state that contains only the namespaces and resource definitions of a Talos release,
// including aliases and sensitivity.
func NewState(ctx context.Context, release labnode.Release) (state.State, error) {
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
		k8s.ControlPlaneNamespaceName, network.NamespaceName, network.ConfigNamespaceName, secrets.NamespaceName, v1alpha1.NamespaceName,
	} {
		if err := spaces.Register(ctx, name, ""); err != nil {
			return nil, fmt.Errorf("failed to register namespace %s: %w", name, err)
		}
	}
	for _, r := range supportedResources(release) {
		if err := definitions.Register(ctx, r); err != nil {
			return nil, fmt.Errorf("failed to register %s: %w", r.ResourceDefinition().Type, err)
		}
	}
	return st, nil
}

// checkAccess applies the same checks as Talos, in the same order (v1.13.9 internal/app/resources/access.go):
//
//   - Writes are denied.
//   - Undefined types are denied rather than reported as not found.
//   - Sensitive types require os:admin or redaction.
//   - Undefined namespaces are denied.
func (cfg Config) checkAccess(ctx context.Context, access state.Access) error {
	if !access.Verb.Readonly() {
		return status.Error(codes.PermissionDenied, "write access is not allowed")
	}
	rd, err := safe.StateGetByID[*meta.ResourceDefinition](ctx, cfg.State, strings.ToLower(access.ResourceType))
	if state.IsNotFoundError(err) {
		return status.Errorf(codes.PermissionDenied, "resource type %q is not supported", access.ResourceType)
	}
	if err != nil {
		return err
	}
	if rd.TypedSpec().Sensitivity == meta.Sensitive {
		if err := cfg.checkSensitiveAccess(ctx, rd.TypedSpec().Type); err != nil {
			return err
		}
	}
	_, err = safe.StateGetByID[*meta.Namespace](ctx, cfg.State, access.ResourceNamespace)
	if state.IsNotFoundError(err) {
		return status.Errorf(codes.PermissionDenied, "namespace %q is not supported", access.ResourceNamespace)
	}
	return err
}

// checkSensitiveAccess verifies that the caller may read a sensitive type, in full or in redacted form.
func (cfg Config) checkSensitiveAccess(ctx context.Context, kind resource.Type) error {
	allowed := forwardedRoles(ctx).Includes(role.Admin)
	if cfg.hasChange(labnode.Redaction) {
		redacted, err := requestsRedaction(ctx)
		if err != nil {
			return err
		}
		if redacted {
			allowed = slices.Contains(redactableTypes, kind)
		}
	}
	if !allowed {
		return errNotAuthorized
	}
	return nil
}
