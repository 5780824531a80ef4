package talos

import (
	"context"
	"net/netip"
	"reflect"
	"strings"
	"testing"

	clusterres "github.com/siderolabs/talos/pkg/machinery/resources/cluster"

	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/talos/talostest"
)

func TestReadKubeSpanFromOwnAffiliate(t *testing.T) {
	excluded := []netip.Prefix{netip.MustParsePrefix("10.5.0.50/32")}
	for _, tt := range []struct {
		name, id string
		spec     clusterres.KubeSpanAffiliateSpec
		want     cluster.KubeSpan
	}{
		{name: "disabled", id: "id-of-cp-1", spec: clusterres.KubeSpanAffiliateSpec{}, want: cluster.KubeSpan{}},
		{
			name: "enabled",
			id:   "id-of-cp-1",
			spec: clusterres.KubeSpanAffiliateSpec{PublicKey: "key"},
			want: cluster.KubeSpan{Enabled: true},
		},
		{
			name: "enabled on another node",
			id:   "id-of-cp-2",
			spec: clusterres.KubeSpanAffiliateSpec{PublicKey: "key"},
			want: cluster.KubeSpan{},
		},
		{
			name: "filtered",
			id:   "id-of-cp-1",
			spec: clusterres.KubeSpanAffiliateSpec{PublicKey: "key", ExcludeAdvertisedNetworks: excluded},
			want: cluster.KubeSpan{Enabled: true, ExcludedNetworks: excluded},
		},
	} {
		runWithNetwork(t, func(t *testing.T, w *talostest.Network) {
			affiliate := clusterres.NewAffiliate(clusterres.NamespaceName, tt.id)
			affiliate.TypedSpec().KubeSpan = tt.spec
			n := w.StartNode("cp-1", "10.5.0.2")
			n.PutResources(affiliate)
			n.SetResponseHook(func(_ context.Context, request string) error {
				if strings.HasSuffix(request, ".kubespan.talos.dev") {
					t.Errorf("%s was requested; want no KubeSpan resource, because some contain secrets", request)
				}
				return nil
			})
			c := newTestClient(t, w, "10.5.0.2")
			if got := readNode(t, c, Direct(cp1), Everything).KubeSpan; !reflect.DeepEqual(got, cluster.Got(tt.want)) {
				t.Errorf("%s: KubeSpan = %+v; want %+v", tt.name, got, tt.want)
			}
			if got := readNode(t, c, Direct(cp1), Elections).KubeSpan; got.Reason != cluster.NotAsked {
				t.Errorf("%s: KubeSpan = %+v with the Elections facts; want no query", tt.name, got)
			}
		})
	}
}
