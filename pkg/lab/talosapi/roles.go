package talosapi

import (
	"context"
	"strings"

	"github.com/blang/semver/v4"
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	timeapi "github.com/siderolabs/talos/pkg/machinery/api/time"
	"github.com/siderolabs/talos/pkg/machinery/role"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	labnode "github.com/vipctl/vipctl/pkg/lab/node"
)

// rolesKey is the metadata key with which apid passes the client's roles to machined and to the apid of other
// nodes.
const rolesKey = "talos-role"

// errNotAuthorized is the error that Talos returns to a client without the required role.
var errNotAuthorized = status.Error(codes.PermissionDenied, "not authorized")

// allowedRoles returns the roles that may call a method, given its full name such as
// "/machine.MachineService/Version" (Talos v1.13.9 internal/app/machined/pkg/system/services/machined.go).
func allowedRoles(method string) role.Set {
	service, name, _ := strings.Cut(strings.TrimPrefix(method, "/"), "/")
	switch {
	case service == "time.TimeService", service == "cluster.ClusterService":
		return role.MakeSet(role.Admin, role.Operator, role.Reader)
	case service != "machine.MachineService" && service != "cosi.resource.State":
		return role.MakeSet(role.Admin)
	}
	switch name {
	case "Get", "List", "Watch",
		"Version", "Hostname", "SystemStat", "ServiceList", "Events", "Dmesg", "Logs", "LogsContainers", "Containers", "Netstat",
		"Memory", "Processes", "Mounts", "DiskUsage":
		return role.MakeSet(role.Admin, role.Operator, role.Reader)
	case "EtcdMemberList", "EtcdStatus", "EtcdAlarmList":
		return role.MakeSet(role.Admin, role.Operator, role.Reader, role.EtcdBackup)
	case "EtcdSnapshot":
		return role.MakeSet(role.Admin, role.Operator, role.EtcdBackup)
	case "Reboot", "Shutdown", "ServiceRestart", "ServiceStart", "ServiceStop", "PacketCapture", "EtcdAlarmDisarm", "EtcdDefragment":
		return role.MakeSet(role.Admin, role.Operator)
	}
	return role.MakeSet(role.Admin)
}

// allowedRoles returns the roles that may call a method in the node's Talos release.
func (cfg Config) allowedRoles(method string) role.Set {
	if cfg.Maintenance && method == machine.MachineService_ApplyConfiguration_FullMethodName {
		return role.MakeSet(role.Reader) // the role of every client in maintenance mode
	}
	isStatus := strings.HasSuffix(method, "/EtcdStatus") || strings.HasSuffix(method, "/EtcdAlarmList")
	if isStatus && cfg.restrictsEtcdStatus() {
		return role.MakeSet(role.Admin, role.Operator)
	}
	if method == machine.MachineService_EtcdMemberList_FullMethodName && cfg.restrictsEtcdStatus() {
		return role.MakeSet(role.Admin, role.Operator, role.Reader)
	}
	if method == timeapi.TimeService_TimeCheck_FullMethodName && cfg.hasChange(labnode.RestrictsTimeCheck) {
		return role.MakeSet(role.Admin, role.Operator)
	}
	return allowedRoles(method)
}

// restrictsEtcdStatus reports whether the node's Talos release denies os:reader access to the etcd status and
// alarms, and allows os:etcd:backup only a snapshot. This is the case before v1.9.6 and in v1.10.0
// (siderolabs/talos#10824).
func (cfg Config) restrictsEtcdStatus() bool {
	release, err := semver.ParseTolerant(cfg.TalosVersion)
	if err != nil {
		return false
	}
	if release.LT(semver.MustParse("1.9.6")) {
		return true
	}
	return release.GE(semver.MustParse("1.10.0-0")) && release.LT(semver.MustParse("1.10.1"))
}

// clientRoles returns the roles in the organization field of the client's certificate. If the client is
// another node's apid (os:impersonator), it returns the forwarded roles instead.
func clientRoles(ctx context.Context) role.Set {
	p, _ := peer.FromContext(ctx)
	info, ok := p.AuthInfo.(credentials.TLSInfo)
	if !ok || len(info.State.PeerCertificates) == 0 {
		return role.Zero
	}
	roles, _ := role.Parse(info.State.PeerCertificates[0].Subject.Organization)
	if roles.Includes(role.Impersonator) && metadata.ValueFromIncomingContext(ctx, rolesKey) != nil {
		return forwardedRoles(ctx)
	}
	return roles
}

// forwardedRoles returns the roles in a call's metadata.
func forwardedRoles(ctx context.Context) role.Set {
	roles, _ := role.Parse(metadata.ValueFromIncomingContext(ctx, rolesKey))
	return roles
}

// controlPlaneOnly maps the methods that only control plane nodes support to their names in Talos error
// messages (v1.13.9 internal/app/machined/internal/server/v1alpha1).
var controlPlaneOnly = map[string]string{
	"/cluster.ClusterService/HealthCheck":           "cluster health check",
	"/machine.MachineService/Kubeconfig":            "kubeconfig",
	"/machine.MachineService/EtcdMemberList":        "member list",
	"/machine.MachineService/EtcdRemoveMemberByID":  "etcd remove member",
	"/machine.MachineService/EtcdForfeitLeadership": "etcd forfeit leadership",
	"/machine.MachineService/EtcdSnapshot":          "etcd snapshot",
	"/machine.MachineService/EtcdRecover":           "etcd recover",
	"/machine.MachineService/EtcdLeaveCluster":      "etcd leave",
	"/machine.MachineService/EtcdAlarmList":         "etcd alarm list",
	"/machine.MachineService/EtcdAlarmDisarm":       "etcd alarm disarm",
	"/machine.MachineService/EtcdDefragment":        "etcd defragment",
	"/machine.MachineService/EtcdDowngradeValidate": "etcd downgrade validate",
	"/machine.MachineService/EtcdDowngradeEnable":   "etcd downgrade enable",
	"/machine.MachineService/EtcdDowngradeCancel":   "etcd downgrade cancel",
	"/machine.MachineService/EtcdStatus":            "etcd status",
}

// authorize verifies that the forwarded roles may call the method and that the node type supports the method.
func (cfg Config) authorize(ctx context.Context, method string) error {
	if !cfg.allowedRoles(method).IncludesAny(forwardedRoles(ctx)) {
		return errNotAuthorized
	}
	if api := controlPlaneOnly[method]; api != "" && (cfg.Worker || cfg.Maintenance) {
		return status.Errorf(codes.Unimplemented, "%s is only available on control plane nodes", api)
	}
	return nil
}

func (cfg Config) authorizeUnary(ctx context.Context, req any, info *grpc.UnaryServerInfo, next grpc.UnaryHandler) (any, error) {
	if err := cfg.authorize(ctx, info.FullMethod); err != nil {
		return nil, err
	}
	return next(ctx, req)
}

func (cfg Config) authorizeStream(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, next grpc.StreamHandler) error {
	if err := cfg.authorize(stream.Context(), info.FullMethod); err != nil {
		return err
	}
	return next(srv, stream)
}

// ReaderMetadata returns the metadata key-value pairs for calling another node with the os:reader role.
func ReaderMetadata() []string { return []string{rolesKey, string(role.Reader)} }
