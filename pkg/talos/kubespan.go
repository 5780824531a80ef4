package talos

import (
	"context"

	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/cosi-project/runtime/pkg/state"
	clusterres "github.com/siderolabs/talos/pkg/machinery/resources/cluster"

	"github.com/vipctl/vipctl/pkg/cluster"
)

// readKubeSpan reads the KubeSpan state from the node's own discovery affiliate. The KubeSpan configuration
// resource is not an option, because it contains the shared secret.
func readKubeSpan(ctx context.Context, c *connection) (cluster.KubeSpan, error) {
	id, err := readID(ctx, c)
	if err != nil {
		return cluster.KubeSpan{}, err
	}
	affiliate, err := safe.StateGetByID[*clusterres.Affiliate](ctx, c.COSI, id)
	if state.IsNotFoundError(err) { // cluster discovery, which KubeSpan requires, is disabled
		return cluster.KubeSpan{}, nil
	}
	if err != nil {
		return cluster.KubeSpan{}, err
	}
	spec := affiliate.TypedSpec().KubeSpan
	return cluster.KubeSpan{Enabled: spec.PublicKey != "", ExcludedNetworks: spec.ExcludeAdvertisedNetworks}, nil
}
