//go:build integration || slow

package talosapi

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/cosi-project/runtime/pkg/resource"
	"github.com/cosi-project/runtime/pkg/state"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"
	"github.com/siderolabs/talos/pkg/machinery/role"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"
)

var everyRole = []role.Role{role.Admin, role.Operator, role.Reader, role.EtcdBackup}

// Talos v1.13.9 internal/app/machined/pkg/system/services/machined.go.
func TestRolesOfMethods(t *testing.T) {
	for _, row := range []struct {
		roles   []role.Role
		methods []string
	}{
		{
			roles: []role.Role{role.Admin, role.Operator, role.Reader},
			methods: []string{
				"cosi.resource.State/Get",
				"cosi.resource.State/List",
				"cosi.resource.State/Watch",
				"time.TimeService/Time",
				"cluster.ClusterService/HealthCheck",
				"Version",
				"Hostname",
				"SystemStat",
				"ServiceList",
				"Events",
				"Dmesg",
				"Logs",
				"LogsContainers",
				"Containers",
				"Netstat",
			},
		},
		{
			roles: []role.Role{role.Admin, role.Operator},
			methods: []string{
				"Reboot",
				"Shutdown",
				"ServiceStart",
				"ServiceStop",
				"ServiceRestart",
				"PacketCapture",
				"EtcdAlarmDisarm",
				"EtcdDefragment",
			},
		},
		{roles: everyRole, methods: []string{"EtcdMemberList", "EtcdStatus", "EtcdAlarmList"}},
		{roles: []role.Role{role.Admin, role.Operator, role.EtcdBackup}, methods: []string{"EtcdSnapshot"}},
		{
			roles: []role.Role{role.Admin},
			methods: []string{
				"cosi.resource.State/Create",
				"Read",
				"Reset",
				"EtcdForfeitLeadership",
				"EtcdRemoveMemberByID",
				"machine.DebugService/ContainerRun",
				"NotYetKnown",
			},
		},
	} {
		for _, method := range row.methods {
			if !strings.Contains(method, "/") {
				method = "machine.MachineService/" + method
			}
			for _, r := range everyRole {
				if got, want := allowedRoles("/"+method).Includes(r), slices.Contains(row.roles, r); got != want {
					t.Errorf("allowedRoles(/%s).Includes(%s) = %v; want %v", method, r, got, want)
				}
			}
		}
	}
}

// siderolabs/talos#10824.
func TestOldReleasesHideEtcdFromReaders(t *testing.T) {
	for version, hides := range map[string]bool{
		"v1.8.0":  true,
		"v1.9.5":  true,
		"v1.9.6":  false,
		"v1.10.0": true,
		"v1.10.1": false,
		"v1.13.9": false,
		"":        false,
	} {
		for method, hidden := range map[string]bool{"EtcdStatus": hides, "EtcdAlarmList": hides, "EtcdMemberList": false} {
			roles := Config{TalosVersion: version}.allowedRoles("/machine.MachineService/" + method)
			if may := roles.Includes(role.EtcdBackup); may == hides {
				t.Errorf("%s: os:etcd:backup can call %s: %t; want %t", version, method, may, !hides)
			}
			if may := roles.Includes(role.Reader); may == hidden {
				t.Errorf("%s: os:reader can call %s: %t; want %t", version, method, may, !hidden)
			}
		}
	}
}

func isNotAuthorized(err error) bool {
	return status.Code(err) == codes.PermissionDenied && strings.HasSuffix(err.Error(), "not authorized")
}

func TestRolesOverTheWire(t *testing.T) {
	c := newFleet(t, "127.0.0.1")
	for _, r := range everyRole {
		cl := c.client("127.0.0.1", string(r))
		for name, row := range map[string]struct {
			roles []role.Role
			call  func(context.Context) error
		}{
			"Version": {
				roles: []role.Role{role.Admin, role.Operator, role.Reader},
				call:  func(ctx context.Context) error { _, err := cl.Version(ctx); return err },
			},
			"Reboot": {
				roles: []role.Role{role.Admin, role.Operator},
				call:  func(ctx context.Context) error { return cl.Reboot(ctx) },
			},
			"Hostname of a node by name": {
				roles: []role.Role{role.Admin, role.Operator, role.Reader},
				call: func(ctx context.Context) error {
					_, err := cl.MachineClient.Hostname(ctx, &emptypb.Empty{})
					return err
				},
			},
			"List of a type": {
				roles: []role.Role{role.Admin, role.Operator, role.Reader},
				call: func(ctx context.Context) error {
					_, err := cl.COSI.List(ctx, network.NewLinkStatus(network.NamespaceName, "").Metadata())
					return err
				},
			},
			"List of a sensitive type": {
				roles: []role.Role{role.Admin},
				call: func(ctx context.Context) error {
					_, err := cl.COSI.List(ctx, network.NewOperatorSpec(network.NamespaceName, "").Metadata())
					return err
				},
			},
		} {
			if err, want := row.call(t.Context()), slices.Contains(row.roles, r); isNotAuthorized(err) == want || want && err != nil {
				t.Errorf("%s as %s = %v; want it allowed: %v", name, r, err, want)
			}
		}
	}
}

func TestClientsCannotWrite(t *testing.T) {
	cl := newFleet(t, "127.0.0.1").client("127.0.0.1", string(role.Admin))
	res := network.NewHostnameStatus(network.NamespaceName, network.HostnameID)
	for verb, err := range map[string]error{
		"Create": cl.COSI.Create(t.Context(), res), "Update": cl.COSI.Update(t.Context(), res), "Destroy": cl.COSI.Destroy(t.Context(), res.Metadata()),
	} {
		// The client wraps the error.
		if err == nil || !strings.Contains(err.Error(), "write access is not allowed") {
			t.Errorf("%s = %v; want write access not allowed", verb, err)
		}
	}
}

func TestUnknownTypesAndNamespacesAreDenied(t *testing.T) {
	cl := newFleet(t, "127.0.0.1").client("127.0.0.1", string(role.Admin))
	for _, tt := range []struct{ name, namespace, resourceType, want string }{
		{
			name:         "unknown type",
			namespace:    "network",
			resourceType: "BGPStatuses.net.talos.dev",
			want:         `resource type "BGPStatuses.net.talos.dev" is not supported`,
		},
		{
			name:         "unknown namespace",
			namespace:    "nowhere",
			resourceType: network.AddressStatusType,
			want:         `namespace "nowhere" is not supported`,
		},
		{
			name:         "the type is checked first",
			namespace:    "nowhere",
			resourceType: "Nothings.talos.dev",
			want:         `resource type "Nothings.talos.dev" is not supported`,
		},
	} {
		_, err := cl.COSI.Get(t.Context(), resource.NewMetadata(tt.namespace, tt.resourceType, "x", resource.VersionUndefined))
		if status.Code(err) != codes.PermissionDenied || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: Get() = %v; want PermissionDenied with %q", tt.name, err, tt.want)
		}
	}
	if _, err := cl.COSI.Get(t.Context(), network.NewLinkStatus(network.NamespaceName, "eth9").Metadata()); !state.IsNotFoundError(err) {
		t.Errorf("Get of a resource that does not exist = %v; want not found", err)
	}
}

func TestAliases(t *testing.T) {
	cl := newFleet(t, "127.0.0.1").client("127.0.0.1", string(role.Reader))
	for alias, want := range map[string]resource.Type{
		"addresses": "AddressStatuses.net.talos.dev", "addressspec": "AddressSpecs.net.talos.dev", "operatorspec": "OperatorSpecs.net.talos.dev",
		"links": "LinkStatuses.net.talos.dev", "hostname": "HostnameStatuses.net.talos.dev", "members": "Members.cluster.talos.dev",
		"etcdmember": "EtcdMembers.etcd.talos.dev", "etcdspec": "EtcdSpecs.etcd.talos.dev", "svc": "Services.v1alpha1.talos.dev",
		"machinestatus": "MachineStatuses.runtime.talos.dev", "mc": "MachineConfigs.config.talos.dev", "rd": "ResourceDefinitions.meta.cosi.dev",
	} {
		namespace := resource.Namespace("")
		rd, err := cl.ResolveResourceKind(t.Context(), &namespace, alias)
		if err != nil || rd.TypedSpec().Type != want || namespace != rd.TypedSpec().DefaultNamespace {
			t.Errorf("ResolveResourceKind(%q) = %v, %v in %q; want %s", alias, rd, err, namespace, want)
		}
	}
}
