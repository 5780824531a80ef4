package main

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/machine"
)

// tokenStyles are the ways in which a control plane configuration that was generated for a release sets its tokens.
var tokenStyles = map[string]struct {
	minor int
	patch string
}{
	"1.8":            {8, "machine: {}"},
	"1.13":           {13, "machine: {}"},
	"1.13 arguments": {13, "cluster: {apiServer: {extraArgs: {service-account-issuer: ['https://a', 'https://b'], api-audiences: 'a,b'}}}"},
	"1.14":           {14, "machine: {}"},
	"1.14 with path": {14, "{apiVersion: v1alpha1, kind: KubeServiceAccountConfig, issuer: {issuerURL: 'https://c/path'}}"},
	"1.14 lists":     {14, "{apiVersion: v1alpha1, kind: KubeServiceAccountConfig, accepted: {issuers: ['https://d'], audiences: [d, e]}}"},
	"1.14 arguments": {14, "{apiVersion: v1alpha1, kind: KubeAPIServerConfig, extraArgs: {service-account-issuer: 'https://f', api-audiences: 'https://f'}}"},
}

func testEndpointPatches(t *testing.T, vipctl string) {
	for name, style := range tokenStyles {
		t.Run(name, func(t *testing.T) {
			base := mergeAndValidate(t, generateConfig(t, style.minor, machine.TypeControlPlane, nodeURL), style.patch)
			commands := doctorCommands(t, vipctl, 14, func(node object) { describeConfig(node, base) })
			patches := patchesOf(t, commands, "roll cp-2 cp-3 ")
			if last := patchesOf(t, commands, "roll cp-1 "); !slices.Equal(last, patches) {
				t.Errorf("the patches of the last node are %q; want %q", last, patches)
			}
			patched := mergeAndValidate(t, base, patches...)
			worker := mergeAndValidate(t, generateConfig(t, style.minor, machine.TypeWorker, nodeURL), patchesOf(t, commands, "-n 10.5.0.6 ")...)
			for _, c := range []config.Provider{patched, worker} {
				if got := c.K8sClusterConfig().ClusterEndpoint().String(); got != vipURL {
					t.Errorf("endpoint = %s; want %s", got, vipURL)
				}
			}
			if got, want := patched.K8sAPIServerConfig().CertSANs(), []string{"10.5.0.2", testVIP}; !slices.Equal(got, want) {
				t.Errorf("certificate names = %q; want %q", got, want)
			}
			expectSameTokens(t, patched, base)
			regenerated := mergeAndValidate(t, generateConfig(t, style.minor, machine.TypeControlPlane, vipURL), style.patch)
			expectSameTokens(t, mergeAndValidate(t, regenerated, patches...), base)
		})
	}
}

func testIssuerPatches(t *testing.T, vipctl string) {
	originals, replacements := map[string]config.Provider{}, map[string]config.Provider{}
	for name, style := range tokenStyles {
		originals[name] = mergeAndValidate(t, generateConfig(t, style.minor, machine.TypeControlPlane, nodeURL), style.patch)
		replacements[name] = mergeAndValidate(t, generateConfig(t, style.minor, machine.TypeControlPlane, vipURL), style.patch)
	}
	for originalName, original := range originals {
		for name, replacement := range replacements {
			if reflect.DeepEqual(tokens(original), tokens(replacement)) {
				continue
			}
			t.Run(fmt.Sprint(name, " joins ", originalName), func(t *testing.T) {
				commands := doctorCommands(t, vipctl, 14, func(node object) {
					if describeConfig(node, original); node["name"] == "cp-3" {
						describeConfig(node, replacement)
					}
				})
				expectSameTokens(t, mergeAndValidate(t, replacement, patchesOf(t, commands, " cp-3 ")...), original)
			})
		}
	}
}

// describeConfig gives a node the facts that vipctl would collect.
func describeConfig(node object, c config.Provider) {
	var kinds []string
	for _, d := range c.Documents() {
		kinds = append(kinds, d.Kind())
	}
	server := c.K8sAPIServerConfig()
	node["configLayout"] = fact(object{"kinds": kinds, "certSANs": server.CertSANs(), "hasTokenArguments": len(server.ExtraArgs()) > 0})
	node["tokens"] = fact(tokens(c))
}

// tokens returns the settings that Talos passes to the kube-apiserver.
func tokens(c config.Provider) object {
	account, arguments := c.K8sServiceAccountConfig(), c.K8sAPIServerConfig().ExtraArgs()
	issuers, audiences := append([]string{account.IssuerURL()}, account.AcceptedIssuers()...), account.APIAudiences()
	if values := arguments["service-account-issuer"]; values != nil {
		issuers = values
	}
	if values := arguments["api-audiences"]; values != nil {
		audiences = strings.Split(values[0], ",")
	}
	return object{"issuers": issuers, "audiences": audiences}
}

func expectSameTokens(t *testing.T, got, want config.Provider) {
	t.Helper()
	if !reflect.DeepEqual(tokens(got), tokens(want)) {
		t.Errorf("tokens = %v; want %v", tokens(got), tokens(want))
	}
}
