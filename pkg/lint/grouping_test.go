package lint

import (
	"fmt"
	"slices"
	"testing"
)

// generatedConfig returns a complete configuration without a hostname.
func generatedConfig(role, address, more string) string {
	return fmt.Sprintf(`version: v1alpha1
machine:
  type: %s
  ca: {crt: "", key: ""}
  install: {disk: /dev/sda}
  features: {kubePrism: {enabled: true}}
  network:
    interfaces:
      - interface: eth0
        addresses: [%s/24]
        routes: [{network: 0.0.0.0/0, gateway: 10.5.0.1}]
%s`, role, address, more)
}

func hasFinding(result *Result, id string) bool {
	return slices.ContainsFunc(result.Findings, func(f Finding) bool { return f.ID == id })
}

func TestGeneratedWorkerWithTheSameNetworkIsNotASecondMachine(t *testing.T) {
	const cluster = "cluster: {controlPlane: {endpoint: 'https://10.5.0.11:6443'}}\n"
	cp, worker := generatedConfig("controlplane", "10.5.0.11", cluster), generatedConfig("worker", "10.5.0.11", cluster)
	expectFindings(t, "generated names", files{"controlplane.yaml": cp, "worker.yaml": worker}, nil)
	for name, all := range map[string]files{
		"a numbered worker": {"controlplane.yaml": cp, "worker-1.yaml": worker},
		"a named worker":    {"controlplane.yaml": cp, "worker.yaml": replaceText(worker, "  network:\n", "  network:\n    hostname: w\n")},
	} {
		if got, result := lintAndFormat(t, all); !hasFinding(result, "machines-apart") {
			t.Errorf("%s: got %q, want a duplicate address", name, got)
		}
	}
}

func TestDraftInAnotherDirectoryIsNotAClusterMember(t *testing.T) {
	config := func(address, id, endpoint string) string {
		return generatedConfig(
			"controlplane",
			address,
			"        vip: {ip: 10.5.0.50}\ncluster: {id: "+id+", controlPlane: {endpoint: 'https://"+endpoint+":6443'}}\n",
		)
	}
	for _, tt := range []struct {
		file, id string
		isMember bool
	}{
		{file: "bootstrap.yaml", id: "CLUSTER_ID_PLACEHOLDER", isMember: false},
		{file: "unfinished/bootstrap.yaml", id: "CLUSTER_ID_PLACEHOLDER", isMember: false},
		{file: "bootstrap.yaml", id: "bGFi", isMember: true},
		{file: "output/cp-4.yaml", id: "CLUSTER_ID_PLACEHOLDER", isMember: true},
	} {
		all := files{tt.file: config("10.5.0.79", tt.id, "10.5.0.79")}
		for i := 1; i <= 3; i++ {
			all[fmt.Sprintf("output/cp-%d.yaml", i)] = config(fmt.Sprint("10.5.0.1", i), "bGFi", "10.5.0.50")
		}
		if got, result := lintAndFormat(t, all); hasFinding(result, "endpoint-reached") != tt.isMember {
			t.Errorf("%s with ID %s: got %q, want an endpoint error: %t", tt.file, tt.id, got, tt.isMember)
		}
	}
}

func TestPatchJoinsClosestClusterInAnyFileOrder(t *testing.T) {
	const (
		retired = "machine: {type: controlplane, network: {interfaces: [{interface: eth0, dhcp: true, vip: {ip: 10.9.0.50}}]}}\n" +
			"cluster: {controlPlane: {endpoint: 'https://10.9.0.50:6443'}}"
		vip      = "machine: {network: {interfaces: [{interface: eth1, vip: {ip: 10.5.0.50}}]}}"
		endpoint = "cluster: {controlPlane: {endpoint: 'https://10.5.0.50:6443'}}"
	)
	for _, address := range []string{"dhcp: true", "addresses: [10.5.0.2/24]"} {
		patch := "machine: {network: {interfaces: [{interface: eth1, " + address + "}]}}"
		for _, name := range []string{"talos/a.yaml", "talos/z.yaml", "talos/common/a.yaml"} {
			expectDirectory(t, files{"archive/cp.yaml": retired, name: patch, "talos/vip.yaml": vip, "talos/endpoint.yaml": endpoint})
		}
		// The cluster starts in a directory that is farther from the patches than the other cluster.
		expectDirectory(t, files{"patches/old/cp.yaml": retired, "patches/a.yaml": patch, "patches/vip.yaml": vip, "base/endpoint.yaml": endpoint})
		expectDirectory(t, files{"archive/cp.yaml": retired, "archive/a.yaml": patch, "talos/vip.yaml": vip},
			"talos/vip.yaml:1: warning: vip-link-unaddressed")
	}
}
