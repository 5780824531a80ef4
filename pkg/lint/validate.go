package lint

import (
	"bytes"
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/vipctl/vipctl/internal/util/text"
	"github.com/vipctl/vipctl/pkg/lint/internal/tree"
)

// maxViolations limits the number of Talos errors that are examined for one machine.
const maxViolations = 100

// validator reports the errors that Talos finds in a machine's configuration but not in its base configuration.
type validator struct {
	g       *fileGroup
	m       *machine
	release int
	isNamed bool // the files name the release
	search  causeSearch
}

// diagnosis is a Talos error with the user's value that causes it.
type diagnosis struct {
	violation
	cause
	isMissing bool // a setting is missing, as opposed to invalid
	fix       string
}

// validate runs Talos validation. own holds the user's settings if the configuration that they apply to is unknown, and
// is nil otherwise.
func (g *fileGroup) validate(m *machine, own []*tree.Node) {
	if g.reportDuplicateDocuments(m.documents, m.isPatch) {
		return
	}
	if m.typeAt.KnownText() != "" && !isMachineType(m.typeAt.Text()) { // checkMachineType reports the cause
		return
	}
	g.checkKubernetesImages(m)
	g.checkDiskPaths(m)
	g.checkCreatedFiles(m.document("").Get("machine", "files"))
	v := &validator{g: g, m: m}
	v.release, v.isNamed = m.findRelease()
	if own == nil {
		m.validated = !m.generatesConfig && len(selectLoadable(m.documents)) == len(m.documents)
		for _, d := range v.diagnose(m.documents) {
			v.report(d, Error, "")
		}
		return
	}
	v.validatePatch(own)
}

// validatePatch validates settings whose base configuration is unknown. An error must hold for every base.
func (v *validator) validatePatch(own []*tree.Node) {
	isReported := make(map[string]bool)
	for _, d := range v.diagnose(mergeIntoBase(minimalBaseConfig(v.role()), own)) {
		isReported[d.message] = true
		switch {
		case v.m.hasOmittedBlocks && d.valueMentionIndex(d.message) < 0 && (d.document == nil || isLegacyDocument(d.document)):
			// The error may depend on a setting in an omitted block.
		case !d.isMissing:
			v.report(d, Error, "")
		case v.m.hasUnreadParts || v.m.hasJSONPatch:
		case v.m.generatesConfig:
			v.report(d, Error, "")
		case !v.g.isMentionedElsewhere(d):
			v.report(d, Warning, unlessSetElsewhere)
		}
	}
	// Another file could remove the generated setting that a patch conflicts with.
	isOnlyFile := len(v.g.sources) == 1 && !v.m.generatesConfig
	isGenerated := v.m.document("").Get("machine", "ca").Exists()
	isPatchWithType := !v.m.endpoint.Exists() && v.release >= multiDocumentRelease
	isPatch := !isGenerated && (v.m.isPatch || isPatchWithType)
	if isOnlyFile && isPatch && !v.m.hasUnreadParts {
		v.validateWithGeneratedBase(v.g.sources[0], isReported)
	}
}

// listIndexPattern matches a JSON pointer into a list item, which another file may define.
var listIndexPattern = text.LazyRegexp(`/\d+(/|$)`)

// validateWithGeneratedBase reports conflicts between a patch and the configuration that talosctl generates today.
// They are not errors, because the patch may be for a configuration that an earlier release generated.
func (v *validator) validateWithGeneratedBase(s *source, isReported map[string]bool) {
	severity, release := Warning, min(v.release, linkedRelease)
	if !v.isNamed && release < multiDocumentRelease {
		severity, release = Note, multiDocumentRelease
	}
	patches := slices.Concat([]*patch{newPatch(s.documents[0], s.documents...)}, v.g.patches)
	for _, p := range patches {
		if slices.ContainsFunc(p.operations, func(op *tree.Node) bool { return listIndexPattern().MatchString(op.Get("path").Text()) }) {
			return
		}
	}
	if v.m.hasJSONPatch { // later releases generate several documents, to which a JSON patch does not apply
		severity, release = Warning, min(release, multiDocumentRelease-1)
	}
	patched := applyPatchesSilently(loadBaseConfig(v.role(), release).documents, patches)
	for _, d := range v.diagnose(patched) {
		if !isReported[d.message] {
			v.report(d, severity, fmt.Sprintf(" (if the patch is applied to a configuration generated for Talos 1.%d)", release))
		}
	}
}

// role returns the role to validate for. Without an explicit machine type, that is the control plane, because Talos
// rejects or ignores many settings on a worker.
func (v *validator) role() string {
	if v.m.isPatch {
		return controlplane
	}
	return v.m.role
}

// isMentionedElsewhere reports whether another file could supply a missing setting, because it contains the document
// kind or the key that lacks the setting.
func (g *fileGroup) isMentionedElsewhere(d diagnosis) bool {
	word := cmp.Or(d.document.Get("kind").Text(), d.parentKey)
	count, isCounted := g.mentions[word]
	if !isCounted {
		for _, s := range g.sources {
			if bytes.Contains(s.Data, []byte(word)) {
				count++
			}
		}
		if g.mentions == nil {
			g.mentions = make(map[string]int)
		}
		g.mentions[word] = count
	}
	return count > 1
}

// selectLoadable returns the documents that the linked Talos loader supports.
func selectLoadable(documents []*tree.Node) []*tree.Node {
	return slices.DeleteFunc(slices.Clone(documents), func(d *tree.Node) bool { return lookupSchema(d) == nil || hasOnlyDeleteDirectives(d) })
}

// diagnose returns the Talos errors that the user's values cause in a whole configuration.
func (v *validator) diagnose(documents []*tree.Node) (list []diagnosis) {
	documents = v.prepareValidation(documents)
	result := runTalosValidation(documents, v.search.mode)
	isDone := make(map[violation]bool)
	for _, found := range result.violations {
		if isDone[found] || len(isDone) == maxViolations || v.search.base.verdict().countViolations(found.message) > 0 {
			continue
		}
		isDone[found] = true
		d, ok := v.attributeViolation(found, v.search.findCauses(found, documents, result))
		hasSameCause := func(other diagnosis) bool { return other.value == d.value && d.value.Kind == yaml.ScalarNode }
		if ok && !slices.ContainsFunc(list, hasSameCause) {
			list = append(list, d)
		}
	}
	return list
}

// prepareValidation selects the base configuration and the runtime mode, and returns the documents to pass to Talos.
func (v *validator) prepareValidation(documents []*tree.Node) []*tree.Node {
	documents = selectLoadable(documents)
	v.search.base = loadBaseConfig(v.role(), oldestRelease)
	i := slices.IndexFunc(documents, isLegacyDocument)
	if i < 0 {
		return documents
	}
	legacy := documents[i]
	if v.release >= kubeDocumentsRelease && !legacy.Get("cluster", "controlPlane").Exists() {
		v.search.base = loadBaseConfig(v.role(), kubeDocumentsRelease)
	}
	// Only bare metal needs an installation. A configuration without the section may be for any other platform.
	v.search.mode.requiresInstall = v.m.platform == bareMetal || (!v.m.cloud && legacy.Get("machine", "install").Exists())
	if !v.m.validated { // checkTalosVersionSupport reports these keys
		for _, conflict := range v.m.findLegacyConflicts() {
			if path := strings.Split(conflict.path, "."); legacy.Get(path...) != nil {
				legacy = legacy.WithValueAt(path, legacy, nil, true)
			}
		}
	}
	documents[i] = withBaseSecretsAndEndpoint(legacy, v.search.base.legacyDocument())
	return documents
}

// attributeViolation selects the cause at which to report a violation. It returns false if the user's values may be valid.
func (v *validator) attributeViolation(found violation, causes []cause) (diagnosis, bool) {
	if slices.ContainsFunc(causes, cause.mayHaveUnknownValue) {
		return diagnosis{}, false
	}
	rank := func(c cause) int {
		if v.m.isGenerated(c.location()) {
			return -3
		}
		index := c.mentionIndex(found.message)
		isInBase := c.value.File == v.m.at.File
		if v.m.isLayered { // the machine starts at the node's patch
			isInBase = !isInBase
		}
		if index < 0 && isInBase { // a patch is the more likely cause than the file that it modifies
			return -2
		}
		return index
	}
	best := slices.MaxFunc(causes, func(a, b cause) int { return cmp.Compare(rank(a), rank(b)) }).narrowToMentionedKey(found.message)
	d := diagnosis{violation: found, cause: best, isMissing: isMissingSetting(found.message, best, len(causes))}
	if v.mayBeFalsePositive(d) {
		return diagnosis{}, false
	}
	d.fix = v.suggestFix(d)
	return d, true
}

// isMissingSetting reports whether another patch could resolve a violation by adding a setting.
func isMissingSetting(message string, c cause, causes int) bool {
	switch {
	case c.valueMentionIndex(message) >= 0 || strings.Contains(message, "allowed"):
		return false
	case c.value.Text() != "" && slices.Contains(strings.Fields(message), c.parentKey):
		return false
	case c.key == nil && strings.HasPrefix(message, "name "): // a patch selects a document by its name
		return false
	case missingPattern().MatchString(message):
		return true
	}
	return causes == 1 && c.value.Kind == yaml.MappingNode && c.mentionIndex(message) < 0
}

// mayBeFalsePositive reports whether a violation may result from a difference between lint's model and the configuration
// that Talos receives.
func (v *validator) mayBeFalsePositive(d diagnosis) bool {
	isIncomplete := false
	if d.isMissing {
		scope := d.value
		if d.document != nil && !isLegacyDocument(d.document) {
			scope = d.document
		}
		scope.Walk(func(n *tree.Node) { isIncomplete = isIncomplete || (v.g.trimmed[n.Position] && !v.m.isGenerated(n)) })
	}
	if isIncomplete || v.m.converted == nil {
		return isIncomplete
	}
	// The tool turns these settings into documents, which have other rules and which patches can extend.
	name, _, _ := strings.Cut(d.document.Get("name").Text(), ".")
	at, isConverted, isExtended := d.location().Position, false, strings.HasPrefix(name, talhelperAliasPrefix)
	v.m.converted.Walk(func(n *tree.Node) {
		isConverted = isConverted || n.Position == at
		isExtended = isExtended || (name != "" && n.Value == name)
	})
	isInvalidValue := d.valueMentionIndex(d.message) >= 0 && d.parentKey != "interface"
	return (isConverted && !isInvalidValue) || (isExtended && d.isMissing)
}

// suggestFix returns a value that Talos accepts in place of the cause, or "".
func (v *validator) suggestFix(d diagnosis) string {
	var candidate string
	prefix, err := netip.ParsePrefix(d.value.Text())
	switch {
	case v.m.hostname.Exists() && d.value.Position == v.m.hostname.Position:
		if d.document == nil || d.document.Get("auto").Text() == "stable" {
			return v.m.renderHostnameDocument()
		}
	case d.parentKey == "endpoint" && d.value.Equal(v.m.endpoint) && len(v.m.vips) > 0 && v.m.vips[0].addr.IsValid():
		candidate = "https://" + netip.AddrPortFrom(v.m.vips[0].addr, 6443).String()
	case err == nil && prefix != prefix.Masked():
		candidate = prefix.Addr().String()
	}
	if candidate == "" || !v.search.isResolvedIn(d.replace(tree.Scalar(d.value, candidate))) {
		return ""
	}
	return candidate
}

// report records a diagnosis with at most the given severity. The suffix qualifies a severity below Error.
func (v *validator) report(d diagnosis, limit Severity, suffix string) {
	severity, releaseSuffix := severityForRelease(d.violation, v.release, v.isNamed)
	mayNeedNoDisk := d.isMissing && v.m.platform == "" && strings.Contains(d.message, "install disk")
	if severity == "" || mayNeedNoDisk {
		return
	}
	if severity == Error || limit == Note {
		severity = limit
	}
	message, at := d.message, d.location()
	if kind := d.document.Get("kind"); kind.Exists() {
		message = strings.TrimSuffix(kind.Text()+"/"+d.document.Get("name").Text(), "/") + ": " + message
	}
	message = redactSecrets(message, v.m.documents) + releaseSuffix + suffix
	if at.File == "" { // part of the base configuration
		at = v.m.at
	}
	// A rule reports a whole link document for disabling default DHCP. That other mistake must not supersede this error.
	category := documentCategories[at.Get("kind").Text()]
	if severity == Error && category != linkCategory && category != dhcpCategory {
		v.g.recordRejection(at, d.fix, "%s", message)
		return
	}
	v.g.report(Invalid, at, severity, d.fix, "%s", message)
}

// isGenerated reports whether a value comes from a base configuration rather than from the user's files.
func (m *machine) isGenerated(n *tree.Node) bool {
	return n.File == "" || (m.generatorFile != "" && n.Position == m.at.Position)
}

// renderHostnameDocument returns a HostnameConfig document for the machine. The document turns auto off,
// because the setting of the generated document would otherwise remain in effect.
func (m *machine) renderHostnameDocument() string {
	return "apiVersion: v1alpha1\nkind: HostnameConfig\nhostname: " + m.hostname.Text() + "\nauto: off"
}

// hasOnlyDeleteDirectives reports whether a document contains nothing but delete directives. Talos drops such a document.
func hasOnlyDeleteDirectives(d *tree.Node) bool { return len(tree.WithoutDeletes(d).Scalars()) == 0 }

// reportDuplicateDocuments reports documents with the same kind and name, and returns true if there are any. Talos 1.14
// and later accept duplicates in a patch.
func (g *fileGroup) reportDuplicateDocuments(documents []*tree.Node, isPatch bool) (hasDuplicates bool) {
	first := make(map[string]*tree.Node)
	for _, d := range documents {
		if hasOnlyDeleteDirectives(d) {
			continue
		}
		name := strings.TrimSpace(d.Get("kind").Text() + " " + d.Get("name").Text())
		if name == "" {
			name = "without a kind"
		}
		if other := first[name]; other != nil {
			hasDuplicates = true
			message := fmt.Sprintf("duplicate document %s (first defined on line %d)", name, other.Line)
			if isPatch {
				g.report(Invalid, d, Warning, "", "%s. Duplicate documents in a patch require Talos 1.14 or later", message)
			} else {
				g.recordRejection(d, "", "%s", message)
			}
			continue
		}
		first[name] = d
	}
	return hasDuplicates
}

var (
	// missingPattern matches the Talos errors that an additional setting resolves.
	missingPattern   = text.LazyRegexp(`required|(must|should) be (set|specified|defined|provided)|at least one|no .* provided|(can't|cannot|not) be empty|doesn't have`)
	secretKeyPattern = text.LazyRegexp(`(?i)(token|secret|key|password|passphrase|auth|crt)$`)
	// redactedPattern matches what users write in place of a secret.
	redactedPattern = text.LazyRegexp(`(?i)^[x.=]*$|\.\.\.|redact|removed|change.?me|replace|secret|your|example`)
)

// redactSecrets replaces the documents' secret values in text with an ellipsis.
func redactSecrets(text string, documents []*tree.Node) string {
	const shortest = 4 // replacing shorter values would garble the text
	for _, d := range documents {
		d.Walk(func(n *tree.Node) {
			for key, value := range n.Pairs() {
				for _, secret := range value.Scalars() {
					if len(secret.Value) >= shortest && key != nil && secretKeyPattern().MatchString(key.Value) {
						text = strings.ReplaceAll(text, secret.Value, "...")
					}
				}
			}
		})
	}
	return text
}
