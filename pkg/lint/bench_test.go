package lint

import (
	"fmt"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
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

// TestAllocationsScaleLinearlyWithMachines uses memory as a deterministic proxy for run time.
func TestAllocationsScaleLinearlyWithMachines(t *testing.T) {
	if testing.Short() {
		t.Skip("takes several seconds")
	}
	perMachine := func(n int) uint64 {
		configurations, _ := large["machines"](n)
		all := files{}
		for name, data := range configurations {
			all["./"+strings.TrimSuffix(name, ".yaml")+"/machine.yaml"] = data
		}
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		lintAndFormat(t, all)
		runtime.ReadMemStats(&after)
		return (after.TotalAlloc - before.TotalAlloc) / uint64(n)
	}
	perMachine(10) // what is only made once
	if few, many := perMachine(150), perMachine(1500); many > few*5/4 {
		t.Errorf("1500 machines take %d bytes each, and 150 machines %d", many, few)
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

// TestUnrelatedManifestsAreNotParsed relies on the fact that parsing a file allocates about 50 times its size. Skipping
// the file allocates a third of its size, or about its size with the race detector, which empties a sync.Pool at random.
func TestUnrelatedManifestsAreNotParsed(t *testing.T) {
	maxAllocationRatio := uint64(1)
	if info, ok := debug.ReadBuildInfo(); ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"}) {
		maxAllocationRatio = 5
	}
	all, size := generateRepository(200)
	Lint(all[:1], nil, nil) // what is only made once
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	result := Lint(all, nil, nil)
	runtime.ReadMemStats(&after)
	if used := after.TotalAlloc - before.TotalAlloc; used > maxAllocationRatio*uint64(size) || len(result.Judged) != 1 {
		t.Errorf("linting %d bytes allocated %d bytes and checked %q; want at most %d times the size, and one file",
			size, used, result.Judged, maxAllocationRatio)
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
