package lint

import (
	"fmt"
	"maps"
	"strings"
	"testing"
)

// sharedLayer is a configuration for all nodes. Its last block applies only to control plane nodes.
const sharedLayer = `machine:
  token: {{ token }}
  ca: {crt: op://talos/crt}
  features: {kubePrism: {enabled: true, port: 7445}}
cluster:
  controlPlane: {endpoint: "https://10.5.0.50:6443"}
  {% if ENV.IS_CONTROLLER %}
  etcd: {advertisedSubnets: [10.5.0.0/24]}
  {% endif %}
`

// layeredCluster returns the shared files, with patches for three control plane nodes and a worker.
func layeredCluster(shared files) files {
	const node = `machine:
  type: %s
  network:
    hostname: node-%d
    interfaces: [{interface: eth0, addresses: [10.5.0.%[2]d/24]%s}]
`
	all := files{"nodes/5.yaml": fmt.Sprintf(node, "worker", 5, "")}
	for n := 2; n <= 4; n++ {
		all[fmt.Sprintf("nodes/%d.yaml", n)] = fmt.Sprintf(node, "controlplane", n, ", vip: {ip: 10.5.0.50}")
	}
	maps.Copy(all, shared)
	return all
}

func TestLayersAreCheckedAsEachNodeReceivesThem(t *testing.T) {
	const etcdLayer = "cluster:\n  etcd: {advertisedSubnets: [10.9.0.0/24]}\n"
	withoutEtcd, _, _ := strings.Cut(sharedLayer, "  {% if")
	for _, tt := range []struct {
		name   string
		shared files
		want   []string
	}{
		{name: "no mistake", shared: files{"all.yaml.j2": sharedLayer}},
		{
			name:   "stale endpoint",
			shared: files{"all.yaml.j2": replaceText(sharedLayer, "10.5.0.50", "10.4.0.50")},
			want:   []string{"all.yaml.j2:6: warning: endpoint-reached"},
		},
		{
			name:   "wrong port",
			shared: files{"all.yaml.j2": replaceText(sharedLayer, "6443", "644")},
			want:   []string{"all.yaml.j2:6: error: endpoint-reached"},
		},
		{
			name:   "endpoint is one node",
			shared: files{"all.yaml.j2": replaceText(sharedLayer, "10.5.0.50", "10.5.0.2")},
			want:   []string{"all.yaml.j2:6: note: endpoint-one-machine"},
		},
		{
			name:   "etcd subnet in a block for control plane nodes",
			shared: files{"all.yaml.j2": replaceText(sharedLayer, "10.5.0.0/24", "10.9.0.0/24")},
			want:   []string{"all.yaml.j2:8: error: subnets-only-vip"},
		},
		{
			name:   "etcd subnet in a file for control plane nodes",
			shared: files{"all.yaml.j2": withoutEtcd, "controlplane.yaml": etcdLayer},
			want:   []string{"controlplane.yaml:2: error: subnets-only-vip"},
		},
		{
			name:   "etcd settings in the block for workers",
			shared: files{"all.yaml.j2": replaceText(sharedLayer, "%}\n  etcd", "%}{% else %}\n  etcd")},
			want:   []string{"all.yaml.j2:8: error: invalid"},
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if result := expectDirectory(t, layeredCluster(tt.shared), tt.want...); len(result.Left) > 0 {
				t.Errorf("skipped %+v; want a complete check", result.Left)
			}
		})
	}
}

func TestUnrelatedVariableDoesNotHideSubnetMismatch(t *testing.T) {
	const shared = `machine:
  token: op://talos/token
  install:
    image: factory.talos.dev/metal-installer/{{ schematic }}:v1.13.0
  kubelet: {nodeIP: {validSubnets: [10.5.0.0/24]}}
  network: {interfaces: [{interface: eth0, dhcp: true}]}
`
	expectDirectory(t, files{
		"cluster.yaml.j2":      shared,
		"controlplane.yaml.j2": "machine: {type: controlplane}\ncluster:\n  etcd: {advertisedSubnets: [10.9.0.0/24]}\n",
		"nodes/cp-1.yaml.j2":   "machine: {network: {hostname: cp-1}}\n",
	}, "controlplane.yaml.j2:3: warning: subnets-only-vip")
}

func TestUncertainLayersAreNotMerged(t *testing.T) {
	withoutBlock, _, _ := strings.Cut(sharedLayer, "  {% if")
	const etcd = "  etcd: {advertisedSubnets: [10.5.0.0/24]}\n"
	for name, shared := range map[string]files{
		"node without a role": {
			"controlplane.yaml.j2": replaceText(withoutBlock, "  token:", "  type: controlplane\n  token:") + etcd,
			"nodes/gpu.yaml":       "machine: {network: {hostname: gpu, interfaces: [{interface: eth0, addresses: [10.9.0.2/24]}]}}\n",
		},
		"another patch deletes a setting": {
			"all.yaml.j2":         withoutBlock + etcd,
			"patches/worker.yaml": "cluster: {etcd: {$patch: delete}}\n",
		},
	} {
		t.Run(name, func(t *testing.T) { expectDirectory(t, layeredCluster(shared)) })
	}
}

func TestRenderedTemplateIsNotASecondBase(t *testing.T) {
	withoutBlock, _, _ := strings.Cut(sharedLayer, "  {% if")
	stale := replaceText(replaceText(withoutBlock, "{{ token }}", "op://talos/token"), "10.5.0.50", "10.4.0.50")
	expectDirectory(t, layeredCluster(files{"all.yaml": stale, "all.yaml.j2": sharedLayer}), "all.yaml:6: warning: endpoint-reached")
}

func TestUnknownKeyDoesNotRevealItsValue(t *testing.T) {
	for _, text := range []string{
		"apiVersion: v1alpha1\nkind: KubeAPIServerCAConfig\nissuingCA: {cert: a, key:hunter2}\n",
		"machine: {type: worker, token:hunter2}\n",
	} {
		_, result := lintDirectory(files{"a.yaml": text})
		if got := fmt.Sprint(result.Findings); !strings.Contains(got, "unknown key") || strings.Contains(got, "hunter2") {
			t.Errorf("findings = %s; want an unknown key without its value", got)
		}
	}
}
