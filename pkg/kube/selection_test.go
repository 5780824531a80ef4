package kube

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"testing"
	"time"

	"github.com/vipctl/vipctl/pkg/cluster"
)

func TestSelectionNamesOnlyContextOfThisCluster(t *testing.T) {
	clusterCA := x509.Certificate{Subject: pkix.Name{Organization: []string{"kubernetes"}}}
	ca, otherCA := issue(t, nil, clusterCA), issue(t, nil, clusterCA)
	serving := issue(t, ca, x509.Certificate{DNSNames: []string{serviceName}})
	user := certificateUser(t, ca, "admin", time.Time{})
	own, other, proxied := testContext{ca, user}, testContext{otherCA, user}, testContext{issue(t, nil, x509.Certificate{}), user}
	for _, tt := range []struct {
		source       string
		contexts     []testContext
		want         string
		wantRequired bool
	}{
		{"default", []testContext{own, own}, "current", false},
		{"default", []testContext{other, own}, "another", true},
		{"variable", []testContext{own}, "current", false},
		{"variable", []testContext{other, own}, "another", true},
		{"variable", []testContext{proxied}, "", false},
		{"flag", []testContext{other}, "", true},
		{"flag", []testContext{proxied}, "current", false},
		{"flag", []testContext{proxied, own}, "another", true},
		{"flag", []testContext{proxied, proxied}, "", false},
	} {
		contexts := map[string]testContext{"current": tt.contexts[0]}
		if len(tt.contexts) > 1 {
			contexts["another"] = tt.contexts[1]
		}
		path := writeDefaultKubeconfig(t, contexts)
		cfg, err := Load(path)
		if err != nil {
			t.Fatal(err)
		}
		var selection cluster.Selection
		switch tt.source {
		case "default":
			cfg = LoadDefault()
		case "flag":
			selection.Kubeconfig = path
		}
		client, _ := probeNode(t, cfg, serving, cluster.Node{Reachable: cluster.Got(true)})
		if got := client.WithContext(selection); got.KubeContext != tt.want || got.KubeCluster != tt.want || got.RequiresKubeContext != tt.wantRequired {
			t.Errorf("%s: got %+v, want the context %q (required: %t)", tt.source, got, tt.want, tt.wantRequired)
		}
	}
}
