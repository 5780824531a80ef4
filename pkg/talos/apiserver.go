package talos

import (
	"context"
	"net"
	"strconv"
	"strings"

	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// readClusterEndpoint reads the cluster endpoint, which is the first KubePrism endpoint (Talos v1.14.0
// internal/app/machined/pkg/controllers/k8s/kubeprism_endpoints.go). The os:reader role cannot read it from
// the machine configuration.
func readClusterEndpoint(ctx context.Context, c *connection) (string, error) {
	found, err := safe.StateGetByID[*k8s.KubePrismEndpoints](ctx, c.COSI, k8s.KubePrismEndpointsID)
	if err == nil && len(found.TypedSpec().Endpoints) > 0 {
		first := found.TypedSpec().Endpoints[0]
		return "https://" + net.JoinHostPort(first.Host, strconv.Itoa(int(first.Port))), nil
	}
	// By default, the service account issuer is the cluster endpoint.
	return readAPIServerArg(ctx, c, "service-account-issuer")
}

func readAPIServerPort(ctx context.Context, c *connection) (uint16, error) {
	text, err := readAPIServerArg(ctx, c, "secure-port")
	if err != nil {
		return 0, err
	}
	port, err := strconv.ParseUint(text, 10, 16)
	return uint16(port), err
}

// readAPIServerArg reads an argument of the node's kube-apiserver.
func readAPIServerArg(ctx context.Context, c *connection, name string) (string, error) {
	pod, err := safe.StateGetByID[*k8s.StaticPod](ctx, c.COSI, "kube-apiserver")
	if err != nil {
		return "", err
	}
	var spec struct {
		Spec struct{ Containers []struct{ Command []string } }
	}
	if err := convertViaJSON(pod.TypedSpec().Pod, &spec); err != nil {
		return "", err
	}
	for _, container := range spec.Spec.Containers {
		for _, arg := range container.Command {
			if value, ok := strings.CutPrefix(arg, "--"+name+"="); ok {
				return value, nil
			}
		}
	}
	return "", newMissingError(cluster.Absent, "kube-apiserver has no --"+name+" argument")
}
