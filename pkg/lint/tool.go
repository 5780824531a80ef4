package lint

import (
	"bytes"
	"cmp"
	"fmt"
	"path"
	"slices"
	"strconv"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// tool is the program that a file is written for. The zero value is Talos itself, which gets the file as it is.
type tool struct {
	commonFile string // has all machines of a cluster; "" if each has a file of its own
	ofCluster  string // the name of the cluster, "" if unknown
	version    string // the release of Talos, "" if unknown
	platform   string // on which the machines run, "" if unknown
	makes      bool   // it generates the rest of each configuration, with the secrets
	converts   bool   // it turns interfaces into documents from Talos 1.12 on
	upgrades   bool   // its clusters keep the form that their first release generated
}

// addMachine applies patches to a configuration that begins at a place, and reads the result.
func (g *group) addMachine(t tool, at *tree.Node, documents []*tree.Node, patches []*patch) *machine {
	unpatched := readMachine(at, documents)
	accepted, hasUnread := g.accepted(documents, false)
	documents = nil
	for _, d := range accepted {
		if !d.Deletes() {
			documents = append(documents, tree.WithoutDeletes(d))
		}
	}
	isWhole := (t.makes || unpatched.complete) && !t.upgrades && !hasUnread
	patches = slices.DeleteFunc(slices.Clone(patches), func(p *patch) bool { return p.only != "" && p.only != unpatched.kind })
	documents, lost := g.apply(t, documents, patches, isWhole)
	m := readMachine(at, documents)
	t.version = cmp.Or(g.talos, t.version)
	t.ofCluster = cmp.Or(t.ofCluster, m.ofCluster)
	m.tool, m.hasUnread, m.complete = t, hasUnread || lost, m.complete || t.makes
	m.place = cmp.Or(t.commonFile, path.Dir(path.Clean(at.File)))
	m.cloud = m.cloud || t.platform != "" && t.platform != bareMetal
	if t.version != "" {
		m.release = release(t.version)
	}
	if t.converts && m.release >= withDocuments {
		m.asDocuments()
	}
	g.machines = append(g.machines, m)
	if !m.hasUnread {
		g.validate(m)
	}
	return m
}

// addGenerated is addMachine for a tool that has talosctl generate the configuration.
func (g *group) addGenerated(t tool, at *tree.Node, kind string, endpoint *tree.Node, patches []*patch) *machine {
	t.makes = true
	return g.addMachine(t, at, generated(at, t.version, kind, endpoint), append(patches, g.patches...))
}

// The releases of Talos 1 that changed how a configuration is written.
const (
	withKubePrism     = 5
	oldest            = 8  // of those in fromTalos; older ones are taken for it
	withDocuments     = 12 // Layer2VIPConfig, and a second document in each configuration
	withKubeDocuments = 14 // KubeClusterConfig and others
)

var minorVersion = text.Pattern(`^v?1\.(\d+)(\.0-(?:alpha|beta|rc))?`)

// release returns the number after "1." in a version of Talos, or 0 if it is unknown. A prerelease has only a part of what
// is new, so it is taken for the release before.
func release(version string) int {
	m := minorVersion().FindStringSubmatch(version)
	if m == nil {
		return 0
	}
	n, _ := strconv.Atoi(m[1])
	if m[2] != "" {
		n--
	}
	return max(n, 1) // Talos 1.0 is a known release, too
}

// IsRelease reports whether a text is a release of Talos that LintFor knows how to judge for.
func IsRelease(text string) bool { return release(text) > 0 }

// generated returns what talosctl generates for a machine, before patches. Its values are placed where the machine is
// written.
func generated(at *tree.Node, version, kind string, endpoint *tree.Node) []*tree.Node {
	name, text := controlplane, []byte(nil)
	if kind == worker {
		name = worker
	}
	for r := min(max(release(version), oldest), release(known.Talos)); text == nil; r-- { // a file is for later releases, too
		text, _ = fromTalos.ReadFile(fmt.Sprintf("talos/%s-1.%d.yaml", name, r))
	}
	documents, _ := parse(at.File, bytes.Replace(text, []byte("type: "+name), []byte("type: "+kind), 1))
	for _, d := range documents {
		d.Each(func(n *tree.Node) {
			switch {
			case n.Value != anyEndpoint:
				n.Place = at.Place
			case endpoint != nil:
				*n = *endpoint
			default:
				n.Place, n.Tag, n.Value = at.Place, "!!null", ""
			}
		})
	}
	return documents
}

// clusterNetwork returns a patch with the subnets of pods and services, if the tool's file has them.
func clusterNetwork(at *tree.Node, version string, pods, services *tree.Node) *patch {
	subnets := []any{"podSubnets", pods, "serviceSubnets", services}
	if release(version) >= withKubeDocuments {
		return newPatch(at, document(at, "KubeNetworkConfig", subnets...))
	}
	return newPatch(at, tree.Mapping(at, "cluster", tree.Mapping(at, "network", tree.Mapping(at, subnets...))))
}

// hostName returns a patch with the name of a machine, if the tool's file has it.
func hostName(at *tree.Node, version string, name *tree.Node) *patch {
	if release(version) >= withDocuments && name.Exists() {
		return newPatch(at, document(at, "HostnameConfig", "hostname", name, "auto", tree.Scalar(at, "off")))
	}
	return newPatch(at, tree.Mapping(at, "machine", tree.Mapping(at, "network", tree.Mapping(at, "hostname", name))))
}

func document(at *tree.Node, kind string, pairs ...any) *tree.Node {
	return tree.Mapping(at, append([]any{"apiVersion", tree.Scalar(at, "v1alpha1"), "kind", tree.Scalar(at, kind)}, pairs...)...)
}
