package settings

import (
	"fmt"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/logs/redact"
	"github.com/vipctl/vipctl/internal/util/text"
)

// A value may be secret unless its section, each of its keys, and its text show otherwise. An unknown section may be secret.
var (
	publicSections = text.LazyRegexp(`^(version|debug|persist|` +
		`machine\.(type|certSANs|controlPlane|kubelet|network|install|time|sysctls|sysfs|features|node[A-Z]\w+|kernel|registries\.mirrors)|` +
		`cluster\.(clusterName|controlPlane|network|apiServer|controllerManager|scheduler|proxy|etcd|coreDNS|discovery|adminKubeconfig)|` +
		`Kube(APIServer|ControllerManager|Scheduler|Proxy|let|Node|Network|Cluster|Prism|CoreDNS|FlannelCNI|AuditPolicy|AdmissionControl|` +
		`ServiceAccount|TalosAPIAccess)Config|` +
		`(Layer2VIP|Link|DummyLink|VLAN|Bond|Bridge|DHCPv[46]|Hostname|Resolver|StaticHost|TimeSync|NetworkRule|NetworkDefaultAction|` +
		`Sysctl|Sysfs|KernelModule|RegistryMirror)Config)(\.|$)`)
	// privateKeys matches the keys in those sections below which any value may be secret.
	privateKeys = text.LazyRegexp(`^(env|ca|\w*[hH]eaders?|extraKernelArgs|parameters|credentialProviderConfig|authorizationConfig)$`)
	// freeFormKeys matches the keys below which Talos defines no schema. A value there must look public, or have a public name.
	freeFormKeys = text.LazyRegexp(`^(extraArgs|\w*[aA]nnotations|\w*[cC]onfig|configuration|auditPolicy)$`)
	// publicNames matches the names of Kubernetes settings, in addition to those that redact.IsPublicField knows.
	publicNames = text.LazyRegexp(`(?i)(gates|runtime-config|claim|suites|issuer|verbs|users|stages|clusterDomain|^(enforce|audit|warn))$`)
)

// isPublic reports whether the value of a setting may be printed and stored.
func isPublic(path Path, value any) bool {
	header, keys := path.split()
	isInPublicSection := publicSections().MatchString(strings.Join(text.Without(append(header[1:2:2], keys...), ""), "."))
	result := true
	forEachScalar(value, keys, func(keys []string, scalar any) {
		_, isBoolean := scalar.(bool)
		result = result && (isBoolean || scalar == "" || (isInPublicSection && isPublicScalar(keys, fmt.Sprint(scalar))))
	})
	return result && (isInPublicSection || isScalar(value) || fmt.Sprint(value) == "[]")
}

func isPublicScalar(keys []string, value string) bool {
	if value == "true" || value == "false" {
		return true
	}
	isPrivate := func(key string) bool { return privateKeys().MatchString(key) || !redact.IsPublicField(key, "") }
	if slices.ContainsFunc(keys, isPrivate) || redact.Text(value) != value {
		return false
	}
	name := keys[len(keys)-1]
	return !slices.ContainsFunc(keys, freeFormKeys().MatchString) || redact.IsPublicField(name, value) || publicNames().MatchString(name)
}
