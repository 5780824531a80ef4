// Package analysis determines what a snapshot proves about a control plane: how far each request got, which nodes are
// running, and the state of each etcd member. Analyze is the entry point. An unknown result is the zero value.
package analysis

import (
	"regexp"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// Layer is the last stage that a request completed. Each layer depends on the previous layers, so the fault
// is in the first layer that fails.
type Layer int

// The layers, from the least to the most progress.
const (
	NotQueried          Layer = iota
	NoResponse                // no packet came back, not even a refusal
	HostReached               // connection refused: the machine is up, but nothing listens on the port
	PortOpen                  // connected, but at most a few bytes were received
	CertificateReceived       // the TLS certificate arrived, so large packets get through
	Responded                 // the server responded
)

// TalosAPILayerReached returns how far requests from this machine to the node's Talos API got. For a node that is
// queried through another node, only the direct path counts.
func TalosAPILayerReached(n *cluster.Node) Layer {
	if n.Apid.Value.Fingerprint != "" {
		return max(CertificateReceived, layerReachedFor(n.Reachable.Reason))
	}
	return layerReachedFor(n.Reachable.Reason)
}

// KubeAPILayerReached returns how far a request from this machine to a kube-apiserver got.
func KubeAPILayerReached(server cluster.Fact[cluster.APIServer]) Layer {
	response, queried := server.Get()
	switch {
	case !queried:
		return NotQueried
	case response.Answered:
		return Responded
	case response.Certificate.Fingerprint != "":
		return CertificateReceived
	case response.Reason == cluster.NotAsked: // older snapshots have an error without a reason
		return PortOpen
	default:
		return layerReachedFor(response.Reason)
	}
}

// IsForeignServer reports whether the server is not a kube-apiserver. Talos gives each kube-apiserver a
// certificate with the DNS name "kubernetes" (v1.14.1
// internal/app/machined/pkg/controllers/secrets/kubernetes_cert_sans.go).
func IsForeignServer(server cluster.APIServer) bool {
	names := server.Certificate.DNSNames
	return len(names) > 0 && !slices.Contains(names, "kubernetes")
}

func layerReachedFor(reason cluster.Reason) Layer {
	switch reason {
	case cluster.NotAsked:
		return NotQueried
	case cluster.Known, cluster.Unauthorized:
		return Responded
	case cluster.NoConnection:
		return NoResponse
	case cluster.Refused:
		return HostReached
	case cluster.Silent, cluster.Failed:
		return PortOpen
	default: // the certificate is wrong, or belongs to a node in maintenance mode
		return CertificateReceived
	}
}

// IsUnreachable reports whether the node's Talos API was queried and the request failed.
func IsUnreachable(n *cluster.Node) bool {
	return !n.Reachable.Known() && n.Reachable.Reason != cluster.NotAsked
}

// IsRequestFailure reports whether a fact is unknown only because its request failed, so that a retry may
// succeed.
func IsRequestFailure[T any](f cluster.Fact[T]) bool {
	return slices.Contains([]cluster.Reason{cluster.NoConnection, cluster.Refused, cluster.Silent, cluster.Failed}, f.Reason)
}

// Service returns the node's Talos service with the given ID, or the zero value if it is unknown. Without a
// service list, the machine stage can still show that the service is unhealthy. An etcd without data is Preparing
// on every release, although Talos 1.15 does not list it.
func Service(n *cluster.Node, id string) cluster.Service {
	i := slices.IndexFunc(n.Services.Value, func(s cluster.Service) bool { return s.ID == id })
	isRunning := i >= 0 && n.Services.Value[i].State == cluster.ServiceRunning
	switch membership := n.EtcdMembership.Value; {
	case id == "etcd" && membership.LacksData() && !isRunning:
		return cluster.Service{ID: id, State: cluster.ServicePreparing, Since: membership.ManagedSince, Why: membership.Error}
	case i >= 0:
		return n.Services.Value[i]
	case !n.Services.Known() && hasUnmetCondition(n, id+" not healthy"):
		return cluster.Service{ID: id, State: cluster.ServiceRunning, HealthKnown: true}
	default:
		return cluster.Service{}
	}
}

// awaitedPattern matches the Talos message that names the dependency of a waiting service (v1.14.1
// internal/app/machined/pkg/system/service_runner.go).
var awaitedPattern = regexp.MustCompile(`service "([^"]+)" to be`)

// AwaitedService returns the ID of the service that s is waiting for, or "" if there is none.
func AwaitedService(s cluster.Service) string {
	if found := awaitedPattern.FindStringSubmatch(s.Why); found != nil {
		return found[1]
	}
	return ""
}

// FailingServices returns the node's services that are not up. It omits a service that is only waiting for
// another failing service.
func FailingServices(n *cluster.Node) (held []cluster.Service) {
	isUp := func(s cluster.Service) bool {
		return (s.State == cluster.ServiceRunning && !IsUnhealthy(s)) || s.State == cluster.ServiceFinished || s.State == cluster.ServiceSkipped
	}
	for _, s := range n.Services.Value {
		if awaited := Service(n, AwaitedService(s)); !isUp(s) && (awaited.ID == "" || isUp(awaited)) {
			held = append(held, s)
		}
	}
	return held
}

// HasRun reports whether a service has run since its node booted.
func HasRun(s cluster.Service) bool {
	return s.EndedAt != "" || (s.State != cluster.ServiceInitialized && !strings.HasPrefix(s.Why, "Waiting for"))
}

// IsUnhealthy reports whether a service failed its Talos health check.
func IsUnhealthy(s cluster.Service) bool { return s.HealthKnown && !s.Healthy }
