package lint

import (
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"
)

// lintDirectory returns the findings for a directory, without notes about the control plane size or the next
// Talos release.
func lintDirectory(all files) (list []string, result *Result) {
	var given []File
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if path.Base(name) != ".gitignore" {
			given = append(given, File{Name: name, Data: []byte(all[name]), Found: true})
		}
	}
	result = Lint(given, nil, func(name string) ([]byte, error) {
		if text, ok := all[name]; ok {
			return []byte(text), nil
		}
		return nil, fs.ErrNotExist
	})
	for _, f := range result.Findings {
		if f.Severity != Note || f.ID != "control-planes" && f.ID != "release" || f.ID == "release" && !strings.Contains(f.What, "--talos") {
			list = append(list, fmt.Sprintf("%s:%d: %s: %s", f.File, f.Line, f.Severity, f.ID))
		}
	}
	return list, result
}

// talhelperFile returns a talconfig.yaml with three control-plane nodes.
func talhelperFile(version, interfaces string, more ...string) string {
	text := "clusterName: home\ntalosVersion: " + version + "\nendpoint: https://10.5.0.50:6443\nnodes:\n"
	for n := 1; n <= 3; n++ {
		text += fmt.Sprintf("  - {hostname: cp-%d, ipAddress: 10.5.0.1%d, controlPlane: true, installDisk: /dev/sda, networkInterfaces: [%s]}\n",
			n, n, interfaces)
	}
	return text + strings.Join(more, "")
}

// TestServicesOfSeveralClusters checks that a load balancer pool is compared only with the VIP of its own
// cluster.
func TestServicesOfSeveralClusters(t *testing.T) {
	messages := newTranscript(t)
	pool := func(addresses string) string {
		return "apiVersion: metallb.io/v1beta1\nkind: IPAddressPool\nmetadata: {name: lan}\nspec: {addresses: [" + addresses + "]}\n"
	}
	vip := func(cluster, address string) string {
		return "machine: {type: controlplane, network: {interfaces: [{interface: eth0, dhcp: true, vip: {ip: " + address + "}}]}}\n" +
			"cluster: {id: " + cluster + "}\n"
	}
	const contains = ":4: warning: vip-taken"
	for name, tt := range map[string]struct {
		files files
		want  []string
	}{
		"a single cluster": {
			files{"talos/cp.yaml": vip("a", "10.5.0.50"), "apps/lb/pool.yaml": pool("10.5.0.48/28")},
			[]string{"apps/lb/pool.yaml" + contains},
		},
		"a folder for each cluster": {files{
			"a/talos/cp.yaml":  vip("a", "10.5.0.50"),
			"a/apps/pool.yaml": pool("10.5.0.48/28"),
			"b/talos/cp.yaml":  vip("b", "10.6.0.50"),
			"b/apps/pool.yaml": pool("10.5.0.48/28"),
		}, []string{"a/apps/pool.yaml" + contains}},
		"folders that do not name the cluster": {
			files{
				"talos/a/cp.yaml": vip("a", "10.5.0.50"),
				"talos/b/cp.yaml": vip("b", "10.6.0.50"),
				"apps/pool.yaml":  pool("10.5.0.48/28"),
			},
			nil,
		},
		"a cluster without Talos": {
			files{
				"a/talos/cp.yaml":  vip("a", "10.5.0.50"),
				"a/apps/pool.yaml": pool("10.5.0.200-10.5.0.250"),
				"b/apps/pool.yaml": pool("10.5.0.48/28"),
			},
			nil,
		},
	} {
		if got, _ := messages.lintDirectory(tt.files); !slices.Equal(got, tt.want) {
			t.Errorf("%s: lint reports %q; want %q", name, got, tt.want)
		}
	}
	if _, result := messages.lintDirectory(files{"apps/pool.yaml": pool("10.5.0.48/28")}); len(result.Judged) > 0 {
		t.Errorf("lint judged %q without a configuration of Talos", result.Judged)
	}
}

// TestFollowingAdviceFixesFile checks that a file is valid after the suggested fix is applied.
func TestFollowingAdviceFixesFile(t *testing.T) {
	cp := controlPlane("cp-1", 2)
	for _, tt := range []struct{ name, text, instead string }{
		{
			name:    "a line below closed brackets",
			text:    strings.Replace(cp, "cluster:\n", "  sysctls: {}\n    a: b\ncluster:\n", 1),
			instead: "",
		},
		{
			name: "a line between two levels",
			text: "machine:\n" +
				"  type: controlplane\n" +
				"  kubelet:\n" +
				"        image: x\n" +
				"    network:\n" +
				"        interfaces: [{interface: eth0, dhcp: true, vip: {ip: 10.5.0.50}}]\n",
			instead: "",
		},
		{name: "no line between two documents", text: cp + "apiVersion: v1alpha1\nkind: OOMConfig\n", instead: "---\napiVersion: v1alpha1"},
		{
			name: "no line between two newer documents",
			text: "apiVersion: v1alpha1\n" +
				"kind: DHCPv4Config\n" +
				"name: eth0\n" +
				"apiVersion: v1alpha1\n" +
				"kind: Layer2VIPConfig\n" +
				"name: 10.5.0.50\n" +
				"link: eth0\n",
			instead: "---\napiVersion: v1alpha1",
		},
		{
			name:    "ip beside vip",
			text:    strings.Replace(cp, "vip: {ip: 10.5.0.50}", "vip:\n        ip: 10.5.0.50", 1),
			instead: "vip:\n  ip: 10.5.0.50",
		},
		{name: "ip without vip", text: strings.Replace(cp, "vip: {ip: 10.5.0.50}", "ip: 10.5.0.50", 1), instead: "vip:\n  ip: 10.5.0.50"},
		{name: "vips", text: strings.Replace(cp, "vip: {ip: 10.5.0.50}", "vips: [10.5.0.50]", 1), instead: "vip:\n  ip: 10.5.0.50"},
		{
			name:    "no space after the colon",
			text:    strings.Replace(cp, "vip: {ip: 10.5.0.50}", "vip:\n          ip:10.5.0.50", 1),
			instead: "ip: 10.5.0.50",
		},
		{name: "a number in quotes", text: strings.Replace(cp, "vip:", "mtu: \"1500\"\n        vip:", 1), instead: "1500"},
		{
			name:    "a mapping for a list",
			text:    strings.Replace(cp, "vip:", "bond: {mode: active-backup, deviceSelector: {driver: igc}}\n        vip:", 1),
			instead: "deviceSelectors:\n  - driver: igc",
		},
	} {
		_, before := lintDirectory(files{"a.yaml": tt.text})
		f := append(before.Findings, Finding{})[0]
		if f.Instead == "" || literalFix(f) != tt.instead {
			t.Errorf("%s: lint reports %+v; want instead %q", tt.name, before.Findings, tt.instead)
			continue
		}
		text, err := applyFix(tt.text, f)
		found, after := lintDirectory(files{"a.yaml": text})
		if err != nil || len(found) > 0 || !slices.Equal(after.VIPs, []string{"10.5.0.50"}) {
			t.Errorf("%s: after that lint reports %q, with the VIPs %q, of\n%s(%v)", tt.name, found, after.VIPs, text, err)
		}
	}
}

func TestOnlyLikelyServiceConflictsAreReported(t *testing.T) {
	const (
		pool    = "apiVersion: metallb.io/v1beta1\nkind: IPAddressPool\nspec: {addresses: [%s]}\n"
		service = "apiVersion: v1\nkind: Service\nspec: {loadBalancerIP: 10.5.0.50, ports: [%s]}\n"
	)
	conflict := []string{"lb.yaml:3: warning: vip-taken"}
	for _, tt := range []struct {
		name, manifest string
		want           []string
	}{
		{name: "small pool", manifest: fmt.Sprintf(pool, "10.5.0.40-10.5.0.60"), want: conflict},
		{name: "pool is a whole subnet", manifest: fmt.Sprintf(pool, "10.5.0.0/24")},
		{name: "pool contains the nodes", manifest: fmt.Sprintf(pool, "10.5.0.1-10.5.0.254")},
		{name: "Service for an application", manifest: fmt.Sprintf(service, "{port: 443}"), want: conflict},
		{name: "Service for the kube-apiserver", manifest: fmt.Sprintf(service, "{port: 443, targetPort: 6443}")},
	} {
		t.Run(tt.name, func(t *testing.T) {
			all := threeNodeCluster(controlPlane("cp-1", 2))
			all["lb.yaml"] = tt.manifest
			expectDirectory(t, all, tt.want...)
		})
	}
}

func TestUncheckedSettingsAreListed(t *testing.T) {
	const encrypted = "'ENC[AES256_GCM,data:abc,type:str]'"
	node, talconfig := controlPlane("cp-1", 2), talconfigFor("v1.11.6", "v1.34.3", "")
	for _, tt := range []struct {
		name  string
		files files
		want  []string // the files that were not checked in full
	}{
		{name: "literal addresses", files: files{"cp.yaml": node}},
		{name: "variable VIP", files: files{"cp.yaml": replaceText(node, "10.5.0.50}", "$VIP}")}, want: []string{"cp.yaml"}},
		{name: "encrypted address", files: files{"cp.yaml": replaceText(node, "10.5.0.2/24", encrypted)}, want: []string{"cp.yaml"}},
		{
			name:  "patch is ignored by Git",
			files: files{"talconfig.yaml": talconfig + "patches: ['@vip.yaml']\n", ".gitignore": "vip.yaml\n"},
			want:  []string{"vip.yaml"},
		},
		{
			name:  "patch name is a variable",
			files: files{"talconfig.yaml": talconfig + "patches: ['@${SITE}.yaml']\n"},
			want:  []string{"${SITE}.yaml"},
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			_, result := lintDirectory(tt.files)
			if !slices.Equal(result.Passed, tt.want) || slices.ContainsFunc(result.Left, func(l Left) bool { return l.Why == "" }) {
				t.Errorf("skipped %+v; want %q, each with a reason", result.Left, tt.want)
			}
		})
	}
}

func TestSkippedSyntaxErrorLeavesTheFileUnchecked(t *testing.T) {
	_, result := lintDirectory(files{"cp.yaml": "machine:\n  type: worker\n\tnetwork: {}\n"})
	result.Skip(Syntax)
	if len(result.Findings) > 0 || !slices.Equal(result.Passed, []string{"cp.yaml"}) {
		t.Errorf("findings = %+v, skipped = %q; want only cp.yaml as skipped", result.Findings, result.Passed)
	}
}
