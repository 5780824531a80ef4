package build

import (
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/vipctl/vipctl/internal/util/notyaml"
	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/internal/util/typo"
	"github.com/vipctl/vipctl/pkg/lint/internal/finding"
	"github.com/vipctl/vipctl/pkg/lint/internal/input"
	"github.com/vipctl/vipctl/pkg/lint/internal/model"
	"github.com/vipctl/vipctl/pkg/lint/internal/schema"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// filterDocuments removes the parts of documents that Talos would reject and records an error for each part.
// Documents that are newer than the linked Talos loader are kept. lost reports whether a rejected part may
// have configured the VIP or its link. For lenient, see Patch.lenient.
func filterDocuments(log *finding.Log, documents []*tree.Node, t model.Tool, lenient bool) (list []*tree.Node, lost bool) {
	release := t.NewestRelease
	for _, d := range documents {
		kind, version := d.Get("kind"), d.Get("apiVersion")
		key, isKnown := []string{"apiVersion"}, schema.Latest.Kinds[kind.Text()] > 0
		switch {
		case kind.Exists() && !version.Exists():
			log.RecordRejection(d, "apiVersion: v1alpha1", "the document has no apiVersion")
			d = d.WithValueAt(key, d, tree.Scalar(d, "v1alpha1"), true)
		case isKnown && version.Text() != "v1alpha1" && !version.HasPlaceholder():
			log.RecordRejection(version, "v1alpha1", "unsupported apiVersion for %s", kind.Text())
			d = d.WithValueAt(key, d, tree.Scalar(version, "v1alpha1"), true)
		}
		documentType := schema.Lookup(d)
		switch {
		case d.Kind != yaml.MappingNode:
			log.RecordRejection(d, "", "a machine configuration must be a YAML mapping")
			lost = true
		case kind.Text() == "" && version.Exists():
			log.RecordRejection(d, "", "the document has no kind")
			lost = true
		case documentType == nil && (isKnown || kind.HasPlaceholder()):
			checkKeyPaths(log, release, d, "", strings.Fields(schema.Latest.Keys[kind.Text()]))
			list = append(list, d)
		case documentType == nil:
			if suggestion := input.SuggestKind(d); suggestion != "" && release <= schema.Prerelease {
				log.RecordRejection(kind, "kind: "+suggestion, "unknown Talos document kind %s", kind.Text())
			} else {
				log.Report(finding.Invalid, kind, finding.Note, "",
					"document kind %s is either misspelled or newer than this version of vipctl", kind.Text())
			}
			list = append(list, d)
			lost = true
		default:
			f := &filter{log: log, release: release, hasVersion: t.Version != "", lenient: lenient, document: d, documentType: documentType}
			if d = f.filterValue(d, documentType, ""); d != nil {
				list = append(list, d)
			}
			lost = lost || f.lost
		}
	}
	return list, lost
}

// checkKeyPaths reports the unknown keys in a document that is newer than the linked Talos loader. prefix is the path
// of n. A value without known paths below it accepts any key.
func checkKeyPaths(log *finding.Log, release int, n *tree.Node, prefix string, known []string) {
	for _, item := range n.Items() {
		checkKeyPaths(log, release, item, strings.TrimSuffix(prefix, ".")+"[].", known)
	}
	keys := listChildKeys(known, prefix)
	if keys == nil || n.IsDeleteDirective() {
		return
	}
	for i, key := range n.Keys {
		if slices.Contains(keys, key.Value) {
			checkNewerValue(log, release, n, n.Children[i], prefix+key.Value, known)
			continue
		}
		if key.HasPlaceholder() {
			continue
		}
		fix, message := typo.Closest(key.Value, keys), "unknown key "+withoutValue(prefix+key.Value)
		if severity, suffix := severityOfUnknownKey(release, fix != ""); severity == finding.Error {
			log.RecordRejection(key, fix, "%s", message)
		} else {
			log.Report(finding.Invalid, key, severity, fix, "%s%s", message, suffix)
		}
	}
}

// listChildKeys returns the last keys of the paths whose parent is prefix.
func listChildKeys(paths []string, prefix string) (keys []string) {
	for _, path := range paths {
		if schema.ParentPath(path) == prefix {
			keys = append(keys, schema.LastKey(path))
		}
	}
	return keys
}

// withoutValue shortens a key that includes its value because no space follows the colon. The value may be a secret.
func withoutValue(key string) string {
	name, _, _ := strings.Cut(key, ":")
	return name
}

// filter removes the values that Talos would reject from a document, so that one error does not hide other
// errors.
type filter struct {
	log          *finding.Log // receives the errors; nil disables reporting
	release      int
	hasVersion   bool // release is from --talos or a tool's file, instead of the installer image
	lenient      bool
	document     *tree.Node
	documentType reflect.Type
	rejected     int
	lost         bool // a removed value may have configured the VIP or its link
}

// maxRejections limits the number of errors reported for one document.
const maxRejections = 500

// linkPathPattern matches key paths that may affect links.
var linkPathPattern = text.LazyRegexp(`(?i)machine\.network|vip|interface|link`)

func (f *filter) mayAffectLinks(path string) bool {
	return model.DocumentCategories[f.document.DocumentKind()] != "" || linkPathPattern().MatchString(path)
}

// countAndShouldReport counts an error at a key path and reports whether the caller should record the error.
func (f *filter) countAndShouldReport(path string) bool {
	f.rejected++
	f.lost = f.lost || f.mayAffectLinks(path)
	if f.log != nil && f.rejected == maxRejections {
		f.log.RecordRejection(f.document, "", "too many errors in this document (showing the first %d)", maxRejections-1)
	}
	return f.log != nil && f.rejected < maxRejections
}

func (f *filter) reject(at *tree.Node, path, fix, message string, values ...any) {
	if f.countAndShouldReport(path) {
		f.log.RecordRejection(at, fix, message, values...)
	}
}

// rejectType records that a value has the wrong type. The message omits the value, which may be a secret.
func (f *filter) rejectType(at *tree.Node, t reflect.Type, path, fix string, err error) {
	message := notyaml.DescribeTypeMismatch(err)
	if schema.DerefType(t) == reflect.TypeFor[time.Duration]() {
		message = "must be a duration with a unit, such as 30s"
	} else if isNumberOrBool(t) { // DescribeTypeMismatch takes every named type for a mapping
		message = strings.Replace(message, "must be a mapping", "must be a number", 1)
	}
	f.reject(at, path, fix, "%s", strings.TrimPrefix(path+": "+message, ": "))
}

func isNumberOrBool(t reflect.Type) bool {
	kind := schema.DerefType(t).Kind()
	return reflect.Bool <= kind && kind <= reflect.Float64
}

// filterValue returns the part of n that Talos accepts as a value of type t, or nil.
func (f *filter) filterValue(n *tree.Node, t reflect.Type, path string) *tree.Node {
	switch {
	case n.Kind == yaml.ScalarNode:
		return f.filterScalar(n, t, path)
	case n.IsDeleteDirective() && strings.Contains(path, "[]") && !strings.HasSuffix(path, "[]"):
		f.reject(n, path, "", "a patch cannot delete a key inside a list item, only the whole item")
		return nil
	case n.IsDeleteDirective() || schema.DerefType(t).Kind() == reflect.Interface:
		return n
	}
	if err := n.EmptyCopy().CheckDecodesAs(t); err != nil {
		f.rejectType(n, t, path, "", err)
		return nil
	}
	kept := n.EmptyCopy()
	for key, value := range n.Pairs() {
		name, at := "", path+"[]"
		if key != nil {
			name, at = key.Value, strings.TrimPrefix(path+"."+key.Value, ".")
		}
		if of := schema.LookupKeyType(t, name); of != nil {
			value = f.filterValue(value, of, at)
		} else if key != nil {
			value = f.filterUnknownKey(t, n, key, value, at)
		}
		if value != nil {
			kept.Append(key, value)
		}
	}
	if len(kept.Children) < len(n.Children) && f.log != nil {
		f.log.MarkTrimmed(kept)
	}
	if err := tree.WithoutDeletes(kept).CheckDecodesAs(t); err != nil { // the fields are valid individually but not in combination
		f.rejectType(n, t, path, "", err)
		return nil
	}
	return kept
}

// Placeholder values, which replace variables and appear in the default generated configurations.
const (
	placeholderAddress  = "192.0.2.1"
	PlaceholderEndpoint = "https://" + placeholderAddress + ":6443"
)

// standIns are tried in order as replacements for a variable if Talos rejects placeholderAddress.
var standIns = []string{"true", "1", "AAAA", placeholderAddress, placeholderAddress + "/24", PlaceholderEndpoint, "1s", "02:00:00:00:00:01"}

// localTagPattern matches the tag that YAML makes of an unquoted negation, such as !10.0.0.0/8.
var localTagPattern = text.LazyRegexp(`^![^!]`)

// filterScalar returns a scalar that Talos accepts as type t, or nil. It substitutes a stand-in for an
// unknown value and tries to repair an invalid value.
func (f *filter) filterScalar(n *tree.Node, t reflect.Type, path string) *tree.Node {
	if n.Value == "" && localTagPattern().MatchString(n.Tag) {
		f.reject(n, path, finding.QuoteValue, finding.UnquotedValue, "!")
		return nil
	}
	if !n.HasPlaceholder() {
		err := n.CheckDecodesAs(t)
		if err == nil {
			return n
		}
		isNew := slices.Contains(strings.Fields(schema.Latest.Values[schema.DerefType(t).String()]), n.Text()) // valid in a Talos release newer than the loader
		isNew = isNew || schema.IsPrereleaseValue(f.document.DocumentKind(), path, n.Text(), f.release)
		// Users often truncate or redact keys and certificates.
		isKey := t == reflect.TypeFor[[]byte]()
		if !isKey && !isNew {
			return f.rejectAndCorrectScalar(n, t, path, err)
		}
	}
	text := tree.ReplacePlaceholders(n.RawText(), placeholderAddress)
	if strings.HasSuffix(path, "endpoint") {
		text = model.NormalizeEndpoint(text)
	}
	for _, text := range append([]string{text}, standIns...) {
		known := *n
		known.StandIn, known.Tag, known.Style = text, "", 0
		if known.CheckDecodesAs(t) == nil {
			return &known
		}
	}
	f.lost = f.lost || (n.HasPlaceholder() && f.mayAffectLinks(path)) // the variable holds a list or a mapping
	return nil
}

// rejectAndCorrectScalar records an error for an invalid scalar. If the intended value is clear, it
// returns that value so that the rules can still check it. Otherwise it returns nil.
func (f *filter) rejectAndCorrectScalar(n *tree.Node, t reflect.Type, path string, err error) *tree.Node {
	_, noAddress := netip.ParseAddr(n.Text())
	unquoted := *n
	unquoted.Tag, unquoted.Style = "", 0
	key, value, isPair := strings.Cut(n.Text(), ":")
	isPair = isPair && schema.DerefType(t).Kind() == reflect.Struct && schema.LookupKeyType(t, key) != nil
	switch {
	case isNumberOrBool(t) && unquoted.CheckDecodesAs(t) == nil:
		f.rejectType(n, t, path, n.Value, err)
		return &unquoted
	case isPair && !schema.SecretKeyPattern().MatchString(key):
		f.reject(n, path, key+": "+value, "missing space after the colon")
		return tree.Mapping(n, key, tree.Scalar(n, value))
	case strings.HasSuffix(path, ".vip"):
		f.reject(n, path, "vip:\n  ip: "+n.Text(), "vip must be a mapping with an ip key, not a plain address")
		return tree.Mapping(n, "ip", n)
	case noAddress == nil && strings.Contains(err.Error(), "ParsePrefix"):
		f.reject(n, path, model.SuggestPrefixLength(n.Text()), "%s has no prefix length", n.Text())
	case strings.HasSuffix(path, "endpoint") && n.Text() != "":
		right := model.NormalizeEndpoint(n.Text())
		f.reject(n, path, right, "the endpoint must be a URL of the form https://HOST:PORT")
		return tree.Scalar(n, right)
	default:
		f.rejectType(n, t, path, "", err)
	}
	return nil
}

// filterUnknownKey checks a key that a mapping of type t lacks, and which may be newer than the linked Talos loader. It
// returns the value if it can only be validated after the patches are merged, and otherwise nil.
func (f *filter) filterUnknownKey(t reflect.Type, in, key, value *tree.Node, path string) *tree.Node {
	known := schema.ListKeyPaths(f.document.DocumentKind(), f.release)
	siblings := listChildKeys(known, strings.TrimSuffix(path, key.Value))
	switch {
	case !slices.Contains(siblings, key.Value):
		f.reportUnknownKey(t, in, key, value, path, siblings)
	case path == schema.BondPrimaryKey && value.Kind != yaml.ScalarNode && !value.IsDeleteDirective():
		f.reject(value, path, "", "%s: must be the name of a link", path)
	case path == schema.BondPrimaryKey:
		return value
	case f.hasVersion:
		checkNewerValue(f.log, f.release, in, value, path, known)
	default: // an upgrade does not update the installer image, so allow the children of every release, as in a newer kind
		checkNewerValue(f.log, f.release, in, value, path, schema.ListKeyPaths(f.document.DocumentKind(), 0))
	}
	return nil
}

// reportUnknownKey records a key that is not valid in a mapping of type t, and suggests the likely
// correction. newerKeys are also valid in the mapping.
func (f *filter) reportUnknownKey(t reflect.Type, in, key, value *tree.Node, path string, newerKeys []string) {
	isDocument := f.document.Has("kind")
	fix, message := typo.Closest(key.Value, append(schema.ListKeys(t), newerKeys...)), "unknown key "+withoutValue(path)
	var hint string
	switch {
	case fix != "" || strings.HasSuffix(schema.ParentPath(path), ".vip."):
	case isDocument && schema.ParentPath(path) == "":
		fit := slices.DeleteFunc(slices.Clone(schema.LinkDocumentKeys), func(name string) bool {
			return f.document.Get(name) != nil || !isValidAs(value, schema.LookupKeyType(t, name))
		})
		if len(fit) == 1 {
			fix = fit[0]
		}
	case !isDocument && (!f.lenient || key.Value == "vip"): // talhelper drops other unknown keys, so their location is irrelevant
		fix, hint = f.suggestLocation(value, path)
	}
	if !f.countAndShouldReport(path) {
		return
	}
	if f.lenient && fix == "" {
		f.log.Report(finding.Invalid, key, finding.Note, "", "talhelper silently ignores key %s, which is not valid here", withoutValue(key.Value))
		return
	}
	if in.Index(fix) >= 0 && !in.Has(fix) {
		hint += " (indent it under " + fix + ")"
	}
	severity, suffix := severityOfUnknownKey(f.release, fix+hint != "")
	f.log.Report(finding.Invalid, key, severity, renderCorrectedKey(fix, value, schema.LookupKeyType(t, fix)), "%s", message+hint+suffix)
}

// suggestLocation returns YAML that shows the correct location of a misplaced key. If the YAML cannot be
// generated, it returns a hint with the key path instead. Both results are "" if no location fits.
func (f *filter) suggestLocation(value *tree.Node, path string) (fix, hint string) {
	right := schema.FindCorrectPath(path)
	for _, parent := range []string{"machine.", "cluster."} {
		if right == "" && schema.ParentPath(path) == "" && isValidAs(value, schema.LookupPathType(f.documentType, parent+path)) {
			right = parent + path
		}
	}
	if right == "" || !isValidAs(value, schema.LookupPathType(f.documentType, right)) {
		return "", ""
	}
	if key, isEtcd := strings.CutPrefix(right, "cluster.etcd."); isEtcd && f.release >= schema.Prerelease {
		return "", " (did you mean " + key + " in EtcdMemberConfig, or " + right + "?)"
	}
	if fix = schema.RenderKeyPath(right, f.document.Get("machine", "network", "interfaces"), path); fix == "" {
		hint = " (did you mean " + right + "?)"
	}
	return fix, hint
}

// renderCorrectedKey returns the corrected key. It includes the value if the value must be restructured to
// match type t.
func renderCorrectedKey(key string, value *tree.Node, t reflect.Type) string {
	if isValidAs(value, t) {
		return key
	}
	forms := []*tree.Node{tree.Sequence(value, value), tree.Mapping(value, "ip", value)}
	if items := value.Items(); len(items) == 1 {
		forms = append(forms, items[0], tree.Mapping(value, "ip", items[0]))
	}
	for _, form := range forms {
		if isValidAs(form, t) {
			return schema.RedactSecrets(strings.TrimSpace(string(tree.Encode(tree.Mapping(value, key, form)))), []*tree.Node{value})
		}
	}
	return key
}

// isValidAs reports whether Talos accepts the entire value as type t.
func isValidAs(value *tree.Node, t reflect.Type) bool {
	if t == nil {
		return false
	}
	f := &filter{document: value, documentType: t}
	f.filterValue(value, t, "")
	return f.rejected == 0
}

// HasOnlyDeleteDirectives reports whether a document contains nothing but delete directives. Talos drops such a document.
func HasOnlyDeleteDirectives(d *tree.Node) bool { return len(tree.WithoutDeletes(d).Scalars()) == 0 }

// ReportDuplicateDocuments reports documents with the same kind and name, and returns true if there are any. Talos 1.14
// and later accept duplicates in a patch.
func ReportDuplicateDocuments(log *finding.Log, documents []*tree.Node, isPatch bool) (hasDuplicates bool) {
	first := make(map[string]*tree.Node)
	for _, d := range documents {
		if HasOnlyDeleteDirectives(d) {
			continue
		}
		name := strings.TrimSpace(d.DocumentKind() + " " + d.TextAt("name"))
		if name == "" {
			name = "without a kind"
		}
		if other := first[name]; other != nil {
			hasDuplicates = true
			message := fmt.Sprintf("duplicate document %s (first defined on line %d)", name, other.Line)
			if isPatch {
				log.Report(finding.Invalid, d, finding.Warning, "", "%s. Duplicate documents in a patch require Talos 1.14 or later", message)
			} else {
				log.RecordRejection(d, "", "%s", message)
			}
			continue
		}
		first[name] = d
	}
	return hasDuplicates
}
