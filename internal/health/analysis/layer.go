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
	NotAsked Layer = iota
	Nothing        // nothing came back, not even a refusal
	Host           // refused: the machine is up, but nothing listens on the port
	Port           // connected, but at most a few bytes came back
	Packet         // a large packet came back: a certificate
	Answer         // it answers
)

// TalosAPI is how far this machine gets with the Talos API of a node. For a node that is read through another one, only
// the direct path counts.
func TalosAPI(n *cluster.Node) Layer {
	if n.Apid.Value.Fingerprint != "" {
		return max(Packet, layerOf(n.Reachable.Reason))
	}
	return layerOf(n.Reachable.Reason)
}

// KubeAPI is how far this machine gets with the kube-apiserver at an address.
func KubeAPI(server cluster.Fact[cluster.APIServer]) Layer {
	said, asked := server.Get()
	switch {
	case !asked:
		return NotAsked
	case said.Answered:
		return Answer
	case said.Certificate.Fingerprint != "":
		return Packet
	case said.Reason == cluster.NotAsked: // older snapshots have an error without a reason
		return Port
	default:
		return layerOf(said.Reason)
	}
}

// IsStranger reports whether something other than a kube-apiserver answers there. Talos gives each kube-apiserver a
// certificate with the name kubernetes (v1.14.1 internal/app/machined/pkg/controllers/secrets/kubernetes_cert_sans.go).
func IsStranger(server cluster.APIServer) bool {
	names := server.Certificate.DNSNames
	return len(names) > 0 && !slices.Contains(names, "kubernetes")
}

func layerOf(reason cluster.Reason) Layer {
	switch reason {
	case cluster.NotAsked:
		return NotAsked
	case cluster.Known, cluster.Unauthorized:
		return Answer
	case cluster.NoConnection:
		return Nothing
	case cluster.Refused:
		return Host
	case cluster.Silent, cluster.Failed:
		return Port
	default: // it showed a certificate: a wrong one, or that of a node without a configuration
		return Packet
	}
}

// Silent reports whether a node was asked but its Talos API did not answer.
func Silent(n *cluster.Node) bool {
	return !n.Reachable.Known() && n.Reachable.Reason != cluster.NotAsked
}

// IsUnanswered reports whether a fact is unknown only because no answer came: the next one can have it.
func IsUnanswered[T any](f cluster.Fact[T]) bool {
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

// WaitsFor is the service for which another one waits, "" if it waits for none.
func WaitsFor(s cluster.Service) string {
	if found := awaited.FindStringSubmatch(s.Why); found != nil {
		return found[1]
	}
	return ""
}

// Held are the services of a node that are not up, except those that wait for another one of them.
func Held(n *cluster.Node) (held []cluster.Service) {
	isUp := func(s cluster.Service) bool {
		return s.State == "Running" && !IsIll(s) || s.State == "Finished" || s.State == "Skipped"
	}
	for _, s := range n.Services.Value {
		if awaited := Service(n, WaitsFor(s)); !isUp(s) && (awaited.ID == "" || isUp(awaited)) {
			held = append(held, s)
		}
	}
	return held
}

// HasRun reports whether a service has run since its node booted.
func HasRun(s cluster.Service) bool {
	return s.EndedAt != "" || s.State != "Initialized" && !strings.HasPrefix(s.Why, "Waiting for")
}

// IsIll reports whether Talos checked a service and found it unhealthy.
func IsIll(s cluster.Service) bool { return s.HealthKnown && !s.Healthy }
