package lint

import (
	"fmt"
	"strings"
	"testing"

	"github.com/vipctl/vipctl/pkg/lint/internal/input"
)

// repeatNumbered concatenates n copies of text, with %[1]d replaced by the index of each copy.
func repeatNumbered(n int, text string) string {
	var all strings.Builder
	for i := range n {
		fmt.Fprintf(&all, text, i, i/250, i%250)
	}
	return all.String()
}

// large holds generators for configurations with many items of one kind. Lint time should grow linearly with
// the item count.
var large = map[string]func(n int) (all files, patches []string){
	"interfaces": func(n int) (files, []string) {
		return files{"cp.yaml": "machine:\n  type: controlplane\n  network:\n    interfaces:\n" +
			"      - {interface: eth0, dhcp: true, vip: {ip: 10.0.0.50}}\n" +
			repeatNumbered(n, "      - {interface: eth1%[1]d, addresses: [10.%[2]d.%[3]d.2/24]}\n")}, nil
	},
	"documents": func(n int) (files, []string) {
		return files{
			"cp.yaml": "machine:\n  type: controlplane\n" +
				repeatNumbered(n,
					"---\napiVersion: v1alpha1\nkind: LinkConfig\nname: eth%[1]d\naddresses: [{address: 10.%[2]d.%[3]d.2/24}]\n",
				) +
				"---\napiVersion: v1alpha1\nkind: Layer2VIPConfig\nname: 10.0.0.50\nlink: eth0\n",
		}, nil
	},
	"machines": func(n int) (files, []string) {
		all := files{}
		for i := range n {
			all[fmt.Sprintf("m-%04d.yaml", i)] = fmt.Sprintf("machine:\n"+
				"  type: controlplane\n"+
				"  network:\n"+
				"    hostname: m-%[1]d\n"+
				"    interfaces:\n"+
				"      - {interface: eth0, addresses: [10.0.%[2]d.%[3]d/16], vip: {ip: 10.0.200.50}}\n", i, i/250, i%250+1)
		}
		return all, nil
	},
	"nodes": func(n int) (files, []string) {
		return files{"talconfig.yaml": "clusterName: home\nendpoint: https://10.0.200.50:6443\nnodes:\n" +
			repeatNumbered(n,
				"  - {hostname: m-%[1]d, ipAddress: 10.0.%[2]d.%[3]d, controlPlane: true, networkInterfaces: [{interface: eth0, dhcp: true, vip: {ip: 10.0.200.50}}]}\n",
			)}, nil
	},
	"patches": func(n int) (files, []string) {
		var patches []string
		for i := range n {
			patches = append(patches, fmt.Sprintf("machine: {network: {interfaces: [{interface: eth%d, dhcp: true}]}}\n", i))
		}
		return files{
			"cp.yaml": "machine:\n" +
				"  type: controlplane\n" +
				"  network:\n" +
				"    interfaces:\n" +
				"      - {interface: eth0, dhcp: true, vip: {ip: 10.0.0.50}}\n",
		}, patches
	},
}

// BenchmarkLintOfMachineDirectories runs at two sizes, which TestWorkGrowsLinearlyWithMachines compares.
func BenchmarkLintOfMachineDirectories(b *testing.B) {
	for _, n := range []int{150, 1500} {
		configurations, _ := large["machines"](n)
		all := files{}
		for name, data := range configurations {
			all["./"+strings.TrimSuffix(name, ".yaml")+"/machine.yaml"] = data
		}
		b.Run(fmt.Sprintf("%d machines", n), func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				lintAndFormat(b, all)
			}
		})
	}
}

// generateRepository returns one machine configuration and n unrelated manifests, some of them large.
func generateRepository(n int) (all []File, size int) {
	add := func(name, text string) {
		all, size = append(all, File{Name: name, Data: []byte(text), Found: true}), size+len(text)
	}
	add("talos/cp.yaml", controlPlane("cp-1", 2))
	for i := range n {
		text := "---\napiVersion: helm.toolkit.fluxcd.io/v2\nkind: HelmRelease\nmetadata: {name: app}\nspec:\n  values:\n    env:\n" +
			repeatNumbered(20, "      - {name: V%[1]d, value: cluster}\n")
		if i%20 == 0 {
			text = "apiVersion: apiextensions.k8s.io/v1\nkind: CustomResourceDefinition\nspec:\n  properties:\n" +
				repeatNumbered(5000, "    key%[1]d: {type: string, description: of the machine}\n")
		}
		add(fmt.Sprintf("apps/%d/manifest.yaml", i), text)
	}
	return all, size
}

// Parsing a file allocates about 50 times its size.
func TestUnrelatedManifestsAreNotParsed(t *testing.T) {
	all, _ := generateRepository(2)
	for _, file := range all {
		source := input.ParseSource(input.File{Name: file.Name, Data: file.Data, Found: true})
		isParsed := len(source.Documents) > 0
		if want := file.Name == "talos/cp.yaml"; isParsed != want {
			t.Errorf("%s was parsed: %t; want %t", file.Name, isParsed, want)
		}
	}
	if checked := Lint(all, nil, nil).Judged; len(checked) != 1 {
		t.Errorf("checked %q; want one file", checked)
	}
}

func BenchmarkLintOfARepository(b *testing.B) {
	all, size := generateRepository(3000)
	b.SetBytes(int64(size))
	b.ReportAllocs()
	for b.Loop() {
		Lint(all, nil, nil)
	}
}

// BenchmarkLint runs each case at two sizes to reveal superlinear growth.
func BenchmarkLint(b *testing.B) {
	for what, of := range large {
		for _, n := range []int{1000, 2000} {
			b.Run(fmt.Sprintf("%s/%d", what, n), func(b *testing.B) {
				all, patches := of(n)
				for b.Loop() {
					if _, result := lintAndFormat(b, all, patches...); len(result.VIPs) != 1 {
						b.Fatalf("VIPs %q, findings %+v", result.VIPs, result.Findings)
					}
				}
			})
		}
	}
}
