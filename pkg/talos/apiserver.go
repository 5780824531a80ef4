package talos

import (
	"context"
	"fmt"
	"net"
	"slices"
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
	return readAPIServerArg(ctx, c, "service-account-issuer", "controlPlaneEndpoint")
}

func readAPIServerPort(ctx context.Context, c *connection) (uint16, error) {
	text, err := readAPIServerArg(ctx, c, "secure-port", "localPort")
	if err != nil {
		return 0, err
	}
	port, err := strconv.ParseUint(text, 10, 16)
	return uint16(port), err
}

// readAPIServerArg reads an argument of the node's kube-apiserver. If the value is redacted, it reads the setting from which Talos
// renders the argument. Before Talos 1.15, only os:admin can read those settings.
func readAPIServerArg(ctx context.Context, c *connection, name, setting string) (string, error) {
	ctx = acceptRedacted(ctx)
	pod, err := safe.StateGetByID[*k8s.StaticPod](ctx, c.COSI, k8s.APIServerID)
	if err != nil {
		return "", err
	}
	value, isSet := podArg(pod, name)
	if !isSet {
		return "", newMissingError(cluster.Absent, "kube-apiserver has no --"+name+" argument")
	}
	if value != redactedValue {
		return value, nil
	}
	settings, _, err := readSpec[map[string]any](ctx, c, k8s.ControlPlaneNamespaceName, k8s.APIServerConfigType, k8s.APIServerConfigID)
	if err != nil {
		return "", err
	}
	if value = fmt.Sprint(settings[setting]); settings[setting] == nil || value == redactedValue {
		return "", newMissingError(cluster.Unauthorized, "reading the kube-apiserver's --"+name+" argument requires the os:admin role")
	}
	return value, nil
}

func readTokenSettings(ctx context.Context, c *connection) (cluster.TokenSettings, error) {
	pod, err := safe.StateGetByID[*k8s.StaticPod](acceptRedacted(ctx), c.COSI, k8s.APIServerID)
	if err != nil {
		return cluster.TokenSettings{}, err
	}
	settings := cluster.TokenSettings{Issuers: podArgValues(pod, "service-account-issuer"), Audiences: []string{}}
	for _, list := range podArgValues(pod, "api-audiences") {
		settings.Audiences = append(settings.Audiences, strings.Split(list, ",")...)
	}
	switch {
	case len(settings.Issuers) == 0:
		return settings, newMissingError(cluster.Absent, "kube-apiserver has no --service-account-issuer argument")
	case slices.Contains(settings.Issuers, redactedValue):
		return settings, newMissingError(cluster.Unauthorized, "reading the token issuer requires the os:admin role")
	}
	return settings, nil
}
