package lint

import (
	"net/netip"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/vipctl/vipctl/internal/util/notyaml"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/typo"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// accepted returns what Talos accepts of documents, and records what it rejects. Documents that are newer than its
// loader stay. lost means that something is missing which could be the VIP or its link. lenient is that of a patch.
func (g *group) accepted(documents []*tree.Node, lenient bool) (list []*tree.Node, lost bool) {
	for _, d := range documents {
		kind, version := d.Get("kind"), d.Get("apiVersion")
		key := []string{"apiVersion"}
		switch {
		case kind.Exists() && !version.Exists():
			g.refuse(d, "apiVersion: v1alpha1", "the document has no apiVersion")
			d = d.With(key, d, tree.Scalar(d, "v1alpha1"), true)
		case slices.Contains(kinds, kind.Text()) && version.Text() != "v1alpha1" && !version.Unknown():
			g.refuse(version, "v1alpha1", "unsupported apiVersion for %s", kind.Text())
			d = d.With(key, d, tree.Scalar(version, "v1alpha1"), true)
		}
		schema := schemaOf(d)
		switch {
		case d.Kind != yaml.MappingNode:
			g.refuse(d, "", "a machine configuration must be a YAML mapping")
			lost = true
		case kind.Text() == "" && version.Exists():
			g.refuse(d, "", "the document has no kind")
			lost = true
		case schema == nil && (slices.Contains(kinds, kind.Text()) || kind.Unknown()):
			list = append(list, d)
		case schema == nil:
			g.unknownKind(kind)
			list = append(list, d)
			lost = true
		default:
			f := &filter{g: g, lenient: lenient, document: d, schema: schema}
			if d = f.keep(d, schema, ""); d != nil {
				list = append(list, d)
			}
			lost = lost || f.lost
		}
	}
	return list, lost
}

func (g *group) unknownKind(kind *tree.Node) {
	if known := typo.Meant(kind.Text(), kinds); known != "" {
		g.refuse(kind, "kind: "+known, "unknown Talos document kind %s", kind.Text())
		return
	}
	g.found(Invalid, kind, Note, "", "document kind %s is either misspelled or newer than this version of vipctl", kind.Text())
}

// filter removes from a document what Talos rejects, so that one mistake does not hide others.
type filter struct {
	g        *group // nil to record nothing
	lenient  bool
	document *tree.Node
	schema   reflect.Type
	refused  int
	lost     bool // something that could be the VIP or its link
}

// mostRefused limits how much is recorded about one document.
const mostRefused = 500

// ofLinks matches the paths of keys that can be about links.
var ofLinks = text.Pattern(`(?i)machine\.network|vip|interface|link`)

// refuses counts a mistake at a path, and reports whether to record it.
func (f *filter) refuses(path string) bool {
	f.refused++
	f.lost = f.lost || purposes[f.document.Get("kind").Text()] != "" || ofLinks().MatchString(path)
	if f.g != nil && f.refused == mostRefused {
		f.g.refuse(f.document, "", "too many errors in this document (showing the first %d)", mostRefused-1)
	}
	return f.g != nil && f.refused < mostRefused
}

func (f *filter) refuse(at *tree.Node, path, instead, what string, values ...any) {
	if f.refuses(path) {
		f.g.refuse(at, instead, what, values...)
	}
}

// mismatch records that a value is not of the type that Talos reads it as, without repeating it.
func (f *filter) mismatch(at *tree.Node, path, instead string, err error) {
	f.refuse(at, path, instead, "%s", strings.TrimPrefix(path+": "+notyaml.Mismatch(err), ": "))
}

// keep returns what Talos accepts of n as a value of type t, or nil.
func (f *filter) keep(n *tree.Node, t reflect.Type, path string) *tree.Node {
	switch {
	case n.Kind == yaml.ScalarNode:
		return f.scalar(n, t, path)
	case n.Deletes() && strings.Contains(path, "[]") && !strings.HasSuffix(path, "[]"):
		f.refuse(n, path, "", "a patch cannot delete a key inside a list item, only the whole item")
		return nil
	case n.Deletes() || pointedTo(t).Kind() == reflect.Interface:
		return n
	}
	if err := n.Bare().Decode(t); err != nil {
		f.mismatch(n, path, "", err)
		return nil
	}
	kept := n.Bare()
	for key, value := range n.Pairs() {
		name, at := "", path+"[]"
		if key != nil {
			name, at = key.Value, strings.TrimPrefix(path+"."+key.Value, ".")
		}
		if of := keyIn(t, name); of != nil {
			value = f.keep(value, of, at)
		} else if key != nil {
			f.unknownKey(t, n, key, value, at)
			value = nil
		}
		if value != nil {
			kept.Put(key, value)
		}
	}
	if err := tree.WithoutDeletes(kept).Decode(t); err != nil { // each part is right, but not all together
		f.mismatch(n, path, "", err)
		return nil
	}
	return kept
}

// What Talos gets in place of a variable, and in the defaults of a generated configuration.
const (
	anyAddress  = "192.0.2.1"
	anyEndpoint = "https://" + anyAddress + ":6443"
)

// standIns are tried in order if Talos rejects anyAddress.
var standIns = []string{"true", "1", "AAAA", anyAddress, anyAddress + "/24", anyEndpoint, "1s", "02:00:00:00:00:01"}

// scalar gives an unknown value a stand-in that Talos accepts, and repairs a wrong one.
func (f *filter) scalar(n *tree.Node, t reflect.Type, path string) *tree.Node {
	if !n.Unknown() {
		err := n.Decode(t)
		if err == nil {
			return n
		}
		isNew := slices.Contains(strings.Fields(known.Values[pointedTo(t).String()]), n.Text()) // newer than the loader
		isKey := t == reflect.TypeFor[[]byte]()                                                 // or a certificate: people shorten them, or replace them with words
		if !isKey && !isNew {
			return f.repair(n, t, path, err)
		}
	}
	text := tree.FillIn(n.RawText(), anyAddress)
	if strings.HasSuffix(path, "endpoint") {
		text = rightEndpoint(text)
	}
	for _, text := range append([]string{text}, standIns...) {
		known := *n
		known.StandIn, known.Tag, known.Style = text, "", 0
		if known.Decode(t) == nil {
			return &known
		}
	}
	return nil
}

// repair records what is wrong with a value. If it is clear what was meant, it returns that, to be judged like any other.
func (f *filter) repair(n *tree.Node, t reflect.Type, path string, err error) *tree.Node {
	_, noAddress := netip.ParseAddr(n.Text())
	unquoted, kind := *n, pointedTo(t).Kind()
	unquoted.Tag, unquoted.Style = "", 0
	key, value, isPair := strings.Cut(n.Text(), ":")
	isPair = isPair && kind == reflect.Struct && keyIn(t, key) != nil
	switch {
	case reflect.Bool <= kind && kind <= reflect.Float64 && unquoted.Decode(t) == nil:
		f.mismatch(n, path, n.Value, err)
		return &unquoted
	case isPair && !secretKey().MatchString(key):
		f.refuse(n, path, key+": "+value, "missing space after the colon")
		return tree.Mapping(n, key, tree.Scalar(n, value))
	case strings.HasSuffix(path, ".vip"):
		f.refuse(n, path, "vip:\n  ip: "+n.Text(), "vip must be a mapping with an ip key, not a plain address")
		return tree.Mapping(n, "ip", n)
	case noAddress == nil && strings.Contains(err.Error(), "ParsePrefix"):
		f.refuse(n, path, prefixed(n.Text()), "%s has no prefix length", n.Text())
	case strings.HasSuffix(path, "endpoint") && n.Text() != "":
		right := rightEndpoint(n.Text())
		f.refuse(n, path, right, "the endpoint must be a URL of the form https://HOST:PORT")
		return tree.Scalar(n, right)
	default:
		f.mismatch(n, path, "", err)
	}
	return nil
}

// unknownKey records a key that Talos does not know in a mapping of type t, and what was probably meant.
func (f *filter) unknownKey(t reflect.Type, in, key, value *tree.Node, path string) {
	kind := f.document.Get("kind")
	isDocument := kind.Exists()
	if slices.Contains(strings.Fields(known.Keys[kind.Text()]), path) { // newer than the loader
		return
	}
	instead, what := typo.Meant(key.Value, keysOf(t)), "unknown key "+path
	switch {
	case instead != "" || strings.HasSuffix(above(path), ".vip."):
	case isDocument && above(path) == "":
		fit := slices.DeleteFunc(slices.Clone(keysOfLinks), func(name string) bool { return f.document.Get(name) != nil || !fits(value, keyIn(t, name)) })
		if len(fit) == 1 {
			instead = fit[0]
		}
	case !isDocument && (!f.lenient || key.Value == "vip"): // talhelper drops others, wherever they belong
		var hint string
		instead, hint = f.inRightPlace(value, path)
		what += hint
	}
	if !f.refuses(path) {
		return
	}
	if f.lenient && instead == "" {
		f.g.found(Invalid, key, Note, "", "talhelper silently ignores key %s, which is not valid here", key.Value)
		return
	}
	if in.Index(instead) >= 0 && !in.Get(instead).Exists() {
		what += " (indent it under " + instead + ")"
	}
	f.g.found(Invalid, key, Error, written(instead, value, keyIn(t, instead)), "%s", what)
}

// inRightPlace returns how to write a key where Talos has it or, if that takes more than a few lines, a hint at that place. Both are ""
// if there is none.
func (f *filter) inRightPlace(value *tree.Node, path string) (instead, hint string) {
	right := rightPlace(path)
	if right == "" || !fits(value, typeAt(f.schema, right)) {
		return "", ""
	}
	if instead = inPlace(right, f.document.Get("machine", "network", "interfaces"), path); instead == "" {
		hint = " (did you mean " + right + "?)"
	}
	return instead, hint
}

// written returns a key, with its value if that must be written differently for type t.
func written(key string, value *tree.Node, t reflect.Type) string {
	if t == nil || fits(value, t) {
		return key
	}
	forms := []*tree.Node{tree.Sequence(value, value), tree.Mapping(value, "ip", value)}
	if items := value.Items(); len(items) == 1 {
		forms = append(forms, items[0], tree.Mapping(value, "ip", items[0]))
	}
	for _, form := range forms {
		if fits(form, t) {
			return withoutSecrets(strings.TrimSpace(string(tree.Encode(tree.Mapping(value, key, form)))), []*tree.Node{value})
		}
	}
	return key
}

// fits reports whether Talos accepts all of a value as one of type t.
func fits(value *tree.Node, t reflect.Type) bool {
	if t == nil {
		return false
	}
	f := &filter{document: value, schema: t}
	f.keep(value, t, "")
	return f.refused == 0
}
