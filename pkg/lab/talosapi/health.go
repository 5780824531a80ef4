package talosapi

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"slices"
	"time"

	cosiv1alpha1 "github.com/cosi-project/runtime/api/v1alpha1"
	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/cosi-project/runtime/pkg/state"
	cosiclient "github.com/cosi-project/runtime/pkg/state/protobuf/client"
	clusterapi "github.com/siderolabs/talos/pkg/machinery/api/cluster"
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/resources/cluster"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
	"github.com/siderolabs/talos/pkg/machinery/resources/runtime"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/known/emptypb"
)

// clusterService implements the Talos ClusterService.
type clusterService struct {
	clusterapi.UnimplementedClusterServiceServer
	cfg    Config
	router *router
}

// HealthCheck runs the checks in order and streams each changed result, until all checks pass or the client's
// timeout expires. It implements the Talos health checks that can fail in a lab (v1.13.9
// pkg/cluster/check/default.go).
func (s *clusterService) HealthCheck(req *clusterapi.HealthCheckRequest, stream grpc.ServerStreamingServer[clusterapi.HealthCheckProgress]) error {
	ctx, cancel := context.WithTimeout(stream.Context(), req.GetWaitTimeout().AsDuration())
	defer cancel()
	nodes, err := s.nodesToCheck(ctx, req.GetClusterInfo())
	if err != nil {
		return err
	}
	report := func(text string) { // Send fails only if the context is done
		_ = stream.Send(&clusterapi.HealthCheckProgress{Message: text})
	}
	report(fmt.Sprintf("discovered nodes: %q", nodes))
	ctx = metadata.NewOutgoingContext(ctx, metadata.MD{"proxyfrom": {"health"}, rolesKey: forwardedRoles(ctx).Strings()})
	controlPlanes := slices.DeleteFunc(slices.Clone(nodes), func(n healthNode) bool { return !n.controlPlane })
	for _, c := range []struct {
		name  string
		check func(context.Context, healthNode) error
		nodes []healthNode
	}{
		{"etcd to be healthy", checkServiceHealthy("etcd"), controlPlanes},
		{"etcd members to be control plane nodes", checkEtcdMembers(controlPlanes), controlPlanes},
		{"kubelet to be healthy", checkServiceHealthy("kubelet"), nodes},
		{"all nodes to finish boot sequence", checkBooted, nodes},
		{"all control plane static pods to be running", checkStaticPodsExist, controlPlanes},
	} {
		checkAll := func(ctx context.Context) (errs error) {
			for _, n := range c.nodes {
				if err := c.check(ctx, n); err != nil {
					errs = errors.Join(errs, fmt.Errorf("%s: %w", n, err))
				}
			}
			return errs
		}
		if err := retryUntilPassing(ctx, func(result string) { report("waiting for " + c.name + ": " + result) }, checkAll); err != nil {
			return err
		}
	}
	return nil
}

// healthInterval is both the retry interval and the timeout for each attempt of a check.
const healthInterval = 5 * time.Second

// retryUntilPassing retries the check until it passes or ctx is done, and reports each changed result.
func retryUntilPassing(ctx context.Context, report func(string), check func(context.Context) error) error {
	report("...")
	for last := ""; ctx.Err() == nil; {
		attempt, cancel := context.WithTimeout(ctx, healthInterval)
		err, result := check(attempt), "OK"
		if err != nil {
			result = err.Error()
		}
		if result != last {
			report(result)
		}
		last = result
		if err != nil {
			<-attempt.Done() // wait for the rest of the interval
		}
		cancel()
		if err == nil {
			return nil
		}
	}
	return ctx.Err()
}

// healthNode is a node that is included in a health check.
type healthNode struct {
	addrs        []netip.Addr // requests are sent to the first address
	controlPlane bool
	conn         *grpc.ClientConn
}

func (n healthNode) String() string { return n.addrs[0].String() }

func (n healthNode) machineClient() machine.MachineServiceClient {
	return machine.NewMachineServiceClient(n.conn)
}

func (n healthNode) stateClient() state.State {
	return state.WrapCore(cosiclient.NewAdapter(cosiv1alpha1.NewStateClient(n.conn)))
}

// nodesToCheck returns the nodes that the client specified, or all cluster members by default.
func (s *clusterService) nodesToCheck(ctx context.Context, info *clusterapi.ClusterInfo) (nodes []healthNode, err error) {
	add := func(controlPlane bool, addrs ...netip.Addr) {
		conn, dialErr := s.router.dial(addrs[0].String())
		nodes, err = append(nodes, healthNode{addrs, controlPlane, conn}), errors.Join(err, dialErr)
	}
	for _, kind := range []struct {
		addrs        []string
		controlPlane bool
	}{{info.GetControlPlaneNodes(), true}, {info.GetWorkerNodes(), false}} {
		for _, text := range kind.addrs {
			addr, err := netip.ParseAddr(text)
			if err != nil {
				return nil, err
			}
			add(kind.controlPlane, addr)
		}
	}
	if len(nodes) > 0 || err != nil {
		return nodes, err
	}
	members, err := safe.StateListAll[*cluster.Member](ctx, s.cfg.State)
	if err != nil {
		return nil, err
	}
	for m := range members.All() {
		if len(m.TypedSpec().Addresses) > 0 {
			add(m.TypedSpec().MachineType.IsControlPlane(), m.TypedSpec().Addresses...)
		}
	}
	return nodes, err
}

func checkServiceHealthy(id string) func(context.Context, healthNode) error {
	return func(ctx context.Context, n healthNode) error {
		resp, err := n.machineClient().ServiceList(ctx, &emptypb.Empty{})
		if err != nil {
			return err
		}
		for _, s := range resp.GetMessages()[0].GetServices() {
			if s.GetId() == id && s.GetState() == "Running" && s.GetHealth().GetHealthy() {
				return nil
			}
		}
		return fmt.Errorf("service is not healthy: %s", id)
	}
}

// checkEtcdMembers returns a check that verifies that a node's etcd member list matches the control plane
// nodes.
func checkEtcdMembers(controlPlanes []healthNode) func(context.Context, healthNode) error {
	return func(ctx context.Context, n healthNode) error {
		resp, err := n.machineClient().EtcdMemberList(ctx, &machine.EtcdMemberListRequest{})
		if err != nil {
			return err
		}
		members := resp.GetMessages()[0].GetMembers()
		if len(members) != len(controlPlanes) {
			return fmt.Errorf("etcd has %d members, and there are %d control plane nodes", len(members), len(controlPlanes))
		}
		for _, m := range members {
			if !slices.ContainsFunc(m.GetPeerUrls(), func(peer string) bool { return peerURLMatchesAnyNode(peer, controlPlanes) }) {
				return fmt.Errorf("etcd member %s is not a control plane node", m.GetHostname())
			}
		}
		return nil
	}
}

func peerURLMatchesAnyNode(peerURL string, nodes []healthNode) bool {
	u, err := url.Parse(peerURL)
	return err == nil && slices.ContainsFunc(nodes, func(n healthNode) bool {
		return slices.ContainsFunc(n.addrs, func(a netip.Addr) bool { return a.String() == u.Hostname() })
	})
}

func checkBooted(ctx context.Context, n healthNode) error {
	r, err := safe.StateGetByID[*runtime.MachineStatus](ctx, n.stateClient(), runtime.MachineStatusID)
	if err != nil {
		return err
	}
	if s := r.TypedSpec(); s.Stage != runtime.MachineStageRunning || !s.Status.Ready {
		return fmt.Errorf("the machine is %s, unmet conditions: %v", s.Stage, s.Status.UnmetConditions)
	}
	return nil
}

func checkStaticPodsExist(ctx context.Context, n healthNode) error {
	list, err := safe.StateListAll[*k8s.StaticPodStatus](ctx, n.stateClient())
	if err == nil && list.Len() == 0 {
		err = errors.New("no static pods")
	}
	return err // pod readiness is covered by the machine status check
}
