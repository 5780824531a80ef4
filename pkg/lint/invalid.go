package lint

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/siderolabs/talos/pkg/machinery/config/validation"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// anywhere is a platform for Talos's validation that requires nothing.
type anywhere struct{}

func (anywhere) String() string        { return "any" }
func (anywhere) RequiresInstall() bool { return false }
func (anywhere) InContainer() bool     { return false }

// validate has Talos load all documents of a machine together, and validate a complete configuration.
func (g *group) validate(m *machine) {
	defer func() {
		if p := recover(); p != nil { // its validation relies on values that its loader does not require
			g.refuse(m.at, "", "Talos cannot validate this configuration, probably because a required value is empty")
		}
	}()
	if g.twice(m) {
		return
	}
	documents := slices.DeleteFunc(slices.Clone(m.documents), func(d *tree.Node) bool { return schemaOf(d) == nil || onlyDeletes(d) })
	if len(documents) == 0 {
		return
	}
	config, err := configloader.NewFromBytes(tree.Encode(documents...), configloader.WithAllowPatchDelete())
	if err == nil && m.complete && len(documents) == len(m.documents) && isType(m.typeAt.Text()) {
		m.validated = !m.makes
		_, err = config.Validate(anywhere{}, validation.WithLocal())
	}
	if err == nil {
		return
	}
	for line := range strings.Lines(err.Error()) {
		line = strings.TrimPrefix(strings.TrimSpace(line), "* ")
		if line != "" && !strings.HasSuffix(line, "occurred:") && !ignored().MatchString(line) {
			at, instead := locate(documents, line), ""
			if m.makes { // what a tool generates is not known here, only what the files say
				if at = valueIn(documents, line); at == nil {
					continue
				}
			}
			if strings.Contains(line, "hostname") && m.host.Exists() {
				at, instead = m.host, m.hostDocument()
			}
			g.refuse(at, instead, "%s", withoutSecrets(line, documents))
		}
	}
}

// hostDocument returns the document for the host name. Without auto, it would keep that of the generated one.
func (m *machine) hostDocument() string {
	return "apiVersion: v1alpha1\nkind: HostnameConfig\nhostname: " + m.host.Text() + "\nauto: off"
}

// onlyDeletes reports whether nothing is left of a document without its deletions. Talos then drops it.
func onlyDeletes(d *tree.Node) bool { return len(tree.WithoutDeletes(d).Scalars()) == 0 }

// twice finds duplicate documents. In a patch, Talos accepts them from 1.14 on.
func (g *group) twice(m *machine) (found bool) {
	first := make(map[string]*tree.Node)
	for _, d := range m.documents {
		if onlyDeletes(d) {
			continue
		}
		name := strings.TrimSpace(d.Get("kind").Text() + " " + d.Get("name").Text())
		if name == "" {
			name = "without a kind"
		}
		if other := first[name]; other != nil {
			found = true
			what := fmt.Sprintf("duplicate document %s (first defined on line %d)", name, other.Line)
			if m.isPatch {
				g.found(Invalid, d, Warning, "", "%s. Duplicate documents in a patch require Talos 1.14 or later", what)
			} else {
				g.refuse(d, "", "%s", what)
			}
			continue
		}
		first[name] = d
	}
	return found
}

var (
	quoted     = text.Pattern(`"([^"]+)"`)
	pathOfKeys = text.Pattern(`\(\.?([a-zA-Z.]+)[,)]`)
	// ignored matches what Talos says about a value that is unknown here, a secret that is blank or in another file, and the VIP
	// of a worker, which has a rule of its own.
	ignored   = text.Pattern(regexp.QuoteMeta(anyAddress) + `|virtual \(shared\) IP is not allowed|\bCA .*required|invalid: wrong key|requires \.cluster\.(id|secret)`)
	secretKey = text.Pattern(`(?i)(token|secret|key|password|passphrase|auth|crt)$`)
)

// valueIn finds a value that a message from Talos quotes or ends with, or nil.
func valueIn(documents []*tree.Node, text string) *tree.Node {
	for _, d := range documents {
		for _, s := range d.Scalars() {
			if s.Value != "" && s.StandIn == "" && (strings.HasSuffix(text, " "+s.Value) || strings.Contains(text, `"`+s.Value+`"`)) {
				return s
			}
		}
	}
	return nil
}

// locate finds what a message from Talos is about: a value that it quotes, a document, or a path of keys.
func locate(documents []*tree.Node, text string) *tree.Node {
	for _, m := range quoted().FindAllStringSubmatch(text, -1) {
		for _, d := range documents {
			if s := find(d.Scalars(), func(s *tree.Node) bool { return s.Value == m[1] }); s != nil {
				return s
			}
		}
	}
	for _, d := range documents {
		if id := d.Get("kind").Text() + "/" + d.Get("name").Text(); len(id) > 1 && strings.Contains(text, id) {
			return d
		}
	}
	at := documents[0]
	if m := pathOfKeys().FindStringSubmatch(text); m != nil {
		for key := range strings.SplitSeq(m[1], ".") {
			at = at.Get(key).Or(at)
		}
	}
	return at
}

// withoutSecrets removes the secrets of the documents from a text.
func withoutSecrets(text string, documents []*tree.Node) string {
	const shortest = 4 // removing shorter ones would garble the text
	for _, d := range documents {
		d.Each(func(n *tree.Node) {
			for key, value := range n.Pairs() {
				for _, secret := range value.Scalars() {
					if len(secret.Value) >= shortest && key != nil && secretKey().MatchString(key.Value) {
						text = strings.ReplaceAll(text, secret.Value, "...")
					}
				}
			}
		})
	}
	return text
}
