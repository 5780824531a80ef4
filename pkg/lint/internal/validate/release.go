package validate

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config/types/v1alpha1"

	"github.com/vipctl/vipctl/pkg/lint/internal/finding"
	"github.com/vipctl/vipctl/pkg/lint/internal/model"
	"github.com/vipctl/vipctl/pkg/lint/internal/schema"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// releaseRule is a check of the linked Talos module that only some releases have.
type releaseRule struct {
	message      string // part of the error message
	since, until int    // the first and last Talos 1.x minor version with the check; 0 means no bound
	// names, if set, limits the entry to the documents with these names.
	names []string
}

// releaseRules comes from a comparison of the error messages in pkg/machinery/config of Talos 1.3 to 1.14. It omits
// the checks of a new key, because earlier releases reject the key itself.
var releaseRules = []releaseRule{
	{message: ".persist should be enabled", since: 6},
	{message: "etcd config is only allowed on control plane machines", since: 6},
	{message: "CA key is not allowed on non-controlplane nodes", since: 7},
	{message: "install disk selector is invalid", since: 9},
	{message: "] is null", since: 9, until: 13},
	{message: "forwardKubeDNSToHost requires hostDNS.enabled", since: 13},
	{message: "mount spec is invalid for volumeType directory", since: 13, until: 13},
	{message: "contains an invalid format verb", since: 13},
	{message: "volumes are supported", until: 13, names: []string{"ETCD", "CRI", "KUBELET", "LOG"}},
	{message: "install instructions are required", until: 13},
	{message: "when .machine.network.kubespan is enabled", until: 13},
	{message: "cluster discovery service requires", until: 13},
	{message: "cluster controlplane endpoint is required", until: 13},
}

// findRelease returns the Talos 1.x minor version that the machine's files name. If they name none, it returns the
// oldest version that supports all documents, and false.
func findRelease(m *model.Machine) (release int, isNamed bool) {
	release = cmp.Or(schema.ParseMinorVersion(m.Version), m.InstallerRelease)
	isNamed = release > 0
	if !isNamed {
		release = schema.OldestAssumedRelease
	}
	for _, d := range m.Documents {
		if since := schema.Latest.Kinds[d.DocumentKind()]; since > schema.OldestAssumedRelease {
			release = max(release, since)
		}
	}
	return release, isNamed
}

// severityForRelease returns the severity of a Talos error for a release, and a suffix for the message. The severity is ""
// if the release no longer has the check.
func severityForRelease(found violation, release int, isNamed bool) (_ finding.Severity, suffix string) {
	var rule releaseRule
	for _, r := range releaseRules {
		isForDocument := r.names == nil || slices.Contains(r.names, found.document.TextAt("name"))
		if isForDocument && strings.Contains(found.message, r.message) {
			rule = r
		}
	}
	switch {
	case rule.until > 0 && release > rule.until:
		return "", ""
	case rule.until > 0 && !isNamed:
		return finding.Warning, fmt.Sprintf(" (in Talos 1.%d and earlier)", rule.until)
	case release < rule.since && isNamed:
		return finding.Note, fmt.Sprintf(" (in Talos 1.%d and later)", rule.since)
	case release < rule.since:
		return finding.Warning, fmt.Sprintf(" (in Talos 1.%d and later)", rule.since)
	case release > schema.LatestRelease():
		return finding.Warning, fmt.Sprintf(" (in Talos 1.%d, because vipctl lacks the validation code of Talos 1.%d)", schema.LinkedRelease, release)
	}
	return finding.Error, ""
}

// checkKubernetesImages reports Kubernetes images that the machine's Talos release does not support.
func checkKubernetesImages(log *finding.Log, m *model.Machine) {
	version, severity, suffix := m.Version, finding.Error, ""
	if m.VersionIsLayoutOnly || version == "" {
		// talosctl upgrade does not update the installer image in the configuration.
		_, version, _ = strings.Cut(m.InstallerImage().KnownText(), ":v")
		severity, suffix = finding.Warning, finding.UnlessUpgraded
	}
	legacy := m.Document("")
	images := []*tree.Node{m.Document("KubeletConfig").Get("image"), legacy.Get("machine", "kubelet", "image")}
	if m.Role != schema.Worker {
		images = append(images,
			m.Document("KubeAPIServerConfig").Get("image"), legacy.Get("cluster", "apiServer", "image"),
			m.Document("KubeControllerManagerConfig").Get("image"), legacy.Get("cluster", "controllerManager", "image"),
			m.Document("KubeSchedulerConfig").Get("image"), legacy.Get("cluster", "scheduler", "image"),
		)
	}
	for _, at := range images {
		if at.KnownText() == "" || isGenerated(m, at) {
			continue
		}
		kubernetes, err := v1alpha1.KubernetesVersionFromImageRef(at.Text())
		if err != nil {
			continue
		}
		if problem := schema.DescribeIncompatibility(version, kubernetes.String()); problem != "" {
			log.Report("release", at, severity, "", "%s%s", problem, suffix)
			return // the images usually have the same version
		}
	}
}
