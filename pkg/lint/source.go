package lint

import (
	"bytes"
	"errors"
	"path"
	"slices"
	"strings"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/lint/internal/services"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// source is a file with its documents.
type source struct {
	File
	documents []*tree.Node
	err       *syntaxError
	form      form
	read      bool   // a form, or the file that names this one, has read it
	left      string // why it is skipped, and what to do
}

// first returns the first document, or nil.
func (s *source) first() *tree.Node {
	if len(s.documents) == 0 {
		return nil
	}
	return s.documents[0]
}

// ours recognises a file that cannot be parsed, or a template, as one of the forms.
var ours = text.Pattern(`(?m)^(talosVersion|clusterEndpoint|contexts):|^clusterName:(?s:.*)^nodes:|^apiVersion: v1alpha1\s*$|^kind: (ControlPlane|Talos\w+)\s*$|path"?: ["']?/(machine|cluster)/|` +
	`include "talos|^data "talos_machine_configuration"|^ *"(machine|cluster)": *\{|^(machine|cluster):[^\n]*\n([ \t#{-][^\n]*\n|\n)*?[ \t]+(type|network|install|kubelet|features|sysctls|time|files|registries|controlPlane|apiServer|etcd|inlineManifests|allowSchedulingOnControlPlanes):`)

// isBroken reports whether a file should have been read but is not YAML.
func (s *source) isBroken() bool {
	return s.err != nil && (!s.Found || !s.err.template && ours().Match(s.Data))
}

// why is the reason in Left.
func (s *source) why() string {
	if s.err != nil && s.err.template && ours().Match(s.Data) {
		return s.err.Reason + ": " + s.err.Instead
	}
	return s.left
}

// variable matches a variable that talhelper and others replace before Talos reads the file.
var variable = text.Pattern(`\$\{([^{}]*)\}`)

var notYAML = text.Pattern(`\$\{([^{}]*)\}|(\*{3,}\w*\**)`)

// withoutBraces rewrites ${X} and ***X*** as $(X), because they can break the YAML around them.
func withoutBraces(data []byte) []byte { return notYAML().ReplaceAll(data, []byte("$$($1$2)")) }

// sealed maps the beginning of a file that is encrypted or stored elsewhere to the command that opens it.
var sealed = map[string]string{
	"\x00GITCRYPT\x00":            "the file is encrypted with git-crypt: git-crypt unlock",
	"$ANSIBLE_VAULT":              "the file is encrypted with Ansible Vault: ansible-vault view FILE | vipctl lint -",
	"age-encryption.org/":         "the file is encrypted with age: age --decrypt FILE | vipctl lint -",
	"version https://git-lfs.git": "the file is a Git LFS pointer: git lfs pull",
}

// named matches the names of Talos's files and directories. For a sealed file there is nothing else to go by.
var named = text.Pattern(`(?i)talos|control-?plane|worker|machineconfig|vip|\bcp`)

// ofManifest matches the beginning of a manifest of Kubernetes.
var ofManifest = text.Pattern(`(?m)^apiVersion: *["']?(?:v1\b|[\w.-]+/)`)

// isForeign recognises most files of other programs without the time and memory to parse them. A repository can have
// thousands of manifests and dashboards, and large ones.
func isForeign(file File) bool {
	has := func(word string) bool { return bytes.Contains(file.Data, []byte(word)) }
	if path.Ext(file.Name) == ".json" {
		return !slices.ContainsFunc([]string{`"machine"`, `"/machine`, `"/cluster/`}, has)
	}
	for document := range bytes.SplitSeq(file.Data, []byte("\n---")) {
		if !ofManifest().Match(document) {
			return false
		}
	}
	return !slices.ContainsFunc(services.Words, has) && !has("cluster.x-k8s.io") && !has("clusters:") // Cluster API and a kubeconfig
}

func load(file File) *source {
	s := &source{File: file}
	if IsTemplate(file.Name) && !isPlain(file.Name, file.Data) {
		s.err = unrendered(file.Name, file.Data)
		return s
	}
	for begin, left := range sealed {
		if bytes.HasPrefix(file.Data, []byte(begin)) {
			if !file.Found || named().MatchString(file.Name) {
				s.left = strings.ReplaceAll(left, "FILE", text.ShellQuote(file.Name))
			}
			return s
		}
	}
	if file.Found && isForeign(file) {
		return s
	}
	s.documents, s.err = parse(file.Name, file.Data)
	if s.err != nil {
		if documents, err := parse(file.Name, withoutBraces(file.Data)); err == nil {
			s.documents, s.err = documents, nil
		}
	}
	s.withoutSOPS()
	if len(s.documents) == 0 && modeline().Match(file.Data) {
		s.left = "talm has not generated this node's configuration yet: talm template -f " + text.ShellQuote(file.Name) + " | vipctl lint -"
	}
	return s
}

// withoutSOPS removes the metadata that SOPS adds. If everything else is encrypted, the file is skipped.
func (s *source) withoutSOPS() {
	for i, d := range s.documents {
		at := d.Index("sops")
		if at < 0 {
			continue
		}
		s.documents[i] = d.Without(at)
		if !slices.ContainsFunc(s.documents[i].Scalars(), func(n *tree.Node) bool { return n.Text() != "" && !strings.HasPrefix(n.Value, "ENC") }) {
			if !s.Found || isTalos(s.documents[i], true) {
				s.left = "the file is encrypted with SOPS: sops --decrypt " + text.ShellQuote(s.Name) + " | vipctl lint -"
			}
		}
	}
}

// openNamed returns a file that another one names. If it is not among the sources, it is read.
func (g *group) openNamed(name string) (*source, error) {
	name = path.Clean(name)
	if s := g.opened[name]; s != nil {
		return s, nil
	}
	if g.readFile == nil {
		return nil, errors.New("file does not exist")
	}
	data, err := g.readFile(name)
	if err != nil {
		return nil, err
	}
	s := load(File{Name: name, Data: data})
	g.opened[name] = s
	return s, nil
}
