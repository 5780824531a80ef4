package schema

import (
	"slices"
	"strings"
)

// Prerelease is the Talos 1.x minor version that follows the generated data. This file describes its additions, as of
// the pre-release source (pkg/machinery/config/schemas/config.schema.json at commit c5c919db) and later pull
// requests. The keys of a new document kind are described only if they affect the VIP or appear in a generated configuration.
const Prerelease = 15

// prereleaseKubernetes is from pkg/machinery/compatibility/talos115.
const prereleaseKubernetes = "1.33 1.34 1.35 1.36 1.37 1.38"

const commonLinkKeys = "name hardwareAddr up mtu multicast addresses addresses[].address addresses[].routePriority " +
	"routes routes[].destination routes[].gateway routes[].source routes[].metric routes[].mtu routes[].table"

// prereleaseKinds maps each new document kind to its key paths, or to "" if its keys are not checked.
var prereleaseKinds = map[string]string{
	"DiskSMARTConfig":          "interval",
	"EtcdCAConfig":             "issuingCA issuingCA.cert issuingCA.key acceptedCAs",
	"EtcdMemberConfig":         "image extraArgs advertisedSubnets listenSubnets manualLearnerPromotion",
	"MacVLANConfig":            "parent mode " + commonLinkKeys,
	"NetworkLinkIngressConfig": "name destinationAddresses",
	"VXLANConfig":              "id parent local group port learning " + commonLinkKeys,

	"CPUPartitionConfig":              "",
	"CPUScalingConfig":                "",
	"ContentLibraryConfig":            "",
	"InlineDataVolumeConfig":          "",
	"KubeAuthenticationWebhookConfig": "",
	"SeccompProfileConfig":            "",
	"StaticEndpointsConfig":           "",
	"StoragePoolConfig":               "",
	"VirtualMachineConfig":            "",
	"VirtualMachineProfileConfig":     "",
	"WorkloadResourceConfig":          "",
}

// PrereleaseKeys maps an earlier document kind to the key paths that Prerelease adds. The legacy document has no kind.
var PrereleaseKeys = map[string]string{
	"":                      "machine.features.trustdCheckExtKeyUsage",
	"ContainerConfig":       "lifecycle",
	"EthernetConfig":        "flowControl",
	"KmsgLogConfig":         "extraTags",
	"KubePrismConfig":       "readinessCheck",
	"KubeSpanConfig":        "filters.peerEndpoints",
	"SecurityProfileConfig": "selinuxCategories ignoreCtrlAltDelete",
}

// PrereleaseControlPlanePatch and PrereleaseWorkerPatch convert a configuration that the previous release generates to
// the configuration that Prerelease generates (see testdata/stability/v1.15 in pkg/machinery/config/types/v1alpha1).
const (
	PrereleaseWorkerPatch = `
{apiVersion: v1alpha1, kind: DiskSMARTConfig, interval: 30m0s}
---
{apiVersion: v1alpha1, kind: KubePrismConfig, readinessCheck: true}
`
	PrereleaseControlPlanePatch = PrereleaseWorkerPatch + `---
cluster: {etcd: {$patch: delete}}
---
{apiVersion: v1alpha1, kind: EtcdCAConfig, issuingCA: {cert: <secret>, key: <secret>}}
---
{apiVersion: v1alpha1, kind: EtcdMemberConfig}
`
)

// IsNewerKey reports whether a key path that the linked Talos loader rejects is valid in a release, which is 0 if unknown.
func IsNewerKey(kind, path string, release int) bool {
	if slices.Contains(strings.Fields(PrereleaseKeys[kind]), path) {
		return release == 0 || release >= Prerelease
	}
	return slices.Contains(strings.Fields(Latest.Keys[kind]), path)
}

// addPrerelease extends Latest with the documents of Prerelease.
func addPrerelease() {
	for kind, keys := range prereleaseKinds {
		Latest.Kinds[kind] = Prerelease
		if keys != "" {
			Latest.Keys[kind] = "apiVersion kind " + keys
		}
	}
	for kind, keys := range PrereleaseKeys {
		Latest.Keys[kind] += " " + keys
	}
	Latest.Refused["cluster.etcd"] = "EtcdCAConfig EtcdMemberConfig"
}
