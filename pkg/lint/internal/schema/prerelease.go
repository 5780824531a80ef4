package schema

// Prerelease is the Talos 1.x minor version that follows the generated data. This file describes its additions, as of
// the pre-release source (pkg/machinery/config/schemas/config.schema.json at commit c5c919db). The description is
// limited to the document kinds, and to the keys that affect the VIP or appear in a generated configuration.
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
	"KubeAuthenticationWebhookConfig": "",
	"SeccompProfileConfig":            "",
	"StaticEndpointsConfig":           "",
	"StoragePoolConfig":               "",
	"VirtualMachineConfig":            "",
	"VirtualMachineProfileConfig":     "",
	"WorkloadResourceConfig":          "",
}

// PrereleaseKeys maps an earlier document kind to the top-level key that Prerelease adds.
var PrereleaseKeys = map[string]string{"KubePrismConfig": "readinessCheck"}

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

// addPrerelease extends Latest with the documents of Prerelease.
func addPrerelease() {
	for kind, keys := range prereleaseKinds {
		Latest.Kinds[kind] = Prerelease
		if keys != "" {
			Latest.Keys[kind] = "apiVersion kind " + keys
		}
	}
	for kind, key := range PrereleaseKeys {
		Latest.Keys[kind] += " " + key
	}
	Latest.Refused["cluster.etcd"] = "EtcdCAConfig EtcdMemberConfig"
}
