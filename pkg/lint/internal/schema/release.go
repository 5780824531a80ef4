package schema

import (
	"cmp"
	"embed"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	machineapi "github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/compatibility"

	"github.com/vipctl/vipctl/internal/util/text"
)

const (
	// LinkedRelease is the Talos 1.x minor version of the linked machinery module.
	LinkedRelease = 13
	// OldestAssumedRelease is the oldest Talos 1.x minor version that a file without a version is assumed to be for.
	OldestAssumedRelease = 10
)

// LatestRelease returns the latest Talos 1.x minor version that lint has generated data for. See also Prerelease.
func LatestRelease() int { return ParseMinorVersion(Latest.Talos) }

var kubernetesVersionPattern = text.LazyRegexp(`^v?(1\.\d+)\.\d+`)

// DescribeIncompatibility returns a message if a Talos version does not support a Kubernetes version. It returns "" if
// either version is unknown.
func DescribeIncompatibility(talosVersion, kubernetesVersion string) string {
	kubernetes := kubernetesVersionPattern().FindStringSubmatch(kubernetesVersion)
	talos := minorVersionPattern().FindStringSubmatch(talosVersion)
	if kubernetes == nil || talos == nil || talos[2] != "" { // the supported range can change during a prerelease
		return ""
	}
	release := ParseMinorVersion(talosVersion)
	supported := listKubernetesVersions(release)
	if len(supported) == 0 || slices.Contains(supported, kubernetes[1]) {
		return ""
	}
	return fmt.Sprintf("Talos 1.%d does not support Kubernetes %s, only %s to %s", release, kubernetes[1], supported[0], supported[len(supported)-1])
}

// listKubernetesVersions returns the Kubernetes minor versions that a Talos 1.x minor version supports, in ascending
// order. It returns nil for an unknown release.
func listKubernetesVersions(release int) (supported []string) {
	const oldest, newest = 20, 50 // Kubernetes 1.x minor versions beyond the range of every known release
	switch release {
	case LatestRelease():
		return strings.Fields(Latest.Kubernetes)
	case Prerelease:
		return strings.Fields(prereleaseKubernetes)
	}
	talos, talosErr := compatibility.ParseTalosVersion(&machineapi.VersionInfo{Tag: fmt.Sprintf("v1.%d.0", release)})
	for minor := oldest; minor <= newest; minor++ {
		version := fmt.Sprintf("1.%d", minor)
		kubernetes, err := compatibility.ParseKubernetesVersion(version)
		if cmp.Or(talosErr, err) == nil && kubernetes.SupportedWith(talos) == nil {
			supported = append(supported, version)
		}
	}
	return supported
}

// Data holds the files that hack/talos-data generates from the Talos source code.
//
//go:embed talos
var Data embed.FS

// Latest describes the documents of the latest generated Talos release, and the additions of Prerelease.
var Latest struct {
	Talos      string
	Kubernetes string            // space-separated minor versions that the release supports
	Kinds      map[string]int    // the Talos 1.x minor version that added each kind; 10 means 1.10 or earlier
	Keys       map[string]string // space-separated key paths, by document kind
	// Refused maps a legacy key to the documents that Talos rejects in combination with that key. The suffix
	// "if set" means that a false, zero or empty value is allowed. An entry such as ResolverConfig.hostDNS
	// means a document that has the given key.
	Refused map[string]string
	Values  map[string]string // space-separated enum values, by Go type
}

// KnownKinds lists the document kinds of the latest release, in alphabetical order.
var KnownKinds = loadLatestSchema()

func loadLatestSchema() []string {
	text, _ := Data.ReadFile("talos/documents.json")
	if err := json.Unmarshal(text, &Latest); err != nil {
		panic(err)
	}
	addPrerelease()
	return slices.Sorted(maps.Keys(Latest.Kinds))
}

// The Talos 1.x minor versions that changed the configuration format.
const (
	KubePrismRelease     = 5
	OldestRelease        = 8  // the oldest release in Data, also used for earlier releases
	MultiDocumentRelease = 12 // adds Layer2VIPConfig and makes generated configurations multi-document
	KubeDocumentsRelease = 14 // adds KubeClusterConfig and related documents
	EtcdRestartRelease   = 15 // restarts etcd as soon as its configuration changes
)

var minorVersionPattern = text.LazyRegexp(`^v?1\.(\d+)(\.0-(?:alpha|beta|rc))?`)

// ParseMinorVersion returns the minor version of a Talos 1.x version, or 0 if it is unknown. A prerelease of
// a .0 version counts as the previous minor version, because it may lack some of the new features.
func ParseMinorVersion(version string) int {
	m := minorVersionPattern().FindStringSubmatch(version)
	if m == nil {
		return 0
	}
	n, _ := strconv.Atoi(m[1])
	if m[2] != "" {
		n--
	}
	return max(n, 1) // report Talos 1.0 as 1, because 0 means unknown
}

// ParseSeries is like ParseMinorVersion, but a prerelease counts as the minor version that it leads to.
func ParseSeries(version string) int {
	release, _, _ := strings.Cut(version, "-")
	return ParseMinorVersion(release)
}
