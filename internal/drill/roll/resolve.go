package roll

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/pem"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/vipctl/vipctl/internal/drill/shim"
	"github.com/vipctl/vipctl/internal/drill/talosctl"
	"github.com/vipctl/vipctl/internal/util/userfile"
	"github.com/vipctl/vipctl/internal/util/yamlfile"
	"github.com/vipctl/vipctl/pkg/cluster"
	"github.com/vipctl/vipctl/pkg/talos"
)

const (
	// serviceAccountTalosconfig is the last location that talosctl searches.
	serviceAccountTalosconfig = "/var/run/secrets/talos.dev/config"
	maxTalosconfigSize        = 16 << 20 // as in pkg/talos
	// lookupTimeout limits the DNS queries of one call.
	lookupTimeout = 3 * time.Second
)

// talosContext is the part of a talosconfig context that determines the nodes of a call. The zero value means unknown.
type talosContext struct {
	Nodes     []string `yaml:"nodes"`
	Endpoints []string `yaml:"endpoints"`
	CA        string   `yaml:"ca"`
	Cluster   string   `yaml:"cluster"` // selects a cluster behind a proxy such as Omni
}

// readTalosContext returns the context that a call uses.
func readTalosContext(call talosctl.Call, invocation shim.Invocation) (selected talosContext) {
	if call.Insecure {
		return selected
	}
	paths := []string{call.Talosconfig}
	if call.Talosconfig == "" {
		home := cmp.Or(invocation.Env["TALOS_HOME"], filepath.Join(invocation.Env["HOME"], ".talos"))
		paths = []string{invocation.Env["TALOSCONFIG"], filepath.Join(home, "config"), serviceAccountTalosconfig}
	}
	for _, path := range slices.DeleteFunc(paths, func(path string) bool { return path == "" }) {
		if !filepath.IsAbs(path) {
			path = invocation.Directory + "/" + path // Join would resolve ".." without regard to symbolic links
		}
		if invocation.PipedTalosconfig != nil {
			selected = parseTalosContext(invocation.PipedTalosconfig, call.Context)
			break
		}
		info, err := os.Stat(path)
		if isDescriptor(path) || (err == nil && !info.Mode().IsRegular()) { // reading a pipe would leave nothing for talosctl
			break
		}
		if data, err := userfile.Read(path, maxTalosconfigSize); err == nil {
			selected = parseTalosContext(data, call.Context)
			break
		}
	}
	selected.Cluster = cmp.Or(call.Cluster, selected.Cluster)
	return selected
}

// isDescriptor reports whether a path names an open file, which differs between processes.
func isDescriptor(path string) bool {
	return path == "/dev/stdin" || strings.HasPrefix(path, "/dev/fd/") || strings.HasPrefix(path, "/proc/self/")
}

// parseTalosContext returns the named context of a talosconfig, or the current context if name is "".
func parseTalosContext(talosconfig []byte, name string) talosContext {
	var file struct {
		Context  string                  `yaml:"context"`
		Contexts map[string]talosContext `yaml:"contexts"`
	}
	if document, err := yamlfile.Parse(talosconfig); err != nil || document.Decode(&file) != nil {
		return talosContext{}
	}
	return file.Contexts[cmp.Or(name, file.Context)]
}

// isOtherCluster reports whether two contexts are known to belong to different clusters, which can use the same node names
// and private addresses. During a CA rotation, a context can have two CAs.
func (c talosContext) isOtherCluster(other talosContext) bool {
	if c.Cluster != "" && other.Cluster != "" {
		return c.Cluster != other.Cluster
	}
	ours, theirs := c.authorities(), other.authorities()
	isShared := func(ca string) bool { return slices.Contains(theirs, ca) }
	return len(ours) > 0 && len(theirs) > 0 && !slices.ContainsFunc(ours, isShared)
}

func (c talosContext) authorities() (certificates []string) {
	bundle, _ := base64.StdEncoding.DecodeString(c.CA) // an invalid CA is unknown
	for block, rest := pem.Decode(bundle); block != nil; block, rest = pem.Decode(rest) {
		certificates = append(certificates, string(block.Bytes))
	}
	return certificates
}

// resolveHosts returns the names and addresses of the nodes that a call targets. Without a node, or with a loopback address,
// the request stays on whichever endpoint talosctl selects.
func resolveHosts(ctx context.Context, call talosctl.Call, selected talosContext) []string {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	nodes, endpoints := call.Nodes, call.Endpoints
	if len(nodes) == 0 {
		nodes = selected.Nodes
	}
	if len(endpoints) == 0 {
		endpoints = selected.Endpoints
	}
	isLocal := func(node string) bool { return node == "localhost" || net.ParseIP(node).IsLoopback() }
	areDefaultsUnknown := len(selected.Endpoints) == 0 && selected.CA == ""
	if slices.ContainsFunc(nodes, isLocal) || (len(nodes) == 0 && !areDefaultsUnknown) {
		nodes = slices.Concat(nodes, endpoints)
	}

	var hosts []string
	for _, node := range nodes {
		host, err := talos.EndpointHost(node)
		if err != nil {
			continue
		}
		addresses, _ := net.DefaultResolver.LookupHost(ctx, host) // the endpoint may know a name that this machine does not
		hosts = append(append(hosts, host), addresses...)
	}
	return hosts
}

// isSelectedBy reports whether a name or an address selects a node. A VIP selects its owner.
func isSelectedBy(n *cluster.Node, host string) bool {
	if addr, err := netip.ParseAddr(host); err == nil {
		addr = addr.Unmap()
		_, holds := n.Holds(addr)
		return addr == n.Addr || (holds && addr.IsGlobalUnicast())
	}
	shortName, _, _ := strings.Cut(n.Hostname.Value, ".")
	names := []string{n.Name, n.Hostname.Value, shortName, n.Machine.Value.UUID} // Omni accepts the UUID
	return slices.ContainsFunc(names, func(name string) bool { return strings.EqualFold(name, strings.TrimSuffix(host, ".")) })
}
