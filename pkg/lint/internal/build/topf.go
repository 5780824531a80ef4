package build

import (
	"cmp"
	"path"

	"github.com/vipctl/vipctl/pkg/lint/internal/input"
	"github.com/vipctl/vipctl/pkg/lint/internal/model"
	"github.com/vipctl/vipctl/pkg/lint/internal/schema"
)

// readTopf reads topf.yaml and its patch directories, which hold patches for all machines, for each role and
// for each host.
func (b *Builder) readTopf(s *input.Source) {
	d := s.Documents[0]
	patchesDir := path.Join(path.Dir(s.Name), d.TextAt("patchesDir"))
	hosts := map[string]bool{}
	for _, n := range d.Get("nodes").Items() {
		if at := n.Get("host"); hosts[at.KnownText()] {
			b.Log.RecordRejection(at, "", "host %s is listed more than once under nodes", at.Text())
		} else if at.KnownText() != "" {
			hosts[at.Text()] = true
		}
		kind, role := "worker", "worker"
		switch at := n.Get("role"); {
		case at.Text() == "control-plane":
			kind, role = "controlplane", "control-plane"
		case at.Exists() && at.Text() != schema.Worker && !at.HasPlaceholder():
			b.Log.RecordRejection(at, "", "unknown topf role %s (must be control-plane or worker)", at.Text())
		}
		version := n.Get("talosVersion").Or(d.Get("talosVersion"))
		b.checkVersions(version, d.Get("kubernetesVersion"))
		var patches []*Patch
		for _, folder := range []string{"all", role, "node/" + n.TextAt("host")} {
			for _, p := range b.Files.ListPatchFiles(path.Join(patchesDir, folder)) { // sorted by file name
				patches = append(patches, b.patchFromSource(p, n))
			}
		}
		topf := model.Tool{
			GeneratorFile: d.File,
			ClusterName:   d.Get("clusterName").KnownText(),
			Version:       cmp.Or(b.TargetVersion, version.Text()),
			Platform:      n.Get("platform").Or(d.Get("platform")).Text(),
		}
		m := b.addGeneratedMachine(topf, n, kind, d.Get("clusterEndpoint"), patches)
		m.IsPerNode, m.Name = true, n.TextAt("host")
		m.AddConnectionAddresses(n.Get("ip"))
	}
}
