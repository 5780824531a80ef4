package lint

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	talos "github.com/siderolabs/talos/pkg/machinery/config/machine"
)

func findingsOf(result *Result, id string) []Finding {
	return slices.DeleteFunc(slices.Clone(result.Findings), func(f Finding) bool { return f.ID != id })
}

func TestComparesIssuersAndAudiences(t *testing.T) {
	const old, vip = "https://10.5.0.2:6443", "https://10.5.0.50:6443"
	generate := func(release int) string { // for the same cluster
		return regexp.MustCompile(`\b(id|clusterID): \S+`).ReplaceAllString(genConfig(t, release, talos.TypeControlPlane), "$1: same")
	}
	legacy, documents := generate(13), generate(14)
	withArguments := func(arguments string) string {
		return replaceText(legacy, "    apiServer:\n", "    apiServer:\n        extraArgs: {"+arguments+"}\n")
	}
	withIssuer := func(text string) string { return replaceText(documents, "issuerURL: "+vip, "issuerURL: "+text) }
	pinned := withArguments("service-account-issuer: '" + old + "', api-audiences: '" + old + "'")
	const bothAudiences = "audiences: ['" + old + "', '" + vip + "']}"
	for name, tt := range map[string]struct{ usual, odd, wantFix string }{
		"generated again":        {pinned, legacy, "service-account-issuer: " + old},
		"documents":              {withIssuer(old), documents, "issuerURL: " + old},
		"generated for 1.14":     {pinned, documents, "issuerURL: " + old},
		"audience":               {pinned, withArguments("service-account-issuer: '" + old + "'"), "api-audiences: " + old},
		"same in both styles":    {pinned, withIssuer(old), ""},
		"endpoint not yet moved": {pinned, strings.ReplaceAll(legacy, vip, old), ""},
		"variable":               {withIssuer(old), withIssuer("${ISSUER}"), ""},
		"both accepted": {
			withIssuer(old + "\naccepted: {issuers: ['" + vip + "'], " + bothAudiences),
			withIssuer(vip + "\naccepted: {issuers: ['" + old + "'], " + bothAudiences), "",
		},
	} {
		t.Run(name, func(t *testing.T) {
			lintErrors := func(patches ...string) []Finding {
				_, result := lintAndFormat(t, files{"cp-1.yaml": tt.odd, "cp-2.yaml": tt.usual, "cp-3.yaml": tt.usual}, patches...)
				return slices.DeleteFunc(findingsOf(result, "endpoint-reached"), func(f Finding) bool { return f.Severity != Error })
			}
			got := lintErrors()
			if tt.wantFix == "" && len(got) == 0 {
				return
			}
			if tt.wantFix == "" || len(got) != 1 || got[0].File != "cp-1.yaml" || !strings.Contains(got[0].Fix().YAML, tt.wantFix) {
				t.Fatalf("errors = %+v; want the fix %q", got, tt.wantFix)
			}
			if got := lintErrors(got[0].Fix().YAML); len(got) > 0 {
				t.Errorf("errors after the fix = %+v", got)
			}
		})
	}
}

func TestNewEndpointAdviceMentionsTokens(t *testing.T) {
	const vip = "machine: {network: {interfaces: [{interface: eth0, addresses: [10.5.0.50/24], vip: {ip: 10.5.0.60}}]}}"
	for _, tt := range []struct {
		release int
		patch   string
		want    bool
	}{
		{14, "machine: {}", true},
		{13, "cluster: {apiServer: {extraArgs: {service-account-issuer: a}}}", true},
		{13, "cluster: {apiServer: {extraArgs: {service-account-issuer: a, api-audiences: a}}}", false},
	} {
		_, result := lintAndFormat(t, files{"cp.yaml": genConfig(t, tt.release, talos.TypeControlPlane)}, vip, tt.patch)
		if got := findingsOf(result, "endpoint-one-machine"); len(got) != 1 || strings.Contains(got[0].What, "tokens") != tt.want {
			t.Errorf("Talos 1.%d with %s: %+v; want a mention of tokens: %t", tt.release, tt.patch, got, tt.want)
		}
	}
}
