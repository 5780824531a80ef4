// Package analysis determines what a snapshot proves about a control plane: how far each request got, which nodes are
// running, and the state of each etcd member. Of is the entry point. An unknown result is the zero value.
package analysis

import (
	"regexp"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// Layer is how far a question got. Each layer needs those before it, so the fault is in the first one that fails.
type Layer int

// The layers.
const (
	NotQueried          Layer = iota
	NoResponse                // nothing came back, not even a refusal
	HostReached               // refused: the machine is up, but nothing listens on the port
	PortOpen                  // connected, but at most a few bytes came back
	CertificateReceived       // a large packet came back: a certificate
	Responded                 // it answers
)

// TalosAPILayer is how far this machine gets with the Talos API of a node. For a node that is read through another one, only
// the direct path counts.
func TalosAPILayer(n *cluster.Node) Layer {
	if n.Apid.Value.Fingerprint != "" {
		return max(CertificateReceived, layerOf(n.Reachable.Reason))
	}
	return layerOf(n.Reachable.Reason)
}

// KubeAPILayer is how far this machine gets with the kube-apiserver at an address.
func KubeAPILayer(server cluster.Fact[cluster.APIServer]) Layer {
	said, asked := server.Get()
	switch {
	case !asked:
		return NotQueried
	case said.Answered:
		return Responded
	case said.Certificate.Fingerprint != "":
		return CertificateReceived
	case said.Reason == cluster.NotAsked: // older snapshots have an error without a reason
		return PortOpen
	default:
		return layerOf(said.Reason)
	}
}

// IsForeignServer reports whether something other than a kube-apiserver answers there. Talos gives each kube-apiserver a
// certificate with the name kubernetes (v1.14.1 internal/app/machined/pkg/controllers/secrets/kubernetes_cert_sans.go).
func IsForeignServer(server cluster.APIServer) bool {
	names := server.Certificate.DNSNames
	return len(names) > 0 && !slices.Contains(names, "kubernetes")
}

func layerOf(reason cluster.Reason) Layer {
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
	default: // it showed a certificate: a wrong one, or that of a node without a configuration
		return CertificateReceived
	}
}

// IsUnreachable reports whether a node was asked but its Talos API did not answer.
func IsUnreachable(n *cluster.Node) bool {
	return !n.Reachable.Known() && n.Reachable.Reason != cluster.NotAsked
}

// IsRequestFailure reports whether a fact is unknown only because no answer came: the next one can have it.
func IsRequestFailure[T any](f cluster.Fact[T]) bool {
	return slices.Contains([]cluster.Reason{cluster.NoConnection, cluster.Refused, cluster.Silent, cluster.Failed}, f.Reason)
}

// Service is a Talos service on a node, the zero value if unknown. The stage of the node also shows that one is not healthy.
func Service(n *cluster.Node, id string) cluster.Service {
	i := slices.IndexFunc(n.Services.Value, func(s cluster.Service) bool { return s.ID == id })
	switch {
	case i >= 0:
		return n.Services.Value[i]
	case !n.Services.Known() && misses(n, id+" not healthy"):
		return cluster.Service{ID: id, State: "Running", HealthKnown: true}
	default:
		return cluster.Service{}
	}
}

// awaited is how Talos names a service for which another one waits (v1.14.1
// internal/app/machined/pkg/system/service_runner.go).
var awaited = regexp.MustCompile(`service "([^"]+)" to be`)

// AwaitedService is the service for which another one waits, "" if it waits for none.
func AwaitedService(s cluster.Service) string {
	if found := awaited.FindStringSubmatch(s.Why); found != nil {
		return found[1]
	}
	return ""
}

// FailingServices are the services of a node that are not up, except those that wait for another one of them.
func FailingServices(n *cluster.Node) (held []cluster.Service) {
	isUp := func(s cluster.Service) bool {
		return s.State == "Running" && !IsUnhealthy(s) || s.State == "Finished" || s.State == "Skipped"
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
	return s.EndedAt != "" || s.State != "Initialized" && !strings.HasPrefix(s.Why, "Waiting for")
}

// IsUnhealthy reports whether Talos checked a service and found it unhealthy.
func IsUnhealthy(s cluster.Service) bool { return s.HealthKnown && !s.Healthy }
