package schema

import (
	"slices"
	"strings"

	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// Prerelease is the Talos 1.x minor version that follows the generated data. This file describes its additions, as of
// the types in pkg/machinery/config/types of v1.15.0. They include all keys of v1.15.0-beta.1 (ginsys/bronzeward,
// experiments/talos-115-beta/evidence/new-fields.txt). Only commit c5c919db has manualLearnerPromotion.
const Prerelease = 15

// prereleaseKubernetes is from pkg/machinery/compatibility/talos115.
const prereleaseKubernetes = "1.33 1.34 1.35 1.36 1.37 1.38"

const (
	// AddressScopeKey is the path of an address's scope in every link document.
	AddressScopeKey = "addresses[].scope"
	// BondPrimaryKey is the path of the preferred link in a BondConfig.
	BondPrimaryKey = "primary"

	commonLinkKeys = "name hardwareAddr up mtu multicast addresses addresses[].address addresses[].routePriority " + AddressScopeKey +
		" routes routes[].destination routes[].gateway routes[].source routes[].metric routes[].mtu routes[].table"
	trimKeys = "trim.chunkSize trim.chunkDelay trim.minLength"
)

// prereleaseKinds maps each new document kind to its key paths. A key without listed children accepts any value.
var prereleaseKinds = map[string]string{
	"DiskSMARTConfig":          "interval",
	"EtcdCAConfig":             "issuingCA issuingCA.cert issuingCA.key acceptedCAs",
	"EtcdMemberConfig":         "image extraArgs advertisedSubnets listenSubnets manualLearnerPromotion",
	"MacVLANConfig":            "parent mode " + commonLinkKeys,
	"NetworkLinkIngressConfig": "name destinationAddresses",
	"VXLANConfig":              "id parent local group port learning " + commonLinkKeys,

	// These kinds do not affect the VIP, so only their top-level keys are listed.
	"CPUPartitionConfig":              "init system podruntime kubepods taloscontainers virtualMachines",
	"CPUScalingConfig":                "name selector governor energyPerformancePreference minFrequencyKhz maxFrequencyKhz",
	"ContentLibraryConfig":            "name backing",
	"InlineDataVolumeConfig":          "name secret files",
	"KubeAuthenticationWebhookConfig": "kubeconfig version cacheTTL",
	"SeccompProfileConfig":            "name profile",
	"StaticEndpointsConfig":           "addresses hostnames",
	"StoragePoolConfig":               "name volume",
	"VirtualMachineConfig":            "name profile powerState cpu memory firmware disks console networking guest video",
	"VirtualMachineProfileConfig":     "name machine cpu timers",
	"WorkloadResourceConfig":          "reserved kubepods taloscontainers virtualMachines",
}

// prereleaseKeys maps an earlier document kind to the key paths that Prerelease adds. The legacy document has no kind.
var prereleaseKeys = map[string]string{
	"": "machine.features.trustdCheckExtKeyUsage",

	"BGPInstanceConfig": "neighbors[].authPassword neighbors[].ebgpMultiHop " + withChildren("neighbors[].gracefulRestart", "enabled notification"),
	"BondConfig":        BondPrimaryKey + " " + AddressScopeKey,
	"BridgeConfig":      AddressScopeKey,
	"DummyLinkConfig":   AddressScopeKey,
	"EthernetConfig":    "selector selector.match " + withChildren("flowControl", "rx tx autoneg"),
	"KubeSpanConfig":    "filters.peerEndpoints",
	"LinkConfig":        AddressScopeKey,
	"ResolverConfig":    "hostDNS.logLevel",
	"VLANConfig":        AddressScopeKey,
	"VRFConfig":         AddressScopeKey,
	"VethConfig":        AddressScopeKey + " peer." + AddressScopeKey,
	"WireguardConfig":   AddressScopeKey,

	"ExistingVolumeConfig": trimKeys,
	"ExternalVolumeConfig": withChildren("mount.nfs", "server path version port transport mountPort mountTransport locking recovery "+
		"timeout retransmissions readSize writeSize connections reservedPort security"),
	"FilesystemTrimConfig": "chunkSize chunkDelay minLength",
	"UserVolumeConfig":     "mount.owner mount.group mount.mode " + trimKeys,
	"VolumeConfig":         trimKeys,

	"ContainerConfig": "resources.limits.swap security.readOnlyRootFS devices " +
		"dependsOn.network dependsOn.containers[].name dependsOn.containers[].condition " +
		withChildren("devices[].rawVolume", "name destination") +
		withChildren("lifecycle", "dependsOn healthCheck stopTimeout restart") +
		withChildren("mounts[].volume", "name destination options") +
		"security.seccompProfile", // a name or a mapping
	"KmsgLogConfig":                "extraTags",
	"KubeAuthorizerConfig":         "kubeconfig",
	"KubeCredentialProviderConfig": "configFiles configFiles[].name configFiles[].content",
	"KubeFlannelCNIConfig":         "kubeNetworkPoliciesArgs healthzPort",
	"KubePrismConfig":              "readinessCheck",
	"SecurityProfileConfig":        "selinuxCategories ignoreCtrlAltDelete",
}

// withChildren returns the path of a mapping and the paths of its keys, each followed by a space.
func withChildren(path, keys string) string {
	return path + " " + path + "." + strings.ReplaceAll(keys, " ", " "+path+".") + " "
}

// PrereleaseControlPlanePatch and PrereleaseWorkerPatch convert a configuration that the previous release generates to
// the configuration that Prerelease generates (see testdata/stability/v1.15 in pkg/machinery/config/types/v1alpha1).
const (
	PrereleaseWorkerPatch = `
{apiVersion: v1alpha1, kind: DiskSMARTConfig, interval: 30m0s}
---
{apiVersion: v1alpha1, kind: KubePrismConfig, readinessCheck: true}
---
{apiVersion: v1alpha1, kind: WorkloadResourceConfig, reserved: {memory: 384Mi}}
`
	PrereleaseControlPlanePatch = PrereleaseWorkerPatch + `---
cluster: {etcd: {$patch: delete}}
---
{apiVersion: v1alpha1, kind: EtcdCAConfig, issuingCA: {cert: <secret>, key: <secret>}}
---
{apiVersion: v1alpha1, kind: EtcdMemberConfig}
---
{apiVersion: v1alpha1, kind: WorkloadResourceConfig, reserved: {memory: 512Mi}}
`
)

// ListKeyPaths returns the key paths of a document kind in a release, which is 0 if unknown. For the legacy document,
// it returns only the additions of Prerelease.
func ListKeyPaths(kind string, release int) []string {
	paths := strings.Fields(Latest.Keys[kind])
	if release == 0 || release >= Prerelease {
		return paths
	}
	added := strings.Fields(prereleaseKeys[kind])
	return slices.DeleteFunc(paths, func(path string) bool { return slices.Contains(added, path) })
}

// IsPrereleaseValue reports whether Prerelease adds a value to an earlier key, and a release, which is 0 if unknown, may accept it.
func IsPrereleaseValue(kind, path, value string, release int) bool {
	isNFS := kind == "ExternalVolumeConfig" && path == "filesystemType" && value == "nfs"
	return isNFS && (release == 0 || release >= Prerelease)
}

// VisitPrereleaseKeys calls visit for each key that Prerelease adds to the kind of d, except for the children of such a key.
func VisitPrereleaseKeys(d *tree.Node, visit func(path string, value *tree.Node)) {
	added := strings.Fields(prereleaseKeys[d.DocumentKind()])
	var walk func(n *tree.Node, parent string)
	walk = func(n *tree.Node, parent string) {
		for key, value := range n.Pairs() {
			path := parent + "[]"
			if key != nil {
				path = strings.TrimPrefix(parent+"."+key.Value, ".")
			}
			if slices.Contains(added, path) && value.Exists() {
				visit(path, value)
			} else if slices.ContainsFunc(added, func(other string) bool { return strings.HasPrefix(other, path) }) {
				walk(value, path)
			}
		}
	}
	walk(d, "")
}

// addPrerelease extends Latest with the documents of Prerelease.
func addPrerelease() {
	for kind, keys := range prereleaseKinds {
		Latest.Kinds[kind] = Prerelease
		Latest.Keys[kind] = "apiVersion kind " + keys
	}
	for kind, keys := range prereleaseKeys {
		Latest.Keys[kind] += " " + keys
	}
	Latest.Refused["cluster.etcd"] = "EtcdCAConfig EtcdMemberConfig"
}
