package node

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/blang/semver/v4"
)

// DefaultSchematic is the schematic ID of a new node. The Image Factory uses this ID for images without
// customizations.
const DefaultSchematic = "376567988ad370138ad8b2698212367b8edcb69b5fd68c80be1f2ec7d603b4ba"

// Image identifies an installed Talos image.
type Image struct {
	Version string `json:"version"`
	// Schematic is empty unless the image comes from an Image Factory.
	Schematic string `json:"schematic"`
}

// Release is a Talos release. The zero value represents the newest release.
type Release struct {
	version semver.Version
	known   bool
}

// Change identifies a change in Talos behavior by the first release that includes the change. A backported
// change lists the first release of each minor version, in ascending order.
type Change []semver.Version

func changeIntroducedIn(versions ...string) (c Change) {
	for _, v := range versions {
		c = append(c, semver.MustParse(v))
	}
	return c
}

// Changes in Talos behavior that are visible to VIP clients.
var (
	NoUserDisks = changeIntroducedIn("1.10.0-0") // the reboot sequence no longer has an unmountUser phase
	altNames    = changeIntroducedIn("1.10.0-0") // a VIP can refer to an interface by an alternative name, such as enx020000000002 (siderolabs/talos d45eaeb74)
	NoBroadcast = changeIntroducedIn("1.11.3")   // an IPv4 VIP is not its own broadcast address (siderolabs/talos#11902)
	// Documents adds the VIP configuration documents, which allow multiple VIPs per interface.
	Documents  = changeIntroducedIn("1.12.0-alpha.2")
	etcdAtIPv4 = changeIntroducedIn("1.12.2")        // etcd listens on 127.0.0.1 even if the node has IPv6 addresses (siderolabs/talos#12542)
	Force      = changeIntroducedIn("1.12.0-beta.0") // adds the FORCE reboot mode, which older releases treat as a normal reboot
	KeepsLogs  = changeIntroducedIn("1.12.0")        // the logs of Talos's controllers and of the kernel survive a reboot (siderolabs/talos#12115)
	OpenHealth = changeIntroducedIn("1.14.0-0")      // a new cluster's kube-apiserver serves /readyz and similar paths without authentication
	BootIDs    = changeIntroducedIn("1.14.0-0")      // Talos publishes the boot ID as a resource
	// QuotesConfig makes the YAML spec of the MachineConfig resource one string instead of the file's documents.
	QuotesConfig = changeIntroducedIn("1.12.0-0")
	// EtcdDowngrades brings etcd 3.6, its storage version and "talosctl etcd downgrade".
	EtcdDowngrades     = changeIntroducedIn("1.11.0-0")
	etcdFromKubernetes = changeIntroducedIn("1.12.0-0") // the default etcd image comes from registry.k8s.io
	etcd37             = changeIntroducedIn("1.14.0-0") // the default etcd is 3.7
	// LifecycleAPI adds the ImageService and the LifecycleService, which replace MachineService.Upgrade.
	LifecycleAPI = changeIntroducedIn("1.13.0-0")
	// RevokesLease makes a candidate revoke its lease when its operator is stopped. In older releases, the
	// candidate's key stays in the election until the lease expires (siderolabs/talos f7790816e).
	RevokesLease = changeIntroducedIn("1.12.11", "1.13.8", "1.14.0-beta.1")
	// RestrictsTimeCheck denies TimeService.TimeCheck to os:reader.
	RestrictsTimeCheck = changeIntroducedIn("1.13.11", "1.14.3")
	// EarlyIngressChain, DropsICMPTimestamps and AlwaysTracksConnections change the ingress firewall's chain.
	EarlyIngressChain       = changeIntroducedIn("1.9.0-0")
	DropsICMPTimestamps     = changeIntroducedIn("1.11.0")
	AlwaysTracksConnections = changeIntroducedIn("1.15.0-0")
	// Redaction makes static pods sensitive, and serves some sensitive resources in redacted form on request.
	Redaction = changeIntroducedIn("1.15.0-0")
	// EtcdControllers moves etcd's lifecycle to controllers. They publish the membership, load the service only
	// when etcd can start, and restart etcd when its configuration changes.
	EtcdControllers = changeIntroducedIn("1.15.0-0")
	// EtcdDocuments adds the EtcdMemberConfig and EtcdCAConfig documents, and with them several accepted CAs.
	EtcdDocuments = changeIntroducedIn("1.15.0-0")
)

// ParseRelease parses a version such as v1.13.9. It rejects releases before v1.8, which the lab cannot
// emulate.
func ParseRelease(s string) (Release, error) {
	text, ok := strings.CutPrefix(s, "v")
	version, err := semver.Parse(text)
	switch {
	case !ok || err != nil:
		return Release{}, fmt.Errorf("%q is not a valid Talos version (example: v1.13.9)", s)
	case version.LT(semver.MustParse("1.8.0-0")):
		return Release{}, fmt.Errorf("%s is not supported: the lab requires Talos v1.8 or later", s)
	}
	return Release{version: version, known: true}, nil
}

// Release returns the node's Talos release. An invalid version is treated as the newest release.
func (c Config) Release() Release {
	r, _ := ParseRelease(c.TalosVersion)
	return r
}

// HasChange reports whether the node's Talos release includes the change.
func (c Config) HasChange(change Change) bool { return c.Release().HasChange(change) }

// AsConfigured returns a copy of the configuration with the Talos version for which the node's machine
// configuration was generated. An upgrade does not change the machine configuration.
func (c Config) AsConfigured() Config {
	c.TalosVersion = cmp.Or(c.InitialTalosVersion, c.TalosVersion)
	return c
}

// HasChange reports whether the release includes the change.
func (r Release) HasChange(c Change) bool {
	for _, first := range c {
		if r.known && r.version.Major == first.Major && r.version.Minor == first.Minor {
			return r.version.GTE(first)
		}
	}
	return !r.known || r.version.GTE(c[len(c)-1])
}
