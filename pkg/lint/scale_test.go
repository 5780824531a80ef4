package lint

import (
	"fmt"
	"strings"
	"testing"
)

// foundFile returns a file as the directory walk passes it.
func foundFile(name, text string) File {
	return File{Name: name, Found: true, Load: func() ([]byte, error) { return []byte(text), nil }}
}

// subnetOf returns the first three octets of the ith /24 subnet.
func subnetOf(i int) string { return fmt.Sprintf("10.%d.%d", i/250, i%250) }

// addressOf returns the ith node address in 10.0.0.0/16.
func addressOf(i int) string { return fmt.Sprintf("10.0.%d.%d", i/250, i%250+1) }

func clusterMember(name, hostname, address, vip string) string {
	return fmt.Sprintf("machine:\n  type: controlplane\n  network:\n    hostname: %s\n    interfaces:\n"+
		"      - {interface: eth0, addresses: [%s], vip: {ip: %s}}\n"+
		"cluster: {clusterName: %s, controlPlane: {endpoint: 'https://%[3]s:6443'}}\n", hostname, address, vip, name)
}

func hostPatch(i int) string {
	return fmt.Sprintf("machine:\n  network:\n    hostname: host-%d\n    interfaces:\n      - {interface: eth0, addresses: [%s/16]}\n",
		i, addressOf(i))
}

const sharedVIPPatch = "machine:\n  network:\n    interfaces:\n      - {interface: eth0, vip: {ip: 10.0.200.50}}\n"

// repositories generate the files of the ith item of a repository with many items of one kind.
var repositories = map[string]func(i int) []File{
	"unrelated files": func(i int) []File {
		if i == 0 {
			return []File{foundFile("vip.yaml", sharedVIPPatch)}
		}
		return []File{foundFile(fmt.Sprintf("dashboards/%d.json", i), unrelatedJSON)}
	},
	"clusters": func(i int) (all []File) {
		for node := range 3 {
			text := clusterMember(
				fmt.Sprint("c", i),
				fmt.Sprintf("c%d-cp-%d", i, node),
				fmt.Sprintf("%s.%d/24", subnetOf(i), node+2),
				subnetOf(i)+".50",
			)
			all = append(all, foundFile(fmt.Sprintf("clusters/%d/cp-%d.yaml", i, node), text))
		}
		return all
	},
	"copies of a cluster": func(i int) []File {
		return []File{foundFile(fmt.Sprintf("copies/%d/cp-1.yaml", i), clusterMember("home", "cp-1", "10.0.0.2/24", "10.0.0.50"))}
	},
	"talhelper clusters": func(i int) []File {
		text := fmt.Sprintf("clusterName: c%[1]d\ntalosVersion: v1.12.0\nendpoint: https://%[2]s.50:6443\nnodes:\n"+
			"  - {hostname: c%[1]d, ipAddress: %[2]s.2, installDisk: /dev/sda, controlPlane: true, networkInterfaces: [{interface: eth0, dhcp: true, vip: {ip: %[2]s.50}}]}\n",
			i, subnetOf(i))
		return []File{foundFile(fmt.Sprintf("clusters/%d/talconfig.yaml", i), text)}
	},
	"host patches": func(i int) []File {
		if i == 0 {
			return []File{foundFile("vip.yaml", sharedVIPPatch)}
		}
		return []File{foundFile(fmt.Sprintf("hosts/host-%d.yaml", i), hostPatch(i))}
	},
	"host patches with documents": func(i int) []File {
		text := fmt.Sprintf("apiVersion: v1alpha1\nkind: LinkConfig\nname: eth0\naddresses: [{address: %s/16}]\n---\n"+
			"apiVersion: v1alpha1\nkind: Layer2VIPConfig\nname: 10.0.200.50\nlink: eth0\n", addressOf(i))
		return []File{foundFile(fmt.Sprintf("hosts/%d/network.yaml", i), text)}
	},
	"host patches with different VIPs": func(i int) []File {
		text := fmt.Sprintf("machine:\n"+
			"  network:\n"+
			"    hostname: host-%d\n"+
			"    interfaces:\n"+
			"      - {interface: eth0, addresses: [%[2]s.2/24], vip: {ip: %[2]s.50}}\n",
			i, subnetOf(i))
		return []File{foundFile(fmt.Sprintf("hosts/host-%d.yaml", i), text)}
	},
	"topf host patches": func(i int) []File {
		return []File{foundFile(fmt.Sprintf("node/host-%d/network.yaml", i), hostPatch(i))}
	},
	"machines in one cluster": func(i int) []File {
		return []File{
			foundFile(fmt.Sprintf("cp-%d.yaml", i), clusterMember("home", fmt.Sprint("cp-", i), addressOf(i)+"/16", "10.0.200.50")),
		}
	},
}

var unrelatedJSON = `{"panels": [` + strings.Repeat(`{"machine": {"type": "graph"}},`, 1000) + `{}]}`

func generateItems(kind string, n int) (all []File) {
	for i := range n {
		all = append(all, repositories[kind](i)...)
	}
	if strings.HasPrefix(kind, "topf") {
		nodes := repeatNumbered(n, "  - {host: host-%[1]d, role: control-plane}\n")
		all = append(all, foundFile("control-plane/vip.yaml", sharedVIPPatch),
			foundFile("topf.yaml", "clusterName: home\nclusterEndpoint: https://10.0.200.50:6443\nnodes:\n"+nodes))
	}
	return all
}

// BenchmarkScale runs each kind of repository at two sizes. Ten times the input must cost at most 15 times the time
// and memory.
func BenchmarkScale(b *testing.B) {
	for kind := range repositories {
		for _, n := range []int{100, 1000} {
			b.Run(fmt.Sprintf("%s/%d", kind, n), func(b *testing.B) {
				all := generateItems(kind, n)
				Lint(generateItems(kind, 1), nil, nil) // initializes the schemas and patterns
				b.ReportAllocs()
				for b.Loop() {
					if result := Lint(all, nil, nil); len(result.VIPs) == 0 {
						b.Fatalf("no VIP was found: %+v", result.Findings)
					}
				}
			})
		}
	}
}

func TestExpandedInputIsLimited(t *testing.T) {
	const maxDepth, maxSeparators = 100, 500_000
	long := strings.Repeat("x", 1<<16)
	talconfig := "clusterName: home\nendpoint: https://10.0.0.50:6443\nnodes: [{hostname: a, ipAddress: 10.0.0.2}]\n"
	aliasChain := "a0: &a0 x\n"
	for i := range 2 * maxDepth {
		aliasChain += fmt.Sprintf("a%d: &a%[1]d [*a%d]\n", i+1, i)
	}
	for name, all := range map[string]files{
		"aliases of a long text": {"a.yaml": "a: &a " + long + "\nb: [" + strings.Repeat("*a,", 1000) + "]\n"},
		"aliases in many documents": {
			"a.yaml": strings.Repeat("---\na: &a ["+strings.Repeat("1,", 100)+"]\nb: ["+strings.Repeat("*a,", 100)+"]\n", 20),
		},
		"nested aliases": {"a.yaml": aliasChain},
		"short values":   {"a.yaml": "[" + strings.Repeat("1,", maxSeparators) + "]"},
		"copies in a JSON patch": {
			"a.yaml": "- {op: add, path: /machine/a, value: x}\n" +
				repeatNumbered(40, "- {op: copy, from: /machine, path: /machine/a%[1]d}\n"),
		},
		"variables": {
			"talenv.yaml":    "A: " + long[:1<<13],
			"talconfig.yaml": talconfig + "# " + strings.Repeat("${A}", 1<<13),
		},
	} {
		_, result := lintAndFormat(t, all)
		if len(result.Findings) != 1 || result.Findings[0].ID != Syntax {
			t.Errorf("%s: got %+v, want one syntax error", name, result.Findings)
		}
	}
}
